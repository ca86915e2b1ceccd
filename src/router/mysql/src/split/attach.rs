//! Attaches the server that a request needs, and holds the request while there is none.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::Moment;
use quorate_router_core::hold::Ticket;
use quorate_router_core::metrics::Refused;
use quorate_router_core::route::seconds;

use super::failover::{ATTEMPTS_MAX, Replayed};
use super::reads::Reader;
use super::session::Session;
use crate::exchange::error::SessionEnd;
use crate::fleet::registry::Kill;
use crate::recover::failure::Failure;
use crate::session::request::Request;
use crate::session::route::{Decision, Side};

impl Session {
    /// Attaches a server, and returns its side and the sequence number to wait for. None if the client has received an error.
    pub(super) async fn attach(
        &mut self,
        decision: &Decision,
        request: &Request,
    ) -> Result<Option<(Side, Option<u64>)>, SessionEnd> {
        if decision.side == Side::Replica {
            let began = self.split.clock.now();
            let reader = match self.reads().attach(decision, &request.needs, began).await {
                Some(reader) => Some(reader),
                None => Box::pin(self.hold_read(decision, request, began)).await?,
            };
            match reader {
                Some(Reader::Replica { wait }) => return Ok(Some((Side::Replica, wait))),
                Some(Reader::Primary) => {}
                None => return Ok(None),
            }
        }
        let attached = self.attach_primary(!request.is_auxiliary()).await?;
        Ok(attached.then_some((Side::Primary, None)))
    }

    /// Holds a read until some server may run it. During a failover, replicas are often ready first.
    async fn hold_read(
        &mut self,
        decision: &Decision,
        request: &Request,
        began: Moment,
    ) -> Result<Option<Reader>, SessionEnd> {
        let (split, card, needs) = (self.split.clone(), Arc::clone(&self.info), &request.needs);
        let mut reads = self.reads();
        let Some(ticket) = split.hold.enter() else {
            let reader = reads.attach_consistent(decision, needs, began, Duration::ZERO).await;
            if reader.is_none() {
                split.metrics.refused(Refused::HoldFull);
                self.send_unavailable(&split.why_hold_is_full()).await?;
            }
            return Ok(reader);
        };
        let kill = tokio::select! {
            biased;
            kill = card.killed() => Some(kill),
            reader = reads.wait_for_server(decision, needs, began) => return Ok(Some(reader)),
            () = ticket.expired() => None,
            () = split.stopped.cancelled() => return Err(SessionEnd::Stopped),
        };
        if let Some(kill) = kill {
            return self.send_killed(kill).await.map(|()| None);
        }
        split.metrics.refused(Refused::HoldExpired);
        let why = format!(
            "{}; gave up after {}",
            reads.why_no_server(needs),
            seconds(ticket.waited())
        );
        self.send_unavailable(&why).await.map(|()| None)
    }

    /// Attaches the primary, and replays the open transaction there if `with_replay` is set. False if the client has
    /// received an error.
    pub(super) async fn attach_primary(&mut self, replays: bool) -> Result<bool, SessionEnd> {
        if self.backends.has(Side::Primary) && (!replays || self.backends.has_transaction_of(&self.state)) {
            return Ok(true);
        }
        let attached = Box::pin(self.hold_for_primary(replays)).await?;
        if self.client.has_hung_up() {
            return Err(SessionEnd::Client(None));
        }
        Ok(attached)
    }

    async fn hold_for_primary(&mut self, replays: bool) -> Result<bool, SessionEnd> {
        let Some(ticket) = self.split.hold.enter() else {
            self.split.metrics.refused(Refused::HoldFull);
            return self
                .send_unavailable(&self.split.why_hold_is_full())
                .await
                .map(|()| false);
        };
        self.claim_replay_priority();
        for _ in 0..ATTEMPTS_MAX {
            if !self.backends.has(Side::Primary) && !self.connect_primary(&ticket).await? {
                return Ok(false);
            }
            let replayed = if !replays || self.backends.has_transaction_of(&self.state) {
                Replayed::Done
            } else {
                self.replay().await?
            };
            match replayed {
                Replayed::Done => {
                    // The next statement may generate ids, which must not collide with those of other replays.
                    self.replaying = None;
                    self.split.replays.settled().await;
                    return Ok(true);
                }
                Replayed::Lost if self.pending_kill().await == Some(Kill::Connection) => {
                    return Err(SessionEnd::Killed);
                }
                Replayed::Lost => {}
                Replayed::Failed => return Ok(false),
            }
        }
        let why = format!("{ATTEMPTS_MAX} primaries were lost while the transaction was replayed");
        self.abandon_replay(&Failure::Retry { why }).await.map(|_| false)
    }

    /// Connects for as long as the ticket allows. False if the client has received an error.
    async fn connect_primary(&mut self, ticket: &Ticket) -> Result<bool, SessionEnd> {
        let mut problem = None;
        let connected = loop {
            self.backends.close_ended_replica(&mut self.state);
            let database = self.state.database.as_deref();
            let connecting = pin!(self.split.connect_primary(&self.identity, database, &mut problem));
            tokio::select! {
                biased;
                kill = self.info.killed() => break Err(Some(kill)),
                // Drop the statement: it must not run after anything that the client has done since it disconnected.
                () = self.client.hung_up() => return Err(SessionEnd::Client(None)),
                connected = connecting => break Ok(connected),
                () = ticket.expired() => break Err(None),
                () = self.backends.replica_epoch_ended() => {}
                () = self.split.stopped.cancelled() => return Err(SessionEnd::Stopped),
            }
        };
        match connected {
            Ok(Ok(backend)) => {
                self.backends.attach(backend, &mut self.identity);
                return Ok(true);
            }
            Ok(Err(error)) => {
                let text = String::from_utf8_lossy(&error.message).into_owned();
                self.client.send_error((error.code, error.state), &text).await?;
                return Err(SessionEnd::Reported(text));
            }
            Err(Some(kill)) => self.send_killed(kill).await?,
            Err(None) => {
                self.split.metrics.refused(Refused::HoldExpired);
                let (why, waited) = (self.split.why_no_primary(problem), seconds(ticket.waited()));
                self.send_unavailable(&format!("{why}; gave up after {waited}")).await?;
            }
        }
        Ok(false)
    }
}
