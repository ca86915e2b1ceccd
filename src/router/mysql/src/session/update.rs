//! Applies a complete reply to the session's state.

use super::backend_state::{BackendState, Role};
use super::diagnostics::Diagnostics;
use super::needs::{Effect, Placement, StatementProfile};
use super::pins::Pin;
use super::request::ClientCommand;
use super::resource_change::ResourceChange;
use super::resources::SessionResources;
use super::route::ServerRole;
use super::state::SessionState;
use super::transaction_log;
use crate::sql::classify::classify;
use crate::sql::lex::{Dialect, unquote_or_same};
use crate::sql::verdict::{Class, Facts};
use crate::wire::checksum::Checksum;
use crate::wire::codes::SYNTAX;
use crate::wire::reply::{End, Outcome};

/// A command that a connection has executed, and the state that it may have changed.
pub(crate) struct StateUpdate<'a> {
    pub(crate) state: &'a mut SessionState,
    pub(crate) backend: &'a mut BackendState,
    pub(crate) command: &'a ClientCommand<'a>,
}

impl StateUpdate<'_> {
    /// Applies the reply that the client has received.
    pub(crate) fn apply_reply(&mut self, outcome: &Outcome, checksum: Option<Box<Checksum>>) {
        let (request, server_role) = (self.command.request, self.backend.server_role);
        let (state, profile) = (&mut *self.state, &request.profile);
        if request.executes() {
            state.last_server_role = server_role;
        }
        if let Some(status) = outcome.status.filter(|_| !request.is_prepare_or_utility()) {
            state.status = match server_role {
                ServerRole::Primary => status,
                // Autocommit can change in a read-only transaction too.
                ServerRole::Replica => state.status.with_settings_of(status),
            };
        }
        if let Some(gtid) = outcome.gtid {
            state.causal_position = state.causal_position.max(gtid.sequence);
        }
        state.pending_tracking.clone_from(&outcome.pending_tracking);
        let id_before = state.last_insert_id.value;
        if server_role == ServerRole::Primary {
            state.last_insert_id.replied(self.command, outcome.last_insert_id);
            if outcome.last_insert_id != 0 {
                state.unpin(Pin::InsertId);
            }
        }
        state.markers_disabled |= profile.facts.has(Facts::CHANGES_BINLOGGING);
        self.diagnostics(outcome);
        if !outcome.changes.is_empty() || outcome.state_changed {
            self.tracked_changes(outcome);
        }
        if outcome.end == End::Ok && profile.effect == Effect::Session {
            self.untracked_assignments();
        }
        if profile.effect == Effect::Unknown {
            self.backend.role = self.backend.role.max(Role::Maybe);
        }
        if server_role == ServerRole::Primary {
            self.connection_state(outcome);
            transaction_log::record(self.state, self.command, outcome, checksum.as_deref(), id_before);
        }
        self.state.checksum = checksum.or_else(|| self.state.checksum.take());
    }

    fn diagnostics(&mut self, outcome: &Outcome) {
        let (state, request) = (&mut *self.state, self.command.request);
        // A query about the previous statement leaves its results in place.
        let keeps_previous = !request.executes() || request.profile.placement == Placement::SameAsPrevious;
        state.needs_same_connection = keeps_previous && state.needs_same_connection
            || state.auto_is_null && outcome.last_insert_id != 0
            || state.pins.has(Pin::Profiling)
            || request.profile.facts.has(Facts::CALCULATES_FOUND_ROWS);
        if outcome.warnings > 0 || outcome.end != End::Ok {
            state.diagnostics = Diagnostics::Conditions;
        } else if !keeps_previous {
            state.diagnostics = Diagnostics::Clean;
        }
    }

    /// Updates the state that exists only on the primary's connection.
    fn connection_state(&mut self, outcome: &Outcome) {
        let request = self.command.request;
        let profile = &request.profile;
        if let Some(characteristics) = &outcome.characteristics {
            self.state.journal.set_transaction_characteristics(characteristics);
        }
        // A failing statement may already have taken a lock or assigned a variable.
        let took_effect = outcome.end == End::Ok || matches!(profile.resource_change, ResourceChange::TakeLock(false));
        if profile.pin == Some(Pin::UserVariable) || took_effect && (profile.pin.is_some() || outcome.state_changed) {
            self.pin(outcome);
        }
        if !request.executes() {
            return;
        }
        if let End::Err { code, sqlstate } = outcome.end
            && may_have_assigned(profile, code, sqlstate)
        {
            self.state.pin_for(Pin::UserVariable, self.command);
        }
        self.state.resources.record_statement(profile);
        if took_effect || profile.resource_change == ResourceChange::Unknown {
            let resources = &mut self.state.resources;
            let released = match profile.resource_change {
                ResourceChange::PrepareText | ResourceChange::ExecuteText | ResourceChange::DeallocateText => {
                    named_statement(resources, self.command.text(), self.state.dialect)
                }
                change => resources.apply_change(change, outcome.first_value.and_then(|first| first.number_or_zero())),
            };
            if let Some(pin) = released {
                self.state.unpin(pin);
            }
        }
    }

    /// Pins the session if the statement has created state that cannot be restored.
    pub(crate) fn pin(&mut self, outcome: &Outcome) {
        let profile = &self.command.request.profile;
        // A stored function or a trigger can set a variable or create a table too.
        let may_run_stored_code = match profile.effect {
            Effect::Unknown | Effect::Dml | Effect::DmlReturning | Effect::Load(_) => {
                profile.resource_change != ResourceChange::DeallocateText
            }
            Effect::Read => profile.facts.has(Facts::MAY_WRITE),
            _ => false,
        };
        // Servers report what `SET STATEMENT` sets, but not its end.
        let changed = outcome.state_changed && !profile.facts.has(Facts::SET_STATEMENT);
        let unknown_state = (changed && may_run_stored_code).then_some(Pin::UnknownState);
        let Some(pin) = profile.pin.or(unknown_state) else {
            return;
        };
        if pin == Pin::TemporaryTable {
            self.state
                .temporary_tables
                .observe(self.command.text(), self.state.dialect);
        }
        self.state.pin_for(pin, self.command);
    }
}

/// Tracks `PREPARE`, `EXECUTE` and `DEALLOCATE`. Returns the pin that ends, if any.
fn named_statement(resources: &mut SessionResources, text: &[u8], dialect: Dialect) -> Option<Pin> {
    match classify(text, dialect).class {
        Class::TextPrepare { name, literal } => {
            let may_acquire_resources = literal.is_none_or(|literal| {
                let inner = unquote_or_same(literal, dialect);
                StatementProfile::of(&inner, &classify(&inner, dialect)).resource_change != ResourceChange::None
            });
            resources.prepared(name, may_acquire_resources);
        }
        Class::TextExecute { name } => resources.executed(name),
        Class::TextDeallocate { name } => return resources.deallocated(name),
        _ => {}
    }
    None
}

/// Whether stored code may have assigned user variables before the statement failed. Servers do not report that.
fn may_have_assigned(profile: &StatementProfile, code: u16, sqlstate: [u8; 5]) -> bool {
    match profile.effect {
        Effect::Unknown => code != SYNTAX,
        Effect::Read => profile.facts.has(Facts::MAY_WRITE),
        // `SIGNAL` occurs only in stored programs.
        _ => sqlstate.starts_with(b"45"),
    }
}
