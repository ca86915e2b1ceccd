//! Resolves the configured host names, keeps the routing table's pods in step with their addresses, and drives the
//! table's timers. A pod that DNS no longer lists is retired, and is removed once it has no calls in flight and is not
//! needed as a last resort.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hyper::rt::Executor as _;
use quorate_api::clock::Clock;
use quorate_dns::Freshness;
use quorate_model::Moment;
use quorate_router_core::config::InferenceServer;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::warn;

use crate::judge::Ejected;
use crate::metrics::Labels;
use crate::monitor;
use crate::pod::{Health, Pod};
use crate::route::InferenceRouter;
use crate::table::TICK;
use crate::upstream::Upstream;

const INTERVAL: Duration = Duration::from_secs(1);
/// CoreDNS's replicas cache an answer for 30 s by default, and meanwhile disagree.
const STALE_FOR: Duration = Duration::from_secs(30);
/// The maximum number of addresses used for one name.
const ADDRESSES_MAX: usize = 256;

/// The addresses of one name.
#[derive(Debug, Default)]
struct Addresses {
    current: BTreeSet<SocketAddr>,
    /// The set before that, and when it was replaced.
    previous: Option<(BTreeSet<SocketAddr>, Moment)>,
}

impl Addresses {
    /// Ignores a return to the other pool right after a blue-green switch.
    fn update(&mut self, answer: BTreeSet<SocketAddr>, now: Moment) {
        let is_stale = self
            .previous
            .iter()
            .any(|(previous, at)| *previous == answer && now.since(*at) < STALE_FOR);
        if answer != self.current && !(is_stale && answer.is_disjoint(&self.current)) {
            self.previous = Some((std::mem::replace(&mut self.current, answer), now));
        }
    }
}

/// Finds and monitors the configured servers until `stop`, and then closes all connections to them.
pub async fn watch_servers(router: Arc<InferenceRouter>, stop: CancellationToken) {
    let _closes = router.tasks.end.drop_guard_ref();
    let names = join_all(router.config.servers.iter().map(|server| follow(&router, server)));
    stop.run_until_cancelled(async { tokio::join!(names, tick(&router), report(&router)) })
        .await;
}

async fn follow(router: &Arc<InferenceRouter>, server: &InferenceServer) {
    let (mut addresses, mut monitors, mut is_failing) = (Addresses::default(), BTreeMap::new(), false);
    loop {
        let answer = quorate_dns::resolve_host(&server.host, server.http, Freshness::LastGood).await;
        let was_failing = std::mem::replace(&mut is_failing, answer.is_err());
        match answer {
            Ok(mut answer) => {
                // A dual-stack host is one server, and Triton listens on IPv4 by default.
                if answer.iter().any(SocketAddr::is_ipv4) {
                    answer.retain(SocketAddr::is_ipv4);
                }
                addresses.update(answer.into_iter().take(ADDRESSES_MAX).collect(), Clock.now());
            }
            Err(error) if !was_failing => warn!(%error, "no Triton server found"),
            Err(_) => {}
        }
        reconcile(router, server, &addresses.current, &mut monitors);
        sleep(INTERVAL).await;
    }
}

fn reconcile(
    router: &Arc<InferenceRouter>,
    server: &InferenceServer,
    listed: &BTreeSet<SocketAddr>,
    monitors: &mut BTreeMap<SocketAddr, DropGuard>,
) {
    let mut table = router.table();
    for &address in listed {
        table.pods.entry(address).or_insert_with(|| {
            let tasks = router.tasks.child();
            tasks.execute(Box::pin(monitor::run(Arc::clone(router), address, server.syncer)));
            monitors.insert(address, tasks.end.drop_guard());
            Pod::new(address, Arc::new(Upstream::new(address, server.clone(), &router.tasks)))
        });
    }
    monitors.retain(|&address, _| {
        table
            .pods
            .entry(address)
            .and_modify(|pod| pod.is_retired = !listed.contains(&address));
        !(table.can_remove(address) && table.pods.remove(&address).is_some())
    });
}

async fn tick(router: &InferenceRouter) {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        router
            .table()
            .in_maintenance
            .clone_from(&router.in_maintenance.borrow());
        let unresponsive = router.table().tick(Clock.now());
        for address in unresponsive {
            router.set_health(address, Health::Down);
        }
        let ejected = router.table().judge(Clock.now());
        for Ejected { pod, model, fault } in ejected {
            warn!(%pod, %model, ?fault, "the model is clearly worse there than on other pods; ejected");
            router.metrics.ejected(&pod);
        }
        router.changed.notify_waiters();
    }
}

async fn report(router: &InferenceRouter) {
    loop {
        sleep(INTERVAL).await;
        let pods = Vec::from_iter(router.table().pods.iter().map(|(address, pod)| pod.view(*address)));
        for (pod, model) in pods
            .iter()
            .flat_map(|pod| pod.models.keys().map(move |model| (pod, model)))
        {
            for pod in [pod.name.as_str(), ""] {
                router.metrics.declare(&Labels {
                    model: model.as_str().into(),
                    pod: pod.into(),
                });
            }
        }
        router.metrics.upkeep();
        router.report.send_replace(pods);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_dns_replica_does_not_undo_a_switch_of_pools() {
        let mut addresses = Addresses::default();
        let ports = [(0, 1), (100, 2), (101, 1), (131, 1)].map(|(second, port)| {
            addresses.update(
                [([127, 0, 0, 1], port).into()].into(),
                Moment::ZERO.after(Duration::from_secs(second)),
            );
            addresses.current.first().unwrap().port()
        });
        assert_eq!(ports, [1, 2, 2, 1]);
    }
}
