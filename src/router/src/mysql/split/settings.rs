//! What a session has set, from what the server reports and from what the statement says, for its other connections.

use super::backend::Role;
use super::job::{Job, find};
use super::session::{LastId, Session};
use super::setup::{ROLE_KEY, read_only};
use crate::mysql::fleet::position::is_read_committed;
use crate::mysql::session::journal::{changes_results, set_variable};
use crate::mysql::session::needs::Effect;
use crate::mysql::session::pins::Pin;
use crate::mysql::session::route::Side;
use crate::mysql::sql::hint::parse_token;
use crate::mysql::sql::lex::unquote_or_same;
use crate::mysql::sql::set::values::{Clock, Value, clock, value_of};
use crate::mysql::sql::set::{Target, causal_value, effects};
use crate::mysql::sql::verdict::Facts;
use crate::mysql::wire::reply::{Change, Outcome};

/// Variables that are reported but cannot or must not be set on another connection.
const NOT_REPLAYED: [&[u8]; 6] = [
    b"last_gtid",
    b"session_track_system_variables",
    b"session_track_state_change",
    b"session_track_schema",
    b"gtid_seq_no",
    b"pseudo_thread_id",
];

/// The word after `SET` that makes it hold for one statement.
const STATEMENT: &[u8] = b"STATEMENT";

impl Session {
    /// Variables and the database, as the server reports them.
    pub(super) fn changed(&mut self, job: &Job, side: Side, outcome: &Outcome) {
        let passing = self.changes_in_passing(job);
        for change in &outcome.changes {
            match change {
                Change::Schema(name) if name.is_empty() => self.no_database(side),
                Change::Schema(name) => {
                    let name: Box<str> = String::from_utf8_lossy(name).into();
                    self.card.set_database(&name);
                    if let Some(backend) = self.backend(side) {
                        backend.database = Some(name.clone());
                    }
                    self.chooses(&name);
                    self.state.database = Some(name);
                }
                Change::Variable { name, value } if !passing && value_of(name) != Value::Constant => {
                    self.changes_by_itself(job, side, value_of(name), value);
                }
                Change::Variable { name, value } if !passing && !NOT_REPLAYED.contains(&&**name) => {
                    let name = String::from_utf8_lossy(name);
                    match &*name {
                        "sql_mode" => self.state.dialect = self.state.dialect.with_sql_mode(value),
                        "sql_auto_is_null" => self.state.auto_is_null = &**value == b"ON",
                        "tx_isolation" | "transaction_isolation" => {
                            self.state.read_committed = is_read_committed(value);
                        }
                        "profiling" if &**value == b"ON" => self.measures(job),
                        "optimizer_trace" if value.starts_with(b"enabled=on") => self.measures(job),
                        "completion_type" => self.state.chains = &**value != b"NO_CHAIN",
                        // Said in a read-only transaction; there it must not hold.
                        "tx_read_only" if side == Side::Replica => {
                            self.replica.as_deref_mut().into_iter().for_each(read_only);
                        }
                        "character_set_client" => self.state.dialect = self.state.dialect.with_charset(value),
                        _ => {}
                    }
                    // NULL is told as nothing, and no character set has an empty name.
                    let is_null = value.is_empty() && name.starts_with("character_set_");
                    let sql = set_variable(&name, (!is_null).then_some(&String::from_utf8_lossy(value)));
                    self.record(side, &format!("var:{name}"), &sql);
                }
                Change::Variable { .. } => {}
            }
        }
    }

    /// The default database is about to be this one.
    pub(super) fn chooses(&mut self, name: &str) {
        if self.state.database.as_deref() != Some(name)
            && let Some(log) = &mut self.state.transaction
        {
            log.settings_changed(false);
        }
    }

    /// From now on its connection records what the session's statements do.
    fn measures(&mut self, job: &Job) {
        let shape = self.shape(job);
        self.pin(Pin::Measurements, &shape);
    }

    /// A server has no default database. Replicas say so after each look at a view, whatever the session has chosen; on the primary
    /// it was dropped, and a connection where it is still chosen cannot be put back to none.
    fn no_database(&mut self, side: Side) {
        if side == Side::Replica || self.state.database.take().is_none() {
            return;
        }
        self.card.set_database("");
        if let Some(primary) = self.primary.as_deref_mut() {
            primary.database = None;
        }
        if !self.standing().reading {
            self.drop_backend(Side::Replica);
        }
    }

    /// A variable was set whose value does not stay what the server reports. What another connection cannot be told keeps the session
    /// where it is.
    pub(super) fn changes_by_itself(&mut self, job: &Job, side: Side, kind: Value, value: &[u8]) {
        match kind {
            Value::Constant => {}
            Value::LastInsertId => {
                let value = std::str::from_utf8(value).ok().and_then(|value| value.parse().ok());
                self.state.last_insert_id = value.unwrap_or_default();
                self.state.last_id = LastId::Known;
            }
            Value::ForOneRow => {
                let shape = self.shape(job);
                self.pin(Pin::NextId, &shape);
            }
            Value::Seed => {
                let shape = self.shape(job);
                self.pin(Pin::Settings, &shape);
            }
            Value::Clock => {
                let text = self.text(job).unwrap_or_default();
                let clock = clock(text, self.state.dialect);
                if clock == Clock::Unclear {
                    let shape = self.shape(job);
                    self.pin(Pin::Settings, &shape);
                }
                let stands = (clock == Clock::Stands).then(|| String::from_utf8_lossy(value));
                let sql = match stands {
                    Some(value) => set_variable("timestamp", Some(&value)),
                    None => "SET SESSION timestamp=DEFAULT".to_owned(),
                };
                self.record(side, "var:timestamp", &sql);
            }
        }
    }

    /// Whether the variables that are reported may hold for the statement only: servers tell what `SET STATEMENT` sets, and not that
    /// it is over. Among other statements it may hide a change that lasts, so reads stay where all of it was seen.
    fn changes_in_passing(&mut self, job: &Job) -> bool {
        let several =
            job.needs.effect == Effect::Unknown && self.text(job).is_some_and(|text| find(text, STATEMENT).is_some());
        if several {
            let shape = self.shape(job);
            self.pin(Pin::Settings, &shape);
        }
        several || job.needs.facts.has(Facts::SET_STATEMENT)
    }

    /// Puts a setting into the journal; the server that reported it has it already.
    pub(super) fn record(&mut self, side: Side, key: &str, sql: &str) {
        if let Some(log) = &mut self.state.transaction
            && changes_results(key)
            && self.state.journal.sql(key) != Some(sql)
        {
            log.settings_changed(key.starts_with("user:"));
        }
        let before = self.state.journal.version();
        match self.state.journal.record(key, sql) {
            Ok(version) => {
                if let Some(backend) = self.backend(side).filter(|backend| backend.applied == before) {
                    backend.applied = version;
                }
            }
            Err(full) => self.pin(Pin::Settings, &full.to_string()),
        }
    }

    /// User variables, the role and the router's own variables, as the statement says them. System variables come from
    /// the server.
    pub(super) fn has_set(&mut self, job: &Job, side: Side) {
        let dialect = self.state.dialect;
        let text = self.text(job).map(<[u8]>::to_vec).unwrap_or_default();
        let mut settings = Vec::new();
        let mut expression = false;
        let mut renamed = false;
        for effect in effects(&text, dialect) {
            match effect.target {
                Target::CausalReads => {
                    self.state.causal =
                        causal_value(effect.value, dialect).unwrap_or_else(|| self.split.live().reads.causal.into());
                }
                Target::Token => {
                    let token = parse_token(&unquote_or_same(effect.value, dialect)).unwrap_or_default();
                    self.state.token = self.state.token.max(token);
                }
                Target::User(_) | Target::Role | Target::Names | Target::Charset
                    if effect.literal && !effect.depends_on_dialect() =>
                {
                    renamed |= matches!(effect.target, Target::Names | Target::Charset);
                    settings.push((effect.key(), String::from_utf8_lossy(&effect.sql()).into_owned()));
                }
                // `SET NAMES x, character_set_connection=y`: what the server has reported already counts after the names.
                Target::Variable(name) if renamed => {
                    let key = format!("var:{}", String::from_utf8_lossy(name).to_ascii_lowercase());
                    let reported = self.state.journal.sql(&key).map(str::to_owned);
                    settings.extend(reported.map(|sql| (key, sql)));
                }
                Target::User(_) => expression = true,
                _ => {}
            }
        }
        for (key, sql) in settings {
            self.record(side, &key, &sql);
            if key == ROLE_KEY
                && let Some(backend) = self.backend(side)
            {
                backend.puts_on(Role::Yes);
            }
        }
        if expression && !self.state.pins.has(Pin::UserVariable) {
            let shape = self.shape(job);
            self.pin(Pin::UserVariable, &shape);
        }
    }
}
