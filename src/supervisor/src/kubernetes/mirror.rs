//! Publishes the leader's state to Kubernetes: role labels, events and the readiness of routers. Failover never waits
//! for it.
//!
//! A router counts as silent if it has not reported to this supervisor within `RouterReport::AGE_MAX`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_kubernetes::{Kubernetes, KubernetesError, PodView, SERVING};
use quorate_model::cluster::Engine as _;
use quorate_model::mariadb::{EventLogEntry, RouterReport};
use quorate_model::{ClusterId, Moment, RouterId};
use quorate_raft::{Node, Role};
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;
use tracing::{info, warn};

use super::anti_affinity;
use super::sign::router_id;
use super::updates::{self, ROLE_LABEL};
use crate::config::KubernetesConfig;
use crate::engines::Engines;
use crate::mariadb::controllers::{ClusterControllers, Directory, DirectoryEntry};
use crate::mariadb::core::Input;
use crate::runner::{Controller, Handle};

/// The label selector for Quorate's pods.
const POD_SELECTOR: &str = "app.kubernetes.io/part-of=quorate";
/// The label with a component's name; `CLUSTER-router` for the routers behind a cluster's Services.
const COMPONENT_LABEL: &str = "app.kubernetes.io/name";
const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);
/// How often pods are listed, and the delay after a failure.
const POD_LIST_INTERVAL: Duration = Duration::from_secs(5);
/// The delay before another leadership transfer is attempted.
const TRANSFER_RETRY: Duration = Duration::from_secs(600);
/// A new leader publishes events up to this age, in case its predecessor did not. Kubernetes keeps events for an hour.
const EVENT_AGE_MAX_MS: u64 = 30 * 60 * 1000;
/// The most events published per cluster and round.
const EVENTS_MAX: usize = 16;

/// The task that keeps Kubernetes up to date while this supervisor is the leader.
#[derive(Debug)]
pub(crate) struct KubernetesPublisher {
    pub(crate) kubernetes: Kubernetes,
    pub(crate) config: KubernetesConfig,
    pub(crate) node: Node,
    pub(crate) clusters: Arc<ArcSwap<Directory>>,
    pub(crate) tier: ClusterId,
    pub(crate) engines: Arc<Engines>,
    pub(crate) core: mpsc::Sender<Input>,
}

/// The state published for one cluster since this supervisor became the leader.
#[derive(Debug, Default)]
struct PublishedState {
    /// Labels that were written since the pods were listed.
    roles: BTreeMap<String, &'static str>,
    /// Log index of the last event that was published.
    published: Option<u64>,
    /// Routers that were marked unready and have not reported since. If their kubelet marks them ready again, that is
    /// left alone.
    silent: BTreeSet<String>,
}

impl KubernetesPublisher {
    /// Runs forever.
    pub(crate) async fn run(self) {
        loop {
            sleep(PUBLISH_INTERVAL).await;
            self.while_leading().await;
        }
    }

    fn is_leader(&self) -> bool {
        self.node.leadership().borrow().role == Role::Leader
    }

    async fn while_leading(&self) {
        let (leader_since, mut progress, mut logged_errors) = (Clock.now(), BTreeMap::new(), BTreeSet::new());
        let mut next_transfer_at = leader_since.after(POD_LIST_INTERVAL);
        while self.is_leader() {
            let failures = match self.kubernetes.list_pods(POD_SELECTOR).await {
                Ok(pods) => {
                    if Clock.now() >= next_transfer_at && self.transfer_away_from_primaries(&pods).await.is_some() {
                        next_transfer_at = Clock.now().after(TRANSFER_RETRY);
                    }
                    let mut failures = Vec::from_iter(self.label_local_routers(&pods).await.err());
                    failures.extend(self.publish_until_relist(&pods, &mut progress, leader_since).await);
                    failures
                }
                Err(error) => vec![error],
            };
            for error in failures
                .iter()
                .filter(|error| !logged_errors.contains(&error.to_string()))
            {
                warn!(
                    error = chain(error),
                    "Kubernetes cannot be kept up to date; failover does not depend on it"
                );
            }
            logged_errors = failures.iter().map(ToString::to_string).collect();
            if !failures.is_empty() {
                sleep(POD_LIST_INTERVAL).await;
            }
        }
    }

    /// Publishes until the pods must be listed again or a call fails. A missing permission for one task does not stop
    /// the others.
    async fn publish_until_relist(
        &self,
        pods: &[PodView],
        progress: &mut BTreeMap<ClusterId, PublishedState>,
        leader_since: Moment,
    ) -> Vec<KubernetesError> {
        let (listed, clusters, mut failures) = (Clock.now(), self.clusters.load_full(), Vec::new());
        progress.values_mut().for_each(|progress| progress.roles.clear());
        while failures.is_empty() && Clock.now().since(listed) < POD_LIST_INTERVAL {
            for (id, cluster) in clusters.iter() {
                if !self.is_leader() || failures.iter().any(KubernetesError::is_outage) {
                    return failures;
                }
                let progress = progress.entry(id.clone()).or_default();
                let nodes: Vec<&PodView> = pods
                    .iter()
                    .filter(|pod| cluster.nodes.contains(&pod.object.name))
                    .collect();
                // A new leader may not have a report from every router yet.
                if self.config.endpoints && Clock.now().since(leader_since) > RouterReport::AGE_MAX {
                    failures.extend(
                        self.mark_silent_routers_unready(id, &cluster.name, pods, progress)
                            .await
                            .err(),
                    );
                }
                if self.config.role_labels {
                    failures.extend(self.label(cluster, &nodes, progress).await.err());
                }
                if self.config.events && !nodes.is_empty() {
                    let state = self.node.state().mariadb(id).cloned().unwrap_or_default();
                    failures.extend(self.publish(&state.event_log, &nodes, progress).await.err());
                }
            }
            if !self.is_leader() || failures.iter().any(KubernetesError::is_outage) {
                return failures;
            }
            if clusters.is_empty() && self.config.endpoints && Clock.now().since(leader_since) > RouterReport::AGE_MAX {
                let progress = progress.entry(self.tier.clone()).or_default();
                failures.extend(
                    self.mark_silent_routers_unready(&self.tier, self.tier.as_str(), pods, progress)
                        .await
                        .err(),
                );
            }
            if self.config.events {
                failures.extend(
                    self.publish_records(|all, name| all.redis.get(name), pods, progress)
                        .await
                        .err(),
                );
                failures.extend(
                    self.publish_records(|all, name| all.seaweedfs.get(name), pods, progress)
                        .await
                        .err(),
                );
                failures.extend(
                    self.publish_records(|all, _| all.backup.as_ref(), pods, progress)
                        .await
                        .err(),
                );
            }
            sleep(PUBLISH_INTERVAL).await;
        }
        failures
    }

    /// Updates the labels by which node-local Services select their routers.
    async fn label_local_routers(&self, pods: &[PodView]) -> Result<(), KubernetesError> {
        let is_router = |pod: &&PodView| {
            pod.labels
                .get(COMPONENT_LABEL)
                .is_some_and(|it| it.ends_with("-router"))
        };
        for (pod, serves) in updates::serving(&Vec::from_iter(pods.iter().filter(is_router))) {
            self.kubernetes.label(&pod, SERVING, serves).await?;
        }
        Ok(())
    }

    /// Updates the role labels. During a failover the old labels stay.
    async fn label(
        &self,
        cluster: &DirectoryEntry,
        nodes: &[&PodView],
        progress: &mut PublishedState,
    ) -> Result<(), KubernetesError> {
        let primary = cluster
            .routes
            .borrow()
            .as_ref()
            .and_then(|it| it.table.writable.clone());
        let Some(primary) = primary else { return Ok(()) };
        for (pod, role) in updates::roles(nodes, primary.node.as_str()) {
            if progress.roles.insert(pod.clone(), role) != Some(role) {
                self.kubernetes.label(&pod, ROLE_LABEL, role).await?;
            }
        }
        Ok(())
    }

    /// Publishes an engine's committed events on the pods of its agents, or on the supervisors if no agent is linked.
    async fn publish_records<C: Controller>(
        &self,
        find: for<'a> fn(&'a Engines, &str) -> Option<&'a Handle<C>>,
        pods: &[PodView],
        progress: &mut BTreeMap<ClusterId, PublishedState>,
    ) -> Result<(), KubernetesError> {
        let (tier, me) = (self.node.state(), self.node.leader().map(|(_, member)| member.name));
        for (name, record) in C::Engine::records(&tier) {
            let Some(handle) = find(&self.engines, name.as_str()) else {
                continue;
            };
            let mut target_pods: Vec<&PodView> = pods
                .iter()
                .filter(|pod| handle.orders.borrow().contains_key(&pod.object.name))
                .collect();
            if target_pods.is_empty() {
                target_pods.extend(pods.iter().find(|pod| Some(&pod.object.name) == me.as_ref()));
            }
            let key = ClusterId::new(format!("{}/{name}", C::Engine::KIND.as_str()));
            self.publish(&record.events, &target_pods, progress.entry(key).or_default())
                .await?;
        }
        Ok(())
    }

    /// Publishes new entries of `journal`, a cluster's log of committed events. That log buffers them while
    /// the API server is unavailable.
    async fn publish(
        &self,
        journal: &VecDeque<EventLogEntry>,
        nodes: &[&PodView],
        progress: &mut PublishedState,
    ) -> Result<(), KubernetesError> {
        let oldest = Clock.unix().0.saturating_sub(EVENT_AGE_MAX_MS);
        let from = journal.partition_point(|entry| {
            progress
                .published
                .map_or(entry.at.0 < oldest, |last| entry.index <= last)
        });
        for entry in journal.range(from..).take(EVENTS_MAX) {
            for event in updates::events(nodes, entry) {
                self.kubernetes.publish(event).await?;
            }
            progress.published = Some(entry.index);
        }
        Ok(())
    }

    /// Marks silent routers unready. Kubernetes would otherwise send connections to a router on a dead machine for
    /// forty seconds.
    async fn mark_silent_routers_unready(
        &self,
        id: &ClusterId,
        name: &str,
        pods: &[PodView],
        progress: &mut PublishedState,
    ) -> Result<(), KubernetesError> {
        let component = format!("{name}-router");
        let routers: Vec<&PodView> = pods
            .iter()
            .filter(|pod| pod.labels.get(COMPONENT_LABEL) == Some(&component))
            .collect();
        let mut reporting = self.reporting(id.clone(), &routers).await.unwrap_or_default();
        progress.silent.retain(|pod| reporting.get(pod) == Some(&false));
        reporting.retain(|name, _| routers.iter().any(|pod| pod.ready && pod.object.name == *name));
        for pod in updates::silent(&reporting) {
            if !progress.silent.contains(pod) {
                self.kubernetes
                    .mark_unready(pod, "this router does not report to the supervisors")
                    .await?;
                info!(pod, "removed an unresponsive router from its Services");
                progress.silent.insert(pod.clone());
            }
        }
        Ok(())
    }

    /// Whether the router in each of these pods reports. None while the supervisor stops.
    async fn reporting(&self, id: ClusterId, pods: &[&PodView]) -> Option<BTreeMap<String, bool>> {
        let names: Vec<String> = pods.iter().map(|pod| pod.object.name.clone()).collect();
        let namespace = self.kubernetes.namespace().to_owned();
        self.inspect(move |controllers, now| {
            let routers = controllers.get(&id).map_or_else(
                || controllers.tier().routers(),
                |controller| &controller.machine.observations().routers,
            );
            let reporting = names.into_iter().map(|pod| {
                let router = RouterId::from(router_id(&namespace, &pod).as_str());
                let seen = routers.get(&router);
                (
                    pod,
                    seen.is_some_and(|seen| now.since(seen.at) <= RouterReport::AGE_MAX),
                )
            });
            Some(reporting.collect())
        })
        .await
    }

    /// Transfers the leadership to a supervisor that shares its machine with fewer primaries. Returns none if no
    /// transfer was attempted.
    async fn transfer_away_from_primaries(&self, pods: &[PodView]) -> Option<()> {
        let voters = self.node.members().into_iter().filter(|(_, _, votes)| *votes);
        let voters: BTreeMap<String, _> = voters.map(|(id, member, _)| (member.name, id)).collect();
        let (me, names, pods) = (
            self.node.leader()?.1.name,
            Vec::from_iter(voters.keys().cloned()),
            pods.to_vec(),
        );
        let to = self
            .inspect(move |controllers, now| anti_affinity::successor(controllers, now, &pods, (&me, &names)))
            .await?;
        info!(
            to,
            "handing over the leadership: one power cut would take this supervisor and a primary"
        );
        if let Err(error) = self.node.transfer_leadership(*voters.get(&to)?).await {
            warn!(%error, "the leadership was not handed over");
        }
        Some(())
    }

    /// Runs a closure on the main event loop (`Core`), with access to the controllers.
    async fn inspect<T: Send + 'static>(
        &self,
        inspect: impl FnOnce(&mut ClusterControllers, Moment) -> Option<T> + Send + 'static,
    ) -> Option<T> {
        let (answer, answered) = oneshot::channel();
        let inspect =
            Box::new(move |controllers: &mut ClusterControllers, now| drop(answer.send(inspect(controllers, now))));
        self.core.send(Input::Inspect(inspect)).await.ok()?;
        answered.await.ok()?
    }
}
