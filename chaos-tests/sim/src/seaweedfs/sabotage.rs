//! Planted bugs. Each breaks one rule in the simulated IO around the real decisions, and an oracle must notice.

use crate::tier::Defect;

/// A planted bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sabotage {
    /// Controllers know write fences only from their own memory.
    FencesInMemory,
    /// Controllers know the volume inventory only from their own memory.
    InventoryInMemory,
    /// Controllers do not see a pause.
    PauseIgnored,
    /// A copy is unmounted before its approval is committed.
    RemovalBeforeCommit,
    /// Repairs continue, and keep the lock, after the leadership has ended.
    CancelIgnored,
    /// Agents discard their orders.
    OrdersIgnored,
    /// Agents do not sync the write of their disk probe, so it is always fast.
    ProbeNotSynced,
    /// Agents wait for the retransmission of a lost connection attempt, and count it as answered.
    LossNotCounted,
}

impl Sabotage {
    pub(super) fn defect(self) -> Option<Defect> {
        Some(match self {
            Self::FencesInMemory => Defect::Omits(|tier| {
                tier.seaweedfs_records
                    .values_mut()
                    .for_each(|it| it.state.fences.clear());
            }),
            Self::InventoryInMemory => Defect::Omits(|tier| {
                tier.seaweedfs_records
                    .values_mut()
                    .for_each(|it| it.state.volumes.clear());
            }),
            Self::PauseIgnored => {
                Defect::Omits(|tier| tier.seaweedfs_records.values_mut().for_each(|it| it.paused = None))
            }
            Self::RemovalBeforeCommit => Defect::AppliesEarly,
            Self::CancelIgnored => Defect::IgnoresCancel,
            Self::OrdersIgnored | Self::ProbeNotSynced | Self::LossNotCounted => return None,
        })
    }
}
