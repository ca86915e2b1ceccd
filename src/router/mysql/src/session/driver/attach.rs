//! Gives the session a connection to the server that a request needs, and holds the request while there is none.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::Moment;
use quorate_router_core::hold::HoldGuard;
use quorate_router_core::metrics::Refused;
use quorate_router_core::route::seconds;

use super::failover::{ATTEMPTS_MAX, Replayed};
use super::reads::ReadTarget;
use super::session::Session;
use crate::exchange::error::SessionEnd;
use crate::fleet::registry::Kill;
use crate::recover::failure::Failure;
use crate::session::request::Request;
use crate::session::route::{RouteDecision, ServerRole};

impl Session {
    /// Attaches a server, and returns its role and the sequence number to wait for. None if the client has received an
    /// error.
    pub(super) async fn attach(
        &mut self,
        decision: &RouteDecision,
        request: &Request,
    ) -> Result<Option<(ServerRole, Option<u64>)>, SessionEnd> {
        if decision.server_role == ServerRole::Replica {
            let began = self.listener.clock.now();
            let target = match self.read_router().attach(decision, &request.profile, began).await {
                Some(target) => Some(target),
                None => Box::pin(self.hold_read(decision, request, began)).await?,
            };
            match target {
                Some(ReadTarget::Replica { wait }) => return Ok(Some((ServerRole::Replica, wait))),
                Some(ReadTarget::Primary) => {}
                None => return Ok(None),
            }
        }
        let attached = self.attach_primary(!request.is_prepare_or_utility()).await?;
        Ok(attached.then_some((ServerRole::Primary, None)))
    }

    /// Holds a read until some server may run it. During a failover, replicas are often ready first.
    async fn hold_read(
        &mut self,
        decision: &RouteDecision,
        request: &Request,
        began: Moment,
    ) -> Result<Option<ReadTarget>, SessionEnd> {
        let (listener, info, profile) = (self.listener.clone(), Arc::clone(&self.info), &request.profile);
        let mut reads = self.read_router();
        let Some(hold_guard) = listener.hold_queue.enter() else {
            let target = reads.attach_consistent(decision, profile, began, Duration::ZERO).await;
            if target.is_none() {
                listener.metrics.refused(Refused::HoldFull);
                self.send_unavailable(&listener.why_hold_is_full()).await?;
            }
            return Ok(target);
        };
        let kill = tokio::select! {
            biased;
            kill = info.killed() => Some(kill),
            target = reads.wait_for_server(decision, profile, began) => return Ok(Some(target)),
            () = hold_guard.expired() => None,
            () = listener.stopped.cancelled() => return Err(SessionEnd::Stopped),
        };
        if let Some(kill) = kill {
            return self.send_killed(kill).await.map(|()| None);
        }
        listener.metrics.refused(Refused::HoldExpired);
        let why = format!(
            "{}; gave up after {}",
            reads.why_no_server(profile),
            seconds(hold_guard.waited())
        );
        self.send_unavailable(&why).await.map(|()| None)
    }

    /// Attaches the primary, and replays the open transaction there if `with_replay` is set. False if the client has
    /// received an error.
    pub(super) async fn attach_primary(&mut self, with_replay: bool) -> Result<bool, SessionEnd> {
        if self.backends.has(ServerRole::Primary) && (!with_replay || self.backends.has_transaction_of(&self.state)) {
            return Ok(true);
        }
        let attached = Box::pin(self.hold_for_primary(with_replay)).await?;
        if self.client.has_hung_up() {
            return Err(SessionEnd::Client(None));
        }
        Ok(attached)
    }

    async fn hold_for_primary(&mut self, with_replay: bool) -> Result<bool, SessionEnd> {
        let Some(hold_guard) = self.listener.hold_queue.enter() else {
            self.listener.metrics.refused(Refused::HoldFull);
            return self
                .send_unavailable(&self.listener.why_hold_is_full())
                .await
                .map(|()| false);
        };
        self.claim_replay_priority();
        for _ in 0..ATTEMPTS_MAX {
            if !self.backends.has(ServerRole::Primary) && !self.connect_primary(&hold_guard).await? {
                return Ok(false);
            }
            let replayed = if !with_replay || self.backends.has_transaction_of(&self.state) {
                Replayed::Done
            } else {
                self.replay().await?
            };
            match replayed {
                Replayed::Done => {
                    // The next statement may generate ids, which must not collide with those of other replays.
                    self.replay_guard = None;
                    self.listener.replays.wait_until_done().await;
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

    /// Connects until the hold expires. False if the client has received an error.
    async fn connect_primary(&mut self, hold_guard: &HoldGuard) -> Result<bool, SessionEnd> {
        let mut problem = None;
        let connected = loop {
            self.backends.close_ended_replica(&mut self.state);
            let database = self.state.database.as_deref();
            let connecting = pin!(self.listener.connect_primary(&self.identity, database, &mut problem));
            tokio::select! {
                biased;
                kill = self.info.killed() => break Err(Some(kill)),
                // Drop the statement: it must not run after anything that the client has done since it disconnected.
                () = self.client.hung_up() => return Err(SessionEnd::Client(None)),
                connected = connecting => break Ok(connected),
                () = hold_guard.expired() => break Err(None),
                () = self.backends.replica_epoch_ended() => {}
                () = self.listener.stopped.cancelled() => return Err(SessionEnd::Stopped),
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
                self.listener.metrics.refused(Refused::HoldExpired);
                let (why, waited) = (self.listener.why_no_primary(problem), seconds(hold_guard.waited()));
                self.send_unavailable(&format!("{why}; gave up after {waited}")).await?;
            }
        }
        Ok(false)
    }
}
