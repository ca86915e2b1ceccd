//! Redis masters and a router without a lab: no supervisor and no agent changes what a test has set.

mod connection;
mod masters;
mod router;

use std::time::Duration;

pub use crate::wait::until;
pub use connection::Connection;
pub use masters::Masters;
pub use router::Router;

/// Longest wait for a reply; far above what it takes, since machines are shared.
const WAIT_MAX: Duration = Duration::from_secs(60);
