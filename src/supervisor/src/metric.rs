//! The supervisor's metrics and their help texts. Labels have low cardinality: nodes, phases and kinds.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::time::Duration;

use metrics::{Gauge, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use quorate_api::rest::{AvailabilityView, SeaweedfsStatus, SeverityView};
use quorate_api::tls::Validity;
use quorate_model::mariadb::{NodeState, Phase, Plan, Task};
use quorate_model::{Moment, NodeId};

use crate::group::{Group, SILENT_AFTER, Voters};
use crate::mariadb::machine::{Machine, ProposalOutcome};
use crate::runner::Voter;
use crate::tier::TierMachine;

/// A measurement older than this is exported as NaN.
const MEASUREMENT_TTL: Duration = Duration::from_secs(2);

static EXPORTER: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// Upper bounds of the buckets of request durations, in seconds.
const SECONDS: [f64; 8] = [0.001, 0.005, 0.02, 0.1, 0.5, 1.0, 2.5, 10.0];

/// Installs the exporter, once in a process. None if the process exports its metrics elsewhere.
pub(crate) fn install() -> Option<PrometheusHandle> {
    let install = || {
        let builder = PrometheusBuilder::new();
        let builder = builder.set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), &SECONDS);
        let handle = builder.and_then(|builder| builder.install_recorder()).ok();
        describe();
        describe_nodes();
        describe_site();
        handle
    };
    EXPORTER.get_or_init(install).clone()
}

fn describe_site() {
    describe_gauge!(
        "quorate_availability_seconds",
        "Time of the current month in which the service was `up`, `down` or `unknown`"
    );
    describe_gauge!(
        "quorate_availability_budget_seconds",
        "Downtime that 99.99 % still allows the service in the current month; negative once exceeded"
    );
    describe_counter!(
        "quorate_notifications_total",
        "Notifications by channel and outcome: `sent`, `retried` or `dropped`"
    );
}

/// Exports the availability in the current month.
pub(crate) fn availability(report: &AvailabilityView) {
    for it in &report.services {
        let service = it.service.to_string().to_lowercase();
        for (state, ms) in [("up", it.up_ms), ("down", it.down_ms), ("unknown", it.unknown_ms)] {
            gauge!("quorate_availability_seconds", "service" => service.clone(), "state" => state)
                .set(ms as f64 / 1000.0);
        }
        gauge!("quorate_availability_budget_seconds", "service" => service).set(it.budget_left_ms as f64 / 1000.0);
    }
}

fn describe_other_engines() {
    describe_gauge!(
        "quorate_redis_slots_served",
        "Slots of a Redis Cluster whose master serves clients; 16384 if all is well"
    );
    describe_gauge!(
        "quorate_redis_shards_unprotected",
        "Masters of a Redis Cluster without a replica that could take over"
    );
    describe_gauge!(
        "quorate_redis_replica_lag_bytes",
        "Replication lag of the slowest replica of a Redis Cluster; NaN without a replica"
    );
    describe_counter!(
        "quorate_redis_takeovers_total",
        "Masters of a Redis Cluster that were replaced"
    );
    describe_counter!(
        "quorate_redis_lost_bytes_total",
        "Bytes of the replication stream that new masters lacked for certain"
    );
    describe_gauge!(
        "quorate_seaweedfs_volumes_incomplete",
        "Volumes of a SeaweedFS cluster that lack copies, or have too many"
    );
    describe_gauge!(
        "quorate_seaweedfs_volume_servers",
        "Volume servers of a SeaweedFS cluster that answer"
    );
    describe_gauge!(
        "quorate_seaweedfs_findings",
        "What `quorate doctor` finds wrong with a SeaweedFS cluster, by severity"
    );
}

fn describe() {
    describe_gauge!("quorate_epoch", "The present epoch: grows with every change of primary");
    describe_gauge!(
        "quorate_phase",
        "1 for the phase of the present epoch, 0 for the others"
    );
    describe_gauge!("quorate_leading", "1 if this supervisor leads");
    describe_gauge!(
        "quorate_acting",
        "1 if this supervisor leads and a quorum confirmed that recently"
    );
    describe_gauge!("quorate_paused", "1 while automatic action is paused");
    describe_gauge!(
        "quorate_writes_blocked",
        "1 while no write is acknowledged for longer than a normal failover takes"
    );
    describe_gauge!(
        "quorate_writable",
        "1 while the epoch is open and its primary takes writes; NaN where that cannot be known here"
    );
    describe_gauge!("quorate_successor", "1 if a node could take over from the primary now");
    describe_gauge!("quorate_raft_term", "Rises with each election among the supervisors");
    describe_gauge!("quorate_voters", "Supervisors that vote");
    describe_gauge!(
        "quorate_voters_reachable",
        "Voting supervisors seen in the last two seconds, this one included"
    );
    describe_gauge!(
        "quorate_quorum",
        "1 while enough supervisors are there to decide; at 0 no failover is possible"
    );
    describe_other_engines();
    crate::backup::describe_metrics();
    describe_gauge!("quorate_links", "Open links to agents, routers and supervisors");
    describe_gauge!(
        "quorate_audit_violations",
        "Invariants that the last plan would break; above 0 nothing is done"
    );
    describe_gauge!("quorate_held_back", "Actions that the planner defers");
    describe_gauge!(
        "quorate_rebuilding",
        "1 from the decision to rebuild the node until its new data directory is registered"
    );
    describe_gauge!(
        "quorate_rebuild_bytes",
        "Data of the node's rebuild under way: `copied` so far, and `total` as estimated; 0 without one"
    );
    describe_gauge!(
        "quorate_certificate_start_timestamp_seconds",
        "Start of the certificate's validity; NaN if unknown"
    );
    describe_gauge!(
        "quorate_certificate_expiry_timestamp_seconds",
        "When the holder's certificate expires; for routers, the earliest expiry"
    );
    describe_counter!("quorate_orders_total", "Orders sent to agents, by task");
    describe_counter!("quorate_proposals_total", "Proposals to Raft, by outcome");
    describe_histogram!(
        "quorate_api_request_seconds",
        "Time to answer a request of the REST API"
    );
}

fn describe_nodes() {
    describe_gauge!("quorate_ack_set", "Replicas that may acknowledge a commit");
    describe_gauge!(
        "quorate_doors_unreachable",
        "Running nodes whose proxy port has been unreachable or has refused a router for several seconds"
    );
    describe_gauge!(
        "quorate_routers_silence_seconds",
        "Time since any router last reported; NaN if none has"
    );
    describe_gauge!("quorate_replicas", "Declared nodes other than the primary");
    describe_gauge!("quorate_node_healthy", "1 while the node is healthy");
    describe_gauge!(
        "quorate_node_answer_age_seconds",
        "Time since the node's server last answered; NaN while it does not run"
    );
    describe_gauge!(
        "quorate_node_lag_seconds",
        "Replication lag of the node; NaN without a recent measurement"
    );
    describe_gauge!(
        "quorate_node_silence_seconds",
        "Time since the node's agent last reported"
    );
    describe_gauge!(
        "quorate_node_silence_threshold_seconds",
        "Time without a report after which the node's agent is considered down"
    );
    describe_gauge!(
        "quorate_node_disk_size_bytes",
        "Size of the disk with the node's data and binlogs"
    );
    describe_gauge!(
        "quorate_node_disk_free_bytes",
        "Free bytes on the node's data disk; NaN without a recent measurement"
    );
    describe_gauge!(
        "quorate_supervisor_disk_size_bytes",
        "Size of the disk with the supervisor's log"
    );
    describe_gauge!(
        "quorate_supervisor_disk_free_bytes",
        "Free bytes on the disk with the supervisor's log"
    );
}

/// Sets the gauges about the supervisors in a tier without MariaDB.
pub(crate) fn observe_tier(tier: &TierMachine, group: Group, now: Moment) {
    let (group, voters) = group.with_reachability(tier, now);
    supervisors(tier, &group, voters, now);
}

fn supervisors(machine: &impl Voter, group: &Group, voters: Voters, now: Moment) {
    #[expect(clippy::cast_precision_loss, reason = "terms stay far below 2^52")]
    gauge!("quorate_raft_term").set(group.view.term as f64);
    gauge!("quorate_voters").set(count(voters.all));
    gauge!("quorate_voters_reachable").set(count(voters.reachable));
    gauge!("quorate_quorum").set(flag(group.view.quorum));
    gauge!("quorate_leading").set(flag(
        machine
            .quorum_silence(now)
            .is_some_and(|silence| silence < SILENT_AFTER),
    ));
    gauge!("quorate_acting").set(flag(machine.may_act(now)));
    #[expect(clippy::cast_precision_loss, reason = "a gauge needs no single bytes")]
    if let Some(disk) = machine.health().disk {
        gauge!("quorate_supervisor_disk_size_bytes").set(disk.size as f64);
        gauge!("quorate_supervisor_disk_free_bytes").set(disk.free as f64);
    }
}

/// Sets `quorate_paused` for a Redis or SeaweedFS cluster.
pub(crate) fn paused(cluster: &str, is_paused: bool) {
    cluster_gauge("quorate_paused", cluster).set(flag(is_paused));
}

/// Sets the gauges of one MariaDB cluster, from its state machine and the state of the Raft group.
pub(crate) fn observe(machine: &mut Machine, group: Group, now: Moment) {
    let (group, voters, plan) = group.assess(machine, now);
    let (machine, state) = (&*machine, machine.state());
    let cluster = machine.settings().spec.name.as_str();
    supervisors(machine, &group, voters, now);
    let is_state_unknown = plan.blocked.as_ref().is_some_and(|blocked| blocked.unknown);
    let if_known = |set| nan_if(is_state_unknown, flag(set));
    cluster_gauge("quorate_writable", cluster).set(if_known(is_writable(machine, &plan)));
    nodes(machine, &plan, &group, now);
    #[expect(clippy::cast_precision_loss, reason = "epochs stay far below 2^52")]
    cluster_gauge("quorate_epoch", cluster).set(state.epoch.0 as f64);
    for (phase, name) in [
        (Phase::Forming, "forming"),
        (Phase::Revoking, "revoking"),
        (Phase::Elected, "elected"),
        (Phase::Open, "open"),
    ] {
        gauge!("quorate_phase", "cluster" => cluster.to_owned(), "phase" => name).set(flag(state.phase == phase));
    }
    cluster_gauge("quorate_paused", cluster).set(flag(state.paused.is_some()));
    cluster_gauge("quorate_writes_blocked", cluster).set(if_known(plan.blocked.is_some()));
    let has_successor = group.view.quorum && plan.forecast.successor.is_some();
    let is_partitioned = plan.nodes.keys().any(|node| machine.is_partitioned_from(node, now));
    let is_isolated = group.is_excluded_from_quorum() || is_partitioned || (is_state_unknown && !group.has_majority());
    cluster_gauge("quorate_successor", cluster).set(nan_if(is_isolated, flag(has_successor)));
    routers(machine, now);
    cluster_gauge("quorate_ack_set", cluster).set(nan_if(group.is_behind, count(state.ack_set.len())));
    cluster_gauge("quorate_held_back", cluster).set(count(machine.plan().map_or(0, |plan| plan.held_back.len())));
    let observations = machine.observations();
    disks(machine, now);
    for (node, report) in &observations.agents {
        let progress = report.value.rebuild.as_ref();
        let (copied, total) = progress.map_or((0, 0), |progress| (progress.copied, progress.total));
        node_gauge("quorate_rebuilding", cluster, node).set(flag(state.rebuilds.contains_key(node)));
        #[expect(clippy::cast_precision_loss, reason = "a gauge needs no single bytes")]
        for (kind, bytes) in [("copied", copied as f64), ("total", total as f64)] {
            gauge!("quorate_rebuild_bytes", "cluster" => cluster.to_owned(), "node" => node.to_string(), "kind" => kind).set(bytes);
        }
        let silence = now.since(report.at).as_secs_f64();
        node_gauge("quorate_node_silence_seconds", cluster, node).set(silence);
    }
    for (node, threshold) in &observations.silence_thresholds {
        let threshold = threshold.as_secs_f64();
        node_gauge("quorate_node_silence_threshold_seconds", cluster, node).set(threshold);
    }
}

/// Whether clients' writes succeed, as far as this supervisor can tell. A silent primary blocks them unless its
/// replicas still reach it.
fn is_writable(machine: &Machine, plan: &Plan) -> bool {
    let state = machine.state();
    let primary = state.primary.as_ref().and_then(|primary| plan.nodes.get(primary));
    state.phase == Phase::Open
        && plan.blocked.is_none()
        && primary.is_some_and(|primary| matches!(primary.state, NodeState::Healthy | NodeState::Silent))
}

/// Sets the gauges that show whether routers can reach the nodes.
fn routers(machine: &Machine, now: Moment) {
    let cluster = machine.settings().spec.name.as_str();
    let closed = machine
        .unreachable_proxies(now)
        .len()
        .max(machine.refusing_proxies(now));
    cluster_gauge("quorate_doors_unreachable", cluster).set(count(closed));
    let silence = machine.routers_silence(now).map_or(f64::NAN, |span| span.as_secs_f64());
    cluster_gauge("quorate_routers_silence_seconds", cluster).set(silence);
}

/// Sets the gauges of each node. A value that is not currently known is NaN rather than stale.
fn nodes(machine: &Machine, plan: &Plan, group: &Group, now: Moment) {
    let cluster = machine.settings().spec.name.as_str();
    let primary = machine.state().primary.as_ref();
    let replicas = plan.nodes.keys().filter(|node| Some(*node) != primary);
    cluster_gauge("quorate_replicas", cluster).set(nan_if(group.is_behind, count(replicas.count())));
    for (node, assessment) in &plan.nodes {
        let healthy = assessment.state == NodeState::Healthy;
        let is_silent = matches!(assessment.state, NodeState::Silent | NodeState::Unknown);
        let is_unknown =
            group.is_behind || machine.is_partitioned_from(node, now) || (is_silent && !group.has_majority());
        node_gauge("quorate_node_healthy", cluster, node).set(nan_if(is_unknown, flag(healthy)));
        let age = assessment.age.map_or(f64::NAN, |age| age.as_secs_f64());
        node_gauge("quorate_node_answer_age_seconds", cluster, node).set(age);
        #[expect(clippy::cast_precision_loss, reason = "a lag of years needs no milliseconds")]
        let lag = assessment.lag_ms.map_or(f64::NAN, |ms| ms as f64 / 1000.0);
        node_gauge("quorate_node_lag_seconds", cluster, node).set(lag);
    }
}

/// Sets the disk gauges. A silent node's free space is NaN, because its disk may have filled up meanwhile.
#[expect(clippy::cast_precision_loss, reason = "a gauge needs no single bytes")]
fn disks(machine: &Machine, now: Moment) {
    let cluster = machine.settings().spec.name.as_str();
    for (node, report) in &machine.observations().agents {
        let Some(disk) = report.value.probes.space else {
            continue;
        };
        let free = if now.since(report.at) < MEASUREMENT_TTL {
            disk.free as f64
        } else {
            f64::NAN
        };
        node_gauge("quorate_node_disk_size_bytes", cluster, node).set(disk.size as f64);
        node_gauge("quorate_node_disk_free_bytes", cluster, node).set(free);
    }
}

/// Sets the gauges of a Redis Cluster.
pub(crate) fn redis(status: &quorate_api::rest::RedisStatus) {
    let cluster = [("cluster", status.name.clone())];
    let unprotected = status.shards.iter().filter(|shard| shard.successor.is_none());
    gauge!("quorate_redis_slots_served", &cluster).set(status.served);
    gauge!("quorate_redis_shards_unprotected", &cluster).set(count(unprotected.count()));
    #[expect(clippy::cast_precision_loss, reason = "a gauge needs no single bytes")]
    let lag = status.vitals.lag.map_or(f64::NAN, |bytes| bytes as f64);
    gauge!("quorate_redis_replica_lag_bytes", &cluster).set(lag);
    // The counters must exist before their first increase.
    redis_takeovers(&status.name, &[]);
}

/// Counts takeovers, each given by the bytes that it lost.
pub(crate) fn redis_takeovers(cluster: &str, takeovers: &[u64]) {
    let cluster = [("cluster", cluster.to_owned())];
    counter!("quorate_redis_takeovers_total", &cluster).increment(takeovers.len() as u64);
    counter!("quorate_redis_lost_bytes_total", &cluster).increment(takeovers.iter().sum());
}

/// Sets the gauges of a SeaweedFS cluster. While no master answers, the number of incomplete volumes is NaN.
pub(crate) fn seaweedfs(status: &SeaweedfsStatus) {
    let cluster = [("cluster", status.name.clone())];
    let incomplete = status
        .volumes
        .map_or(f64::NAN, |[all, complete]| all.saturating_sub(complete).into());
    gauge!("quorate_seaweedfs_volumes_incomplete", &cluster).set(incomplete);
    gauge!("quorate_seaweedfs_volume_servers", &cluster).set(status.servers);
    for (severity, name) in [(SeverityView::Warning, "warning"), (SeverityView::Critical, "critical")] {
        let found = status.findings.iter().filter(|finding| finding.severity == severity);
        gauge!("quorate_seaweedfs_findings", "cluster" => status.name.clone(), "severity" => name)
            .set(count(found.count()));
    }
}

/// The exposition text without the series of MariaDB clusters that were removed or renamed. The recorder never forgets one, and its last
/// value would keep alerts firing.
pub(crate) fn without_removed_clusters(text: &str, names: &BTreeSet<&str>) -> String {
    let is_present = |line: &&str| {
        let other_engine = line.starts_with("quorate_redis_") || line.starts_with("quorate_seaweedfs_");
        let cluster = line
            .split_once("cluster=\"")
            .and_then(|(_, rest)| rest.split('"').next());
        other_engine || cluster.is_none_or(|name| names.contains(name))
    };
    text.split_inclusive('\n').filter(is_present).collect()
}

pub(crate) fn links(open: usize) {
    gauge!("quorate_links").set(count(open));
}

/// Sets the validity gauges of a holder's certificate, or NaN if the certificate is no longer known.
pub(crate) fn certificate(holder: &str, validity: Option<Validity>) {
    #[expect(clippy::cast_precision_loss, reason = "seconds stay far below 2^52")]
    let (begins, ends) = validity.map_or((f64::NAN, f64::NAN), |validity| {
        (validity.not_before as f64, validity.not_after as f64)
    });
    gauge!("quorate_certificate_start_timestamp_seconds", "holder" => holder.to_owned()).set(begins);
    gauge!("quorate_certificate_expiry_timestamp_seconds", "holder" => holder.to_owned()).set(ends);
}

pub(crate) fn violations(cluster: &str, found: usize) {
    cluster_gauge("quorate_audit_violations", cluster).set(count(found));
}

pub(crate) fn order(task: &Task) {
    let task = match task {
        Task::Revoke => "revoke",
        Task::Freeze { .. } => "freeze",
        Task::Follow { .. } => "follow",
        Task::Promote { .. } => "promote",
        Task::Serve { .. } => "serve",
        Task::Rebuild { .. } => "rebuild",
    };
    counter!("quorate_orders_total", "task" => task).increment(1);
}

pub(crate) fn proposal(outcome: &ProposalOutcome) {
    let outcome = match outcome {
        ProposalOutcome::Replied(quorate_model::Reply::Refused { .. }) => "refused",
        ProposalOutcome::Replied(_) => "applied",
        ProposalOutcome::NotProposed(_) => "not_proposed",
        ProposalOutcome::Unknown(_) => "unknown",
    };
    counter!("quorate_proposals_total", "outcome" => outcome).increment(1);
}

pub(crate) fn request(seconds: f64) {
    histogram!("quorate_api_request_seconds").record(seconds);
}

fn cluster_gauge(name: &'static str, cluster: &str) -> Gauge {
    gauge!(name, "cluster" => cluster.to_owned())
}

fn node_gauge(name: &'static str, cluster: &str, node: &NodeId) -> Gauge {
    gauge!(name, "cluster" => cluster.to_owned(), "node" => node.to_string())
}

/// NaN if the value is unknown here. PromQL's `max` over the supervisors ignores NaN.
const fn nan_if(is_unknown: bool, value: f64) -> f64 {
    if is_unknown { f64::NAN } else { value }
}

const fn flag(set: bool) -> f64 {
    if set { 1.0 } else { 0.0 }
}

fn count(number: usize) -> f64 {
    u32::try_from(number).map_or(f64::MAX, f64::from)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_removed_cluster_leaves_no_series() {
        let kept = "quorate_quorum 1\nquorate_writable{cluster=\"main\"} 1\nquorate_redis_slots_served{cluster=\"cache\"} 16384\n";
        let all = format!("quorate_writable{{cluster=\"billing\"}} 0\n{kept}");
        assert_eq!(super::without_removed_clusters(&all, &["main"].into()), kept);
    }
}
