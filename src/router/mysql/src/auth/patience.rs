//! How long a client may take for its greeting, and what else ends it.

use std::io;
use std::time::Duration;

use thiserror::Error;
use tokio::time::{Instant, timeout};

use super::accounts::Unread;
use super::packet::PacketError;
use super::server_error::ServerError;

/// Why a client did not get that far. Where it could be told, it has been.
#[derive(Debug, Error)]
pub(crate) enum GreetError {
    /// It left, or sent no packets.
    #[error("the client broke off the handshake")]
    Gone(#[from] PacketError),
    /// It took too long.
    #[error("the client did not finish the handshake within {0:?}")]
    TooSlow(Duration),
    /// No TLS session.
    #[error("no TLS session with the client")]
    Tls(#[source] io::Error),
    /// It was sent away.
    #[error("the client was refused: {0}")]
    Refused(ServerError),
    /// The router stops.
    #[error("the router stops")]
    Stopping,
    /// The servers' accounts are not known.
    #[error(transparent)]
    Unread(#[from] Unread),
}

/// Counts only the time that the client takes.
#[derive(Debug)]
pub(super) struct Patience {
    limit: Duration,
    left: Duration,
}

impl Patience {
    pub(super) const fn new(limit: Duration) -> Self {
        Self { limit, left: limit }
    }

    pub(super) async fn spend<T, E: Into<GreetError>>(
        &mut self,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<T, GreetError> {
        let begun = Instant::now();
        let done = timeout(self.left, step).await;
        self.left = self.left.saturating_sub(begun.elapsed());
        done.map_err(|_| GreetError::TooSlow(self.limit))?.map_err(Into::into)
    }
}
