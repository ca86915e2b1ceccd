//! Gives a session the server that a command needs: the one it has, a pooled one, or a new connection; and waits for a
//! primary if there is none.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::Epoch;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{sleep, timeout};

use super::backend::Backend;
use super::ended::idle;
use super::hold::Held;
use super::job::Job;
use super::lost::LOSSES_MAX;
use super::no_backend::NoBackend;
use super::reader::Reader;
use super::rights::log_in_anew;
use super::session::{End, LastId, Session};
use crate::config::ProxyProtocol;
use crate::core::metrics::Refused;
use crate::core::route::why_not_passed;
use crate::core::route::{Access, seconds};
use crate::mysql::auth::login::{Login, login};
use crate::mysql::auth::proxy_protocol::announcement;
use crate::mysql::auth::server_error::ServerError;
use crate::mysql::door::DoorError;
use crate::mysql::fleet::key::{Fit, PoolKey};
use crate::mysql::fleet::pool::{Grant, NoPlace};
use crate::mysql::fleet::positions::Server;
use crate::mysql::fleet::registry;
use crate::mysql::fleet::rights::Rights;
use crate::mysql::recover::failure::Failure;
use crate::mysql::session::route::{Decision, Side};
use crate::mysql::wire::capabilities::Capabilities;

/// Pause between attempts at a primary that the table names but that does not answer.
const RETRY: Duration = Duration::from_millis(5);
/// Pause after a server had too many connections, for sessions that have none of their own to wait for.
const CROWDED: Duration = Duration::from_millis(50);
impl Session {
    /// Gets a server for a job. With a sequence number, a wait for it must go ahead. None if the client was told that
    /// there is no server.
    pub(super) async fn attach(&mut self, decision: &Decision, job: &Job) -> Result<Option<(Side, Option<u64>)>, End> {
        if self.stays_on_replica(decision, &job.needs).is_some() {
            return Ok(Some((Side::Replica, None)));
        }
        if decision.side == Side::Replica {
            match self.attach_reader(decision, job).await? {
                Reader::Replica { wait } => return Ok(Some((Side::Replica, wait))),
                Reader::Primary => {}
                Reader::Told => return Ok(None),
            }
        }
        let replays = !job.asks_for_nothing();
        if self.primary.is_some() && (!replays || self.transaction_is_here()) {
            return Ok(Some((Side::Primary, None)));
        }
        let attached = Box::pin(self.attach_primary(replays)).await?;
        if self.client.has_left() {
            return Err(End::Client(None));
        }
        Ok(attached.then_some((Side::Primary, None)))
    }

    /// Whether the client waits for the verdict on its login, which is the servers' to give.
    pub(super) const fn is_logging_in(&self) -> bool {
        self.sequence != 1
    }

    /// Waits for an open primary, connects to it, and replays an open transaction there if it `replays`.
    async fn attach_primary(&mut self, replays: bool) -> Result<bool, End> {
        let Some(ticket) = self.split.hold.enter() else {
            self.split.metrics.refused(Refused::HoldFull);
            let why = format!("{} sessions wait already (`hold_max`)", self.split.hold.max());
            return self.no_server(&why).await;
        };
        self.goes_first();
        let mut trouble = None;
        // Each turn but the last has lost a primary under a replay.
        for _ in 0..LOSSES_MAX {
            if self.primary.is_none() {
                match self.hold(&ticket, &mut trouble).await? {
                    Held::Answered(Ok(backend)) => self.install(Side::Primary, *backend),
                    Held::Answered(Err(error)) => {
                        let text = String::from_utf8_lossy(&error.message).into_owned();
                        self.send_error(error.code, error.state, &text).await?;
                        return Err(End::Told(text));
                    }
                    Held::Killed(kill) => return self.interrupted(kill).await.map(|()| false),
                    Held::Expired => {
                        self.split.metrics.refused(Refused::HoldExpired);
                        let why = self
                            .why_unreachable()
                            .or(trouble)
                            .unwrap_or_else(|| self.why_no_primary());
                        return self
                            .no_server(&format!("{why}; gave up after {}", seconds(ticket.waited())))
                            .await;
                    }
                }
            }
            let replayed = if !replays || self.transaction_is_here() {
                Replayed::Done
            } else {
                self.replay().await?
            };
            match replayed {
                Replayed::Done => {
                    // What comes next may want ids of its own.
                    self.replaying = None;
                    self.split.replays.settled().await;
                    return Ok(true);
                }
                // Then it was lost because of that, and is not replayed once more.
                Replayed::Lost if self.was_killed().await => return Err(End::Killed),
                Replayed::Lost => {}
                Replayed::Told => return Ok(false),
            }
        }
        self.state.transaction = None;
        let failure = Failure::Retry {
            why: format!("{LOSSES_MAX} primaries were lost while the transaction was replayed"),
        };
        self.replay_failed(&failure).await.map(|_| false)
    }

    /// Waits for an open primary and connects to it; or what the server says to the login. One that is elected is dialled
    /// already, so that what a dial costs is done when its door opens. Dropping it loses nothing.
    pub(super) async fn seek_primary(&self, trouble: &mut Option<String>) -> Result<Backend, ServerError> {
        loop {
            // What an earlier attempt met is not why this one waits.
            *trouble = None;
            let (primary, epoch) = self.split.fleet.leader().await;
            match self.connect(&primary, epoch, Access::Write).await {
                Ok(backend) => return Ok(backend),
                Err(NoBackend::Refused(error)) => return Err(error),
                Err(error) => {
                    *trouble = Some(format!(
                        "{} is the primary of epoch {epoch}, but {error}",
                        primary.node()
                    ));
                }
            }
            sleep(RETRY).await;
        }
    }

    /// That the primary's door cannot be reached, if so. It is the cause then, whichever wait ran out first.
    fn why_unreachable(&self) -> Option<String> {
        let view = self.split.fleet.view();
        let node = view.primary.as_ref()?.node();
        let visitor = &self.split.visitor;
        let why = why_not_passed([&visitor.dials, &visitor.closed], node)?;
        Some(format!(
            "{node} is the primary of epoch {}, but this router cannot connect to it at {why}",
            view.epoch
        ))
    }

    /// Why a session has no connection to a primary, for people, if no attempt has failed.
    fn why_no_primary(&self) -> String {
        let view = self.split.fleet.view();
        match &view.primary {
            Some(primary) => format!(
                "{} is the primary of epoch {} as far as this router knows, but no connection to it became free or was accepted",
                primary.node(),
                view.epoch
            ),
            None => self.split.visitor.why_closed(&self.split.routes.borrow()),
        }
    }

    /// One connection to one server, from the pool or new.
    pub(super) async fn connect(
        &self,
        server: &Arc<Server>,
        epoch: Epoch,
        access: Access,
    ) -> Result<Backend, NoBackend> {
        // A server with too many connections is one whose places are taken, if by others: wait for one.
        let wait = self.split.live().pool.wait();
        let connecting = async {
            loop {
                match self.connect_once(server, epoch, access).await {
                    Err(NoBackend::Crowded(_)) => sleep(CROWDED).await,
                    connected => return connected,
                }
            }
        };
        timeout(wait, connecting)
            .await
            .unwrap_or(Err(NoBackend::Place(NoPlace::TooLong(wait))))
    }

    /// Which connections would do.
    fn pool_key(&self, server: &Server, epoch: Epoch, access: Access) -> PoolKey {
        let fit = Fit {
            node: server.node().clone(),
            epoch,
            access,
            user: self.login.user.clone(),
            identity: self.login.secret.identity(),
            bits: self.capabilities.pool_bits().bits(),
            collation: self.login.collation,
            client: self.told_address(),
            has_database: self.state.database.is_some(),
        };
        PoolKey(Arc::new(fit), self.rights)
    }

    /// The client's address, if servers are told it.
    pub(super) fn told_address(&self) -> Option<IpAddr> {
        let tells = self.split.live().server.proxy_protocol != ProxyProtocol::None;
        tells.then(|| self.ends.0.ip())
    }

    async fn connect_once(&self, server: &Arc<Server>, epoch: Epoch, access: Access) -> Result<Backend, NoBackend> {
        let split = &self.split;
        let key = self.pool_key(server, epoch, access);
        let mut dial = match split.pool.take(&key).await? {
            Grant::Idle(place, mut backend) => {
                backend.taken(place);
                if self.rights == Rights::Unasked {
                    Box::pin(log_in_anew(&mut backend, &self.login)).await?;
                }
                return Ok(backend);
            }
            Grant::Dial(dial) => dial,
        };
        // The seat last: who waits must not keep an epoch from ending.
        let seat = split
            .connections
            .enter_at(epoch, server.node())
            .ok_or(NoBackend::Ended(epoch))?;
        let dialling = async {
            let node = server.node().clone();
            let announced = split.live().server.proxy_protocol != ProxyProtocol::None;
            let mut stream = split
                .visitor
                .wait_at(&server.endpoint, epoch, (access, announced), || dial.waits())
                .await
                .map_err(|source| NoBackend::Door {
                    node: node.clone(),
                    source,
                })?;
            let announcement = announcement(split.live().server.proxy_protocol, self.ends.0, self.ends.1);
            stream.write_all(&announcement).await.map_err(|error| NoBackend::Door {
                node: node.clone(),
                source: DoorError::Connect(error),
            })?;
            let login_as = Login {
                database: self.state.database.as_deref().map(str::to_owned),
                ..self.login.clone()
            };
            let wanted = Capabilities::towards_server(self.capabilities).bits();
            let accepted = login(&mut stream, &login_as, wanted)
                .await
                .map_err(|error| NoBackend::login(node, error))?;
            Ok((stream, accepted))
        };
        let dialled = tokio::select! {
            biased;
            dialled = dialling => dialled,
            () = seat.ended() => Err(NoBackend::Ended(epoch)),
        };
        match dialled {
            Ok((stream, accepted)) => {
                let mut backend = Backend::new(stream, seat, dial.succeeded(), key, server.clone(), accepted);
                backend.number = split.number(server.node());
                backend.database.clone_from(&self.state.database);
                Box::pin(self.see_to_rights(&mut backend)).await?;
                Ok(backend)
            }
            Err(error) => {
                if let NoBackend::Door { source, .. } = &error {
                    split.metrics.door_failed(source.kind());
                }
                match &error {
                    NoBackend::Crowded(_) => dial.crowded(),
                    error if error.is_of_load() => dial.failed(),
                    _ => drop(dial),
                }
                Err(error)
            }
        }
    }

    pub(super) fn install(&mut self, side: Side, backend: Backend) {
        if side == Side::Primary {
            self.rights = backend.rights();
        }
        let shown = registry::Backend {
            node: backend.node.clone(),
            thread: u64::from(backend.thread),
        };
        self.card.set_backend(shown_side(side), Some(shown));
        let place = match side {
            Side::Primary => &mut self.primary,
            Side::Replica => &mut self.replica,
        };
        *place = Some(Box::new(backend));
    }

    /// Closes the connection on one side.
    pub(super) fn drop_backend(&mut self, side: Side) {
        self.card.set_backend(shown_side(side), None);
        match side {
            Side::Primary => {
                self.primary = None;
                if self.state.last_id == LastId::Unsure {
                    self.state.last_id = LastId::Lost;
                }
            }
            Side::Replica => {
                self.replica = None;
                if self.state.held == Some(Side::Replica) {
                    self.state.statements.cut_off();
                    self.let_go();
                }
            }
        }
    }

    /// Closes the replica's connection if its epoch has ended: who waits keeps no epoch from ending. Not with a transaction
    /// on it, whose loss is to be told.
    pub(super) fn leave_ended(&mut self) {
        if idle(self.replica.as_deref()).is_some_and(Backend::is_over) {
            self.drop_backend(Side::Replica);
        }
    }

    /// Whether nothing holds the session on its connection on one side.
    pub(super) fn may_leave(&mut self, side: Side) -> bool {
        let pinned = self.is_held(side);
        !pinned && self.backend(side).is_some_and(|backend| backend.is_quiet())
    }

    fn is_held(&self, side: Side) -> bool {
        side == Side::Primary && (!self.state.pins.none() || !self.state.journal.announced().is_empty())
            || self.state.held == Some(side)
            || self.state.afterglow && self.state.last == side
    }

    /// Gives the connection on one side back, if nothing holds it there.
    pub(super) fn release(&mut self, side: Side) {
        let pinned = self.is_held(side);
        let here = match side {
            Side::Primary => &mut self.primary,
            Side::Replica => &mut self.replica,
        };
        let Some(backend) = here.take_if(|backend| !pinned && backend.is_quiet()) else {
            return;
        };
        self.card.set_backend(shown_side(side), None);
        // In this order: who gives an order looks at the card afterwards.
        if !self.card.is_ordered() {
            backend.give_back(&self.split.pool);
        }
    }
}

/// What came of a replay.
pub(super) enum Replayed {
    Done,
    /// The server was lost again.
    Lost,
    /// The client was told that the transaction is gone.
    Told,
}

const fn shown_side(side: Side) -> registry::Side {
    match side {
        Side::Primary => registry::Side::Primary,
        Side::Replica => registry::Side::Replica,
    }
}
