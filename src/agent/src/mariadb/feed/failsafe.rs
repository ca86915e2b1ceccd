//! The replica's persistent connection to the primary, over which the primary requests failsafe leases.

use std::time::Duration;

use quorate_api::link::{FailsafeGrant, FailsafeRequest, LinkError, Purpose, receive, send};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::DialContext;
use super::dial::dial;
use crate::mariadb::machine::{Event, SourceEndpoint};

/// Delay before reconnecting. The connection is not needed while the supervisors are reachable.
const RETRY_AFTER: Duration = Duration::from_millis(300);

/// Passes lease requests to the state machine and sends its grants back.
pub(crate) struct FailsafeResponder {
    pub(crate) dial_context: DialContext,
    pub(crate) target: watch::Receiver<Option<SourceEndpoint>>,
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) grants: mpsc::Receiver<FailsafeGrant>,
}

impl FailsafeResponder {
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.serve() => {}
        }
    }

    async fn serve(&mut self) {
        let mut changes = self.target.clone();
        loop {
            let target = changes.borrow_and_update().clone();
            let Some(target) = target else {
                if changes.changed().await.is_err() {
                    return;
                }
                continue;
            };
            tokio::select! {
                changed = changes.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
                () = self.serve_connection(&target) => sleep(RETRY_AFTER).await,
            }
        }
    }

    async fn serve_connection(&mut self, target: &SourceEndpoint) {
        let purpose = Purpose::Failsafe {
            node: self.dial_context.node.clone(),
        };
        let Ok(primary) = dial(&self.dial_context, target, purpose).await else {
            return;
        };
        // Resolves if the primary's certificate is revoked.
        let revoked = self.dial_context.tls.server_revoked(&primary);
        let (mut from, mut to) = tokio::io::split(primary);
        let requests = async {
            loop {
                let FailsafeRequest { epoch, seq, release } = receive(&mut from).await?;
                let from = target.node.clone();
                let event = Event::FailsafeRequested {
                    from,
                    epoch,
                    seq,
                    release,
                };
                if self.events.send(event).await.is_err() {
                    return Ok::<(), LinkError>(());
                }
            }
        };
        let replies = async {
            while let Some(grant) = self.grants.recv().await {
                send(&mut to, &grant).await?;
            }
            Ok::<(), LinkError>(())
        };
        let ended = tokio::select! {
            ended = requests => ended,
            ended = replies => ended,
            error = revoked => Err(LinkError::Io(error)),
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "the failsafe connection ended");
        }
    }
}
