//! The version and commit of each connected component, for the status. They affect no decision and are never committed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_api::BuildInfo;
use quorate_api::link::{Hello, Peer};
use quorate_api::rest::StatusView;

/// A longer version or commit is not kept: there may be thousands of peers.
const FIELD_MAX_BYTES: usize = 64;

/// Agents and routers are unique within their cluster; supervisors serve all clusters. The cluster of a Redis or SeaweedFS agent
/// is `ENGINE/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Component {
    Supervisor { id: String },
    Agent { cluster: String, id: String },
    Router { cluster: String, id: String },
}

/// The builds of this supervisor and of every peer that has a link.
#[derive(Debug)]
pub(crate) struct Builds {
    own: BuildInfo,
    /// Each build with the ID of the connection that reported it.
    peers: Mutex<BTreeMap<Component, (u64, Option<BuildInfo>)>>,
}

/// Removes a peer's build when its connection ends.
#[derive(Debug)]
pub(crate) struct Registration {
    builds: Arc<Builds>,
    component: Component,
    connection: u64,
}

impl Builds {
    pub(crate) fn new(own: BuildInfo) -> Arc<Self> {
        Arc::new(Self {
            own,
            peers: Mutex::default(),
        })
    }

    /// Records the build in an accepted hello. It replaces that of the peer's previous connection.
    pub(crate) fn register(self: &Arc<Self>, connection: u64, hello: &Hello) -> Registration {
        let cluster = hello.cluster.to_string();
        let component = match &hello.peer {
            Peer::Supervisor { supervisor } => Component::Supervisor {
                id: supervisor.to_string(),
            },
            Peer::Agent { node } => Component::Agent {
                cluster,
                id: node.to_string(),
            },
            Peer::RedisAgent { node, .. } => Component::Agent {
                cluster: format!("redis/{cluster}"),
                id: node.clone(),
            },
            Peer::SeaweedfsAgent { node, .. } => Component::Agent {
                cluster: format!("seaweedfs/{cluster}"),
                id: node.clone(),
            },
            Peer::Backup { worker } => Component::Agent {
                cluster: format!("backup/{cluster}"),
                id: worker.clone(),
            },
            Peer::Router { router } => Component::Router {
                cluster,
                id: router.to_string(),
            },
        };
        let build = hello.build.clone().filter(|build| {
            let commit = build.commit.as_deref().unwrap_or_default();
            build.version.len().max(commit.len()) <= FIELD_MAX_BYTES
        });
        self.peers().insert(component.clone(), (connection, build));
        Registration {
            builds: self.clone(),
            component,
            connection,
        }
    }

    /// Fills in the build of every component.
    pub(crate) fn annotate(&self, mut status: StatusView) -> StatusView {
        for it in &mut status.clusters {
            for supervisor in &mut it.supervisors {
                let id = supervisor.id.clone();
                supervisor.build = if id == status.answered_by {
                    Some(self.own().clone())
                } else {
                    self.of(&Component::Supervisor { id })
                };
            }
            for node in &mut it.nodes {
                let (cluster, id) = (it.cluster.clone(), node.id.clone());
                node.build = self.of(&Component::Agent { cluster, id });
            }
            for router in &mut it.routers {
                let (cluster, id) = (it.cluster.clone(), router.id.clone());
                router.build = self.of(&Component::Router { cluster, id });
            }
        }
        status
    }

    pub(crate) const fn own(&self) -> &BuildInfo {
        &self.own
    }

    pub(crate) fn of(&self, component: &Component) -> Option<BuildInfo> {
        self.peers().get(component)?.1.clone()
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<Component, (u64, Option<BuildInfo>)>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut peers = self.builds.peers();
        if peers.get(&self.component).is_some_and(|(id, _)| *id == self.connection) {
            peers.remove(&self.component);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::link::PROTOCOL;
    use serde_json::json;

    use super::*;

    fn hello(cluster: &str, peer: Peer, commit: Option<&str>) -> Hello {
        Hello {
            protocol: PROTOCOL,
            cluster: cluster.into(),
            peer,
            build: commit.map(|commit| BuildInfo::new(Some(commit))),
        }
    }

    fn router(commit: Option<&str>) -> Hello {
        hello("lab", Peer::Router { router: "r1".into() }, commit)
    }

    /// The commits of s1, s2, m1 and r1, in a status that s1 answers.
    fn commits(builds: &Builds) -> [String; 4] {
        let supervisor = |id: &str| json!({"id": id, "role": "follower", "term": 1, "api": ""});
        let status = json!({"answered_by": "s1", "from_leader": false, "clusters": [{
            "name": "main", "cluster": "lab", "epoch": 1, "phase": "open", "phase_ms": 0, "ack_set": [],
            "nodes": [{"id": "m1", "role": "primary", "state": "healthy", "gtid": "", "note": "", "door": ""}],
            "supervisors": [supervisor("s1"), supervisor("s2")],
            "routers": [{"id": "r1"}],
            "forecast": {"backlog": 0, "note": ""}, "held_back": [], "alarms": [],
        }]});
        let status = builds.annotate(serde_json::from_value(status).unwrap());
        let it = &status.clusters[0];
        let (s1, s2) = (&it.supervisors[0], &it.supervisors[1]);
        [&s1.build, &s2.build, &it.nodes[0].build, &it.routers[0].build]
            .map(|build| build.clone().and_then(|build| build.commit).unwrap_or_default())
    }

    #[test]
    fn the_status_shows_the_commit_of_each_connected_component() {
        let builds = Builds::new(BuildInfo::new(Some("a")));
        let supervisor = Peer::Supervisor {
            supervisor: "s2".into(),
        };
        let agent = || Peer::Agent { node: "m1".into() };
        let links = [
            builds.register(1, &hello("billing", supervisor, Some("b"))),
            builds.register(2, &hello("lab", agent(), Some("c"))),
            builds.register(3, &hello("billing", agent(), Some("other"))),
            builds.register(4, &router(Some("d"))),
        ];
        assert_eq!(commits(&builds), ["a", "b", "c", "d"]);
        drop(links);
        assert_eq!(commits(&builds), ["a", "", "", ""]);
    }

    #[test]
    fn the_newest_connection_decides() {
        let builds = Builds::new(BuildInfo::new(None));
        let first = builds.register(1, &router(Some("a")));
        let _upgraded = builds.register(2, &router(Some("b")));
        drop(first);
        assert_eq!(commits(&builds)[3], "b");
        let _rolled_back = builds.register(3, &router(None));
        assert_eq!(commits(&builds)[3], "");
        let _oversized = builds.register(4, &router(Some(&"c".repeat(FIELD_MAX_BYTES + 1))));
        assert_eq!(commits(&builds)[3], "");
    }
}
