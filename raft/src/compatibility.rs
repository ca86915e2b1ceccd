//! Detects log entries and snapshots from a newer build that this build cannot apply.
//!
//! Input: every appended entry and every snapshot, which during an upgrade may come from a newer leader. Rule: an entry
//! is unsupported if its version is newer, it does not decode, or decoding it at the current version would drop a
//! field. The node still stores and replicates it, but applies nothing from there on, takes no snapshot, never leads,
//! and reports the entry. Invariant: no entry is skipped or partly applied, which would make the state machines
//! diverge.

use std::fmt;

use openraft::EntryPayload;
use quorate_model::{Command, Tier};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::types::{COMMAND_VERSION, Entry, Proposal};

/// The first log entry that this build does not understand.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnsupportedEntry {
    /// Its log index.
    pub index: u64,
    /// The part that this build does not support.
    pub why: String,
}

impl fmt::Display for UnsupportedEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {}: {}", self.index, self.why)
    }
}

/// Decodes commands and tracks the first unsupported entry. Shared by the log and the state machine.
#[derive(Debug, Clone)]
pub struct Compatibility {
    version: u16,
    first_unsupported: watch::Sender<Option<UnsupportedEntry>>,
    stop: CancellationToken,
}

impl Default for Compatibility {
    fn default() -> Self {
        Self::new(COMMAND_VERSION, CancellationToken::new())
    }
}

impl Compatibility {
    /// Supports commands up to `version`. A halted state machine waits until `stop` is cancelled.
    pub(crate) fn new(version: u16, stop: CancellationToken) -> Self {
        Self {
            version,
            first_unsupported: watch::channel(None).0,
            stop,
        }
    }

    /// The first entry of the log that is not understood.
    pub(crate) fn first_unsupported(&self) -> watch::Receiver<Option<UnsupportedEntry>> {
        self.first_unsupported.subscribe()
    }

    /// Decodes a command, or returns the reason why this build cannot.
    pub(crate) fn command(&self, proposal: &Proposal) -> Result<Command, String> {
        let (found, known) = (proposal.v, self.version);
        if found > known {
            return Err(format!(
                "command version {found} is newer than {known}, which this build understands"
            ));
        }
        if found < known {
            return Command::deserialize(&proposal.command).map_err(|error| error.to_string());
        }
        decode_lossless(&proposal.command)
    }

    /// Checks an entry that was appended to the log.
    pub(crate) fn check_appended(&self, entry: &Entry) {
        let EntryPayload::Normal(proposal) = &entry.payload else {
            return;
        };
        if let Err(why) = self.command(proposal) {
            self.found(entry.log_id.index, why);
        }
    }

    /// Records that the entries from `index` on were removed.
    pub(crate) fn record_truncation(&self, index: u64) {
        self.first_unsupported.send_if_modified(|first_unsupported| {
            first_unsupported
                .take_if(|first_unsupported| first_unsupported.index >= index)
                .is_some()
        });
    }

    /// Reports an unsupported entry and blocks until the node stops, because all later entries depend on it.
    pub(crate) async fn halt(&self, index: u64, why: String) {
        tracing::error!(index, why, "nothing is applied from here on; upgrade this supervisor");
        self.found(index, why);
        self.stop.cancelled().await;
    }

    fn found(&self, index: u64, why: String) {
        self.first_unsupported.send_if_modified(|first_unsupported| {
            let earlier = first_unsupported
                .as_ref()
                .is_none_or(|first_unsupported| index < first_unsupported.index);
            if earlier {
                *first_unsupported = Some(UnsupportedEntry { index, why });
            }
            earlier
        });
    }
}

/// Decodes a state, or returns the reason why this build cannot.
pub(crate) fn state(bytes: &[u8]) -> Result<Tier, String> {
    let value: Value = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    if value.get("clusters").is_some() {
        return decode_lossless(&value);
    }
    // The snapshot is from a build that supported only one cluster.
    decode_lossless(&value).map(Tier::from_single_cluster)
}

/// Decodes a value and fails if a field would be lost. serde by itself ignores unknown fields.
fn decode_lossless<T: DeserializeOwned + Serialize>(written: &Value) -> Result<T, String> {
    let read = T::deserialize(written).map_err(|error| error.to_string())?;
    let reencoded = serde_json::to_value(&read).map_err(|error| error.to_string())?;
    match first_dropped_field(written, &reencoded) {
        Some(field) => Err(format!("this build does not know `{field}`")),
        None => Ok(read),
    }
}

/// The path of the first field that is present in `written` and missing from `reencoded`.
fn first_dropped_field(written: &Value, reencoded: &Value) -> Option<String> {
    let within = |name: &str, (written, reencoded): (&Value, &Value)| {
        let inner = first_dropped_field(written, reencoded)?;
        let dot = if inner.is_empty() { "" } else { "." };
        Some(format!("{name}{dot}{inner}"))
    };
    match (written, reencoded) {
        (Value::Object(written), Value::Object(reencoded)) => {
            let mut fields = written.iter().filter(|(_, value)| !value.is_null());
            fields.find_map(|(name, value)| match reencoded.get(name) {
                Some(found) => within(name, (value, found)),
                None => Some(name.clone()),
            })
        }
        (Value::Array(written), Value::Array(reencoded)) if written.len() == reencoded.len() => {
            let mut pairs = written.iter().zip(reencoded).enumerate();
            pairs.find_map(|(at, pair)| within(&at.to_string(), pair))
        }
        (Value::Array(_), _) | (Value::Object(_), _) => Some(String::new()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::{Cause, Change, Epoch, OperationId, UnixMillis};
    use serde_json::json;

    use super::*;

    fn begin() -> Proposal {
        let cause = Cause::Switchover {
            target: None,
            why: "a test".to_owned(),
        };
        let command = Command {
            cluster: "lab".into(),
            key: OperationId::from("k"),
            at: UnixMillis(1),
            by: "test".to_owned(),
            change: Change::Begin {
                epoch: Epoch(7),
                cause,
                evidence: vec![quorate_model::mariadb::Evidence::new("s1", "seen")],
            },
        };
        Proposal::new(&command).unwrap()
    }

    fn refused(change: impl FnOnce(&mut Value)) -> String {
        let mut proposal = begin();
        change(&mut proposal.command);
        Compatibility::default().command(&proposal).unwrap_err()
    }

    /// Dropping the field would make the supervisors' states diverge.
    #[test]
    fn a_field_of_a_newer_build_is_not_ignored() {
        Compatibility::default().command(&begin()).unwrap();
        let why = refused(|it| it["urgency"] = json!(3));
        assert!(why.contains("`urgency`"), "{why}");
        let why = refused(|it| it["change"]["evidence"][0]["weight"] = json!(3));
        assert!(why.contains("`change.evidence.0.weight`"), "{why}");
        let why = refused(|it| it["change"]["type"] = json!("begin_twice"));
        assert!(why.contains("begin_twice"), "{why}");
    }

    #[test]
    fn fields_omitted_by_an_older_build_are_accepted() {
        let mut proposal = begin();
        proposal.command["change"]["unknown_but_empty"] = Value::Null;
        Compatibility::default().command(&proposal).unwrap();
        let newer = Compatibility::new(COMMAND_VERSION + 1, CancellationToken::new());
        proposal.command["since_given_up"] = json!(true);
        newer.command(&proposal).unwrap();
    }

    #[test]
    fn a_state_of_a_newer_build_is_refused() {
        let mut written = serde_json::to_value(Tier::default()).unwrap();
        state(&serde_json::to_vec(&written).unwrap()).unwrap();
        let before = serde_json::to_vec(&quorate_model::mariadb::State::default()).unwrap();
        assert_eq!(state(&before).unwrap(), Tier::default());
        written["shards"] = json!({"a": 1});
        let why = state(&serde_json::to_vec(&written).unwrap()).unwrap_err();
        assert!(why.contains("`shards`"), "{why}");
    }

    #[test]
    fn the_first_entry_counts_until_it_is_truncated() {
        let understanding = Compatibility::default();
        let first_unsupported = || {
            understanding
                .first_unsupported()
                .borrow()
                .as_ref()
                .map(|first_unsupported| first_unsupported.index)
        };
        understanding.found(9, "later".to_owned());
        understanding.found(5, "first".to_owned());
        understanding.found(7, "between".to_owned());
        assert_eq!(first_unsupported(), Some(5));
        understanding.record_truncation(6);
        assert_eq!(first_unsupported(), Some(5));
        understanding.record_truncation(5);
        assert_eq!(first_unsupported(), None);
    }
}
