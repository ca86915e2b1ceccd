//! Checks an operator's job against the tier's state.

use quorate_model::backup::{Backup, Order, Routine, Scope, Task};
use quorate_model::cluster::EngineKind;
use quorate_planner::backup::is_restoring;

use super::worker::is_live;
use super::{Context, jobs};
use crate::runner::{Denied, Prepared};

pub(super) fn prepare(cx: &Context<'_>, order: &Order, mut task: Task) -> Result<Prepared<Backup>, Denied> {
    resolve_cluster(order, &mut task)?;
    let prepared = |step: String, change| Prepared::<Backup> {
        plan: vec![step],
        details: serde_json::Value::Null,
        change,
    };
    let routine = task.routine();
    if routine == Some(Routine::NewTier) && cx.record.state.history(Routine::NewTier).succeeded.is_some() {
        return Ok(prepared("this tier has already been restored".to_owned(), None));
    }
    // Queued behind it, a second restore could overwrite new data, and a backup could save a failed restore.
    let restore = cx
        .record
        .active_jobs()
        .find(|job| job.task.routine() == Some(Routine::NewTier));
    if let Some(job) = restore.filter(|_| routine.is_some()) {
        return Err(Denied::PreconditionFailed {
            why: format!("job {} is restoring this tier", job.id),
            hint: format!("run `quorate job wait {}`", job.id),
        });
    }
    // A worker that has just restarted is not active yet, but soon will be.
    let worker = cx.agents.values().find(|agent| is_live(agent, cx.now));
    let worker = worker.ok_or_else(|| Denied::PreconditionFailed {
        why: "no backup worker is connected".to_owned(),
        hint: "start `quorate backup serve`, or check its log".to_owned(),
    })?;
    let is_partial = matches!(task, Task::Create { cluster: Some(_) });
    if (is_partial || routine == Some(Routine::Prune)) && is_restoring(&cx.record.state, &worker.report) {
        return Err(Denied::PreconditionFailed {
            why: "the repository has an earlier tier's data, and its restore is not complete".to_owned(),
            hint: "run `quorate restore --new-tier --finish`, or `quorate backup create` without --cluster to keep this tier as it is".to_owned(),
        });
    }
    Ok(prepared(task.to_string(), Some(jobs::start(task))))
}

/// Replaces the task's cluster with the bare name of an existing one.
fn resolve_cluster(order: &Order, task: &mut Task) -> Result<(), Denied> {
    let (cluster, engine) = match task {
        Task::List
        | Task::Verify
        | Task::Prune { .. }
        | Task::Create { cluster: None }
        | Task::Drill { cluster: None } => return Ok(()),
        Task::Create { cluster } | Task::Drill { cluster } => (cluster, None),
        Task::Find(find) => (&mut find.cluster, Some(EngineKind::Mariadb)),
        Task::Restore(restore) => {
            let engine = match restore.scope {
                Scope::Table { .. } | Scope::Database { .. } => EngineKind::Mariadb,
                Scope::Bucket { .. } => EngineKind::Seaweedfs,
                Scope::Redis => EngineKind::Redis,
                Scope::NewTier => return Ok(()),
            };
            (&mut restore.cluster, Some(engine))
        }
    };
    *cluster = Some(select(order, engine, cluster.as_deref())?);
    Ok(())
}

fn select(order: &Order, engine: Option<EngineKind>, wanted: Option<&str>) -> Result<String, Denied> {
    let found: Vec<&str> = (order.mariadb.keys().map(|name| (EngineKind::Mariadb, name.as_str())))
        .chain(order.redis.keys().map(|name| (EngineKind::Redis, name.as_str())))
        .chain(
            order
                .seaweedfs
                .keys()
                .map(|name| (EngineKind::Seaweedfs, name.as_str())),
        )
        .filter(|(kind, _)| engine.is_none_or(|engine| engine == *kind))
        .filter(|(kind, name)| {
            wanted.is_none_or(|it| it == *name || it.split_once('/') == Some((kind.as_str(), *name)))
        })
        .map(|(_, name)| name)
        .collect();
    let noun = engine.map_or_else(|| "cluster".to_owned(), |engine| format!("{engine} cluster"));
    let why = match (found.as_slice(), wanted) {
        ([only], _) => return Ok((*only).to_owned()),
        ([], Some(name)) => format!("there is no {noun} `{name}`"),
        ([], None) => format!("this tier has no {noun}"),
        (several, _) => format!("there are several {noun}s: {}", several.join(", ")),
    };
    Err(Denied::Invalid {
        why,
        hint: "see `quorate cluster list`, and select one with `--cluster NAME`".to_owned(),
    })
}
