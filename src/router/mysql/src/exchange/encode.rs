//! Queues a client's command on a connection: first the missing session state, then any wait for a GTID, then the
//! command.

use std::time::Duration;

use bytes::BytesMut;

use crate::backend::connection::{Connection, ConnectionLost, Stream};
use crate::backend::internal::Refusal;
use crate::session::backend_state::{BackendState, TRACK_TRANSACTIONS};
use crate::session::needs::Effect;
use crate::session::request::{ClientCommand, Encoding, Request};
use crate::session::route::ServerRole;
use crate::session::state::SessionState;
use crate::session::statements::{ParseContext, ServerStatement};
use crate::sql::verdict::Facts;
use crate::wire::capabilities::ClientProtocol;
use crate::wire::codes::{UNKNOWN_STATEMENT, WRONG_ARGUMENTS};
use crate::wire::command::{Command, ReplyShape};
use crate::wire::packet::{HEADER_BYTES, Malformed};
use crate::wire::reply::{End, Reply};
use crate::wire::statement::{Execute, Types, bulk_types, bulk_with_types, execute_types, execute_with_types};
use crate::wire::write::put_command;

/// Gives the primary the row count and warnings of a read, when the client requests the diagnostics of a read that ran
/// on a replica.
const PLACEHOLDER_READ: &str = "SELECT 1";

/// Why a command was not queued.
#[derive(Debug)]
pub(crate) enum EncodeError {
    Lost(ConnectionLost),
    /// The client gets this error.
    Rejected(Refusal),
    /// The server lacks this part of the session's state.
    StateRefused(String),
}

impl From<ConnectionLost> for EncodeError {
    fn from(lost: ConnectionLost) -> Self {
        Self::Lost(lost)
    }
}

/// Queues the command and returns the parser for its reply. `wait` is a sequence number to wait for first, with a
/// timeout.
pub(crate) async fn encode<S: Stream>(
    connection: &mut Connection<S>,
    state: &mut SessionState,
    command: &ClientCommand<'_>,
    protocol: ClientProtocol,
    wait: Option<(u64, Duration)>,
) -> Result<Reply, EncodeError> {
    let (request, server_role) = (command.request, connection.state.server_role);
    if let Encoding::Statement(id) = request.encoding
        && !has_statement(&mut connection.state, state, id, request.command)
    {
        Box::pin(prepare(connection, state, id)).await?;
    }
    if state.last_insert_id.is_missing_for(command) {
        return Err(EncodeError::StateRefused("the value of LAST_INSERT_ID()".to_owned()));
    }
    // A server executes a pipelined command even after it has refused a setting, so a command with lasting effects waits.
    if !connection.state.restore(state)
        && server_role == ServerRole::Primary
        && !request.profile.is_undone_by_disconnect()
        && let Some(why) = Box::pin(connection.run_queued_commands()).await?
    {
        return Err(EncodeError::StateRefused(why));
    }
    let backend = &mut connection.state;
    if request.profile.sets_next_transaction && server_role == ServerRole::Primary {
        backend.queue(TRACK_TRANSACTIONS);
    }
    if request.profile.facts.has(Facts::NEEDS_LAST_STATEMENT)
        && server_role == ServerRole::Primary
        && state.last_server_role == ServerRole::Replica
    {
        backend.queue(PLACEHOLDER_READ);
    }
    if let Some((sequence, timeout)) = wait {
        backend.queue_wait(sequence, timeout);
    }
    if !request.fully_buffered {
        backend.outbound.extend_from_slice(command.packet);
    } else if queue_command(backend, state, request.command, request.encoding, command.payload()).is_err() {
        let text = "Incorrect arguments to mysqld_stmt_execute";
        return Err(EncodeError::Rejected((WRONG_ARGUMENTS, text.to_owned())));
    }
    Ok(expected_reply(backend, state, command, protocol))
}

fn expected_reply(
    backend: &mut BackendState,
    state: &mut SessionState,
    command: &ClientCommand<'_>,
    protocol: ClientProtocol,
) -> Reply {
    let request = command.request;
    // The queued settings may change the flags.
    let status = backend.status.persistent().with_settings_of(state.status);
    let mut reply = match request.command {
        Command::StmtPrepare => {
            Reply::prepare(state.reserved_statement_id, protocol, status).capturing_definitions(backend.caches_metadata)
        }
        _ => Reply::new(request.reply_shape(), protocol, status),
    };
    if let Some(server_statement) = cached_columns(backend, state, request) {
        reply = reply
            .capturing_definitions(true)
            .with_unsent_definitions(std::mem::take(&mut server_statement.unsent_definitions));
    }
    if request.command == Command::StmtExecute && request.profile.effect == Effect::Read {
        reply = reply.opening_cursor(Execute::parse(command.payload()).is_ok_and(|it| it.cursor & 1 != 0));
    }
    if request.profile.resource_change.needs_result_value() {
        reply = reply.capturing_first_value(request.command != Command::Query);
    }
    reply = reply.with_pending_tracking(std::mem::take(&mut state.pending_tracking));
    match state.checksum_for(request) {
        Some(checksum) => reply.with_checksum(checksum),
        None => reply,
    }
}

/// The server's record of an executed statement whose column definitions the client caches.
fn cached_columns<'a>(
    backend: &'a mut BackendState,
    state: &SessionState,
    request: &Request,
) -> Option<&'a mut ServerStatement> {
    let (Encoding::Statement(id), true) = (request.encoding, request.executes()) else {
        return None;
    };
    let id = state.statements.resolve(id);
    state.statements.get(id)?.columns?;
    backend.statements.get_mut(&id)
}

/// Whether the server has the statement with the columns that the client expects. If they differ, closes it so that it
/// is prepared again.
fn has_statement(backend: &mut BackendState, state: &SessionState, id: u32, command: Command) -> bool {
    let id = state.statements.resolve(id);
    let executes = matches!(command, Command::StmtExecute | Command::StmtBulkExecute);
    let statement = state.statements.get(id).filter(|it| executes && !it.has_server_state);
    let expected = statement.and_then(|it| it.columns);
    if backend
        .statements
        .get(&id)
        .is_some_and(|it| it.has_stale_metadata(expected))
    {
        backend.close_statement(id);
    }
    backend.statements.contains_key(&id)
}

/// Prepares one of the session's statements on a connection that lacks it, under the settings of its first preparation.
pub(crate) async fn prepare<S: Stream>(
    connection: &mut Connection<S>,
    state: &SessionState,
    id: u32,
) -> Result<(), EncodeError> {
    let (id, backend) = (state.statements.resolve(id), &mut connection.state);
    if backend.statements.contains_key(&id) {
        return Ok(());
    }
    let Some(statement) = state.statements.get(id) else {
        let text = format!("Unknown prepared statement handler ({id}) given to mysqld_stmt_execute");
        return Err(EncodeError::Rejected((UNKNOWN_STATEMENT, text)));
    };
    let current = ParseContext::of(state.database.as_deref(), &state.journal);
    backend.restore(state);
    backend.change_context(&current, &statement.context);
    let prefix = state.marker.prefix();
    let prefix = if statement.profile.is_marked() {
        &prefix[..]
    } else {
        &[]
    };
    let parts: [&[u8]; 3] = [&[Command::StmtPrepare.byte()], prefix, &statement.text];
    put_command(&mut backend.outbound, 0, &parts);
    let reply = Reply::internal(ReplyShape::Prepare, backend.caches_metadata)
        .capturing_definitions(statement.columns.is_some());
    if connection.run_queued_commands().await?.is_some() {
        return Err(ConnectionLost::STATE_REFUSED.into());
    }
    let (outcome, _) = connection.read_reply(reply).await?;
    connection.state.change_context(&statement.context, &current);
    match (outcome.end, outcome.prepared) {
        (End::Ok, Some(prepared)) => {
            let server_statement = ServerStatement::new(prepared.id, outcome.definitions, statement.columns);
            connection.state.statements.insert(id, server_statement);
            Ok(())
        }
        (End::Err { code, sqlstate }, _) => {
            let text = outcome.message.unwrap_or_default().into();
            Err(EncodeError::Rejected(((code, sqlstate), text)))
        }
        (End::Ok, None) => Err(ConnectionLost::Unusable(Malformed("a prepare without an id")).into()),
    }
}

/// Queues one command, given as its payload with the router's statement ids.
pub(crate) fn queue_command(
    backend: &mut BackendState,
    state: &mut SessionState,
    command: Command,
    encoding: Encoding,
    payload: &[u8],
) -> Result<(), Malformed> {
    let body = payload.get(1..).unwrap_or_default();
    match encoding {
        Encoding::Verbatim => put_command(&mut backend.outbound, 0, &[payload]),
        Encoding::Marked => {
            let prefix = state.marker.prefix();
            put_command(&mut backend.outbound, 0, &[&[command.byte()], &prefix, body])
        }
        Encoding::Statement(id) => return queue_statement_command(backend, state, command, id, payload),
    };
    Ok(())
}

/// Uses the server's statement id, and adds the parameter types if the server has not seen them.
fn queue_statement_command(
    backend: &mut BackendState,
    state: &mut SessionState,
    command: Command,
    id: u32,
    payload: &[u8],
) -> Result<(), Malformed> {
    let id = state.statements.resolve(id);
    let (Some(server_statement), Some(statement)) = (backend.statements.get_mut(&id), state.statements.get_mut(id))
    else {
        return Err(Malformed("an unknown statement"));
    };
    let parts: [&[u8]; 3] = [
        &[command.byte()],
        &server_statement.id.to_le_bytes(),
        payload.get(5..).unwrap_or_default(),
    ];
    let types = match command {
        Command::StmtExecute => execute_types(payload, statement.parameters)?,
        Command::StmtBulkExecute => bulk_types(payload, statement.parameters)?,
        _ => Types::None,
    };
    match types {
        Types::Bound(types) => {
            statement.bind(types);
            server_statement.types_version = statement.types_version;
        }
        Types::Unbound if server_statement.types_version != statement.types_version => {
            let types = statement
                .types
                .as_deref()
                .ok_or(Malformed("parameters without types"))?;
            server_statement.types_version = statement.types_version;
            let mut packet = BytesMut::with_capacity(payload.len().saturating_add(HEADER_BYTES));
            put_command(&mut packet, 0, &parts);
            let out = &mut backend.outbound;
            let taken = match command {
                Command::StmtBulkExecute => bulk_with_types(&packet, types, out)?,
                _ => execute_with_types(&packet, statement.parameters, types, out)?,
            };
            let taken = taken.ok_or(Malformed("parameters too long to be sent to another server"))?;
            out.extend_from_slice(packet.get(taken..).unwrap_or_default());
            return Ok(());
        }
        Types::Unbound | Types::None => {}
    }
    put_command(&mut backend.outbound, 0, &parts);
    Ok(())
}
