//! Obtains and renews the certificate of a router in a pod. The supervisors sign it.

use std::time::Duration;

use quorate_api::chain;
use quorate_api::enrolment::{Enrolment, EnrolmentError};
use quorate_api::pki::is_due;
use quorate_router::Config;

/// The first delay after a failed attempt; it doubles up to [`RETRY_MAX`]. The pod's startup probe limits the total
/// time.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(5);
/// How often the certificate's age is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// Obtains a certificate if the router has none, and sets the router's id in `config`. Retries until it succeeds.
pub(super) async fn enrolled(mut config: Config) -> Config {
    let Some(enrolment) = config.enrolment.clone() else {
        return config;
    };
    let mut pause = RETRY_MIN;
    loop {
        match enrolment.router(config.cluster.as_str(), &config.tls).await {
            Ok(router) => {
                tracing::info!(router, "this router has a certificate");
                config.router = router.as_str().into();
                return config;
            }
            Err(error) => log_failure(&error, "no certificate yet; trying again"),
        }
        tokio::time::sleep(pause).await;
        pause = pause.saturating_mul(2).min(RETRY_MAX);
    }
}

/// Renews the certificate when it is due. The router reloads the new files automatically.
pub(super) async fn keep_enrolled(config: Config) -> ! {
    let Some(enrolment): Option<Enrolment> = config.enrolment else {
        std::future::pending::<!>().await;
    };
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if is_due(&config.tls.cert)
            && let Err(error) = enrolment.renew(config.cluster.as_str(), &config.tls).await
        {
            log_failure(
                &error,
                "the certificate cannot be renewed; the present one stays in use",
            );
        }
    }
}

fn log_failure(error: &EnrolmentError, consequence: &str) {
    tracing::warn!(error = chain(error), "{consequence}");
}
