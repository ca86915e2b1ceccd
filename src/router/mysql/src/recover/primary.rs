//! Where the answers are: the present primary and its binlog.

use std::future::Future;
use std::io;
use std::time::Duration;

use quorate_model::Epoch;
use tokio::io::{AsyncRead, AsyncWrite};

/// Where the binlog is.
pub(crate) trait Primary: Send + Sync + 'static {
    /// A connection after its login, which has agreed on `DEPRECATE_EOF` and on no multi-statements.
    type Stream: AsyncRead + AsyncWrite + Send + Unpin;

    /// Waits until a primary is open; its epoch.
    fn open(&self) -> impl Future<Output = Epoch> + Send;

    /// A fresh connection of the service account to the open primary of the present epoch.
    fn dial(&self) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// A fresh way to its binlog.
    fn binlog(&self) -> impl Future<Output = io::Result<Binlog<Self::Stream>>> + Send;

    /// The highest sequence number that a replica is known to have applied: what is at or below it is durable.
    fn replicated(&self) -> u64;
}

/// Who gives the binlog.
#[derive(Debug)]
pub(crate) enum Binlog<S> {
    /// The server's agent, which waits for a search and shows what concerns it.
    Shown(S),
    /// The server, to the router's account: a connection as from [`Primary::dial`]. Its agent is of a version before that.
    Whole(S),
}

/// How far a resolution goes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// How long a question may wait for its verdict.
    pub(crate) patience: Duration,
    /// Most bytes of binlog that are read for one batch of questions.
    pub(crate) scan_bytes_max: u64,
}
