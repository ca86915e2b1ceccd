//! Least-connections balancing of read-only connections over the MariaDB replicas.
//!
//! Clients reach a server through its agent's proxy port. A replica whose proxy has just failed is tried last, and ties
//! are broken round-robin.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_model::mariadb::Endpoint;
use quorate_model::{Moment, NodeId};

use crate::route::{Access, Route};

/// How long a node is tried last after its proxy failed. The supervisors remove it from the route table in about the
/// same time.
const FAILURE_PENALTY: Duration = Duration::from_secs(1);

/// Open connections and recent failures by node.
#[derive(Debug, Default)]
pub struct Balance(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    nodes: BTreeMap<NodeId, NodeUsage>,
    rotation: usize,
}

#[derive(Debug, Default)]
struct NodeUsage {
    open: u64,
    penalised_until: Moment,
}

/// Counts one open connection to a node until it is dropped.
#[derive(Debug)]
pub struct NodeConnectionGuard {
    balance: Arc<Balance>,
    node: NodeId,
}

impl Balance {
    /// The endpoints to dial, in order. Writers get only the primary or the elected node; readers get the replicas,
    /// then the primary.
    pub fn targets(&self, route: &Route, access: Access, now: Moment) -> Vec<Endpoint> {
        if access == Access::Write {
            return route.primary_or_elected().into_iter().cloned().collect();
        }
        let primary = route.writable();
        let mut targets = route.readable().to_vec();
        if !targets.is_empty() {
            let mut inner = self.lock();
            let rotation = inner.rotation % targets.len();
            inner.rotation = inner.rotation.wrapping_add(1);
            targets.rotate_left(rotation);
            targets.sort_by_key(|target| {
                inner
                    .nodes
                    .get(&target.node)
                    .map_or((false, 0), |node| (node.penalised_until > now, node.open))
            });
        }
        let last = primary.filter(|primary| targets.iter().all(|target| target.node != primary.node));
        targets.extend(last.cloned());
        targets
    }

    /// Counts a connection.
    pub fn count_connection(self: &Arc<Self>, node: &NodeId) -> NodeConnectionGuard {
        let mut inner = self.lock();
        let entry = inner.nodes.entry(node.clone()).or_default();
        entry.open = entry.open.saturating_add(1);
        NodeConnectionGuard {
            balance: self.clone(),
            node: node.clone(),
        }
    }

    /// Records a failure of the node's proxy, so that the node is tried last for `FAILURE_PENALTY`.
    pub fn record_failure(&self, node: &NodeId, now: Moment) {
        let mut inner = self.lock();
        inner
            .nodes
            .retain(|_, node| node.open > 0 || node.penalised_until > now);
        inner.nodes.entry(node.clone()).or_default().penalised_until = now.after(FAILURE_PENALTY);
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for NodeConnectionGuard {
    fn drop(&mut self) {
        let mut inner = self.balance.lock();
        if let Some(node) = inner.nodes.get_mut(&self.node) {
            node.open = node.open.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::Epoch;
    use quorate_model::mariadb::RouteTable;

    use super::*;
    use crate::route::RoutePublisher;

    fn route(writable: Option<&str>, readable: &[&str]) -> Route {
        route_of(writable, None, readable)
    }

    fn route_of(writable: Option<&str>, elected: Option<&str>, readable: &[&str]) -> Route {
        let endpoint = |node: &str| Endpoint {
            node: node.into(),
            door: format!("{node}:1"),
        };
        let routes = RoutePublisher::new(Moment::ZERO);
        let table = RouteTable {
            cluster: "lab".into(),
            epoch: Epoch(1),
            index: 1,
            revision: 0,
            writable: writable.map(endpoint),
            elected: elected.map(endpoint),
            standby: Vec::new(),
            lazy_confirmation: false,
            readable: readable.iter().map(|node| endpoint(node)).collect(),
        };
        routes.replace(table, Moment::ZERO);
        routes.subscribe().borrow().clone()
    }

    fn names(targets: &[Endpoint]) -> Vec<&str> {
        targets.iter().map(|target| target.node.as_str()).collect()
    }

    #[test]
    fn readers_spread_and_fall_back_to_the_primary() {
        let balance = Arc::new(Balance::default());
        let route = route(Some("m1"), &["m2", "m3"]);
        let now = Moment::ZERO;
        let first = balance.targets(&route, Access::Read, now);
        assert_eq!(names(&first), ["m2", "m3", "m1"]);
        let _share = balance.count_connection(&first[0].node);
        assert_eq!(names(&balance.targets(&route, Access::Read, now)), ["m3", "m2", "m1"]);
        balance.record_failure(&"m3".into(), now);
        assert_eq!(names(&balance.targets(&route, Access::Read, now)), ["m2", "m3", "m1"]);
        let later = now.after(FAILURE_PENALTY);
        assert_eq!(names(&balance.targets(&route, Access::Read, later)), ["m3", "m2", "m1"]);
    }

    #[test]
    fn writers_know_only_the_primary_or_the_elected_node() {
        let balance = Balance::default();
        let now = Moment::ZERO;
        assert_eq!(
            names(&balance.targets(&route(Some("m1"), &["m2"]), Access::Write, now)),
            ["m1"]
        );
        assert!(balance.targets(&route(None, &["m2"]), Access::Write, now).is_empty());
        let elected = route_of(None, Some("m2"), &["m3"]);
        assert!(!elected.is_open());
        assert_eq!(names(&balance.targets(&elected, Access::Write, now)), ["m2"]);
        assert_eq!(names(&balance.targets(&elected, Access::Read, now)), ["m3"]);
    }
}
