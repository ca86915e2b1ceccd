//! The text of the types in `explain::blocked`.

use std::fmt::{self, Display, Formatter};

use quorate_model::mariadb::{self as model};

use super::{join, ms, names};
use crate::mariadb::explain::{Blocked, Blocker, MissingReplica};

impl Display for Blocker<'_> {
    #[expect(clippy::too_many_lines, reason = "a table with one arm for each case")]
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoOpenPrimary(duration, epoch) => write!(
                f,
                "no write is acknowledged: there has been no open primary for at least {}, now in epoch {epoch}",
                ms(*duration)
            ),
            Self::PrimarySilent(primary, silence) => write!(
                f,
                "no write is acknowledged: the primary {primary} is silent for {}",
                ms(*silence)
            ),
            Self::PrimarySilentAndUnreachable(primary, silence) => write!(
                f,
                "no write is acknowledged: the primary {primary} is silent for {}, and no router can connect to it",
                ms(*silence)
            ),
            Self::PrimarySilentAndIdle { primary, silence, idle } => write!(
                f,
                "no write is acknowledged: the primary {primary} is silent for {}, and has written nothing for {}",
                ms(*silence),
                ms(*idle)
            ),
            Self::PrimaryNotServing(primary, note) => write!(
                f,
                "no write is acknowledged: the primary {primary} does not serve ({note})"
            ),
            Self::PrimaryStuck(primary, stall) => {
                write!(f, "no write is acknowledged: the primary {primary} is stuck ({stall})")
            }
            Self::PrimaryWaitsAfterFullDisk(primary, finding) => write!(
                f,
                "no write is acknowledged: the primary {primary} is stuck ({})",
                finding.problem
            ),
            Self::OnlyReceiverDisconnected(node) => write!(
                f,
                "no write is acknowledged: only {node} receives, and it was about to leave the ack set"
            ),
            Self::CommitsStuck(duration, primary) => write!(
                f,
                "no write is acknowledged for {}, although a replica receives from {primary}",
                ms(*duration)
            ),
            Self::AllReplicasMissing {
                duration,
                primary,
                replicas,
            } => write!(
                f,
                "no write is acknowledged for {}: {primary} is the primary, but every replica is missing: {}",
                ms(*duration),
                join(replicas, ", ")
            ),
            Self::NoAgentReports(primary, silence) => write!(
                f,
                "it is not known whether writes are acknowledged: no agent reports, and the primary {primary} is \
                 silent for {}",
                ms(*silence)
            ),
            Self::PrimaryAndMemberSilent {
                primary,
                silence,
                member,
            } => write!(
                f,
                "it is not known whether writes are acknowledged: the primary {primary} is silent for {}, and so \
                 is {member}, which may acknowledge",
                ms(*silence)
            ),
            Self::LogBehind(behind) => write!(f, "it is not known whether writes are acknowledged: {behind}"),
            Self::LogEmpty(supervisor) => write!(
                f,
                "it is not known whether writes are acknowledged: the log of supervisor {supervisor} is empty, \
                 and no agent reports to it"
            ),
            Self::NoQuorum(supervisor, silent) => write!(
                f,
                "it is not known whether writes are acknowledged: supervisor {supervisor} has no quorum and has \
                 no report from {}, which may have continued with the other supervisors",
                names(silent)
            ),
        }
    }
}

impl Display for MissingReplica<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { node, note } = self;
        write!(f, "{node} ({note})")
    }
}

impl From<Blocked<'_>> for model::Blocked {
    fn from(blocked: Blocked<'_>) -> Self {
        Self {
            why: blocked.blocker.to_string(),
            remedy: blocked.remedy.map(|remedy| remedy.to_string()),
            unknown: blocked.blocker.is_uncertain(),
        }
    }
}
