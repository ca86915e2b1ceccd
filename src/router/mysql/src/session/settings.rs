//! The part of a [`StateUpdate`] that records settings in the journal, from the server's report and from the
//! statement's text.

use super::backend_state::{READ_ONLY, ROLE_KEY, Role};
use super::journal::{changes_results, set_variable};
use super::last_insert_id::LastInsertId;
use super::needs::Effect;
use super::pins::Pin;
use super::route::ServerRole;
use super::update::StateUpdate;
use crate::sql::hint::parse_causal_position;
use crate::sql::lex::unquote_or_same;
use crate::sql::set::values::{Clock, VariableBehaviour, behaviour_of, clock};
use crate::sql::set::{Target, causal_value, set_assignments};
use crate::sql::verdict::Facts;
use crate::wire::reply::{Change, Outcome};

/// Variables that are reported, but cannot or must not be set on another connection.
const NOT_REPLAYED: [&[u8]; 6] = [
    b"last_gtid",
    b"session_track_system_variables",
    b"session_track_state_change",
    b"session_track_schema",
    b"gtid_seq_no",
    b"pseudo_thread_id",
];

impl StateUpdate<'_> {
    /// Records the variables and the database that the server reports.
    pub(crate) fn tracked_changes(&mut self, outcome: &Outcome) {
        let temporary = self.sets_for_one_statement();
        for change in &outcome.changes {
            match change {
                // Replicas report this after each access to a view, whatever the session has selected.
                Change::Schema(name) if name.is_empty() && self.backend.server_role == ServerRole::Replica => {}
                Change::Schema(name) => self.database((!name.is_empty()).then_some(name)),
                Change::Variable { .. } if temporary => {}
                Change::Variable { name, value } if behaviour_of(name) != VariableBehaviour::Constant => {
                    self.volatile_variable(behaviour_of(name), value);
                }
                Change::Variable { name, .. } if NOT_REPLAYED.contains(&&**name) => {}
                Change::Variable { name, value } => self.variable(&String::from_utf8_lossy(name), value),
            }
        }
    }

    /// The connection has selected this default database.
    pub(crate) fn database(&mut self, name: Option<&[u8]>) {
        let name: Option<Box<str>> = name.map(|name| String::from_utf8_lossy(name).into());
        self.backend.database.clone_from(&name);
        self.state.set_database(name);
    }

    fn variable(&mut self, name: &str, value: &[u8]) {
        self.state.variable_changed(name, value);
        match name {
            "profiling" if value == b"ON" => self.state.pin_for(Pin::Profiling, self.command),
            "optimizer_trace" if value.starts_with(b"enabled=on") => {
                self.state.pin_for(Pin::Profiling, self.command);
            }
            // Set within a read-only transaction; it must not apply to the replica.
            "tx_read_only" if self.backend.server_role == ServerRole::Replica => self.backend.queue(READ_ONLY),
            _ => {}
        }
        // NULL is reported as an empty value, which is no character set.
        let is_null = value.is_empty() && name.starts_with("character_set_");
        let sql = set_variable(name, (!is_null).then_some(&String::from_utf8_lossy(value)));
        self.record(&format!("var:{name}"), &sql);
    }

    /// Records a variable that does not keep the reported value, or pins the session if it cannot be restored.
    pub(crate) fn volatile_variable(&mut self, kind: VariableBehaviour, value: &[u8]) {
        match kind {
            VariableBehaviour::Constant => {}
            VariableBehaviour::LastInsertId => {
                let value = std::str::from_utf8(value).ok().and_then(|value| value.parse().ok());
                self.state.last_insert_id = LastInsertId::current(value.unwrap_or_default());
            }
            VariableBehaviour::ForOneRow => self.state.pin_for(Pin::InsertId, self.command),
            VariableBehaviour::Seed => self.state.pin_for(Pin::Settings, self.command),
            VariableBehaviour::Clock => {
                let clock = clock(self.command.text(), self.state.dialect);
                if clock == Clock::Unclear {
                    self.state.pin_for(Pin::Settings, self.command);
                }
                let sql = if clock == Clock::Fixed {
                    set_variable("timestamp", Some(&String::from_utf8_lossy(value)))
                } else {
                    "SET SESSION timestamp=DEFAULT".to_owned()
                };
                self.record("var:timestamp", &sql);
            }
        }
    }

    /// Servers report what `SET STATEMENT` sets, but not its end. In a multi-statement that can hide a lasting change, so the session
    /// is pinned.
    fn sets_for_one_statement(&mut self) -> bool {
        let profile = &self.command.request.profile;
        let in_multi_statement = profile.effect == Effect::Unknown && self.command.mentions(b"STATEMENT");
        if in_multi_statement {
            self.state.pin_for(Pin::Settings, self.command);
        }
        in_multi_statement || profile.facts.has(Facts::SET_STATEMENT)
    }

    /// Journals a setting that this connection already has.
    pub(crate) fn record(&mut self, key: &str, sql: &str) {
        let state = &mut *self.state;
        if let Some(log) = &mut state.transaction
            && changes_results(key)
            && state.journal.sql(key) != Some(sql)
        {
            log.settings_changed(key.starts_with("user:"));
        }
        let was_current = self.backend.journal_version == state.journal.version();
        match state.journal.record(key, sql) {
            Ok(version) if was_current => self.backend.journal_version = version,
            Ok(_) => {}
            Err(full) => state.pin(Pin::Settings, &full.to_string()),
        }
    }

    /// Records user variables, the role and the router's own variables, which servers do not report.
    pub(super) fn untracked_assignments(&mut self) {
        let (command, dialect) = (self.command, self.state.dialect);
        let mut settings = Vec::new();
        let mut set_names = false;
        for assignment in set_assignments(command.text(), dialect) {
            match assignment.target {
                Target::CausalReads => {
                    self.state.causal = causal_value(assignment.value, dialect).unwrap_or(self.state.default_causal);
                }
                Target::CausalPosition => {
                    let position =
                        parse_causal_position(&unquote_or_same(assignment.value, dialect)).unwrap_or_default();
                    self.state.causal_position = self.state.causal_position.max(position);
                }
                Target::User(_) | Target::Role | Target::Names | Target::Charset
                    if assignment.literal && !assignment.depends_on_dialect() =>
                {
                    set_names |= matches!(assignment.target, Target::Names | Target::Charset);
                    settings.push((
                        assignment.key(),
                        String::from_utf8_lossy(&assignment.sql()).into_owned(),
                    ));
                }
                // `SET NAMES x, character_set_connection=y`: the reported value must follow the names.
                Target::Variable(name) if set_names => {
                    let key = format!("var:{}", String::from_utf8_lossy(name).to_ascii_lowercase());
                    let reported = self.state.journal.sql(&key).map(str::to_owned);
                    settings.extend(reported.map(|sql| (key, sql)));
                }
                Target::User(_) => self.state.pin_for(Pin::UserVariable, command),
                _ => {}
            }
        }
        for (key, sql) in settings {
            self.record(&key, &sql);
            if key == ROLE_KEY {
                self.backend.role = Role::Yes;
            }
        }
    }
}
