//! Polls the server's state, and reads its replication lag from the heartbeat row.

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
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How often the newest heartbeat is read on a replica.
const LAG_EVERY: Duration = Duration::from_millis(500);

/// Reports the server's state at the interval that the state machine sets, and soon after the replication stream
/// becomes idle.
pub(super) async fn poll_server(context: Arc<ServerContext>, boot: u64) {
    let mut session: Option<Session> = None;
    let mut limit = QUERY_TIMEOUT;
    loop {
        let interval = context.snapshot.observe_every();
        let _early = timeout(interval, context.observe_now.notified()).await;
        let mut active_session = match session.take() {
            Some(active_session) => active_session,
            None => match context.connector.connect(limit).await {
                Ok(active_session) => active_session,
                Err(_) => {
                    sleep(RETRY_DELAY).await;
                    continue;
                }
            },
        };
        match observe(&mut active_session, limit).await {
            Ok(found) => {
                limit = QUERY_TIMEOUT;
                context.snapshot.record_response();
                let observation = found.report(context.snapshot.lag());
                let filter = found.replication.as_ref().filter(|replication| replication.applier);
                if filter.is_some_and(|replication| replication.filter.is_some())
                    && let Err(error) = clear_while_replicating(&mut active_session, QUERY_TIMEOUT).await
                {
                    tracing::warn!(%error, "cannot remove a replication filter");
                }
                if found.ignores_conflicts
                    && let Err(error) =
                        end_idempotent_mode(&context, &mut active_session, found.replication.is_some()).await
                {
                    tracing::warn!(error = %chain(&error), "the applier still skips conflicting changes");
                }
                session = Some(active_session);
                if context
                    .events
                    .send(Event::Observed { boot, observation })
                    .await
                    .is_err()
                {
                    return;
                }
            }
            Err(error) => {
                tracing::debug!(%error, "the server does not answer");
                limit = HUNG_QUERY_TIMEOUT;
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Reads the age of the newest heartbeat. It uses its own session, because the table may be locked.
pub(super) async fn lag(context: Arc<ServerContext>) {
    let mut session: Option<Session> = None;
    loop {
        sleep(LAG_EVERY).await;
        let mut active_session = match session.take() {
            Some(active_session) => active_session,
            None => match context.connector.connect(QUERY_TIMEOUT).await {
                Ok(active_session) => active_session,
                Err(_) => continue,
            },
        };
        match newest_heartbeat(&mut active_session, HUNG_QUERY_TIMEOUT).await {
            Ok(found) => {
                context.snapshot.record_response();
                let age = found.map(|(_, heartbeat_ms)| Clock.unix().0.saturating_sub(heartbeat_ms));
                context.snapshot.set_lag(age.map(Duration::from_millis));
                session = Some(active_session);
            }
            Err(error) => {
                // The last reading is kept, and grows with its age.
                tracing::debug!(%error, "the heartbeat cannot be read");
            }
        }
    }
}
