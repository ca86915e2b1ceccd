//! The parts of a restore order that every kind of restore reads.

use quorate_model::backup::Restore;

use crate::{Error, Result};

/// The first words of the summary.
pub(super) fn verb(restore: &Restore) -> &'static str {
    if restore.dry_run { "would restore" } else { "restored" }
}

/// The cluster to restore, which the order must name.
pub(super) fn cluster(restore: &Restore) -> Result<&str> {
    restore
        .cluster
        .as_deref()
        .ok_or_else(|| Error::invalid("select a cluster with --cluster"))
}
