//! Polls Triton's index. Triton's own readiness is of no use: it passes without models and fails after a refused load.

use std::time::Duration;

use tokio::time::sleep;
use tracing::{info, warn};

use super::context::Context;
use crate::triton::{Index, TritonError};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn run(context: &Context) {
    let mut was_up = None;
    loop {
        let result = poll(context).await;
        if was_up.replace(result.is_ok()) != Some(result.is_ok()) {
            match result {
                Ok(_) => info!("Triton is up"),
                Err(error) => warn!(address = %context.config.triton, %error, "Triton is down"),
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Reads the index into the state.
pub(super) async fn poll(context: &Context) -> Result<Index, TritonError> {
    let _polling = context.polling.lock().await;
    let mut index = context.triton.index().await;
    if index.is_err() {
        // One failure is no outage: the listing also fails when a directory is deleted during it.
        index = context.triton.index().await;
    }
    context.update(|state| state.observe(index.as_ref().ok().cloned()));
    index
}
