//! Plans operators' requests.

use std::time::Duration;

use quorate_model::OperationId;
use quorate_model::cluster::{Engine, JobId, Record, RecordChange};

use super::{Accepted, Context, Controller, Denied, Operation, Prepared, Submission, deadline};

/// The reply to a request, and the change to commit before it is sent.
pub(super) struct Planned<E: Engine> {
    pub(super) reply: Accepted,
    pub(super) change: Option<RecordChange<E>>,
}

impl Accepted {
    /// Adds the log entry, and the job if that entry started one.
    pub(super) fn committed<E: Engine>(self, record: &Record<E>, key: OperationId, index: u64) -> Self {
        Self {
            operation: Some(key),
            index: Some(index),
            job: self.job.or_else(|| record.jobs.contains_key(&index).then_some(index)),
            ..self
        }
    }
}

pub(super) fn plan<C: Controller>(
    controller: &C,
    cx: &Context<'_, C>,
    submission: &Submission<C::Request>,
) -> Result<Planned<C::Engine>, Denied> {
    let mut reply = Accepted::default();
    if let Operation::CancelJob(id) = submission.operation {
        reply.job = Some(id);
    }
    let key = submission.key.as_ref().filter(|_| !submission.dry_run);
    if let Some(first) = cx.record.events.iter().rfind(|event| Some(&event.key) == key) {
        reply.plan = vec![first.what.clone()];
        let reply = reply.committed(cx.record, first.key.clone(), first.index);
        return Ok(Planned { reply, change: None });
    }
    if let Some(used) = key.and_then(client_key)
        && let Some(first) = cx
            .record
            .events
            .iter()
            .find(|event| client_key(&event.key) == Some(used))
    {
        return Err(Denied::Invalid {
            why: format!(
                "the idempotency key was already used for a different request, in event {}",
                first.index
            ),
            hint: "use a new key for each request, and repeat a key only with the same route and body".to_owned(),
        });
    }
    let prepared = prepare(controller, cx, &submission.operation)?;
    (reply.plan, reply.details) = (prepared.plan, prepared.details);
    Ok(Planned {
        reply,
        change: prepared.change.filter(|_| !submission.dry_run),
    })
}

/// The API's keys are `KEY~REQUEST`: the client's idempotency key, and a hash of its request.
fn client_key(key: &OperationId) -> Option<&str> {
    key.as_str().split_once('~').map(|(client, _)| client)
}

fn prepare<C: Controller>(
    controller: &C,
    cx: &Context<'_, C>,
    operation: &Operation<C::Request>,
) -> Result<Prepared<C::Engine>, Denied> {
    let cluster = C::Engine::KIND.subject(cx.name);
    let until = |duration: Option<Duration>| duration.map(|duration| deadline(cx.unix, duration));
    let (step, change) = match operation {
        Operation::Engine(request) => return controller.request(cx, request),
        Operation::Pause { duration } => (
            format!("pause automatic actions in {cluster}"),
            RecordChange::Paused {
                until: until(*duration),
            },
        ),
        Operation::Resume if cx.record.paused.is_none() => {
            return Err(Denied::Refused {
                why: format!("{cluster} is not paused"),
            });
        }
        Operation::Resume => (format!("resume automatic actions in {cluster}"), RecordChange::Resumed),
        Operation::Maintenance {
            node: name,
            on,
            duration,
        } => {
            // A node that has left the cluster can still be named by its key.
            let node = if !*on && cx.record.maintenance.contains_key(name) {
                name.clone()
            } else {
                controller.maintenance_node(cx, name, *on)?
            };
            if !*on && !cx.record.maintenance.contains_key(&node) {
                return Err(Denied::Refused {
                    why: format!("{name} is not in maintenance"),
                });
            }
            let verb = if *on { "start" } else { "end" };
            (
                format!("{verb} maintenance of {name} in {cluster}"),
                RecordChange::Maintenance {
                    node,
                    on: *on,
                    until: until(*duration),
                },
            )
        }
        Operation::CancelJob(id) => (cancel(cx.record, *id)?, RecordChange::JobCancelRequested { id: *id }),
    };
    Ok(Prepared {
        plan: vec![step],
        details: serde_json::Value::Null,
        change: Some(change),
    })
}

fn cancel<E: Engine>(record: &Record<E>, id: JobId) -> Result<String, Denied> {
    match record.jobs.get(&id) {
        Some(job) if job.state.is_active() => Ok(format!("cancel job {id}: {}", job.what)),
        Some(_) => Err(Denied::Refused {
            why: format!("job {id} has already ended"),
        }),
        None => Err(Denied::Unknown {
            what: "job",
            name: id.to_string(),
        }),
    }
}
