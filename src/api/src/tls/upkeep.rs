//! Reloads replaced certificate files without a restart, and logs renewal reminders.

use std::sync::Arc;
use std::time::Duration;

use quorate_model::Moment;
use tokio_util::sync::CancellationToken;

use super::{Age, Tls};
use crate::clock::Clock;

/// The interval between reloads. Polling a few small files is cheaper than watching them, and works on every file
/// system.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The interval between renewal reminders.
const REMIND_EVERY: Duration = Duration::from_secs(24 * 3600);

/// Reloads the files periodically until `stop`. If they are unusable, it logs an error and keeps the current
/// certificates.
pub async fn reload_periodically(tls: Arc<Tls>, stop: CancellationToken) {
    let mut last_problem = String::new();
    let mut reminded: Option<Moment> = None;
    loop {
        let reloading = tls.clone();
        let problem = match tokio::task::spawn_blocking(move || reloading.reload()).await {
            Ok(Ok(changed)) => {
                if changed {
                    tracing::info!("replaced certificates are in use");
                    reminded = None;
                }
                String::new()
            }
            Ok(Err(error)) => error.to_string(),
            // Only at the end of the process.
            Err(_) => return,
        };
        if problem != last_problem && !problem.is_empty() {
            tracing::error!(problem, "replaced certificates cannot be used; the present ones stay");
        }
        last_problem = problem;
        if reminded.is_none_or(|last| Clock.now().since(last) >= REMIND_EVERY) {
            reminded = Some(Clock.now());
            remind(&tls);
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }
}

fn remind(tls: &Tls) {
    let Ok(own) = tls.own() else { return };
    let ends = own.validity.last_day();
    match own.validity.age(Clock.unix()) {
        Age::NotDue | Age::NoExpiry => {}
        Age::Due => {
            tracing::warn!(certificate = %own.holder, ends, "this certificate must be renewed: `quorate pki renew`");
        }
        Age::Expired => tracing::error!(
            certificate = %own.holder,
            ended = ends,
            "this certificate has expired; peers still accept it, other programs do not: run `quorate pki renew`"
        ),
    }
}
