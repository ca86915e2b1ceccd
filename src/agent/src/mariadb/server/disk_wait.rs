//! Detects a server that is still in its disk-full wait although the disk has space again.

use std::sync::Arc;
use std::time::Duration;

use quorate_mariadb::Session;
use quorate_mariadb::locks::waits_for_disk_space;
use tokio::time::sleep;

use super::ServerContext;
use crate::mariadb::machine::Event;

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout of one check, which reads only the process list.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Checks for a short time after the disk was full, and while commits are stuck. `boot` identifies this run of the
/// server.
pub(super) async fn work(context: Arc<ServerContext>, boot: u64) {
    let mut session: Option<Session> = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        if !context.snapshot.may_be_waiting_for_space() {
            session = None;
            continue;
        }
        let mut active_session = match session.take() {
            Some(active_session) => active_session,
            None => match context.connector.connect(QUERY_TIMEOUT).await {
                Ok(active_session) => active_session,
                Err(error) => {
                    tracing::debug!(%error, "the server refuses all connections");
                    continue;
                }
            },
        };
        let is_waiting = waits_for_disk_space(&mut active_session, QUERY_TIMEOUT).await;
        session = Some(active_session).filter(|active_session| !active_session.is_broken());
        if is_waiting.is_ok_and(|is_waiting| is_waiting) {
            tracing::warn!("disk space is available again, but the server is still blocked");
            if context.events.send(Event::StillWaitingForSpace { boot }).await.is_err() {
                return;
            }
        }
    }
}
