//! The read-only views of versions and pools.

use quorate_model::UnixMillis;

use crate::Result;
use crate::rollout::{Deployment, Pool};
use crate::store::{self, Store, events, pools};
use crate::wire::{CanaryView, DeploymentState, DeploymentView, Filter, PodView, Status, VersionView};

const EVENTS_SHOWN: usize = 50;

pub(super) async fn versions(store: &Store, filter: &Filter) -> Result<Vec<VersionView>> {
    let mut conn = store.connection().await?;
    let mut versions = store::versions::list(&mut conn, filter.model.as_deref()).await?;
    let pools = pools::all(&mut conn).await?;
    for view in &mut versions {
        let stable = pools.iter().filter(|(_, pool)| {
            pool.models
                .get(&view.model)
                .is_some_and(|it| it.stable == Some(view.version))
        });
        view.pools = stable.map(|(name, _)| name.clone()).collect();
    }
    versions.retain(|view| filter.pool.as_ref().is_none_or(|pool| view.pools.contains(pool)));
    Ok(versions)
}

pub(super) async fn read(store: &Store, filter: &Filter) -> Result<Status> {
    let mut conn = store.connection().await?;
    let pools = pools::all(&mut conn).await?;
    let now = store::now(&mut conn).await?;
    let events = events::recent(&mut conn, filter, EVENTS_SHOWN).await?;
    let mut status = Status {
        events,
        ..Status::default()
    };
    for (name, pool) in pools.iter().filter(|(name, _)| filter.has_pool(name)) {
        for (model, deployment) in pool.models.iter().filter(|(model, _)| filter.has_model(model)) {
            let (state, detail) = summarize(pool, model, deployment, now);
            status.deployments.push(DeploymentView {
                pool: name.clone(),
                model: model.clone(),
                state,
                detail,
                stable: deployment.stable,
                previous: deployment.previous,
                candidate: deployment.rollout.as_ref().map(|rollout| rollout.version),
                failed: deployment.failed.clone(),
                rejected: deployment.rejected.clone(),
                group: deployment.group.clone(),
                strategy: deployment.strategy,
                canary: canary(pool, model, deployment),
                settled: pool.is_settled(model, now),
            });
        }
        // The last pods of a pool never expire, so those of a retired pool are hidden.
        let is_retired = pool
            .models
            .values()
            .all(|it| it.stable.is_none() && it.rollout.is_none());
        let shown = pool
            .pods
            .iter()
            .filter(|(_, member)| member.is_live(now) || !is_retired);
        status.pods.extend(shown.map(|(pod, member)| PodView {
            pool: name.clone(),
            pod: pod.clone(),
            live: member.is_live(now),
            seen_ms: member.seen.0,
            report: member.report.clone(),
        }));
    }
    Ok(status)
}

fn canary(pool: &Pool, model: &str, deployment: &Deployment) -> Option<CanaryView> {
    let (pod, percent) = deployment.rollout.as_ref()?.canary()?;
    let calls = pool.pods.get(pod).and_then(|it| it.report.canaries.get(model));
    Some(CanaryView {
        pod: pod.to_owned(),
        percent,
        calls: calls.copied().unwrap_or_default(),
    })
}

fn summarize(pool: &Pool, model: &str, deployment: &Deployment, now: UnixMillis) -> (DeploymentState, String) {
    let live = || pool.pods.iter().filter(|(_, pod)| pod.is_live(now));
    let error = live().find_map(|(name, pod)| Some(format!("pod {name}: {}", pod.report.errors.get(model)?)));
    let is_served = live().any(|(_, pod)| pod.report.triton_up && pod.report.serving.contains_key(model));
    if let (Some(rollout), Some(waiting)) = (&deployment.rollout, pool.waiting(model, now)) {
        (
            DeploymentState::RollingOut,
            format!("version {}: {waiting}", rollout.version),
        )
    } else if deployment.stable.is_some() && !is_served {
        (
            DeploymentState::Unavailable,
            error.unwrap_or_else(|| "no reporting pod serves the model".to_owned()),
        )
    } else if !pool.is_settled(model, now) {
        (
            DeploymentState::Syncing,
            error.unwrap_or_else(|| "waiting for the pods to load or unload".to_owned()),
        )
    } else if let Some(failed) = &deployment.failed {
        (
            DeploymentState::RolledBack,
            format!("version {}: {}", failed.version, failed.failure),
        )
    } else if deployment.stable.is_some() {
        (DeploymentState::Serving, String::new())
    } else {
        (DeploymentState::Undeployed, String::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rollout::Report;

    #[test]
    fn a_stable_version_counts_as_served_only_while_a_pod_reports_it() {
        let deployment = Deployment {
            stable: Some(2),
            ..Deployment::default()
        };
        let mut pool = Pool::default();
        pool.models.insert("m".to_owned(), deployment.clone());
        for (version, now, expected) in [
            (1, 0, DeploymentState::Syncing),
            (2, 0, DeploymentState::Serving),
            (2, 600_000, DeploymentState::Unavailable),
        ] {
            let report = Report {
                triton_up: true,
                serving: [("m".to_owned(), version)].into(),
                ..Report::default()
            };
            pool.report("t1", report, UnixMillis(0)).unwrap();
            assert_eq!(summarize(&pool, "m", &deployment, UnixMillis(now)).0, expected);
        }
    }
}
