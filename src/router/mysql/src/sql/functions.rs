//! Classifies function calls and system variables by where their statement may run.

use std::sync::LazyLock;

use super::word::{constant, key};

mod list;

/// The routing effect of a word before a parenthesis.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallEffect {
    /// A built-in that only reads, or no call at all.
    Plain,
    /// Must run on the primary.
    Primary(&'static str),
    /// Must run on the primary, and running it twice may write twice.
    Writes(&'static str),
    /// Takes the next value of a sequence.
    NextSequenceValue,
    /// Must run where the previous statement ran.
    PreviousServer(&'static str),
    /// `GET_LOCK`.
    TakesLock,
    /// `RELEASE_LOCK`, `RELEASE_ALL_LOCKS`.
    ReleasesLock,
    /// `CONNECTION_ID`.
    ConnectionId,
}

/// The functions that affect routing, by name.
const ROUTING_FUNCTIONS: [(&str, CallEffect); 18] = [
    ("BINLOG_GTID_POS", CallEffect::Primary("reads the server's own binlog")),
    ("CONNECTION_ID", CallEffect::ConnectionId),
    ("FOUND_ROWS", CallEffect::PreviousServer("FOUND_ROWS()")),
    ("GET_LOCK", CallEffect::TakesLock),
    ("IS_FREE_LOCK", CallEffect::Primary("queries a user lock")),
    ("IS_USED_LOCK", CallEffect::Primary("queries a user lock")),
    ("LASTVAL", CallEffect::Primary("the last value of a sequence")),
    ("LAST_INSERT_ID", CallEffect::Primary("LAST_INSERT_ID()")),
    ("LOAD_FILE", CallEffect::Primary("reads a file of the server")),
    ("MASTER_POS_WAIT", CallEffect::Primary("waits for a position")),
    ("NEXTVAL", CallEffect::NextSequenceValue),
    ("RELEASE_ALL_LOCKS", CallEffect::ReleasesLock),
    ("RELEASE_LOCK", CallEffect::ReleasesLock),
    ("ROW_COUNT", CallEffect::PreviousServer("ROW_COUNT()")),
    ("SETVAL", CallEffect::Writes("sets a sequence")),
    ("WSREP_LAST_SEEN_GTID", CallEffect::Primary("a position of the server")),
    (
        "WSREP_LAST_WRITTEN_GTID",
        CallEffect::Primary("a position of the server"),
    ),
    ("WSREP_SYNC_WAIT_UPTO_GTID", CallEffect::Primary("waits for a position")),
];

/// A hash table slot; `None` if it is free.
type Slot = Option<(&'static str, CallEffect)>;

/// An open-addressing hash table with linear probing.
static TABLE: LazyLock<Box<[Slot]>> = LazyLock::new(|| {
    let mut slots = vec![None; SLOTS].into_boxed_slice();
    let plain = [list::BUILT_IN, list::NO_CALL]
        .into_iter()
        .flat_map(str::split_ascii_whitespace)
        .map(|word| (word, CallEffect::Plain));
    for entry in ROUTING_FUNCTIONS.into_iter().chain(plain) {
        let taken = |slot: &usize| slots.get(*slot).is_some_and(Option::is_none);
        let free = probe(entry.0.as_bytes()).find(taken);
        if let Some(slot) = free.and_then(|slot| slots.get_mut(slot)) {
            *slot = Some(entry);
        }
    }
    slots
});

/// More than twice the number of words, so that a miss needs few probes.
const SLOTS: usize = 2048;

fn probe(word: &[u8]) -> impl Iterator<Item = usize> {
    let end = word.get(word.len().saturating_sub(8)..).unwrap_or_default();
    let hash = key(word) ^ key(end).rotate_left(29) ^ (word.len() as u64);
    let start = usize::try_from(hash.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 53).unwrap_or(0);
    (0..SLOTS).map(move |step| start.wrapping_add(step) % SLOTS)
}

/// Classifies a word before a parenthesis. An unknown word may be a stored function, and so counts as a write.
pub(super) fn lookup(word: &[u8]) -> CallEffect {
    for slot in probe(word) {
        match TABLE.get(slot).copied().flatten() {
            Some((known, call)) if super::word::is(word, known) => return call,
            Some(_) => {}
            None => break,
        }
    }
    CallEffect::Writes("calls a stored or unknown function")
}

/// Classifies a system variable by the server that must read it. Where eight letters suffice, names are compared by
/// [`key`], which packs them into an integer.
pub(super) fn system_variable(name: &[u8]) -> CallEffect {
    const LAST_INS: u64 = constant("LAST_INS");
    const IDENTITY: u64 = constant("IDENTITY");
    const INSERT_I: u64 = constant("INSERT_I");
    const LAST_GTI: u64 = constant("LAST_GTI");
    const WARNING_: u64 = constant("WARNING_");
    const ERROR_CO: u64 = constant("ERROR_CO");
    const READ_ONL: u64 = constant("READ_ONL");
    const IN_TRANS: u64 = constant("IN_TRANS");
    let name = name.rsplit(|byte| *byte == b'.').next().unwrap_or(name);
    let name = name
        .strip_prefix(b"`")
        .and_then(|name| name.strip_suffix(b"`"))
        .unwrap_or(name);
    match key(name) {
        LAST_INS | IDENTITY | INSERT_I => CallEffect::Primary("@@last_insert_id"),
        LAST_GTI => CallEffect::Primary("@@last_gtid"),
        WARNING_ | ERROR_CO => CallEffect::PreviousServer("@@warning_count, @@error_count"),
        READ_ONL => CallEffect::Primary("asks whether the server is read-only"),
        IN_TRANS => CallEffect::Primary("queries the transaction state"),
        _ if super::word::is_any(name, &["INNODB_READ_ONLY", "TX_READ_ONLY", "TRANSACTION_READ_ONLY"]) => {
            CallEffect::Primary("asks whether the server is read-only")
        }
        _ if name.get(..5).is_some_and(|start| super::word::is(start, "GTID_")) => {
            CallEffect::Primary("a position of the server")
        }
        _ => CallEffect::Plain,
    }
}

#[cfg(test)]
#[path = "functions_test.rs"]
mod tests;
