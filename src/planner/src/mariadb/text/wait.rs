//! The text of the types in `explain::wait`.

use std::fmt::{self, Display, Formatter};

use quorate_model::RouterId;

use super::request::hint;
use super::{join, ms};
use crate::mariadb::explain::Wait;

impl Display for Wait<'_> {
    #[expect(clippy::too_many_lines, reason = "a table with one arm for each case")]
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Declaration => f.write_str("the declaration of the cluster, which the first leader commits"),
            Self::StaleLog { promised, node, epoch } => write!(
                f,
                "the log to reach epoch {promised}, which {node} has promised, beyond the agreed epoch {epoch}; \
                 if it stays so, these supervisors were restored from an old state: restore the latest Raft logs"
            ),
            Self::Rebuild(wait) => wait.fmt(f),
            Self::Forming(unmet) => f.write_str(&join(unmet, "; ")),
            Self::SafetyProof(missing) => f.write_str(&join(missing, "; ")),
            Self::EligibleCandidate(unfit) => write!(f, "an eligible candidate: {}", join(unfit, "; ")),
            Self::OrResume(wait) => write!(f, "{wait}; or resume: no other node is promoted during a pause"),
            Self::Acknowledger => {
                f.write_str("another node on the same history, revoked, that can acknowledge its writes")
            }
            Self::ReadyCandidate(obstacles) => f.write_str(&join(obstacles, "; or ")),
            Self::AllDeclaredNodes => f.write_str("every declared node, so that the preferred one becomes primary"),
            Self::Resume => f.write_str("resume: the cluster is paused"),
            Self::ResumeOrRecovery(why) => write!(f, "resume: the cluster is paused; {why}"),
            Self::Successor(why) => write!(f, "a successor: {why}"),
            Self::FlapBudget { recent, budget } => write!(
                f,
                "the fault to persist (flap budget: {recent} failovers without a confirmed crash in ten minutes, \
                 limit {budget})"
            ),
            Self::SecondSupervisor => f.write_str("another supervisor to confirm the failure"),
            Self::RouterPartitionGrace => {
                f.write_str("the grace period for a transient network partition of the routers")
            }
            Self::ReplicaReport => f.write_str("a replica to report"),
            Self::ConfirmationByHungReplicas => {
                f.write_str("a majority of replicas to confirm the failure: a replica whose server hangs cannot tell")
            }
            Self::ConfirmationByConnectedReplicas => {
                f.write_str("a majority of replicas to confirm the failure: they are still connected to it")
            }
            Self::ReplicaConnection(address) => write!(
                f,
                "a replica to connect to {address}: check that address and the firewalls"
            ),
            Self::CandidateDisk(stall) => write!(
                f,
                "free space on its disk ({stall}), or another node that can take over"
            ),
            Self::CandidateServer(stall) => write!(f, "its server ({stall}), or another node that can take over"),
            Self::ReadyAlternative(obstacle) => {
                write!(f, "a node that is ready and equally up to date; or for {obstacle}")
            }
            Self::PromotionError(error) => write!(
                f,
                "this error to clear: {error}; there is no better candidate, so it keeps retrying"
            ),
            Self::PromotionPrivilege(error, finding) => write!(
                f,
                "this error to clear: {error}; there is no better candidate, so it keeps retrying ({}; {})",
                finding.problem, finding.remedy
            ),
            Self::EpochRow(primary) => write!(f, "the acknowledged epoch row of {primary}"),
            Self::EpochRowWhileBusy(primary, doing) => write!(f, "the acknowledged epoch row of {primary}: {doing}"),
            Self::EpochRowWhileStuck(primary, error) => {
                write!(f, "the acknowledged epoch row of {primary}, which is stuck: {error}")
            }
            Self::CurrentEpochRow(epoch) => write!(f, "the epoch row of epoch {epoch}"),
            Self::EpochRowReplicated(epoch_row) => {
                write!(f, "a member of the ack set to hold the epoch row {epoch_row}")
            }
            Self::ReadFence(old, routers) => write!(
                f,
                "confirmation from {old} that it serves no client{}, or the end of the lease",
                unconfirmed_routers(routers)
            ),
            Self::FreezeAndSuccessor => f.write_str("the freeze and a successor that has caught up"),
            Self::OldPrimaryReplicated => {
                f.write_str("a member of the ack set to receive everything that the old primary wrote")
            }
            Self::FirstReport => f.write_str("its agent, which has not reported yet"),
            Self::NodeDeclaration(primary) => write!(f, "{primary} to be declared: its `door` address is not known"),
            Self::Upgrade(conflict) => write!(f, "its upgrade: {conflict}"),
            Self::RebuildOfDiverged(divergence) => write!(f, "a rebuild: {divergence}"),
            Self::UniqueIdentity { other, server_id } => write!(
                f,
                "a directory and server_id of its own: {other} has the same (a copied data directory? server_id \
                 {server_id})"
            ),
            Self::ProofDependency(dependency) => dependency.fmt(f),
            Self::RoutersNoLongerAdmitted => f.write_str("the primary's agent to stop admitting them"),
            Self::ServingPrimary => f.write_str("a serving primary"),
            Self::SuccessorNotStopping => f.write_str("a successor that is not shutting down itself"),
            Self::SwitchoverPrecheck(refusal) => write!(f, "this to be fixed: {refusal}"),
            Self::SilentRouter(router, grace_period) => write!(
                f,
                "router {router}, which may still write there and is forgotten after {} of silence; or `quorate \
                 switchover`",
                ms(*grace_period)
            ),
            Self::ReachableReplica => f.write_str("a replica that the routers reach"),
            Self::SwitchoverInterval => f.write_str("five minutes since the last switchover"),
            Self::ReplicaWithoutLoss => f.write_str("a replica whose host loses no packets"),
            Self::TransientFaultGrace => f.write_str("the grace period for transient faults"),
            Self::MaintenanceSuccessor(refusal) => write!(f, "a successor: {refusal}; {}", hint(refusal)),
            Self::PromotionRetryDelay => f.write_str("the retry delay after a failed promotion"),
            Self::OtherPositions => f.write_str("the positions of the other replicas"),
            Self::AgentReport => f.write_str("its agent to report again"),
            Self::PreviousRebuild => f.write_str("the previous rebuild: one at a time"),
            Self::AnotherHealthyMember => f.write_str("another healthy member: the last one may hold the only copy"),
            Self::Join(wait) => wait.fmt(f),
            Self::PrimaryReport(primary) => write!(f, "a report from {primary}"),
            Self::PrimaryToServe(primary) => write!(f, "{primary} to serve"),
            Self::MemberDisconnected { primary, node } => {
                write!(f, "{primary} to stop accepting acknowledgements from {node}")
            }
            Self::RemainingMemberCatchUp(end, node) => write!(
                f,
                "a remaining member to receive everything up to {end}: {node} may hold the only copy"
            ),
            Self::WholeBinlog(end) => write!(f, "it to receive everything up to {end}"),
            Self::SemiSyncEnabled(primary) => write!(f, "{primary} to wait for acknowledgements again"),
        }
    }
}

fn unconfirmed_routers(routers: &[&RouterId]) -> String {
    if routers.is_empty() {
        return String::new();
    }
    format!(", that of router {}", join(routers, ", "))
}
