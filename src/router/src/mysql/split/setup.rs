//! The router's own statements that give a server's connection the state of a session. Their replies reach no client.

use super::backend::{Backend, Fresh, Role, Silent};
use super::rights::ROLE_OFF;
use super::session::State;
use crate::mysql::session::journal::Entry;
use crate::mysql::session::statements::Context;
use crate::mysql::wire::command::Command;
use crate::mysql::wire::write::{put_command, put_query};

/// What the router needs to hear of every connection: what is set, what is committed, and what may not be shared.
pub(super) const TRACKING: &str =
    "SET SESSION session_track_system_variables='*',session_track_state_change=ON,session_track_schema=ON";
/// What the router needs to hear from the first `SET TRANSACTION` on: until when it holds. Before, it would make every transaction's
/// replies longer.
pub(super) const TRACK_TRANSACTIONS: &str = "SET SESSION session_track_transaction_info=CHARACTERISTICS";
/// Of a replica's connection, too: an account that may write on a read-only server would otherwise write there whatever a function,
/// a procedure or a text that is not understood does, and the replica would no longer be the primary's copy.
const READS_ONLY: &str = "SET SESSION TRANSACTION READ ONLY";
/// The key in the journal of what a session says of this itself.
const READS_ONLY_KEY: &str = "var:tx_read_only";
/// The key of a role.
pub(super) const ROLE_KEY: &str = "role";

/// Writes what the connection lacks of the session's state. False if the server may refuse a piece of it.
pub(super) fn bring_up(backend: &mut Backend, state: &State) -> bool {
    let mut is_sure = true;
    let fresh = backend.take_fresh();
    if fresh == Fresh::Used {
        put_command(&mut backend.outbound, 0, &[&[Command::ResetConnection.byte()]]);
        backend.silent.push_back(Silent::Setup);
        if backend.takes_off_role() {
            put_setup(backend, ROLE_OFF);
            is_sure = false;
        }
    }
    if fresh != Fresh::No {
        track(backend);
    }
    if fresh != Fresh::No && !backend.is_primary {
        read_only(backend);
    }
    if fresh != Fresh::No && backend.is_primary && state.last_insert_id != 0 {
        put_setup(backend, &format!("SET last_insert_id={}", state.last_insert_id));
    }
    if let Some(database) = &state.database
        && (fresh == Fresh::Used || backend.database.as_ref() != Some(database))
    {
        is_sure &= backend.database.as_ref() == Some(database);
        // Also if it is chosen already: a reset forgets its character set, in which files are read.
        choose_database(backend, database);
        backend.database = Some(database.clone());
    }
    let is_primary = backend.is_primary;
    let wanted = |entry: &&Entry| is_primary || !entry.is(READS_ONLY_KEY);
    for entry in state.journal.since(backend.applied).filter(wanted) {
        put_setup(backend, &entry.sql);
        is_sure &= entry.is_sure();
        if entry.is(ROLE_KEY) {
            backend.puts_on(Role::Yes);
        }
    }
    backend.applied = state.journal.version();
    let announced = state.journal.announced();
    if fresh != Fresh::No && is_primary && !announced.is_empty() {
        put_setup(backend, TRACK_TRANSACTIONS);
        announced.iter().for_each(|sql| put_setup(backend, sql));
    }
    is_sure
}

/// Makes a connection read texts as another time, or as now again.
pub(super) fn change_context(backend: &mut Backend, from: &Context, to: &Context) {
    if let Some(database) = to.database.as_ref().filter(|_| from.database != to.database) {
        choose_database(backend, database);
    }
    from.settings_for(to).for_each(|sql| put_setup(backend, sql));
}

/// A server reads the name in the connection's character set, whichever that is at the moment.
fn choose_database(backend: &mut Backend, name: &str) {
    if !name.is_ascii() {
        put_setup(
            backend,
            "SET @quorate_charset=@@character_set_client, character_set_client=utf8mb4",
        );
    }
    put_command(&mut backend.outbound, 0, &[&[Command::InitDb.byte()], name.as_bytes()]);
    backend.silent.push_back(Silent::Setup);
    if !name.is_ascii() {
        put_setup(backend, "SET character_set_client=@quorate_charset");
    }
}

/// Makes a server report everything of a connection.
pub(super) fn track(backend: &mut Backend) {
    put_setup(backend, TRACKING);
}

/// Makes a replica's connection one that only reads.
pub(super) fn read_only(backend: &mut Backend) {
    put_setup(backend, READS_ONLY);
}

/// Writes a statement of the router's own, which must succeed.
pub(super) fn put_setup(backend: &mut Backend, sql: &str) {
    put_query(&mut backend.outbound, sql);
    backend.silent.push_back(Silent::Setup);
}
