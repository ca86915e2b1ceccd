//! The text of the types in `explain::action`.

use std::fmt::{self, Display, Formatter};

use super::evidence::list_evidence;
use super::ms;
use crate::mariadb::explain::{Action, SwitchoverCause};

impl Display for Action<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Everything => f.write_str("everything"),
            Self::SeedCopy(node) => write!(f, "copy of the adopted data to {node}"),
            Self::SeedCopies => f.write_str("copies of the adopted data"),
            Self::FirstPrimary => f.write_str("first primary"),
            Self::Election(epoch) => write!(f, "election in epoch {epoch}"),
            Self::ElectionOf(node, epoch) => write!(f, "election of {node} in epoch {epoch}"),
            Self::ElectionOfFirstReady(epoch) => {
                write!(f, "election in epoch {epoch}: the first ready candidate is promoted")
            }
            Self::FirstElection(node) => write!(f, "first election: {node} could become primary"),
            Self::NextEpoch { epoch, cause, evidence } => {
                write!(f, "epoch {epoch} ({cause}; {})", list_evidence(evidence))
            }
            Self::Failover(primary, silence) => write!(f, "failover from {primary}, silent for {}", ms(*silence)),
            Self::Opening(epoch, candidate) => write!(f, "opening of epoch {epoch} on {candidate}"),
            Self::OpeningElsewhere(epoch, candidate) => {
                write!(f, "opening of epoch {epoch} on another node than {candidate}")
            }
            Self::AbortOfFreeze(old) => write!(f, "abort of the switchover from {old}"),
            Self::AbortWithoutFreeze => f.write_str("abort of the switchover"),
            Self::Revocation(node) => write!(f, "revocation of {node}"),
            Self::ReplicationFrom(primary) => write!(f, "replication from {primary}"),
            Self::Rejoin(node) => write!(f, "{node} as a replica"),
            Self::Registration(incarnation, node) => {
                write!(f, "registration of the data directory {incarnation} of {node}")
            }
            Self::RouterRemoval(remaining) => write!(
                f,
                "end of the admission of routers that are absent: {remaining} is left"
            ),
            Self::HandoverOnStop(primary) => write!(f, "handover of {primary}, which is shutting down"),
            Self::HandoverDespiteSilentRouter(primary) => {
                write!(f, "handover, since no reporting router can connect to {primary}")
            }
            Self::HandoverToReachable(primary) => {
                write!(f, "handover, since {}", SwitchoverCause::Unreachable(primary))
            }
            Self::SwitchoverFromLossyHost(primary) => write!(f, "switchover from {primary}, whose host loses packets"),
            Self::SwitchoverForMaintenance(primary) => write!(f, "switchover from {primary}, which is in maintenance"),
            Self::ElectionInMaintenance(best) => write!(f, "election of {best}, which is in maintenance"),
            Self::RebuildOfSilentNode(node) => write!(f, "rebuild of {node}"),
            Self::CommittedRebuild(node, rebuild) => write!(f, "rebuild of {node} ({})", rebuild.why),
            Self::Rebuild(node, cause) => write!(f, "rebuild of {node} ({cause})"),
            Self::AckSetChanges => f.write_str("changes of the ack set"),
            Self::Removal(node, cause) => write!(f, "removal of {node} from the ack set ({cause})"),
            Self::Join(node) => write!(f, "{node} in the ack set"),
        }
    }
}
