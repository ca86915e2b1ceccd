//! The result type that the classifier's parts share.

use super::verdict::{Class, ShowQuorate};

/// A class and the reason for it.
pub(super) type Decision<'a> = (Class<'a>, &'static str);

/// The decision for a statement that is not understood.
pub(super) const UNKNOWN: Decision<'static> = (Class::Unknown, "not understood");

/// The decision for a `SHOW` that the router answers itself.
pub(super) const fn local<'a>(table: ShowQuorate) -> Decision<'a> {
    (Class::ShowQuorate(table), "the router answers")
}
