//! A Redis Cluster as the API shows it.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::rest::{
    HeldBackView, NodeStateView, RedisShardView, RedisStatus, RepairView, ServerRole, ServerView, SeverityView,
    TroubleView, VitalsView,
};
use quorate_model::redis::{
    AgentReport, HealthReport, Incident, Member, Members, NodeId, Observation, Policy, RedisFinding, Role, SLOTS,
    Shard, View, name_of,
};
use quorate_model::{FindingCode, Moment, Severity};
use quorate_planner::redis::{WaitReason, reachable_views};

use super::history::History;
use super::repairs::{DeferredRepair, Repairs};
use super::{AssessedPoll, Cx, committed_map};

/// What each reachable node reported about itself and the cluster.
type Views<'a> = BTreeMap<&'a NodeId, &'a View>;

/// For how long this supervisor has seen writes blocked.
#[derive(Debug, Default)]
pub(super) struct Availability {
    pub(super) blocked_since: Option<Moment>,
    past_blocked_time: Duration,
}

impl Availability {
    pub(super) fn observe(&mut self, polled: &AssessedPoll) {
        // A cluster that was never created has no outage.
        if is_blocked(&polled.health) && !polled.members.is_empty() {
            self.blocked_since.get_or_insert(polled.at);
        } else if let Some(since) = self.blocked_since.take() {
            self.past_blocked_time += polled.at.since(since);
        }
    }
}

fn is_blocked(health: &HealthReport) -> bool {
    let blocks = |it: &RedisFinding| {
        it.code == FindingCode::MasterRefuses
            || (it.code == FindingCode::MasterUnrouted && it.severity == Severity::Critical)
    };
    health.served_slots < usize::from(SLOTS) || health.findings.iter().any(blocks)
}

pub(super) fn status(
    cx: &Cx<'_>,
    polled: &AssessedPoll,
    repairs: &Repairs,
    history: &History,
    availability: &Availability,
) -> RedisStatus {
    let (health, map) = (&polled.health, committed_map(cx));
    let views: Views<'_> = reachable_views(&polled.observations)
        .map(|view| (&view.id, view))
        .collect();
    let gap = availability.past_blocked_time
        + availability
            .blocked_since
            .map_or(Duration::ZERO, |since| cx.now.since(since));
    let mut members: Vec<ServerView> = polled
        .members
        .iter()
        .map(|(id, member)| server(cx, polled, &views, id, member))
        .collect();
    members.sort_by(|one, other| one.name.cmp(&other.name));
    let findings = health.findings.iter().map(|it| finding_view(it, &polled.members));
    let unprotected = health
        .shards
        .iter()
        .filter_map(|it| unprotected(cx, it, &polled.members));
    let mut finding_views: Vec<TroubleView> = repairs
        .deferred
        .iter()
        .filter_map(refused)
        .chain(findings)
        .chain(unprotected)
        .chain(cx.agents.values().filter_map(|it| rewrite_space(&it.report)))
        .collect();
    finding_views.sort_by_key(|it| {
        (
            it.severity != SeverityView::Critical,
            it.severity != SeverityView::Warning,
        )
    });
    RedisStatus {
        name: cx.name.to_owned(),
        served: u32::try_from(health.served_slots).unwrap_or(u32::MAX),
        shards: health.shards.iter().map(shard).collect(),
        members,
        vitals: VitalsView {
            writes_blocked: is_blocked(health),
            write_gap_ms: u64::try_from(gap.as_millis()).unwrap_or(u64::MAX),
            lag: views.values().filter_map(|view| lag_bytes(view, &views)).max(),
        },
        findings: finding_views,
        automatic: cx.record.spec.automatic,
        cache: cx.record.spec.policy == Policy::Cache,
        deferred_actions: repairs
            .deferred
            .iter()
            .map(|deferred| deferred_action(deferred, cx.now))
            .collect(),
        generation: map
            .as_ref()
            .map(|map| map.generation)
            .filter(|generation| *generation > 0),
        repairs: history.incidents(map.as_deref()).iter().map(repair).collect(),
        at_unix_ms: polled.unix_ms,
    }
}

/// A shard whose reachable replicas are all in maintenance mode.
fn unprotected(cx: &Cx<'_>, shard: &Shard, members: &Members) -> Option<TroubleView> {
    let (_, replica) = shard.replicas.first()?;
    let all_in_maintenance = shard
        .replicas
        .iter()
        .all(|(id, _)| cx.record.maintenance.contains_key(id.as_str()));
    all_in_maintenance.then(|| TroubleView {
        code: FindingCode::ShardUnprotected,
        severity: SeverityView::Warning,
        problem: format!(
            "all replicas of {} are in maintenance mode: slots {} cannot fail over, and writes with `durability: replicated` fail",
            name_of(members, &shard.master),
            shard.slots
        ),
        repair: format!("run `quorate maintenance end {replica}`, or add a replica with `quorate redis add`"),
    })
}

/// A server whose next AOF rewrite may not fit on its disk.
fn rewrite_space(report: &AgentReport) -> Option<TroubleView> {
    let (needed, free) = (report.rewrite_mib?, report.disk?.free >> 20);
    (free < needed).then(|| TroubleView {
        code: FindingCode::DiskRewrite,
        severity: SeverityView::Warning,
        problem: format!(
            "AOF rewrites and full synchronizations of {} need up to {needed} MiB, and {free} MiB are free",
            report.node
        ),
        repair: "enlarge its disk to four times `maxmemory`, or move the `quarantine-*` directories off it".to_owned(),
    })
}

fn lag_bytes(replica: &View, views: &Views<'_>) -> Option<u64> {
    let replication = &replica.replication;
    let master = views
        .get(replica.master()?)
        .map(|it| &it.replication)
        .filter(|it| it.replication_id == replication.replication_id);
    master
        .map(|it| it.offset.saturating_sub(replication.offset))
        .or(replication.behind_bytes)
}

fn server(cx: &Cx<'_>, polled: &AssessedPoll, views: &Views<'_>, id: &NodeId, member: &Member) -> ServerView {
    let (view, address) = (views.get(id).copied(), member.address.clone().unwrap_or_default());
    let state = match (view, polled.observations.get(&address)) {
        (Some(view), _) if view.master().is_none() && (!view.cluster_ok || view.write_refusal.is_some()) => {
            NodeStateView::Stuck
        }
        (Some(view), _) if view.replication.syncing => NodeStateView::Joining,
        (Some(view), _)
            if view.master().is_some() && (!view.replication.link_up || cx.record.state.lagging.contains(id)) =>
        {
            NodeStateView::Lagging
        }
        (Some(_), _) => NodeStateView::Healthy,
        (None, Some(Observation::Busy { .. } | Observation::Denied { .. })) => NodeStateView::Stuck,
        (None, Some(Observation::Unresponsive)) => NodeStateView::Silent,
        (None, _) => NodeStateView::Down,
    };
    let (role, mut detail) = match &member.role {
        Role::Master if member.slots.is_empty() => (ServerRole::Master, "no slots".to_owned()),
        Role::Master => (ServerRole::Master, format!("slots {}", member.slots)),
        Role::Replica { of } => {
            let lag = view
                .and_then(|view| lag_bytes(view, views))
                .map(|bytes| format!(", lag {bytes} bytes"));
            (
                ServerRole::Replica,
                format!("replica of {}{}", name_of(&polled.members, of), lag.unwrap_or_default()),
            )
        }
    };
    // The other nodes remember an announced name when the node and its agent are down.
    let announced = views
        .values()
        .find_map(|view| view.nodes.get(id))
        .and_then(|line| line.host.as_deref());
    let report = cx
        .agents
        .values()
        .map(|it| &it.report)
        .find(|it| it.id.as_ref() == Some(id));
    detail.extend(
        report
            .and_then(|it| it.loaded_mib)
            .map(|mib| format!(", {mib} MiB loaded")),
    );
    let host = announced
        .or_else(|| report.map(|it| it.host.as_str()))
        .or_else(|| address.rsplit_once(':').map(|(host, _)| host));
    ServerView {
        name: name_of(&polled.members, id),
        id: Some(id.as_str().to_owned()),
        host: host.unwrap_or_default().to_owned(),
        address,
        role,
        state,
        detail,
        maintenance: cx.record.maintenance.contains_key(id.as_str()),
        requests: view.map(|view| view.commands),
    }
}

fn deferred_action(deferred: &DeferredRepair, now: Moment) -> HeldBackView {
    let waiting_for = match deferred.wait_for {
        Some(WaitReason::Paused) => "`quorate resume` or `quorate redis fix`, since the cluster is paused",
        Some(WaitReason::Manual) => "`quorate redis fix`, since `repair` is `manual`",
        Some(WaitReason::Grace) => "the grace period: the fault may be transient or a manual change",
        Some(WaitReason::Commit) => "the commit that must precede a loss of data",
        None if deferred.violation.is_some() => "a plan that passes the safety audit",
        Some(WaitReason::Votes) | None => "a leader, and the votes of a majority of the supervisors",
    };
    HeldBackView {
        what: deferred.what.clone(),
        waiting_for: waiting_for.to_owned(),
        until_ms: u64::try_from(deferred.due_at.since(now).as_millis())
            .ok()
            .filter(|ms| deferred.wait_for == Some(WaitReason::Grace) && *ms > 0),
    }
}

fn refused(deferred: &DeferredRepair) -> Option<TroubleView> {
    Some(TroubleView {
        code: FindingCode::RepairUnsafe,
        severity: SeverityView::Critical,
        problem: format!(
            "the safety audit refused the repair \"{}\": {}",
            deferred.what, deferred.violation?
        ),
        repair: "if this persists, report it as a bug, with the output of `quorate --json redis check`".to_owned(),
    })
}

fn repair(incident: &Incident) -> RepairView {
    RepairView {
        at_unix_ms: incident.at.0,
        problem: incident.problem.clone(),
        steps: incident.steps.clone(),
        failed: incident.failed.clone(),
    }
}

fn shard(shard: &Shard) -> RedisShardView {
    let successor = shard
        .replicas
        .iter()
        .find(|(id, _)| Some(id) == shard.successor.as_ref());
    RedisShardView {
        master: shard.address.clone(),
        serves: shard.serves,
        slots: shard.slots.to_string(),
        replicas: shard.replicas.iter().map(|(_, address)| address.clone()).collect(),
        successor: successor.map(|(_, address)| address.clone()),
    }
}

fn finding_view(finding: &RedisFinding, members: &Members) -> TroubleView {
    let repair = finding.describe_repair(members);
    TroubleView {
        code: finding.code.clone(),
        severity: finding.severity.into(),
        problem: finding.problem.clone(),
        repair,
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::DiskSpace;
    use quorate_planner::redis::room_for_rewrite;

    use super::*;

    #[test]
    fn the_warning_comes_while_a_rewrite_still_fits() {
        let warns = |data_gib: u64| {
            let report = AgentReport {
                disk: Some(DiskSpace {
                    size: 10 << 30,
                    free: (10 - data_gib) << 30,
                }),
                rewrite_mib: Some(room_for_rewrite(data_gib << 30, data_gib << 30) >> 20),
                ..AgentReport::default()
            };
            rewrite_space(&report).is_some()
        };
        assert_eq!([3, 4].map(warns), [false, true]);
    }
}
