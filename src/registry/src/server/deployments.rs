//! Applies operators' changes and syncers' reports to a pool, each in one transaction.

use quorate_model::UnixMillis;

use super::Registry;
use crate::catalog::ensembles;
use crate::rollout::{Event, EventKind, Orders, Pool, Report};
use crate::store::events::{self, Origin};
use crate::store::{self, Locked, pools, versions};
use crate::wire::{Accepted, Action, Filter};
use crate::{Error, ErrorCode, Result};

/// Enough for the trials of a full pool.
const TRACE_EVENTS_MAX: usize = 600;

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
    if action == Action::Undeploy {
        Box::pin(ensembles::check_unused(&registry.catalog, origin.pool, model)).await?;
    }
    let mut update = Update::begin(registry, origin).await?;
    if let Some(event) = events::of_request(&mut update.tx, origin, model).await? {
        return Ok(accepted(action, Some(&event), &update.pool, model));
    }
    let events = match action {
        Action::Deploy { version } => {
            versions::manifest(&mut update.tx, model, version).await?;
            update.pool.deploy(model, version, update.now)?
        }
        _ if !update.pool.models.contains_key(model) => {
            let message = format!("model `{model}` was never deployed to pool `{}`", origin.pool);
            return Err(Error::new(
                ErrorCode::NotFound,
                message,
                "`quorate model status` shows the pools and their models",
            ));
        }
        Action::Rollback => update.pool.rollback(model, update.now)?,
        Action::Undeploy => update.pool.undeploy(model, update.now),
    };
    let accepted = accepted(action, events.last(), &update.pool, model);
    update.commit(registry, &events).await?;
    Ok(accepted)
}

fn accepted(action: Action, event: Option<&Event>, pool: &Pool, model: &str) -> Accepted {
    let target = match (action, event) {
        (Action::Deploy { version }, _) => Some(version),
        (Action::Rollback, Some(event)) if event.kind == EventKind::Started => Some(event.version),
        (Action::Rollback, _) => pool.models.get(model).and_then(|deployment| deployment.stable),
        (Action::Undeploy, _) => None,
    };
    Accepted { target }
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
