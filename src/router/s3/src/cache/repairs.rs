//! After the repair of a volume, evicts content that was not checked against its `ETag`, because it may have come from
//! the damaged copy.
//!
//! A repair changes the bucket's marker file in the filers. Each entry records the marker that was current before it was read, so a
//! router also notices repairs that happened while it was down.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::time::sleep;

use super::{Cache, key};
use crate::filers::Filers;

const MARKERS: &str = "/etc/quorate/repairs";
const POLL_INTERVAL: Duration = Duration::from_secs(2);

impl Cache {
    pub(crate) async fn follow_repairs(self: Arc<Self>, filers: Arc<Filers>) {
        loop {
            for bucket in &self.buckets {
                if let Some(entry) = filers.lookup(&format!("{MARKERS}/{bucket}")).await {
                    self.set_marker(bucket, entry.get("Content").and_then(Value::as_str).unwrap_or_default());
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// `marker` is empty if the bucket was never repaired.
    fn set_marker(&self, bucket: &str, marker: &str) {
        let mut state = self.state();
        if state
            .repair_markers
            .insert(bucket.to_owned(), marker.to_owned())
            .as_deref()
            == Some(marker)
        {
            return;
        }
        let suspect = state
            .index
            .keys(|record| key::split(&record.key).0 == bucket && record.is_unverified_before_repair(marker));
        if !suspect.is_empty() {
            tracing::info!(
                bucket,
                entries = suspect.len(),
                "S3 cache: evicting unverified content after a repair"
            );
        }
        self.evict(&mut state, suspect);
    }
}
