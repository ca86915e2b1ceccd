//! Planted bugs. Each breaks one rule in the simulated IO around the real decisions, and an oracle must notice.

use crate::tier::Defect;

/// A planted bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sabotage {
    /// Controllers know lagging replicas only from their own memory.
    EligibilityInMemory,
    /// Controllers do not see a pause.
    PauseIgnored,
    /// A lossy step starts before its approval is committed.
    LossBeforeCommit,
    /// Bars do not reach the servers, so Redis elects any replica.
    BarsNotSet,
    /// Agents discard their orders.
    OrdersIgnored,
    /// A former master starts without its agent's check.
    StartGateSkipped,
    /// The router acknowledges a replicated write on the master's reply.
    AcknowledgesEarly,
    /// Routers that reach every node send no report.
    OnlyComplaintsCounted,
    /// The agents of replicas always report a fast disk.
    ReplicaDisksNotProbed,
    /// The link probes miss packet loss at a replica's host.
    ReplicaLossNotProbed,
    /// The link probes miss a link that drops every packet.
    BrokenLinksNotProbed,
    /// A host's name changes with its server's role, so the limit on moves does not recognise it.
    HostNamedByRole,
    /// A poll has the supervisor's time, which is then compared with the pong times of each node.
    ClocksCompared,
}

impl Sabotage {
    pub(super) fn defect(self) -> Option<Defect> {
        Some(match self {
            Self::EligibilityInMemory => {
                Defect::Omits(|tier| tier.redis_records.values_mut().for_each(|it| it.state.lagging.clear()))
            }
            Self::PauseIgnored => Defect::Omits(|tier| tier.redis_records.values_mut().for_each(|it| it.paused = None)),
            Self::LossBeforeCommit => Defect::AppliesEarly,
            Self::BarsNotSet
            | Self::OrdersIgnored
            | Self::StartGateSkipped
            | Self::AcknowledgesEarly
            | Self::OnlyComplaintsCounted
            | Self::ReplicaDisksNotProbed
            | Self::ReplicaLossNotProbed
            | Self::BrokenLinksNotProbed
            | Self::HostNamedByRole
            | Self::ClocksCompared => return None,
        })
    }
}
