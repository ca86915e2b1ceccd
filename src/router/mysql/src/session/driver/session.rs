//! A session's main loop: it waits for a command, runs it, and watches the connections in between.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::binlog::Key;
use quorate_api::login::native::Scramble;
use rand::RngExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep, timeout};
use tokio_util::sync::WaitForCancellationFutureOwned;

use super::listener::ReadWriteListener;
use super::reads::ReadRouter;
use super::release::{Release, ReleaseTrigger};
use crate::auth::greet::AuthenticatedClient;
use crate::auth::peer::Peer;
use crate::auth::stream::ClientStream;
use crate::backend::connection::ConnectionLost;
use crate::backend::connector::SessionIdentity;
use crate::backend::pair::Backends;
use crate::exchange::client::Client;
use crate::exchange::error::SessionEnd;
use crate::fleet::privileges::PrivilegeVersion;
use crate::fleet::registry::{Kill, Registration};
use crate::fleet::replays::ReplayGuard;
use crate::recover::failure::Failure;
use crate::session::request::{BUFFERED_BYTES_MAX, Request};
use crate::session::route::ServerRole;
use crate::session::state::SessionState;
use crate::wire::capabilities::ClientProtocol;
use crate::wire::codes::{CONNECTION_KILLED, QUERY_INTERRUPTED, SERVER_SHUTDOWN};
use crate::wire::command::CommandHeader;

/// How often an idle session checks whether other sessions are waiting for its connection.
const IDLE_CHECK: Duration = Duration::from_millis(100);
/// The timeout of each step in closing a session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// One client's session.
pub(crate) struct Session {
    pub(super) listener: Arc<ReadWriteListener>,
    /// This session's entry in the registry.
    pub(super) info: Registration,
    pub(super) client: Client<ClientStream<TcpStream>>,
    pub(super) identity: SessionIdentity,
    pub(super) state: SessionState,
    pub(super) backends: Backends,
    pub(super) peer: Peer,
    /// The challenge against which COM_CHANGE_USER authenticates.
    pub(super) scramble: Scramble,
    pub(super) refused_logins: u32,
    /// Present while the open transaction waits for another primary.
    pub(super) replay_guard: Option<ReplayGuard>,
    wakeups: Wakeups,
}

/// The futures that interrupt a wait for the client. They are reused, so that a wait need not register them again.
struct Wakeups {
    stopped: Pin<Box<WaitForCancellationFutureOwned>>,
    stopping: Pin<Box<WaitForCancellationFutureOwned>>,
    idle: Pin<Box<Sleep>>,
    /// The session has been idle for `pool.idle_ms`, and `idle` is not checked again before its next command.
    is_idle_timer_off: bool,
}

/// What happened between two commands.
enum Event {
    Input(std::io::Result<()>),
    Lost(ServerRole, Option<ConnectionLost>),
    Idle,
    Killed(Kill),
    Stop,
}

impl Session {
    pub(crate) fn new(
        listener: Arc<ReadWriteListener>,
        greeted: AuthenticatedClient<TcpStream>,
        info: Registration,
        peer: Peer,
    ) -> Self {
        let identity = SessionIdentity {
            login: greeted.login,
            privilege_version: PrivilegeVersion::NotQueried,
            addresses: peer.addresses,
        };
        let mut client = Client::new(greeted.stream, ClientProtocol::of(identity.capabilities()));
        client.sequence = greeted.sequence;
        let database = identity.login.database.as_deref().map(Box::from);
        let (key, causal) = (Key::new(rand::rng().random()), listener.config().reads.causal.into());
        Self {
            wakeups: Wakeups {
                stopped: Box::pin(listener.stopped.clone().cancelled_owned()),
                stopping: Box::pin(listener.draining.clone().cancelled_owned()),
                idle: Box::pin(sleep(listener.config().pool.idle().min(IDLE_CHECK))),
                is_idle_timer_off: false,
            },
            backends: Backends::new(Arc::clone(&info)),
            state: SessionState::new(key, database, causal),
            scramble: greeted.scramble,
            refused_logins: 0,
            replay_guard: None,
            listener,
            info,
            client,
            identity,
            peer,
        }
    }

    /// Completes the login, and serves the client until the session ends.
    pub(crate) async fn run(mut self) {
        let mut result = Box::pin(self.log_in()).await;
        let end = loop {
            if let Err(end) = result {
                break end;
            }
            result = self.next_command().await;
        };
        Box::pin(self.close(&end)).await;
    }

    async fn next_command(&mut self) -> Result<(), SessionEnd> {
        let request = self.read_request().await?;
        if self.listener.stopped.is_cancelled() {
            return Err(SessionEnd::Stopped);
        }
        self.info.begin(request.command.byte(), self.listener.clock.now());
        if let Some(deferred) = self.state.deferred_error.take_if(|it| it.applies_to(&request)) {
            self.send_failure(&deferred.failure).await?;
            self.info.end(ServerRole::Primary);
            if deferred.ends_session {
                return Err(SessionEnd::Reported(deferred.failure.to_string()));
            }
            return Ok(self.client.skip(request.len, request.fully_buffered).await?);
        }
        if std::mem::take(&mut self.wakeups.is_idle_timer_off) || self.backends.is_empty() {
            let deadline = Instant::now() + self.listener.config().pool.idle().min(IDLE_CHECK);
            self.wakeups.idle.as_mut().reset(deadline);
        }
        let result = self.command(request).await;
        self.replay_guard = None;
        self.update_registry();
        self.info.end(self.state.last_server_role);
        result?;
        if request.fully_buffered {
            self.client.skip(request.len, true).await?;
        }
        self.release_contended(ReleaseTrigger::Replied).await;
        Ok(())
    }

    /// Buffers the next command, or the start of a long one.
    async fn read_request(&mut self) -> Result<Request, SessionEnd> {
        let head = loop {
            match CommandHeader::parse(&self.client.inbound) {
                Some(head) => break head,
                None => self.wait_for_input().await?,
            }
        };
        let Some(len) = head.wire_bytes().filter(|len| *len <= BUFFERED_BYTES_MAX) else {
            let len = self.client.inbound.len().min(BUFFERED_BYTES_MAX);
            return Ok(Request::unclassified(head.command, len, false));
        };
        if self.client.inbound.len() < len {
            tokio::select! {
                filled = self.client.fill_to(len) => filled?,
                () = self.wakeups.stopped.as_mut() => return Err(SessionEnd::Stopped),
            }
        }
        Ok(Request::unclassified(head.command, len, true))
    }

    async fn wait_for_input(&mut self) -> Result<(), SessionEnd> {
        let since = Instant::now();
        loop {
            match self.next_event().await {
                Event::Input(read) => return Ok(read?),
                Event::Lost(server_role, lost) => Box::pin(self.lost_while_idle(server_role, lost)).await?,
                Event::Idle => Box::pin(self.idle(since)).await,
                Event::Killed(Kill::Connection) => return Err(SessionEnd::Killed),
                Event::Killed(Kill::Query) => {}
                Event::Stop => return Err(SessionEnd::Stopped),
            }
            self.update_registry();
        }
    }

    async fn next_event(&mut self) -> Event {
        let routing = self.backends.routing_state(&self.state);
        let may_end = self.client.inbound.is_empty()
            && !routing.in_primary_transaction
            && !routing.in_replica_transaction
            && routing.pins.is_empty();
        let may_release = !self.backends.is_empty() && !self.wakeups.is_idle_timer_off;
        tokio::select! {
            biased;
            read = self.client.fill() => Event::Input(read),
            (server_role, lost) = self.backends.lost() => Event::Lost(server_role, lost),
            kill = self.info.killed() => Event::Killed(kill),
            () = self.wakeups.stopped.as_mut() => Event::Stop,
            () = self.wakeups.stopping.as_mut(), if may_end => Event::Stop,
            () = self.wakeups.idle.as_mut(), if may_release => Event::Idle,
        }
    }

    /// Handles the idle timer. One timer serves all waits, so it may have been set for an earlier one.
    async fn idle(&mut self, since: Instant) {
        let (now, deadline) = (Instant::now(), since + self.listener.config().pool.idle());
        if now < deadline {
            self.release_contended(ReleaseTrigger::after(now - since)).await;
            return self.wakeups.idle.as_mut().reset(deadline.min(now + IDLE_CHECK));
        }
        for server_role in [ServerRole::Primary, ServerRole::Replica] {
            self.release().run(server_role, ReleaseTrigger::Idle).await;
            if let Ok(connection) = self.backends.connection(server_role) {
                connection.shrink();
            }
        }
        self.client.shrink();
        self.state.checksum = None;
        self.wakeups.is_idle_timer_off = true;
    }

    /// Gives up the connections that other sessions wait for.
    async fn release_contended(&mut self, trigger: ReleaseTrigger) {
        for server_role in [ServerRole::Primary, ServerRole::Replica] {
            if self
                .backends
                .get(server_role)
                .is_some_and(|backend| backend.has_waiters())
            {
                Box::pin(self.release().run(server_role, trigger)).await;
            }
        }
    }

    async fn close(mut self, end: &SessionEnd) {
        tracing::debug!(session = self.info.id, %end, "a session ends");
        if matches!(end, SessionEnd::Stopped) && self.is_logging_in() {
            let text = "quorate router: this router is being stopped; connect again";
            let _gone = timeout(CLOSE_TIMEOUT, self.client.send_error(SERVER_SHUTDOWN, text)).await;
        }
        if matches!(end, SessionEnd::Client(None) | SessionEnd::Stopped) {
            let _closed_instead = timeout(CLOSE_TIMEOUT, self.release().at_session_end()).await;
        }
        for server_role in [ServerRole::Primary, ServerRole::Replica] {
            self.backends.close(server_role, &mut self.state);
        }
        if !matches!(end, SessionEnd::Client(_) | SessionEnd::Truncated(_)) {
            let _gone = timeout(CLOSE_TIMEOUT, self.client.stream.shutdown()).await;
        }
    }

    /// Whether the client waits for the result of its login.
    const fn is_logging_in(&self) -> bool {
        self.client.sequence != 1
    }

    fn release(&mut self) -> Release<'_> {
        Release {
            connector: &self.listener.connector,
            state: &mut self.state,
            backends: &mut self.backends,
        }
    }

    pub(super) fn read_router(&mut self) -> ReadRouter<'_> {
        ReadRouter {
            listener: &self.listener,
            identity: &mut self.identity,
            state: &mut self.state,
            backends: &mut self.backends,
        }
    }

    /// Copies the pins and the default database to the registry.
    pub(super) fn update_registry(&mut self) {
        if std::mem::take(&mut self.state.registry_is_stale) {
            let pins = self.state.pins.causes().map(|(pin, cause)| (pin.name(), cause));
            self.info.set_pins(&pins.collect::<Vec<_>>(), self.listener.clock.now());
            self.info
                .set_database(self.state.database.as_deref().unwrap_or_default());
        }
    }

    /// Sends the error for something that a failover has interrupted.
    pub(super) async fn send_failure(&mut self, failure: &Failure) -> Result<(), SessionEnd> {
        let (code, sqlstate) = failure.code();
        let sqlstate = sqlstate.as_bytes().first_chunk().copied().unwrap_or(*b"HY000");
        let text = format!("quorate router {}: {failure}", self.listener.name());
        Ok(self.client.send_error((code, sqlstate), &text).await?)
    }

    /// Sends the error for a command that no server could run in time.
    pub(super) async fn send_unavailable(&mut self, why: &str) -> Result<(), SessionEnd> {
        let text = format!("quorate router {}: {why}; see `quorate status`", self.listener.name());
        Ok(self.client.send_error(SERVER_SHUTDOWN, &text).await?)
    }

    /// Sends the error for a command that was killed before any server ran it.
    pub(super) async fn send_killed(&mut self, kill: Kill) -> Result<(), SessionEnd> {
        if kill == Kill::Query {
            let sent = self
                .client
                .send_error(QUERY_INTERRUPTED, "Query execution was interrupted");
            return Ok(sent.await?);
        }
        self.client
            .send_error(CONNECTION_KILLED, "Connection was killed")
            .await?;
        Err(SessionEnd::Killed)
    }
}
