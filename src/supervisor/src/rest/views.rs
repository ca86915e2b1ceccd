//! Converts model types to the API's response types.

use std::time::Duration;

use quorate_api::rest::{
    ClusterSummary, EndpointView, EpochView, EvidenceView, ExplainView, ForecastView, HeldBackView, PauseView,
    ReasonView, RouteView, ViolationView,
};
use quorate_model::mariadb::{
    Endpoint, EpochRecord, FailoverBlocker, Forecast, HeldBack, Pause, Plan, RouteTable, Task,
};
use quorate_model::{Change, Moment};

use crate::group::Group;
use crate::mariadb::machine::Machine;
use crate::runner::Voter;

mod clients;
mod doctor;
mod engines;
mod events;
mod jobs;
mod overview;
mod status;

pub(super) use doctor::{add_removed, add_undeclared, doctor, extend, finding};
pub(super) use engines::EngineClusters;
pub(super) use events::EventSources;
pub(super) use jobs::{job_result, jobs};
pub(super) use overview::{status, with_overview};

pub(super) fn epoch(record: &EpochRecord) -> EpochView {
    let after = |at: Option<quorate_model::UnixMillis>| at.map(|at| at.0.saturating_sub(record.began_at.0));
    let evidence = record.evidence.iter();
    EpochView {
        epoch: record.epoch.0,
        cause: record.cause.to_string(),
        by: record.by.clone(),
        previous_primary: record.deposed.as_ref().map(ToString::to_string),
        primary: record.primary.as_ref().map(ToString::to_string),
        fencing_token: record.fencing_token,
        required: record.required.to_string(),
        positions: record
            .positions
            .iter()
            .map(|(node, at)| (node.to_string(), at.to_string()))
            .collect(),
        began_unix_ms: record.began_at.0,
        elected_after_ms: after(record.elected_at),
        opened_after_ms: after(record.opened_at),
        evidence: evidence
            .map(|it| EvidenceView {
                source: it.source.clone(),
                fact: it.fact.clone(),
            })
            .collect(),
    }
}

fn pause(pause: &Pause) -> PauseView {
    pause.into()
}

pub(super) fn route(table: &RouteTable) -> RouteView {
    let endpoint = |endpoint: &Endpoint| EndpointView {
        node: endpoint.node.to_string(),
        proxy_address: endpoint.door.clone(),
    };
    RouteView {
        epoch: table.epoch.0,
        index: table.index,
        revision: table.revision,
        writable: table.writable.as_ref().map(endpoint),
        readable: table.readable.iter().map(endpoint).collect(),
    }
}

pub(super) fn explain(machine: &mut Machine, now: Moment, group: Group) -> ExplainView {
    let (group, _, plan) = group.assess(machine, now);
    let behind = group.is_behind.then(|| ReasonView {
        about: "supervisors".to_owned(),
        because: plan.forecast.note.clone(),
    });
    let violations = machine.violations().iter();
    ExplainView {
        redis: Vec::new(),
        seaweedfs: Vec::new(),
        epoch: machine.state().epoch.0,
        may_act: machine.may_act(now) && group.blocker != Some(FailoverBlocker::Uncommitted),
        changes: plan.changes.iter().map(change).collect(),
        orders: plan
            .orders
            .iter()
            .map(|(node, order)| (node.to_string(), task(&order.task)))
            .collect(),
        leased: plan.lease.as_ref().map(|(node, _)| node.to_string()),
        reasons: group
            .no_quorum_reason()
            .into_iter()
            .map(|why| ReasonView {
                about: "supervisors".to_owned(),
                because: why,
            })
            .chain(behind)
            .chain(reasons(&plan))
            .collect(),
        deferred_actions: plan
            .held_back
            .iter()
            .map(|it| deferred_action(it, now, &group))
            .collect(),
        violations: violations
            .map(|it| ViolationView {
                problem: format!("{}: {}", it.invariant, it.what),
            })
            .collect(),
        forecast: forecast(&plan.forecast, &group),
    }
}

/// The part of the explanation that needs no MariaDB cluster.
pub(super) fn explain_supervisors(voter: &impl Voter, now: Moment, group: Group) -> ExplainView {
    let (group, _) = group.with_reachability(voter, now);
    let reason = group.no_quorum_reason().map(|because| ReasonView {
        about: "supervisors".to_owned(),
        because,
    });
    ExplainView {
        may_act: voter.may_act(now) && group.blocker != Some(FailoverBlocker::Uncommitted),
        reasons: reason.into_iter().collect(),
        ..ExplainView::default()
    }
}

pub(super) fn paused_reason(cluster: &ClusterSummary) -> Option<ReasonView> {
    cluster.paused.as_ref().map(|pause| ReasonView {
        about: cluster.engine.title(&cluster.name),
        because: format!("automatic actions are paused by {}: {}", pause.by, pause.why),
    })
}

fn reasons(plan: &Plan) -> Vec<ReasonView> {
    plan.reasons
        .iter()
        .map(|it| ReasonView {
            about: it.about.clone(),
            because: it.because.clone(),
        })
        .collect()
}

fn change(change: &Change) -> String {
    match change {
        Change::PolicyChanged { spec } => format!("declare {} nodes", spec.nodes.len()),
        Change::NodeRegistered { node, incarnation, .. } => {
            format!("register {node} with data directory {incarnation}")
        }
        Change::Begin { epoch, cause, .. } => format!("begin epoch {epoch}: {cause}"),
        Change::Elect {
            epoch,
            candidate,
            required,
            ..
        } => format!("elect {candidate} for epoch {epoch} at {required}"),
        Change::Open { epoch, epoch_row, .. } => format!("open epoch {epoch} from {epoch_row}"),
        Change::AckSetChanged { ack_set, .. } => {
            let names: Vec<&str> = ack_set.keys().map(quorate_model::NodeId::as_str).collect();
            format!("change the ack set to {{{}}}", names.join(", "))
        }
        Change::Protection { on: true, .. } => "let commits wait for an acknowledgement again".to_owned(),
        Change::Protection { on: false, .. } => "let commits go on without protection".to_owned(),
        Change::WatermarksRaised { .. } => "record the positions of the nodes".to_owned(),
        Change::RebuildBegan { node, why, .. } => format!("rebuild {node}: {why}"),
        Change::RebuildCancelled { node, why } => format!("cancel the rebuild of {node}: {why}"),
        Change::FormatRaised { format } => format!("write format {format} of the log from now on"),
        Change::RouterAdmitted { router } => format!("let agents admit router {router}"),
        Change::RouterRemoved { router } => format!("forget router {router}"),
        Change::RoutersAdmitted { routers } => format!("let agents admit {routers}"),
        Change::Paused { why, .. } => format!("pause: {why}"),
        Change::Resumed { why } => format!("resume: {why}"),
        Change::Removed { why } => format!("remove the cluster: {why}"),
        Change::RedisMapped { .. } => "update the map of a Redis Cluster".to_owned(),
        Change::Noted { what, why } => format!("note {what}: {why}"),
        Change::Maintenance { node, on: true, why } => format!("start maintenance of {node}: {why}"),
        Change::Maintenance { node, on: false, why } => format!("end maintenance of {node}: {why}"),
        Change::Redis { .. } | Change::Seaweedfs { .. } | Change::Backup { .. } => {
            "update the record of another cluster".to_owned()
        }
    }
}

fn task(task: &Task) -> String {
    let names = |set: &std::collections::BTreeSet<quorate_model::NodeId>| {
        set.iter()
            .map(quorate_model::NodeId::as_str)
            .collect::<Vec<_>>()
            .join(", ")
    };
    match task {
        Task::Revoke => "stop replicating from earlier epochs and report its position".to_owned(),
        Task::Freeze { limit } => format!("freeze commits for at most {} ms", limit.as_millis()),
        Task::Follow { source, .. } => format!("replicate from {source}"),
        Task::Promote { ack_set, .. } => format!("become primary, acknowledged by {{{}}}", names(ack_set)),
        Task::Serve { ack_set, .. } => format!("serve as primary, acknowledged by {{{}}}", names(ack_set)),
        Task::Rebuild { source, .. } => format!("replace its data directory by a copy of {source}'s"),
    }
}

fn deferred_action(deferred: &HeldBack, now: Moment, group: &Group) -> HeldBackView {
    // The planner assumes that its orders are sent, which needs a quorum.
    let quorum_prefix = if group.view.quorum || group.blocker.is_some() {
        ""
    } else {
        "a majority of the supervisors, and then for "
    };
    HeldBackView {
        what: deferred.what.clone(),
        waiting_for: format!("{quorum_prefix}{}", deferred.waiting_for),
        until_ms: deferred.until.map(|until| millis(now.until(until))),
    }
}

/// The planner's forecast of what would happen if the primary failed now, corrected for a missing quorum.
fn forecast(forecast: &Forecast, group: &Group) -> ForecastView {
    let silence_threshold_ms = forecast.silence_threshold.map(millis);
    if group.is_excluded_from_quorum() {
        return ForecastView {
            note: "that is not known here; ask another supervisor".to_owned(),
            uncertain: true,
            ..ForecastView::default()
        };
    }
    if let Some(why) = group.no_quorum_reason() {
        // If only the supervisors' full disks put the quorum in doubt, a failover is uncertain, not impossible.
        let has_other_reason = group.only_disks_in_doubt && forecast.successor.is_none();
        return ForecastView {
            note: if has_other_reason {
                format!("{}; besides, {why}", forecast.note)
            } else {
                why
            },
            uncertain: group.only_disks_in_doubt && forecast.successor.is_some(),
            silence_threshold_ms,
            ..ForecastView::default()
        };
    }
    ForecastView {
        successor: forecast.successor.as_ref().map(ToString::to_string),
        uncertain: false,
        backlog: forecast.backlog,
        applying_ms: millis(forecast.applying),
        note: forecast.note.clone(),
        silence_threshold_ms,
    }
}

pub(super) fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
