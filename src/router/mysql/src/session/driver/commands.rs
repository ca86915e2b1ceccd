//! Selects the handler for a command.

use super::session::Session;
use super::{kill, local};
use crate::exchange::error::SessionEnd;
use crate::relay::relay;
use crate::session::diagnostics::Diagnostics;
use crate::session::needs::{Effect, Placement};
use crate::session::pins::Pin;
use crate::session::request::Request;
use crate::session::route::ServerRole;
use crate::sql::classify::classify;
use crate::sql::verdict::{Class, Facts};
use crate::wire::codes::MALFORMED_PACKET;
use crate::wire::command::Command;
use crate::wire::reply::End;
use crate::wire::request::process_kill;

impl Session {
    /// Runs one command and sends its reply.
    pub(super) async fn command(&mut self, request: Request) -> Result<(), SessionEnd> {
        match request.command {
            Command::Query => self.query(request).await,
            Command::StmtExecute | Command::StmtBulkExecute | Command::StmtFetch => self.execute(request).await,
            _ => Box::pin(self.rare_command(request)).await,
        }
    }

    async fn rare_command(&mut self, request: Request) -> Result<(), SessionEnd> {
        match request.command {
            Command::Quit => Err(SessionEnd::Client(None)),
            Command::StmtPrepare => self.prepare(request).await,
            Command::StmtClose => self.close_statement(request).await,
            Command::StmtReset => self.reset_statement(request).await,
            Command::StmtLongData => self.long_data(request).await,
            Command::Ping if !self.backends.has(ServerRole::Primary) => {
                Ok(self.client.send_status(self.state.status).await?)
            }
            Command::ChangeUser if request.fully_buffered => self.change_user(request.len).await,
            Command::ResetConnection => self.reset(request).await,
            Command::ProcessInfo if request.fully_buffered => local::processlist(self, b"SHOW PROCESSLIST").await,
            Command::ProcessKill if request.fully_buffered => match process_kill(self.client.payload(request.len)) {
                Ok(id) => kill::run(self, kill::KillRequest::connection(u64::from(id)), request).await,
                Err(_) => self.send_malformed().await,
            },
            Command::BinlogDump | Command::TableDump => self.tunnel(request).await,
            _ => self.forward(request).await,
        }
    }

    async fn query(&mut self, request: Request) -> Result<(), SessionEnd> {
        let (text, dialect) = (self.client.body(request.len), self.state.dialect);
        let classification = classify(text, dialect);
        let request = self.state.classify_query(request, text, &classification);
        match classification.class {
            _ if !request.fully_buffered => {}
            Class::ExplainRoute(_) | Class::ShowQuorate(_) | Class::ConnectionId { .. } => {
                return Box::pin(local::answer(self, request.len)).await;
            }
            Class::Kill(target) => {
                let kill_request = kill::KillRequest::of(&target, &classification, dialect, self.info.id);
                return Box::pin(kill::run(self, kill_request, request)).await;
            }
            _ if classification.facts.has(Facts::LISTS_PROCESSES) => {
                let text = text.to_vec();
                return Box::pin(local::processlist(self, &text)).await;
            }
            _ => {}
        }
        if request.profile.placement == Placement::SameAsPrevious
            && matches!(self.state.diagnostics, Diagnostics::Saved(_))
            && Box::pin(local::saved_diagnostics(self, request.len)).await?
        {
            return Ok(());
        }
        self.dispatch(&request).await.map(drop)
    }

    /// Runs any other command on the primary.
    async fn forward(&mut self, mut request: Request) -> Result<(), SessionEnd> {
        let command = request.command;
        if matches!(
            command,
            Command::Ping | Command::InitDb | Command::Statistics | Command::FieldList | Command::SetOption
        ) {
            request.profile.effect = Effect::Read;
        }
        request.profile.pin = (command == Command::RegisterReplica).then_some(Pin::UnknownState);
        request.profile.why = "only the primary answers it";
        let reply = self.dispatch(&request).await?;
        let name = self.client.body(request.len);
        // Non-ASCII names are taken from the server's report, which is UTF-8 whatever the client's character set.
        if let Some((server_role, outcome)) = reply
            && (command, request.fully_buffered, outcome.end) == (Command::InitDb, true, End::Ok)
            && name.is_ascii()
        {
            let name: Box<str> = String::from_utf8_lossy(name).into();
            if let Ok(connection) = self.backends.connection(server_role) {
                connection.state.database = Some(name.clone());
            }
            self.state.set_database(Some(name));
        }
        Ok(())
    }

    /// For a replication client: relays bytes in both directions until either side closes.
    async fn tunnel(&mut self, request: Request) -> Result<(), SessionEnd> {
        if !self.attach_primary(true).await? {
            return Ok(());
        }
        let lost = || SessionEnd::Reported(format!("the server was lost before {:?}", request.command));
        let connection = self.backends.connection(ServerRole::Primary).map_err(|_| lost())?;
        connection.state.restore(&self.state);
        connection
            .state
            .outbound
            .extend_from_slice(&self.client.inbound.split());
        if !matches!(connection.run_queued_commands().await, Ok(None)) {
            return Err(lost());
        }
        self.client.send(&connection.inbound.split()).await?;
        let (metrics, epoch_end) = (&self.listener.metrics, connection.epoch_end.clone());
        tokio::select! {
            biased;
            () = epoch_end.cancelled() => {}
            () = self.listener.stopped.cancelled() => {}
            _closed = relay(&mut self.client.stream, &mut connection.stream, &metrics.bytes_up, &metrics.bytes_down) => {}
        }
        self.backends.close(ServerRole::Primary, &mut self.state);
        Err(SessionEnd::Client(None))
    }

    /// Answers a packet that is too short, as a server does.
    pub(super) async fn send_malformed(&mut self) -> Result<(), SessionEnd> {
        let sent = self
            .client
            .send_error(MALFORMED_PACKET, "Malformed communication packet");
        Ok(sent.await?)
    }
}
