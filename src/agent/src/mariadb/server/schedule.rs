//! Scheduled events: an open primary takes them over, then records which are enabled.

use std::sync::Arc;
use std::time::Duration;

use quorate_mariadb::Session;
use quorate_mariadb::schedule::{keep, resume_events};
use tokio::time::sleep;

use super::ServerContext;

/// How often the role is polled until this server is an open primary.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// How often a primary records its enabled events. Changes in between are in the binlog.
const KEEP_EVERY: Duration = Duration::from_secs(2);
/// Reading the binlog of a busy primary takes a while. Nothing waits for it.
const RESUME_MAX: Duration = Duration::from_secs(120);
const KEEP_MAX: Duration = Duration::from_secs(60);
/// Delay after a failure.
const PAUSE: Duration = Duration::from_secs(5);

/// Runs until the boot ends. A server takes the primary role at most once per boot.
pub(super) async fn work(context: Arc<ServerContext>) {
    while !context.snapshot.role().is_open() {
        sleep(POLL_EVERY).await;
    }
    let index = context.config.layout.binlog_index();
    loop {
        match resume_events(&context.connector, &index, RESUME_MAX).await {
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
        sleep(PAUSE).await;
    }
    record(&context).await;
}

async fn record(context: &ServerContext) {
    let (mut session, mut last) = (None::<Session>, None);
    loop {
        let open = match session.take() {
            Some(open) => Ok(open),
            None => context.connector.connect(KEEP_MAX).await,
        };
        let kept = match open {
            Ok(mut open) => {
                let kept = keep(&mut open, last.clone(), KEEP_MAX).await;
                session = Some(open).filter(|open| !open.is_broken());
                kept
            }
            Err(error) => Err(error),
        };
        match kept {
            Ok(record) => last = Some(record),
            Err(error) => {
                tracing::debug!(%error, "the scheduled events are not recorded");
                sleep(PAUSE).await;
            }
        }
        sleep(KEEP_EVERY).await;
    }
}
