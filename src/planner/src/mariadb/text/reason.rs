//! The text of the types in `explain::reason`.

use std::fmt::{self, Display, Formatter};

use super::evidence::list_evidence;
use crate::mariadb::explain::Reason;

impl Display for Reason<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeepsBinlog(end) => write!(f, "restarts with its binlog up to {end}, which is replicated"),
            Self::Serves(epoch) => write!(f, "primary of the open epoch {epoch}"),
            Self::RebuildRequired(cause) => cause.fmt(f),
            Self::ReceivesSeed(source) => write!(f, "receives the adopted data from {source}"),
            Self::AwaitsFirstPrimary => f.write_str("no primary yet: starts read-only and waits"),
            Self::AllNodesSeeded => {
                f.write_str("every declared node is up and has the adopted data: the first epoch begins")
            }
            Self::AllNodesEmpty => f.write_str("every declared node is up and empty: the first epoch begins"),
            Self::Elected(election) => write!(f, "elected: {election}"),
            Self::Suspected(cause, evidence) => write!(f, "{cause}: {}", list_evidence(evidence)),
            Self::RecoveredInPause => f.write_str("paused, but the primary has recovered: it reopens"),
            Self::Promotes(epoch) => write!(
                f,
                "elected for epoch {epoch}: applies its relay log, enables semi-sync, writes the epoch row"
            ),
            Self::PromotesOnReconnect(epoch) => write!(
                f,
                "elected for epoch {epoch}: it is unreachable, and gets this order when it reconnects"
            ),
            Self::Opens(epoch_row, fence) => write!(
                f,
                "ready: epoch row {epoch_row} is acknowledged; reads are fenced: {}",
                fence.fact
            ),
            Self::Freezes => f.write_str("handover: commits stop until the successor has caught up"),
            Self::IsRevoked(epoch) => write!(f, "is revoked for epoch {epoch}"),
            Self::FencesOldPrimary(epoch) => write!(
                f,
                "former primary: must be killed and restarted read-only for epoch {epoch}"
            ),
            Self::Revokes(epoch) => write!(
                f,
                "must receive nothing under epochs below {epoch} and report its position"
            ),
            Self::Follows(primary, epoch) => write!(f, "replicates from {primary} under epoch {epoch}"),
            Self::Outdated(conflict) => conflict.fmt(f),
            Self::Diverged(divergence) => divergence.fmt(f),
            Self::RestartsAfterExit(exit) => write!(f, "its server exited ({exit}): restarts read-only"),
            Self::StartsReadOnly => f.write_str("starts read-only"),
            Self::NotFenced(epoch) => write!(f, "not known to be fenced for epoch {epoch}: restarts read-only first"),
            Self::Registers { incarnation, server_id } => {
                write!(f, "reports data directory {incarnation} with server_id {server_id}")
            }
            Self::TooManyRouters(limit) => write!(
                f,
                "there are more than {limit}: agents may admit any, and none of them is waited for by name any more"
            ),
            Self::NewRouters(routers) => write!(
                f,
                "{routers} reports: agents may admit it, and it must confirm every epoch"
            ),
            Self::RoutersRemoved(remaining) => write!(f, "agents now admit only {remaining}"),
            Self::Observed(fact) => fact.fmt(f),
            Self::HandsOver(fact, target) => write!(f, "{fact}: {target} takes over"),
            Self::CannotRecover(cause) => write!(f, "cannot recover by itself: {cause}; it is rebuilt"),
            Self::RebuildCancelled(cause) => write!(f, "is not rebuilt: {cause}"),
            Self::AwaitsRegistration => f.write_str("has a new data directory, which is registered next"),
            Self::Rebuilds(source, rebuild) => write!(
                f,
                "is rebuilt from {source}, as {} requested: {}",
                rebuild.by, rebuild.why
            ),
            Self::AckSet(change) => change.fmt(f),
        }
    }
}
