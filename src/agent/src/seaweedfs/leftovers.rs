//! A filer's agent deletes abandoned multipart uploads, and old days of the filer's metadata change log.

use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::UnixMillis;
use quorate_model::seaweedfs::AgentReport;
use quorate_seaweedfs::{Client, Error};
use tokio::time::sleep;

use crate::host::node::Node;

const CHANGE_LOG_DAYS: u64 = 30;
const UPLOAD_DAYS: u64 = 7;
const FIRST_AFTER: Duration = Duration::from_secs(60);
const PURGE_EVERY: Duration = Duration::from_hours(24);
const RETRY_AFTER: Duration = Duration::from_hours(1);

/// Only for filers that share their store. One with a store of its own learns of all entries from the change log.
pub(super) async fn run(client: &Client, node: &Node<AgentReport>) -> ! {
    loop {
        sleep(FIRST_AFTER).await;
        if node.automation_blocker().is_some() {
            continue;
        }
        let result = Box::pin(purge(client)).await;
        if let Err(error) = &result {
            tracing::warn!(
                "cannot purge the change log and abandoned uploads; retrying in an hour: {}",
                chain(error)
            );
        }
        sleep(if result.is_ok() { PURGE_EVERY } else { RETRY_AFTER }).await;
    }
}

async fn purge(client: &Client) -> Result<(), Error> {
    let days_ago = |days: u64| UnixMillis(Clock.unix().0.saturating_sub(days * 86_400_000));
    let days = client.purge_change_log(days_ago(CHANGE_LOG_DAYS)).await?;
    let uploads = client.abort_uploads(days_ago(UPLOAD_DAYS)).await?;
    tracing::info!(days, uploads, "purged the change log and abandoned multipart uploads");
    Ok(())
}
