//! The text of the types in `explain::rebuild`.

use std::fmt::{self, Display, Formatter};

use quorate_model::legacy::brief_reason;

use super::{join, ms};
use crate::mariadb::explain::{CancelCause, IneligibleSource, ProofDependency, RebuildCause, RebuildWait, SeedProblem};

impl Display for RebuildCause<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NeedsSeed => f.write_str("it is empty, and the cluster starts from adopted data"),
            Self::PrimaryHasLocalChange(primary, local_change) => {
                write!(f, "{primary} is the primary and alone {local_change}")
            }
            Self::Diverged(divergence) => divergence.fmt(f),
            Self::ReplicationStopped(lasted, error) => {
                write!(f, "replication has been stopped for {}: {}", ms(*lasted), error.brief())
            }
            Self::Stuck(lasted, error) => write!(f, "stuck for {}: {}", ms(*lasted), brief_reason(error)),
            Self::DataMissing(exit) => f.write_str(&brief_reason(exit)),
            Self::StartFails { failures, lasted, exit } => write!(
                f,
                "its server exited {failures} times in a row during startup, for {} ({})",
                ms(*lasted),
                brief_reason(exit)
            ),
        }
    }
}

impl Display for CancelCause {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::BecamePrimary => f.write_str("it has become the primary"),
            Self::Undeclared => f.write_str("it is no longer declared"),
        }
    }
}

impl Display for RebuildWait<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::SeedHolder => SeedProblem::NoHolder.fmt(f),
            Self::Resume => f.write_str("resume: the cluster is paused"),
            Self::RegisteredDirectory => f.write_str("a report from its registered data directory"),
            Self::SameVersion(conflict) => conflict.fmt(f),
            Self::MaintenanceOrOperator(node) => write!(f, "the end of its maintenance, or `quorate rebuild {node}`"),
            Self::ForeignSeed(node) => write!(
                f,
                "an operator: it holds data that was adopted after this cluster started; `quorate rebuild \
                 {node}` discards it"
            ),
            Self::ManualPolicy(node) => write!(f, "an operator: `quorate rebuild {node}` (policy `rebuild: manual`)"),
            Self::CancelledByOperator(node) => {
                write!(f, "an operator, who cancelled it: `quorate rebuild {node}` restarts it")
            }
            Self::Backoff(node) => write!(
                f,
                "the minimum interval between automatic rebuilds (`quorate rebuild {node}` begins at once)"
            ),
            Self::GracePeriod => f.write_str("the grace period for transient faults"),
            Self::OtherRebuild(other) => write!(f, "the rebuild of {other} to end: one at a time"),
            Self::Source(unfit) => write!(f, "a source: {}", join(unfit, "; ")),
            Self::AnotherMember(node) => write!(
                f,
                "another healthy member of the ack set: {node} may hold the only second copy of acknowledged writes"
            ),
            Self::Maintenance => f.write_str("the end of its maintenance"),
        }
    }
}

impl Display for ProofDependency<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::IsPrimary(node) => write!(f, "the end of the term of {node}"),
            Self::WasPrimary(epoch, node) => write!(f, "epoch {epoch} to open: {node} was the previous primary"),
            Self::InAckSet(node) => write!(
                f,
                "{node} to leave the ack set: its old directory may hold acknowledged writes"
            ),
        }
    }
}

impl Display for IneligibleSource<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotDeclared(named) => write!(f, "{named}, which is not declared"),
            Self::SameNode(node) => write!(f, "{node} cannot be copied from itself"),
            Self::Silent(source, silence) => write!(f, "{source} is silent for {}", ms(*silence)),
            Self::ServerDown(source) => write!(f, "the server of {source} does not run"),
            Self::UnregisteredOrErrant(source) => write!(f, "{source} is not on the agreed history"),
            Self::OtherVersion(conflict) => conflict.fmt(f),
            Self::EpochNotOpen(epoch) => write!(f, "epoch {epoch} to open, which decides the authoritative history"),
            Self::NotServing(source) => write!(f, "{source} does not serve yet"),
            Self::NeedsRebuild(source) => write!(f, "{source} needs a rebuild itself"),
            Self::Hangs(source, stall) => write!(f, "{source} hangs: {stall}"),
            Self::NotReplicating(source) => write!(f, "{source} does not replicate"),
            Self::Lagging(source, duration) => write!(f, "{source} is {} behind", ms(*duration)),
        }
    }
}
