//! Plans operators' requests. A dry run returns the same plan without the commit.

use std::time::Duration;

use quorate_api::rest::{PolicyView, StoragePolicyRequest};
use quorate_model::Bytes;
use quorate_model::cluster::{Note, RecordChange};
use quorate_model::seaweedfs::{
    Change, DefaultPolicy, FailureDomain, Goal, KnownServers, PolicyEdit, Seaweedfs, Step, Task,
};
use quorate_planner::seaweedfs::{
    Compliance, Rejection, RepairLimits, WaitReason, drain_steps, effective_policies, estimate, forecast, policy_edit,
};
use serde_json::json;

use super::journal::{STEPS_MAX, summarize_steps};
use super::policies::PolicySync;
use super::survey::ClusterView;
use super::{Context, Request, active_jobs};
use crate::runner::{Denied, Prepared};

/// Requests are not planned on an older survey.
const SURVEY_AGE_MAX: Duration = Duration::from_secs(30);
/// Bounds the record and the policy file.
const POLICIES_MAX: usize = 10_000;

fn precondition_failed(why: impl Into<String>, hint: impl Into<String>) -> Denied {
    Denied::PreconditionFailed {
        why: why.into(),
        hint: hint.into(),
    }
}

fn invalid(Rejection { why, hint }: Rejection) -> Denied {
    Denied::Invalid { why, hint }
}

pub(super) fn prepare(
    cx: &Context<'_>,
    request: &Request,
    view: Option<&ClusterView>,
    sync: &PolicySync,
    known_servers: &KnownServers,
) -> Result<Prepared<Seaweedfs>, Denied> {
    let address = |name: &String| {
        known_servers
            .agents
            .get(name)
            .map_or(name, |agent| &agent.address)
            .clone()
    };
    let view = view.filter(|view| cx.now.since(view.started) < SURVEY_AGE_MAX);
    let view = view.ok_or_else(|| {
        precondition_failed(
            "the SeaweedFS masters have not answered",
            "see `quorate doctor`, and repeat the request",
        )
    });
    match request {
        Request::Policy(edit) => policy(cx, edit, view?, sync),
        Request::Start(task) => {
            let (mut task, view) = (task.clone(), view?);
            if let Goal::Drain(server) = &mut task.goal {
                *server = address(server);
                let is_gone = !view.is_partial && !view.listed.servers.contains_key(server);
                if is_gone && known_servers.volume_servers.contains_key(server) {
                    let what = format!("{server} is down and no longer awaited; repair replaces its copies");
                    return Ok(mark_drained(server.clone(), true, what));
                }
            }
            job(cx, task, view)
        }
        Request::Undrain(name) => {
            let server = address(name);
            if !cx.record.state.drained.contains(&server) {
                return Err(precondition_failed(
                    format!("`{}` is not drained", name.escape_debug()),
                    "`quorate job cancel` stops a running drain",
                ));
            }
            let what = format!("{server} may hold volumes again");
            Ok(mark_drained(server, false, what))
        }
    }
}

fn mark_drained(server: String, on: bool, what: String) -> Prepared<Seaweedfs> {
    let event = Some(Note::new(if on { "drained" } else { "undrained" }, what.clone()));
    let change = Change::Drained { server, on };
    Prepared {
        plan: vec![what],
        details: serde_json::Value::Null,
        change: Some(RecordChange::Engine { change, event }),
    }
}

fn policy(
    cx: &Context<'_>,
    edit: &PolicyEdit,
    view: &ClusterView,
    sync: &PolicySync,
) -> Result<Prepared<Seaweedfs>, Denied> {
    let config = sync.config().ok_or_else(|| {
        precondition_failed(
            "no SeaweedFS filer has answered",
            "start a filer, and repeat the request",
        )
    })?;
    if let Some(why) = &config.file_error {
        return Err(precondition_failed(
            why,
            "delete that file in the filers; the supervisors restore the policies that they have",
        ));
    }
    let (mut file, is_default_enabled) = (sync.file(cx).clone(), cx.record.spec.default_policy);
    let before = effective_policies(&file, is_default_enabled, Some(config), &view.usable);
    file.apply(edit);
    if file.buckets.len() > POLICIES_MAX.max(before.by_collection.len()) {
        return Err(precondition_failed(
            format!("the limit of {POLICIES_MAX} policies is reached"),
            "use the default policy for most buckets",
        ));
    }
    let after = effective_policies(&file, is_default_enabled, Some(config), &view.usable);
    let predicted = forecast(edit, &before, &after, config, &view.usable).map_err(invalid)?;
    let event = Some(Note::new("policy_changed", edit.to_string()));
    Ok(Prepared {
        plan: predicted.lines(),
        details: json!({
            "bucket": predicted.name, "replication": predicted.rule.map(|rule| rule.to_string()), "volumes": predicted.volumes,
            "bytes": predicted.estimate.bytes, "repair_s": predicted.estimate.seconds, "volumes_waiting": predicted.waiting,
            "warnings": predicted.warnings,
        }),
        change: Some(RecordChange::Engine {
            change: Change::Policy(edit.clone()),
            event,
        }),
    })
}

fn job(cx: &Context<'_>, task: Task, view: &ClusterView) -> Result<Prepared<Seaweedfs>, Denied> {
    if let Some(pause) = &cx.record.paused {
        return Err(Denied::Paused {
            by: pause.by.clone(),
            why: pause.why.clone(),
        });
    }
    if let Some(other) = cx.record.active_jobs().find(|job| job.task.goal == task.goal) {
        return Err(precondition_failed(
            format!("job {} is already running: {}", other.id, other.what),
            format!("run `quorate job wait {}`, or cancel it", other.id),
        ));
    }
    let (kind, steps) = match &task.goal {
        Goal::Scrub => ("scrub", Vec::new()),
        Goal::Drain(server) => (
            "drain",
            drain_steps(&view.usable, server, &active_jobs::restrictions(cx))
                .map_err(|it| precondition_failed(it.why, it.hint))?,
        ),
        Goal::Repair => {
            let waiting = view
                .plan
                .waiting
                .iter()
                .filter(|(_, wait, _)| *wait != WaitReason::Maintenance);
            (
                "repair",
                view.plan
                    .due
                    .iter()
                    .map(|(step, _)| step)
                    .chain(waiting.map(|(step, ..)| step))
                    .cloned()
                    .collect(),
            )
        }
    };
    let (mut plan, mut total) = (Vec::new(), steps.len());
    if task.scrub_from.is_some() {
        let bytes = view
            .usable
            .servers
            .values()
            .flat_map(|it| it.volumes.values())
            .map(|copy| copy.size)
            .sum();
        total = view.plan.report.volumes;
        plan.push(format!("verify all copies of {total} volumes ({})", Bytes(bytes)));
    }
    let limits = RepairLimits::new(0, task.rate_mib.unwrap_or(cx.record.spec.rate_mib));
    let rate = |step: &Step| limits.of(step, &view.usable, &view.policies).bytes_per_second;
    let cost = estimate(&steps.iter().collect::<Vec<_>>(), rate);
    plan.extend(summarize_steps(&steps, STEPS_MAX));
    plan.extend((cost.bytes > 0).then(|| cost.to_string()));
    if let Goal::Drain(server) = &task.goal {
        plan.push(format!("unmount the copies on {server}; their files stay"));
    }
    Ok(Prepared {
        plan,
        details: json!({"steps": steps.len(), "bytes": cost.bytes, "repair_s": cost.seconds}),
        change: Some(RecordChange::JobStarted {
            note: Note::new(kind, task.to_string()),
            task,
            total: total as u64,
        }),
    })
}

/// Validates a request's fields.
///
/// # Errors
/// A field is invalid, or contradicts another.
pub fn requested_edit(request: &StoragePolicyRequest) -> Result<PolicyEdit, Rejection> {
    let reject = |why: &str, hint: &str| {
        Err(Rejection {
            why: why.to_owned(),
            hint: hint.to_owned(),
        })
    };
    let StoragePolicyRequest {
        copies,
        minimum,
        grace_s,
        rate_mib,
        remove,
        ..
    } = *request;
    let failure_domain = match request.failure_domain.as_deref() {
        None | Some("servers") => FailureDomain::Servers,
        Some("racks") => FailureDomain::Racks,
        Some("centers") => FailureDomain::Centers,
        Some(_) => return reject("`apart` has an unknown value", "use servers, racks or centers"),
    };
    let settings = DefaultPolicy {
        enabled: !remove,
        copies,
        minimum,
        failure_domain,
        grace_s,
        rate_mib,
    };
    if request.default == request.bucket.is_some() {
        return reject(
            "the request must name exactly one policy",
            "give either `bucket` or `default`",
        );
    }
    if remove && settings != DefaultPolicy::default() {
        return reject("a removal takes no settings", "give either the settings or `remove`");
    }
    policy_edit(request.bucket.as_deref(), settings)
}

/// A policy and how far its volumes comply with it, as the API and the command line show them.
#[must_use]
pub fn policy_view(found: &Compliance) -> PolicyView {
    let most = found.copies.iter().copied().max().unwrap_or_default();
    PolicyView {
        bucket: found.name.clone(),
        is_default: found.is_default,
        copies: found.policy.copies,
        minimum: found.policy.minimum,
        failure_domain: found.policy.failure_domain.to_string(),
        grace_s: found.policy.grace_s,
        rate_mib: found.policy.rate_mib,
        replication: found.rule.map(|rule| rule.to_string()),
        writable: found.is_writable,
        volumes_by_copies: (0..=most)
            .map(|copies| found.copies.iter().filter(|it| **it == copies).count())
            .collect(),
    }
}
