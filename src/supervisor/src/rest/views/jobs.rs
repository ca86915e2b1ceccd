//! Jobs in the replicated state, as the API returns them.

use std::ops::RangeBounds;

use quorate_api::rest::{EngineView, JobStateView, JobView};
use quorate_model::Tier;
use quorate_model::cluster::{Engine, JobId, JobState, Records};

use crate::rest::cluster_ref::ClusterRef;

/// A cluster's jobs within a range of ids.
pub(in crate::rest) fn jobs(tier: &Tier, cluster: &ClusterRef, ids: impl RangeBounds<JobId>) -> Vec<JobView> {
    match cluster.engine {
        EngineView::Mariadb => Vec::new(),
        EngineView::Redis => of_engine(&tier.redis_records, cluster, ids),
        EngineView::Seaweedfs => of_engine(&tier.seaweedfs_records, cluster, ids),
        EngineView::Backup => of_engine(&tier.backup_records, cluster, ids),
    }
}

/// The result of a recent backup job.
pub(in crate::rest) fn job_result(tier: &Tier, id: JobId) -> Option<serde_json::Value> {
    let outcome = tier
        .backup_records
        .values()
        .find_map(|record| record.state.result(id))?;
    serde_json::from_str(outcome.output.as_deref()?).ok()
}

fn of_engine<E: Engine>(records: &Records<E>, cluster: &ClusterRef, ids: impl RangeBounds<JobId>) -> Vec<JobView> {
    let Some(record) = records.get(&cluster.id) else {
        return Vec::new();
    };
    let views = record.jobs.range(ids).map(|(_, job)| JobView {
        id: job.id,
        engine: cluster.engine,
        cluster: cluster.name.clone(),
        kind: job.kind.clone(),
        what: job.what.clone(),
        task: serde_json::to_value(&job.task).unwrap_or_default(),
        by: job.by.clone(),
        why: job.why.clone(),
        started_unix_ms: job.started.0,
        ended_unix_ms: job.ended.map(|at| at.0),
        state: match job.state {
            JobState::Running => JobStateView::Running,
            JobState::Cancelling => JobStateView::Cancelling,
            JobState::Succeeded => JobStateView::Succeeded,
            JobState::Failed => JobStateView::Failed,
            JobState::Refused => JobStateView::Refused,
            JobState::Cancelled => JobStateView::Cancelled,
        },
        done: job.done,
        total: job.total,
        detail: job.detail.clone(),
        result: serde_json::Value::Null,
    });
    views.collect()
}
