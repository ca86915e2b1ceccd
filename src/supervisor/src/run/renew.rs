//! Reloads the API tokens, renews this supervisor's certificate, and passes new certificates to Raft and the metrics.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::tls::Tls;
use quorate_raft::Node;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tracing::error;

use super::raft::certificates;
use crate::certificates::Certificates;
use crate::rest::TokenStore;

/// How often the tokens file is reloaded.
const EVERY: Duration = Duration::from_secs(10);

/// Runs until `stop`. The old tokens stay in use while the file is unusable.
pub(super) async fn renew(
    tls: Arc<Tls>,
    peer_certificates: Arc<Certificates>,
    token_store: Arc<TokenStore>,
    node: Node,
    stop: CancellationToken,
) {
    let mut tick = interval(EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut changes = tls.changes();
    let mut last_problem = String::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            Ok(()) = changes.changed() => node.reload_tls(&certificates(&tls)),
            _ = tick.tick() => {}
        }
        if let Some(pem) = peer_certificates.renewal(&tls.chain()) {
            tls.install_renewal(&pem);
        }
        peer_certificates.export_metrics();
        let problem = token_store
            .reload()
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default();
        if problem != last_problem && !problem.is_empty() {
            error!(problem, "cannot reload the tokens; the old ones stay in use");
        }
        last_problem = problem;
    }
}
