//! Finds out whether a transaction that looked read-only may have written, after the primary was lost during its commit.
//!
//! A `SELECT` from a view can call a stored function that writes, and its text does not show that. A server refuses to prepare such a
//! statement in a read-only transaction, so the new primary can decide without executing anything.
//!
//! Each probe is such a `PREPARE` of one statement from the transaction's log.

use std::collections::BTreeSet;

use quorate_sql::quote::hex_lower;
use tokio::time::timeout;

use super::failover::ATTEMPTS_MAX;
use super::replay::logged_text;
use super::session::Session;
use crate::backend::connection::{Connection, ConnectionLost, Stream};
use crate::session::route::ServerRole;
use crate::session::state::SessionState;
use crate::wire::ok::Status;

/// A read-only transaction also refuses `FOR UPDATE`, which writes nothing, so probes use the shared form.
const EXCLUSIVE: &[u8] = b"FOR UPDATE";
const SHARED: &[u8] = b"LOCK IN SHARE MODE";

impl Session {
    /// Records a write in the open transaction unless all its reads are shown to write nothing.
    pub(super) async fn detect_hidden_writes(&mut self) {
        let has_only_reads = self.state.transaction.as_ref().is_some_and(|log| !log.wrote());
        if !has_only_reads || self.state.status.any(Status::IN_TRANS_READONLY) {
            return;
        }
        let limit = self.listener.config().limits.hold_wait();
        let is_read_only = match probes(&mut self.state) {
            Some(probes) => probes.is_empty() || timeout(limit, self.are_accepted(&probes)).await == Ok(true),
            None => false,
        };
        if let Some(log) = self.state.transaction.as_mut().filter(|_| !is_read_only) {
            log.may_have_written();
        }
    }

    async fn are_accepted(&mut self, probes: &BTreeSet<String>) -> bool {
        // A connection of the old epoch would hold up the failover.
        self.backends.close(ServerRole::Replica, &mut self.state);
        for _ in 0..ATTEMPTS_MAX {
            let database = self.state.database.as_deref();
            let Ok(mut backend) = self.listener.connect_primary(&self.identity, database, &mut None).await else {
                return false;
            };
            backend.connection.state.restore(&self.state);
            if let Ok(accepted) = run(&mut backend.connection, probes).await {
                return accepted;
            }
        }
        false
    }
}

async fn run<S: Stream>(connection: &mut Connection<S>, probes: &BTreeSet<String>) -> Result<bool, ConnectionLost> {
    connection.state.queue("START TRANSACTION READ ONLY");
    for probe in probes {
        if connection.query(probe.as_bytes()).await?.is_err() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// A `PREPARE` for each logged statement that can name a view. None if the statements were not kept.
fn probes(state: &mut SessionState) -> Option<BTreeSet<String>> {
    let closed = state.statements.reopen_closed();
    let logged = state.transaction.as_ref().and_then(|log| log.replay().ok());
    let probes = logged.map(|logged| {
        let texts = logged
            .iter()
            .filter(|it| it.reply.is_some())
            .map(|it| logged_text(state, &it.command));
        texts
            .filter(|text| split_at_word(text, b"FROM").is_some())
            .map(prepare)
            .collect()
    });
    state.statements.close_again(&closed);
    probes
}

fn prepare(mut text: &[u8]) -> String {
    let mut parts = Vec::new();
    while let Some((before, after)) = split_at_word(text, EXCLUSIVE) {
        parts.extend([before, SHARED]);
        text = after;
    }
    parts.push(text);
    format!("PREPARE quorate_probe FROM {}", hex_lower(&parts.concat()))
}

fn split_at_word<'a>(text: &'a [u8], word: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let (before, rest) = text.split_at(text.windows(word.len()).position(|it| it.eq_ignore_ascii_case(word))?);
    Some((before, rest.get(word.len()..)?))
}
