//! Applies operators' changes and syncers' reports to a pool, each in one transaction.

use quorate_model::UnixMillis;

use super::Registry;
use crate::catalog::ensembles;
use crate::error::valid_name;
use crate::manifest::SAMPLES_FILE;
use crate::rollout::{Event, EventKind, Orders, Pool, Report, Strategy, Versions};
use crate::store::events::{self, Origin};
use crate::store::{self, Locked, pools, versions};
use crate::wire::{Accepted, Action, Filter};
use crate::{Error, ErrorCode, Result};

/// Enough for the trials of a full pool.
const TRACE_EVENTS_MAX: usize = 600;
/// Each member of a group lists the others in the pool's row.
const GROUP_MAX: usize = 32;

/// A pool while it is locked.
struct Update<'a> {
    tx: Locked,
    origin: Origin<'a>,
    now: UnixMillis,
    stored: Pool,
    pool: Pool,
}

pub(super) async fn report(registry: &Registry, origin: Origin<'_>, pod: &str, report: Report) -> Result<Orders> {
    let mut update = Update::begin(registry, origin).await?;
    let events = update.pool.report(pod, report, update.now)?;
    let orders = update.pool.orders(pod);
    update.commit(registry, &events).await?;
    Ok(orders)
}

pub(super) async fn change(registry: &Registry, origin: Origin<'_>, model: &str, action: Action) -> Result<Accepted> {
    let (requested, strategy) = requested(model, &action)?;
    let check = Box::pin(ensembles::check(
        &registry.catalog,
        origin.pool,
        model,
        &action,
        &requested,
    ))
    .await;
    let mut update = Update::begin(registry, origin).await?;
    if let Some(event) = events::of_request(&mut update.tx, origin, model).await? {
        return Ok(accepted(&action, &[event], &update.pool, model));
    }
    let mut without_samples = Vec::new();
    for (model, version) in &requested {
        if versions::manifest(&mut update.tx, model, *version)
            .await?
            .file(SAMPLES_FILE)
            .is_none()
        {
            without_samples.push(model.clone());
        }
    }
    check?;
    let events = match action {
        Action::Deploy { .. } | Action::DeployWith { .. } => {
            update.pool.deploy_together(&requested, strategy, update.now)?
        }
        Action::DeployWithPolicy { policy, .. } => update
            .pool
            .deploy_with_policy(&requested, strategy, policy, update.now)?,
        _ if !update.pool.models.contains_key(model) => {
            let message = format!("model `{model}` was never deployed to pool `{}`", origin.pool);
            return Err(Error::new(
                ErrorCode::NotFound,
                message,
                "`quorate model status` shows the pools and their models",
            ));
        }
        Action::Promote => update.pool.promote(model)?,
        Action::Rollback => update.pool.rollback(model, update.now)?,
        Action::Undeploy => update.pool.undeploy(model, update.now),
    };
    let accepted = accepted(&action, &events, &update.pool, model);
    update.commit(registry, &events).await?;
    Ok(Accepted {
        without_samples,
        ..accepted
    })
}

/// The versions and the strategy that a request names.
fn requested(model: &str, action: &Action) -> Result<(Versions, Option<Strategy>)> {
    let (version, mut versions, strategy) = match action {
        Action::Deploy { version } => (*version, Versions::new(), None),
        Action::DeployWithPolicy { policy, .. } if policy.canary.is_some_and(|it| !(1..100).contains(&it)) => {
            return Err(Error::invalid(
                "the share of the canary is invalid",
                "use 1 to 99 percent",
            ));
        }
        Action::DeployWith {
            version,
            with,
            strategy,
        }
        | Action::DeployWithPolicy {
            version,
            with,
            strategy,
            ..
        } => (*version, with.clone(), *strategy),
        Action::Promote | Action::Rollback | Action::Undeploy => return Ok((Versions::new(), None)),
    };
    versions
        .keys()
        .try_for_each(|name| valid_name("model", name).map(drop))?;
    if versions.insert(model.to_owned(), version).is_some() || versions.len() > GROUP_MAX {
        return Err(Error::invalid(
            format!("the group of `{model}` is invalid"),
            format!("name each model once, and at most {GROUP_MAX}"),
        ));
    }
    Ok((versions, strategy))
}

fn accepted(action: &Action, events: &[Event], pool: &Pool, model: &str) -> Accepted {
    let started = events.iter().filter(|event| event.kind == EventKind::Started);
    let mut started = Versions::from_iter(started.map(|event| (event.model.clone(), event.version)));
    let (target, with) = match (action, started.remove(model)) {
        (Action::Deploy { version }, _) => (Some(*version), started),
        (Action::DeployWith { version, with, .. } | Action::DeployWithPolicy { version, with, .. }, _) => {
            (Some(*version), with.clone())
        }
        (Action::Promote, _) => (events.first().map(|event| event.version), started),
        (Action::Rollback, own) => (own.or_else(|| pool.models.get(model)?.stable), started),
        (Action::Undeploy, _) => (None, started),
    };
    Accepted {
        target,
        with,
        without_samples: Vec::new(),
    }
}

impl<'a> Update<'a> {
    async fn begin(registry: &Registry, origin: Origin<'a>) -> Result<Self> {
        let mut tx = registry.catalog.store.lock().await?;
        let now = store::now(&mut tx).await?;
        let pool = pools::load(&mut tx, origin.pool).await?;
        Ok(Self {
            tx,
            origin,
            now,
            stored: pool.clone(),
            pool,
        })
    }

    async fn commit(mut self, registry: &Registry, events: &[Event]) -> Result<()> {
        let name = self.origin.pool;
        if self.pool != self.stored {
            pools::save(&mut self.tx, name, &self.pool).await?;
        }
        let mut finished = Vec::new();
        for event in events {
            events::append(&mut self.tx, self.origin, event, self.now).await?;
            if matches!(event.kind, EventKind::Completed | EventKind::RolledBack) {
                let filter = Filter {
                    model: Some(event.model.clone()),
                    pool: Some(name.to_owned()),
                };
                finished.push(events::recent(&mut self.tx, &filter, TRACE_EVENTS_MAX).await?);
            }
        }
        self.tx.commit().await?;
        for event in events {
            tracing::info!(pool = name, author = self.origin.author, "{event}");
        }
        for history in &finished {
            registry.telemetry.rollout_finished(history);
        }
        Ok(())
    }
}
