//! The time budget and the errors of a client's handshake.

use std::io;
use std::time::Duration;

use thiserror::Error;
use tokio::time::{Instant, timeout};

use super::accounts::AccountsUnavailable;
use super::packet::PacketError;
use super::server_error::ServerError;

/// Why a client's handshake failed. Where possible, the client has already been sent an error.
#[derive(Debug, Error)]
pub(crate) enum ClientHandshakeError {
    /// The client disconnected or sent an invalid packet.
    #[error("the client broke off the handshake")]
    Disconnected(#[from] PacketError),
    /// The client exceeded the handshake timeout.
    #[error("the client did not finish the handshake within {0:?}")]
    Timeout(Duration),
    /// The TLS handshake failed.
    #[error("no TLS session with the client")]
    Tls(#[source] io::Error),
    /// The client was refused.
    #[error("the client was refused: {0}")]
    Refused(ServerError),
    /// The router is shutting down.
    #[error("the router stops")]
    Stopping,
    /// The servers' accounts are not known.
    #[error(transparent)]
    AccountsUnavailable(#[from] AccountsUnavailable),
}

/// The handshake timeout. Only time spent waiting for the client counts against it.
#[derive(Debug)]
pub(super) struct HandshakeBudget {
    limit: Duration,
    left: Duration,
}

impl HandshakeBudget {
    pub(super) const fn new(limit: Duration) -> Self {
        Self { limit, left: limit }
    }

    pub(super) async fn spend<T, E: Into<ClientHandshakeError>>(
        &mut self,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<T, ClientHandshakeError> {
        let begun = Instant::now();
        let done = timeout(self.left, step).await;
        self.left = self.left.saturating_sub(begun.elapsed());
        done.map_err(|_| ClientHandshakeError::Timeout(self.limit))?
            .map_err(Into::into)
    }
}
