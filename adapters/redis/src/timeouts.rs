//! The timeouts of connections, queries and repair steps.

use std::io;
use std::time::Duration;

use tokio::time::error::Elapsed;

/// The timeout for a TCP connection, and for a TLS handshake on it.
pub(crate) const CONNECT_MAX: Duration = Duration::from_millis(500);
/// The connect timeout for an address that timed out in the last poll, so that a lost machine does not slow down every
/// poll.
pub(crate) const RECONNECT_MAX: Duration = Duration::from_millis(100);
/// The reply timeout. A server that is running a script returns `BUSY` within half a second, if it is configured
/// accordingly.
pub(crate) const REPLY_TIMEOUT: Duration = Duration::from_millis(600);
/// The reply timeout for a step. A takeover, or a command that involves other nodes, can take longer than a query.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest that a switchover pauses writes at a time. It must outlast the takeover.
pub const PAUSE_MAX: Duration = STEP_TIMEOUT;
/// The polling interval while waiting for a replica to catch up or take over.
pub(crate) const POLL_EVERY: Duration = Duration::from_millis(10);
/// The most polls in one wait, which add up to half of `PAUSE_MAX`.
pub(crate) const POLLS_MAX: u32 = 250;

pub(crate) fn timed_out(_: Elapsed) -> io::Error {
    io::ErrorKind::TimedOut.into()
}
