//! The state that survives a restart of the agent.

use quorate_model::Epoch;
use serde::{Deserialize, Serialize};

/// The agent's persistent state. It is synced to disk before any action that relies on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DurableState {
    /// The highest promised epoch. No order of a lower epoch is executed (I2 in docs/protocol.md).
    pub promised: Epoch,
    /// The number of the server's last start.
    pub boot: u64,
    /// The highest epoch in which this server was made primary. After a restart it must not be primary of that epoch
    /// again, because it may have lost rows of the epoch that other nodes have (I14 and I15 in docs/protocol.md).
    #[serde(rename = "led")]
    pub last_primary_epoch: Epoch,
    /// The epoch of a granted failsafe lease that may still be valid. After a restart, the agent confirms no revocation
    /// until that lease must have expired.
    pub failsafe: Option<Epoch>,
}
