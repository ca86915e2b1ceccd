//! The intervals of the agent's state machine.

use std::time::Duration;

/// Intervals and limits. Longer ones cost time, never safety, except `failsafe_ttl`: it must not be longer than the
/// policy's `lease_ttl`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Longest time between two reports.
    pub report_every: Duration,
    /// Shortest time between two reports that differ in positions only.
    pub report_min_interval: Duration,
    /// Lease that a failsafe grant gives.
    pub failsafe_ttl: Duration,
    /// How long a grantor waits until a failsafe lease has ended on the holder's clock.
    pub failsafe_wait: Duration,
    /// Time without a lease from the supervisors after which a primary requests a failsafe lease. The request is
    /// repeated at half this interval.
    pub failsafe_after: Duration,
    /// A server that does not stop receiving within this is killed.
    pub revoke_kill_after: Duration,
    /// Delay before a dead server is restarted without an order, which is safe behind the boot gate.
    pub restart_after: Duration,
    /// Delay before a failed SQL operation or server start is tried again.
    pub retry_after: Duration,
    /// How long a planned stop waits for a handover before it kills the server.
    pub handover_wait: Duration,
    /// The interval between test writes, to the disk and through the commit path.
    pub probe_every: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            report_every: Duration::from_millis(100),
            report_min_interval: Duration::from_millis(20),
            failsafe_ttl: Duration::from_millis(1500),
            failsafe_wait: Duration::from_millis(1581),
            failsafe_after: Duration::from_millis(500),
            revoke_kill_after: Duration::from_secs(2),
            restart_after: Duration::from_secs(5),
            retry_after: Duration::from_millis(200),
            handover_wait: Duration::from_secs(10),
            probe_every: Duration::from_millis(250),
        }
    }
}
