//! The resolver's interface to the current primary and its binlog.

use std::future::Future;
use std::io;
use std::time::Duration;

use quorate_model::Epoch;
use tokio::io::{AsyncRead, AsyncWrite};

/// Access to the current primary.
pub(crate) trait Primary: Send + Sync + 'static {
    /// A logged-in connection with `DEPRECATE_EOF` and without multi-statements.
    type Stream: AsyncRead + AsyncWrite + Send + Unpin;

    /// Waits until a primary serves clients, and returns its epoch.
    fn wait_until_open(&self) -> impl Future<Output = Epoch> + Send;

    /// Opens a connection to the current primary with the service account.
    fn dial(&self) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Opens a connection from which its binlog can be read.
    fn binlog(&self) -> impl Future<Output = io::Result<Binlog<Self::Stream>>> + Send;

    /// The highest sequence number that a replica is known to have applied. Transactions up to it are durable.
    fn replicated(&self) -> u64;
}

/// The source of the binlog.
#[derive(Debug)]
pub(crate) enum Binlog<S> {
    /// The server's agent, which expects a search request and returns the binlog filtered for it.
    FromAgent(S),
    /// The server itself, on a connection like that of [`Primary::dial`]. Used if the agent's release has no search
    /// requests.
    FromServer(S),
}

/// The limits of an outcome lookup.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// How long an outcome query, which asks whether one interrupted write committed, may wait for its verdict.
    pub(crate) timeout: Duration,
    /// Most bytes of binlog that are read for one batch of outcome queries.
    pub(crate) scan_bytes_max: u64,
}
