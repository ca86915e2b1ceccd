//! Polls the server's state and replication lag.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_mariadb::filters::clear_while_replicating;
use quorate_mariadb::probe::newest_heartbeat;
use quorate_mariadb::{Session, observe};
use tokio::time::{sleep, timeout};

use super::ServerContext;
use super::refill::end_idempotent_mode;
use crate::mariadb::machine::Event;

/// Timeout of an observation, after which it is retried on a new session.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout after a failed observation. It is long because each abandoned session occupies a server thread.
const HUNG_QUERY_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay after a failure.
const PAUSE: Duration = Duration::from_millis(100);
/// How often the newest heartbeat is read on a replica.
const LAG_EVERY: Duration = Duration::from_millis(500);

/// Reports the server's facts at the interval that the state machine sets, and soon after the replication stream
/// becomes idle.
pub(super) async fn facts(context: Arc<ServerContext>, boot: u64) {
    let mut session: Option<Session> = None;
    let mut limit = QUERY_TIMEOUT;
    loop {
        let pace = context.snapshot.observe_every();
        let _early = timeout(pace, context.nudge.notified()).await;
        let mut open = match session.take() {
            Some(open) => open,
            None => match context.connector.connect(limit).await {
                Ok(open) => open,
                Err(_) => {
                    sleep(PAUSE).await;
                    continue;
                }
            },
        };
        match observe(&mut open, limit).await {
            Ok(found) => {
                limit = QUERY_TIMEOUT;
                context.snapshot.record_response();
                let facts = found.report(context.snapshot.lag());
                let filter = found.replication.as_ref().filter(|replication| replication.applier);
                if filter.is_some_and(|replication| replication.filter.is_some())
                    && let Err(error) = clear_while_replicating(&mut open, QUERY_TIMEOUT).await
                {
                    tracing::warn!(%error, "cannot remove a replication filter");
                }
                if found.ignores_conflicts
                    && let Err(error) = end_idempotent_mode(&context, &mut open, found.replication.is_some()).await
                {
                    tracing::warn!(error = %chain(&error), "the applier still skips conflicting changes");
                }
                session = Some(open);
                if context.events.send(Event::Facts { boot, facts }).await.is_err() {
                    return;
                }
            }
            Err(error) => {
                tracing::debug!(%error, "the server does not answer");
                limit = HUNG_QUERY_TIMEOUT;
                sleep(PAUSE).await;
            }
        }
    }
}

/// Reads the age of the newest heartbeat. It uses its own session, because the table may be locked.
pub(super) async fn lag(context: Arc<ServerContext>) {
    let mut session: Option<Session> = None;
    loop {
        sleep(LAG_EVERY).await;
        let mut open = match session.take() {
            Some(open) => open,
            None => match context.connector.connect(QUERY_TIMEOUT).await {
                Ok(open) => open,
                Err(_) => continue,
            },
        };
        match newest_heartbeat(&mut open, HUNG_QUERY_TIMEOUT).await {
            Ok(found) => {
                let age = found.map(|(_, beat)| Clock.unix().0.saturating_sub(beat));
                context.snapshot.set_lag(age.map(Duration::from_millis));
                session = Some(open);
            }
            Err(error) => {
                // The last reading is kept, and grows with its age.
                tracing::debug!(%error, "the heartbeat cannot be read");
            }
        }
    }
}
