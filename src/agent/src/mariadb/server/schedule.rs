//! Scheduled events: an open primary takes them over, then records which are enabled.

use std::sync::Arc;
use std::time::Duration;

use quorate_mariadb::Session;
use quorate_mariadb::schedule::{record_events, resume_events};
use tokio::time::sleep;

use super::ServerContext;

/// How often the role is polled until this server is an open primary.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// How often a primary records its enabled events. Changes in between are in the binlog.
const RECORD_INTERVAL: Duration = Duration::from_secs(2);
/// Reading the binlog of a busy primary takes a while. Nothing waits for it.
const RESUME_TIMEOUT: Duration = Duration::from_secs(120);
const RECORD_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Runs until the server exits. A server process takes the primary role at most once.
pub(super) async fn work(context: Arc<ServerContext>) {
    while !context.snapshot.role().is_open() {
        sleep(POLL_EVERY).await;
    }
    let index = context.config.layout.binlog_index();
    loop {
        match resume_events(&context.connector, &index, RESUME_TIMEOUT).await {
            Ok(resumed) => {
                if resumed.enabled > 0 {
                    tracing::info!(events = resumed.enabled, "scheduled events run here now");
                }
                for event in resumed.skipped {
                    tracing::warn!(event, "a scheduled event runs nowhere");
                }
                break;
            }
            Err(error) => tracing::warn!(error = %quorate_api::chain(&error), "the scheduled events do not run yet"),
        }
        sleep(RETRY_DELAY).await;
    }
    record(&context).await;
}

async fn record(context: &ServerContext) {
    let (mut session, mut last) = (None::<Session>, None);
    loop {
        let active_session = match session.take() {
            Some(active_session) => Ok(active_session),
            None => context.connector.connect(RECORD_TIMEOUT).await,
        };
        let recorded = match active_session {
            Ok(mut active_session) => {
                let recorded = record_events(&mut active_session, last.clone(), RECORD_TIMEOUT).await;
                session = Some(active_session).filter(|active_session| !active_session.is_broken());
                recorded
            }
            Err(error) => Err(error),
        };
        match recorded {
            Ok(record) => last = Some(record),
            Err(error) => {
                tracing::debug!(%error, "the scheduled events are not recorded");
                sleep(RETRY_DELAY).await;
            }
        }
        sleep(RECORD_INTERVAL).await;
    }
}
