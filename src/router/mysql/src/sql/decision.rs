//! What the parts of the classification answer with.

use super::verdict::{Class, ShowQuorate};

/// A class and the reason for it.
pub(super) type Decision<'a> = (Class<'a>, &'static str);

/// What is not understood.
pub(super) const UNKNOWN: Decision<'static> = (Class::Unknown, "not understood");

/// For the router's own tables.
pub(super) const fn local<'a>(table: ShowQuorate) -> Decision<'a> {
    (Class::ShowQuorate(table), "the router answers")
}
