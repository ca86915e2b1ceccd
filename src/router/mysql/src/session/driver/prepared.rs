//! The prepared statement commands. The client sees the router's statement ids; each server has its own.
//!
//! A command that is too long to buffer is streamed: it is forwarded as it arrives.

use bytes::Bytes;

use super::kill;
use super::session::Session;
use crate::exchange::encode::prepare;
use crate::exchange::error::SessionEnd;
use crate::session::interrupted::CURSOR_LOST;
use crate::session::needs::{Effect, Placement, RoutingHints, StatementProfile};
use crate::session::pins::Pin;
use crate::session::request::{Encoding, Request};
use crate::session::resource_change::ResourceChange;
use crate::session::route::ServerRole;
use crate::session::statements::{ParseContext, ServerStatement, Statement, columns};
use crate::session::transaction_log::{record_long_data, retain_closed};
use crate::sql::classify::classify;
use crate::wire::codes::{NO_OPEN_CURSOR, TOO_MANY_STATEMENTS, UNKNOWN_ERROR, UNKNOWN_STATEMENT};
use crate::wire::command::Command;
use crate::wire::ok::Status;
use crate::wire::packet::HEADER_BYTES;
use crate::wire::reply::{End, Outcome};
use crate::wire::statement::{Execute, statement_id};

/// COM_STMT_CLOSE is sent with the next command, or once this many bytes are queued.
const CLOSES_BYTES_MAX: usize = 4096;

impl Session {
    pub(super) async fn prepare(&mut self, mut request: Request) -> Result<(), SessionEnd> {
        if let Err(full) = self.state.statements.check_capacity(request.len) {
            return Ok(self.client.send_error(TOO_MANY_STATEMENTS, &full.to_string()).await?);
        }
        if !request.fully_buffered {
            let text = "a statement of more than 1 MiB cannot be prepared through the router; send it as text";
            return self.abort_stream(text).await;
        }
        let text = Bytes::copy_from_slice(self.client.body(request.len));
        let profile = StatementProfile::of(&text, &classify(&text, self.state.dialect));
        let id = self.state.statements.reserve();
        self.state.reserved_statement_id = id;
        request.encoding = request.text_encoding(&profile);
        // Preparing only reads the catalogue, whatever the statement does.
        request.profile = StatementProfile {
            effect: Effect::Read,
            placement: self
                .state
                .required_placement(&profile, &text)
                .map_or(profile.placement, |it| it.0),
            pin: None,
            resource_change: ResourceChange::None,
            ..profile
        };
        let Some((server_role, outcome)) = self.dispatch(&request).await? else {
            return Ok(());
        };
        let (End::Ok, Some(prepared)) = (outcome.end, outcome.prepared) else {
            return Ok(());
        };
        let server_statement = ServerStatement::new(prepared.id, outcome.definitions, None);
        let context = ParseContext::of(self.state.database.as_deref(), &self.state.journal);
        let statement = Statement {
            text,
            context: self.state.statements.intern_context(context),
            profile,
            parameters: prepared.params,
            types: None,
            types_version: 0,
            columns: server_statement.columns,
            has_server_state: false,
            server_state_lost: false,
        };
        self.state.statements.insert(id, statement);
        if let Ok(connection) = self.backends.connection(server_role) {
            connection.state.statements.insert(id, server_statement);
        }
        Ok(())
    }

    /// Executes a statement, also in bulk, or fetches from its cursor.
    pub(super) async fn execute(&mut self, mut request: Request) -> Result<(), SessionEnd> {
        let is_valid = Execute::parse(self.client.payload(request.len)).is_ok();
        let Some(id) = self.statement_id(&request).filter(|_| is_valid) else {
            return self.send_malformed().await;
        };
        let Some(statement) = self.state.statements.get(id) else {
            return self.send_unknown_statement(id, request.command).await;
        };
        if request.command == Command::StmtFetch && statement.server_state_lost {
            return self.send_failure(&CURSOR_LOST).await;
        }
        if request.command == Command::StmtFetch && !statement.has_server_state {
            // The server's own message would contain its own id.
            let text = format!("The statement ({id}) has no open cursor");
            return Ok(self.client.send_error(NO_OPEN_CURSOR, &text).await?);
        }
        let mut profile = statement.profile;
        if let Some((placement, _)) = self.state.required_placement(&profile, &statement.text) {
            profile.placement = placement;
        }
        if self.state.cursor_server_role.is_some() && statement.has_server_state {
            profile.placement = Placement::SameAsPrevious;
        }
        request.profile = if self.state.markers_disabled {
            profile.unmarked()
        } else {
            profile
        };
        request.encoding = Encoding::Statement(id);
        let is_kill = profile.is_kill && request.command == Command::StmtExecute && request.fully_buffered;
        if is_kill && Box::pin(kill::run_prepared(self, id, request)).await? {
            return Ok(());
        }
        if !request.fully_buffered {
            (request.profile.placement, request.profile.hints) = (Placement::Primary, RoutingHints::default());
            Box::pin(self.prepare_for_streaming(id)).await?;
        }
        let reply = self.dispatch(&request).await?;
        self.executed(id, reply.as_ref());
        Ok(())
    }

    /// Records the columns that the client has received, and whether a cursor is open.
    fn executed(&mut self, id: u32, reply: Option<&(ServerRole, Outcome)>) {
        let Some(statement) = self.state.statements.get_mut(id) else {
            return;
        };
        if let Some((server_role, outcome)) = reply
            && let sent @ Some(_) = columns(&outcome.definitions)
        {
            statement.columns = sent;
            let connection = self.backends.connection(*server_role).ok();
            if let Some(server_statement) = connection.and_then(|it| it.state.statements.get_mut(&id)) {
                server_statement.columns = sent;
            }
        }
        let status = reply.and_then(|(_, outcome)| outcome.status).unwrap_or_default();
        let is_open = status.any(Status::CURSOR_EXISTS) && !status.any(Status::LAST_ROW_SENT);
        statement.server_state_lost = false;
        let was_open = std::mem::replace(&mut statement.has_server_state, is_open);
        if is_open {
            self.state.cursor_server_role = Some(self.state.last_server_role);
            self.state.pin(Pin::Cursor, "an open cursor");
        } else if was_open {
            self.state.cursor_closed();
        }
    }

    /// COM_STMT_SEND_LONG_DATA, which has no reply. As on a server, an unknown statement is reported at the next
    /// execution.
    pub(super) async fn long_data(&mut self, mut request: Request) -> Result<(), SessionEnd> {
        let Some(id) = self.statement_id(&request) else {
            return Ok(());
        };
        match self.state.statements.get_mut(id) {
            Some(statement) => statement.has_server_state = true,
            None if request.fully_buffered => return Ok(()),
            None => return Err(SessionEnd::Truncated("long data for an unknown statement".to_owned())),
        }
        if !request.fully_buffered {
            self.prepare_for_streaming(id).await?;
        }
        // The data and the execution must reach the same server, and only the primary can run anything.
        (request.profile.pin, request.encoding) = (Some(Pin::Cursor), Encoding::Statement(id));
        self.dispatch(&request).await?;
        let command = self.state.command(&request, &self.client.inbound);
        record_long_data(&mut self.state, &command);
        (self.state.cursor_server_role, self.state.last_server_role) = (Some(ServerRole::Primary), ServerRole::Primary);
        self.state.pin(Pin::Cursor, "parameters sent in pieces");
        Ok(())
    }

    /// COM_STMT_CLOSE, which has no reply.
    pub(super) async fn close_statement(&mut self, request: Request) -> Result<(), SessionEnd> {
        let id = self.statement_id(&request);
        let Some((id, statement)) = id.and_then(|id| Some((id, self.state.statements.remove(id)?))) else {
            return Ok(());
        };
        for server_role in [ServerRole::Primary, ServerRole::Replica] {
            let Ok(connection) = self.backends.connection(server_role) else {
                continue;
            };
            connection.state.close_statement(id);
            if connection.state.outbound.len() > CLOSES_BYTES_MAX && connection.flush().await.is_err() {
                self.backends.close_lost(server_role, &mut self.state);
            }
        }
        let was_open = statement.has_server_state;
        retain_closed(&mut self.state, id, statement);
        if was_open {
            self.state.cursor_closed();
        }
        Ok(())
    }

    pub(super) async fn reset_statement(&mut self, mut request: Request) -> Result<(), SessionEnd> {
        let Some(id) = self.statement_id(&request) else {
            return self.send_malformed().await;
        };
        let Some(statement) = self.state.statements.get_mut(id) else {
            return self.send_unknown_statement(id, request.command).await;
        };
        if !std::mem::take(&mut statement.has_server_state) {
            // No server has a cursor or long data for it.
            return Ok(self.client.send_status(self.state.status).await?);
        }
        (request.profile.placement, request.profile.effect) = (Placement::SameAsPrevious, Effect::Read);
        request.encoding = Encoding::Statement(id);
        self.dispatch(&request).await?;
        self.state.cursor_closed();
        Ok(())
    }

    /// The statement that a command refers to; none if the packet is too short.
    fn statement_id(&self, request: &Request) -> Option<u32> {
        let id = statement_id(self.client.payload(request.len)).ok()?;
        Some(self.state.statements.resolve(id))
    }

    async fn send_unknown_statement(&mut self, id: u32, command: Command) -> Result<(), SessionEnd> {
        let function = match command {
            Command::StmtFetch => "fetch",
            Command::StmtReset => "reset",
            _ => "execute",
        };
        let text = format!("Unknown prepared statement handler ({id}) given to mysqld_stmt_{function}");
        Ok(self.client.send_error(UNKNOWN_STATEMENT, &text).await?)
    }

    /// A streamed command is sent unchanged, so the primary's id for its statement is written into the client's buffer.
    async fn prepare_for_streaming(&mut self, id: u32) -> Result<(), SessionEnd> {
        if !self.attach_primary(true).await? {
            return Err(SessionEnd::Reported("no server for a long command".to_owned()));
        }
        if let Ok(connection) = self.backends.connection(ServerRole::Primary)
            && prepare(connection, &self.state, id).await.is_ok()
            && let Some(server_statement) = connection.state.statements.get(&id)
            && let Some(field) = self.client.inbound.get_mut(HEADER_BYTES + 1..HEADER_BYTES + 5)
        {
            field.copy_from_slice(&server_statement.id.to_le_bytes());
            return Ok(());
        }
        self.abort_stream("a command of more than 1 MiB cannot be sent: its statement is not on the primary")
            .await
    }

    /// Ends the session, because the rest of the command would be taken for the next one.
    async fn abort_stream(&mut self, text: &str) -> Result<(), SessionEnd> {
        self.client.send_error(UNKNOWN_ERROR, text).await?;
        Err(SessionEnd::Reported(text.to_owned()))
    }
}
