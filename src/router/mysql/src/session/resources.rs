//! Counts a session's connection-scoped resources (user locks, open `HANDLER`s, statements prepared with SQL
//! `PREPARE`), so that a pin can end when the last one is released.
//!
//! Only a successful statement that provably acquires or releases one resource is counted. If a statement may have
//! acquired one invisibly, the count is unreliable and the pin stays.

use super::needs::{Effect, StatementProfile};
use super::pins::Pin;
use super::resource_change::ResourceChange;
use crate::sql::verdict::Facts;

/// The most SQL `PREPARE` statements tracked by name. Beyond that, their pin stays.
const TEXT_STATEMENTS_MAX: usize = 64;

/// One session's counts of user locks, open `HANDLER`s and statements prepared with SQL `PREPARE`.
#[expect(clippy::struct_excessive_bools, reason = "independent kinds of state")]
#[derive(Debug, Default)]
pub(crate) struct SessionResources {
    locks: u32,
    /// Locks may have been taken that were not counted.
    locks_unsure: bool,
    handlers: u32,
    handlers_unsure: bool,
    text_statements: Vec<TextStatement>,
    text_statements_unsure: bool,
    /// Rows were changed since the last check for fired triggers.
    triggers_unchecked: bool,
    /// The connection has a value for `LASTVAL()`.
    used_sequence: bool,
}

/// A statement prepared as text.
#[derive(Debug)]
struct TextStatement {
    name: Box<[u8]>,
    /// Executing it may acquire resources that its text does not show.
    may_acquire_resources: bool,
}

impl SessionResources {
    /// A statement has run on the primary, with or without success.
    pub(crate) const fn record_statement(&mut self, profile: &StatementProfile) {
        let changes_rows = matches!(profile.effect, Effect::Dml | Effect::DmlReturning | Effect::Load(_));
        self.triggers_unchecked |= changes_rows;
        self.locks_unsure |= changes_rows && profile.facts.has(Facts::CALLS_ROUTINE);
        self.used_sequence |= profile.facts.has(Facts::TAKES_SEQUENCE_VALUES);
    }

    /// Whether stored code may have taken user locks that no statement shows.
    pub(crate) const fn may_hold_locks(&self) -> bool {
        self.locks_unsure
    }

    pub(crate) const fn may_have_fired_triggers(&self) -> bool {
        self.triggers_unchecked
    }

    /// The server has reported whether any trigger ran on the connection.
    pub(crate) const fn triggers_checked(&mut self, fired: bool) {
        self.triggers_unchecked = false;
        self.locks_unsure |= fired;
    }

    pub(crate) const fn has_used_sequence(&self) -> bool {
        self.used_sequence
    }

    /// Forgets the state that was lost with the connection.
    pub(crate) const fn connection_lost(&mut self) {
        (self.locks_unsure, self.handlers_unsure) = (false, false);
        (self.triggers_unchecked, self.used_sequence) = (false, false);
    }

    /// Records a successful statement and the first value of its result. Returns the pin that ends, if any.
    pub(crate) fn apply_change(&mut self, change: ResourceChange, value: Option<i64>) -> Option<Pin> {
        match change {
            // With `true` the statement takes one lock if its result is 1; with `false` it may take any number.
            ResourceChange::TakeLock(true) if value.is_some() => {
                self.locks = self.locks.saturating_add(u32::from(value == Some(1)));
                return (self.locks == 0 && !self.locks_unsure).then_some(Pin::UserLock);
            }
            ResourceChange::TakeLock(_) => self.locks_unsure = true,
            ResourceChange::ReleaseLock if value == Some(1) => {
                self.locks = self.locks.saturating_sub(1);
                return (self.locks == 0 && !self.locks_unsure).then_some(Pin::UserLock);
            }
            ResourceChange::ReleaseLocks => {
                (self.locks, self.locks_unsure) = (0, false);
                return Some(Pin::UserLock);
            }
            ResourceChange::OpenHandler => self.handlers = self.handlers.saturating_add(1),
            ResourceChange::CloseHandler => {
                self.handlers = self.handlers.saturating_sub(1);
                return (self.handlers == 0 && !self.handlers_unsure).then_some(Pin::Handler);
            }
            ResourceChange::UnlockTables => return Some(Pin::LockedTables),
            ResourceChange::EndXa => return Some(Pin::XaTransaction),
            ResourceChange::Unknown => (self.locks_unsure, self.handlers_unsure) = (true, true),
            ResourceChange::None
            | ResourceChange::ReleaseLock
            | ResourceChange::PrepareText
            | ResourceChange::ExecuteText
            | ResourceChange::DeallocateText => {}
        }
        None
    }

    /// A statement was prepared as text.
    pub(crate) fn prepared(&mut self, name: &[u8], may_acquire_resources: bool) {
        if let Some(text) = self
            .text_statements
            .iter_mut()
            .find(|text| text.name.eq_ignore_ascii_case(name))
        {
            text.may_acquire_resources = may_acquire_resources;
        } else if self.text_statements.len() < TEXT_STATEMENTS_MAX {
            let name = name.into();
            self.text_statements.push(TextStatement {
                name,
                may_acquire_resources,
            });
        } else {
            self.text_statements_unsure = true;
        }
    }

    /// Records an `EXECUTE`.
    pub(crate) fn executed(&mut self, name: &[u8]) {
        let known = self
            .text_statements
            .iter()
            .find(|text| text.name.eq_ignore_ascii_case(name));
        if known.is_none_or(|text| text.may_acquire_resources) {
            self.apply_change(ResourceChange::Unknown, None);
        }
    }

    /// Records a `DEALLOCATE PREPARE`. Returns the pin that ends, if any.
    pub(crate) fn deallocated(&mut self, name: &[u8]) -> Option<Pin> {
        self.text_statements
            .retain(|text| !text.name.eq_ignore_ascii_case(name));
        (self.text_statements.is_empty() && !self.text_statements_unsure).then_some(Pin::PreparedText)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releasing_the_last_lock_ends_the_pin() {
        let mut held = SessionResources::default();
        assert_eq!(held.apply_change(ResourceChange::TakeLock(true), Some(1)), None);
        assert_eq!(
            held.apply_change(ResourceChange::TakeLock(true), Some(1)),
            None,
            "twice, or another one"
        );
        assert_eq!(
            held.apply_change(ResourceChange::TakeLock(true), Some(0)),
            None,
            "others are held"
        );
        assert_eq!(held.apply_change(ResourceChange::ReleaseLock, Some(1)), None);
        assert_eq!(
            held.apply_change(ResourceChange::ReleaseLock, Some(0)),
            None,
            "another session's lock"
        );
        assert_eq!(
            held.apply_change(ResourceChange::ReleaseLock, Some(1)),
            Some(Pin::UserLock)
        );
        assert_eq!(
            held.apply_change(ResourceChange::TakeLock(true), Some(0)),
            Some(Pin::UserLock),
            "not got"
        );
    }

    #[test]
    fn untracked_resources_keep_the_pin_until_all_are_released() {
        for unseen in [
            ResourceChange::TakeLock(false),
            ResourceChange::TakeLock(true),
            ResourceChange::Unknown,
        ] {
            let mut held = SessionResources::default();
            held.apply_change(ResourceChange::TakeLock(true), Some(1));
            held.apply_change(unseen, None);
            assert_eq!(
                held.apply_change(ResourceChange::ReleaseLock, Some(1)),
                None,
                "{unseen:?}"
            );
            assert_eq!(
                held.apply_change(ResourceChange::ReleaseLocks, None),
                Some(Pin::UserLock)
            );
            held.apply_change(ResourceChange::TakeLock(true), Some(1));
            assert_eq!(
                held.apply_change(ResourceChange::ReleaseLock, Some(1)),
                Some(Pin::UserLock)
            );
        }
    }

    #[test]
    fn handlers_are_counted() {
        let mut held = SessionResources::default();
        held.apply_change(ResourceChange::OpenHandler, None);
        held.apply_change(ResourceChange::OpenHandler, None);
        assert_eq!(held.apply_change(ResourceChange::CloseHandler, None), None);
        assert_eq!(
            held.apply_change(ResourceChange::CloseHandler, None),
            Some(Pin::Handler)
        );
        held.apply_change(ResourceChange::OpenHandler, None);
        held.apply_change(ResourceChange::Unknown, None);
        assert_eq!(held.apply_change(ResourceChange::CloseHandler, None), None);
    }

    #[test]
    fn prepared_texts_are_tracked_by_name_and_their_effects_by_text() {
        let mut held = SessionResources::default();
        held.prepared(b"a", false);
        held.prepared(b"A", true);
        held.prepared(b"b", false);
        held.apply_change(ResourceChange::TakeLock(true), Some(1));
        held.executed(b"b");
        assert_eq!(
            held.apply_change(ResourceChange::ReleaseLock, Some(1)),
            Some(Pin::UserLock)
        );
        held.executed(b"a");
        held.apply_change(ResourceChange::TakeLock(true), Some(1));
        assert_eq!(
            held.apply_change(ResourceChange::ReleaseLock, Some(1)),
            None,
            "it may have taken another"
        );
        assert_eq!((held.deallocated(b"a"), held.deallocated(b"x")), (None, None));
        assert_eq!(held.deallocated(b"B"), Some(Pin::PreparedText));
        for nth in 0..=TEXT_STATEMENTS_MAX {
            held.prepared(nth.to_string().as_bytes(), false);
        }
        for nth in 0..=TEXT_STATEMENTS_MAX {
            assert_eq!(held.deallocated(nth.to_string().as_bytes()), None, "one was not kept");
        }
    }
}
