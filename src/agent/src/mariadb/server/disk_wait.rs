//! Detects a server that is still in its disk-full wait although the disk has space again.

use std::sync::Arc;
use std::time::Duration;

use quorate_mariadb::Session;
use quorate_mariadb::locks::waits_for_disk_space;
use tokio::time::sleep;

use super::ServerContext;
use crate::mariadb::machine::Event;

/// Interval between checks.
const EVERY: Duration = Duration::from_millis(250);
/// Timeout of one check, which reads only the process list.
const LIMIT: Duration = Duration::from_secs(5);

/// Checks for a short time after the disk was full, and while commits are stuck.
pub(super) async fn work(context: Arc<ServerContext>, boot: u64) {
    let mut session: Option<Session> = None;
    loop {
        sleep(EVERY).await;
        if !context.snapshot.space_freed() {
            session = None;
            continue;
        }
        let mut open = match session.take() {
            Some(open) => open,
            None => match context.connector.connect(LIMIT).await {
                Ok(open) => open,
                Err(error) => {
                    tracing::debug!(%error, "the server refuses all connections");
                    continue;
                }
            },
        };
        let sleeps = waits_for_disk_space(&mut open, LIMIT).await;
        session = Some(open).filter(|open| !open.is_broken());
        if sleeps.is_ok_and(|sleeps| sleeps) {
            tracing::warn!("disk space is available again, but the server is still blocked");
            if context.events.send(Event::StillWaitingForSpace { boot }).await.is_err() {
                return;
            }
        }
    }
}
