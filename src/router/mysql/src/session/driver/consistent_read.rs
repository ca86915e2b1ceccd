//! Enforces a read's consistency level. The decisions are in `session/consistency.rs`; see
//! docs/decisions/read-consistency.md.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::link::PositionRequest;
use quorate_model::Moment;
use quorate_router_core::fleet_metrics::PrimaryReadReason;
use quorate_router_core::route::Access;
use tokio::time::timeout;

use super::reads::{ReadRouter, ReadTarget};
use crate::backend::error::ConnectError;
use crate::fleet::positions::Server;
use crate::session::consistency::{ReadStep, ReplicaRead, is_light};
use crate::session::needs::{Effect, Placement, StatementProfile};
use crate::session::observed::ReadHistory;
use crate::session::request::Request;
use crate::session::route::{RouteDecision, ServerRole};
use crate::sql::hint::Causal;
use crate::sql::verdict::Facts;
use crate::wire::reply::Outcome;

/// A read that waits longer for the read index is held like any statement without a server, so that `KILL` can
/// interrupt it.
const INDEX_TIMEOUT: Duration = Duration::from_millis(50);
/// A read that gets no connection to the primary in this time uses a replica.
const PRIMARY_TIMEOUT: Duration = Duration::from_millis(250);

impl ReadRouter<'_> {
    /// The level that applies to a statement.
    pub(super) fn causal_level(&self, profile: &StatementProfile) -> Causal {
        profile.hints.causal.unwrap_or(self.state.causal)
    }

    /// Why a read goes to the primary although a replica may be available.
    pub(super) fn prefers_primary(&self, profile: &StatementProfile) -> Option<PrimaryReadReason> {
        if profile.hints.placement.is_some() || self.only_replicas(profile) {
            return None;
        }
        // `SET GLOBAL` changes only the primary.
        if profile.facts.has(Facts::READS_SERVER_SETTING) && !profile.facts.has(Facts::IDENTIFIES_SERVER) {
            return Some(PrimaryReadReason::Consistency);
        }
        if !profile.reads_data || !self.causal_level(profile).spans_routers() {
            return None;
        }
        let listener = self.listener;
        if profile.effect == Effect::Begin {
            // Each of its statements takes a new snapshot, and could not leave a replica that falls behind.
            let read_committed = self.state.read_committed;
            return read_committed.then_some(PrimaryReadReason::Consistency);
        }
        let (estimate, threshold) = (
            listener.duration_estimates.estimate(profile.digest_hash),
            listener.config().reads.light_read_threshold(),
        );
        is_light(estimate, threshold, listener.fleet.read_index.state().round_trip)
            .then_some(PrimaryReadReason::ShortStatement)
    }

    /// One attempt to attach a server that satisfies the level; none if the read must wait.
    pub(super) async fn attach_consistent(
        &mut self,
        decision: &RouteDecision,
        profile: &StatementProfile,
        began: Moment,
        grace: Duration,
    ) -> Option<ReadTarget> {
        if let Some(reason) = self.prefers_primary(profile)
            && self.try_primary(reason).await
        {
            return Some(ReadTarget::Primary);
        }
        let target = self.attach_eligible(decision, profile).await?;
        if !matches!(target, ReadTarget::Replica { .. }) || !profile.reads_data {
            return Some(target);
        }
        let server = &self.backends.get(ServerRole::Replica)?.server;
        let read = ReplicaRead {
            level: self.causal_level(profile),
            began,
            observed_elsewhere: self.state.read_history.last_read_elsewhere(server),
            applied: server.applied(),
            grace,
        };
        let Some(as_of) = read.as_of() else {
            return Some(target);
        };
        let _timed_out = timeout(INDEX_TIMEOUT, self.listener.fleet.read_index.refresh(as_of)).await;
        let index = self.listener.fleet.read_index.state();
        let step = read.next(&index, self.listener.clock.now());
        if !matches!(step, ReadStep::Read(_))
            && index.outage.is_some()
            && !self.only_replicas(profile)
            && self.try_primary(PrimaryReadReason::Consistency).await
        {
            return Some(ReadTarget::Primary);
        }
        let sequence = match step {
            ReadStep::Wait => return None,
            ReadStep::Read(sequence) => sequence,
            ReadStep::Fallback => 0,
            ReadStep::FallbackToNewest(since) => Box::pin(self.attach_newest(since)).await?,
        };
        if !matches!(step, ReadStep::Read(_)) && read.level.spans_routers() {
            self.listener.metrics.sessions.read_downgraded();
        }
        let sequence = sequence.max(self.required_sequence(profile));
        let wait = (self.backends.get(ServerRole::Replica)?.server.applied() < sequence).then_some(sequence);
        Some(ReadTarget::Replica { wait })
    }

    /// Attaches the primary if it can serve now. Unlike a write, a read does not wait for one.
    async fn try_primary(&mut self, reason: PrimaryReadReason) -> bool {
        let outage = self.listener.fleet.read_index.state().outage;
        let attached = outage.is_none_or(|outage| outage.primary_reachable && !self.listener.fleet.view().primary_lost)
            && (self.backends.has(ServerRole::Primary) || Box::pin(self.connect_primary()).await);
        if attached {
            self.listener.metrics.fleet.read_on_primary(reason);
        }
        attached
    }

    async fn connect_primary(&mut self) -> bool {
        let view = Arc::clone(&self.listener.fleet.view());
        let Some(primary) = &view.primary else {
            return false;
        };
        let connecting = async {
            // Transactions that are being replayed go first, as for any new connection to the primary.
            self.listener.replays.wait_until_done().await;
            self.connect(primary, view.epoch, Access::Write).await
        };
        // The ordinary path to the primary reports a refused login.
        matches!(
            timeout(PRIMARY_TIMEOUT, connecting).await,
            Ok(Ok(()) | Err(ConnectError::Refused(_)))
        )
    }

    /// Attaches the replica that has received the most, and returns that position.
    async fn attach_newest(&mut self, since: Moment) -> Option<u64> {
        let view = Arc::clone(&self.listener.fleet.view());
        // After an election, only the elected node is sure to have everything.
        view.primary.as_ref()?;
        // If a replica is missing as well as the primary, it may be the only node with the data that the session saw.
        if view.primary_lost && view.standby_count > 1 {
            return None;
        }
        let (router_identity, request) = (&self.listener.connector.router_identity, PositionRequest::Received);
        let requests = view.replicas.iter();
        let requests = requests.map(|server| {
            server
                .agent
                .request(router_identity, &server.endpoint, view.epoch, request, since)
        });
        let replies: Vec<u64> = join_all(requests).await.into_iter().collect::<Option<_>>()?;
        let attached = self.backends.get(ServerRole::Replica)?.server.clone();
        let positions = view.replicas.iter().zip(replies);
        let rank = |server: &Arc<Server>, received| (received, server.applied(), Arc::ptr_eq(server, &attached));
        let (newest, received) = positions.max_by_key(|(server, received)| rank(server, *received))?;
        (Arc::ptr_eq(newest, &attached) || self.attach_replica(newest, view.epoch).await).then_some(received)
    }

    /// Before a snapshot read on the primary: waits until it has committed what the session saw on a replica. Writes
    /// need no wait, because they block on the row locks of a pending commit.
    pub(super) async fn await_primary(self, server_role: ServerRole, request: &Request) {
        let (ServerRole::Primary, Some(since)) = (server_role, self.state.read_history.ahead_of_primary) else {
            return;
        };
        let profile = &request.profile;
        if !request.executes() || !profile.reads_data || is_write(profile) || self.causal_level(profile) == Causal::None
        {
            return;
        }
        let (listener, Some(backend)) = (self.listener, self.backends.get(ServerRole::Primary)) else {
            return;
        };
        let (server, request) = (&backend.server, PositionRequest::Committed);
        let committed = server.agent.request(
            &listener.connector.router_identity,
            &server.endpoint,
            backend.connection.epoch,
            request,
            since,
        );
        tokio::select! {
            committed = Box::pin(committed) => if committed.is_none() {
                listener.metrics.sessions.read_downgraded();
            },
            () = backend.connection.epoch_ended() => return,
        }
        self.state.read_history.ahead_of_primary = None;
    }

    /// After a reply, records what the session has seen and how long the statement took. `others` counts the
    /// statements that ran on the server at the same time.
    pub(super) fn record_reply(
        self,
        request: &Request,
        server_role: ServerRole,
        outcome: &Outcome,
        others: u32,
        now: Moment,
    ) {
        let profile = &request.profile;
        if outcome.gtid.is_some() && (is_write(profile) || profile.effect == Effect::Commit) {
            // The commit is ordered after everything seen so far, so the session's causal position covers it.
            self.state.read_history = ReadHistory::default();
            return;
        }
        if !request.executes() || !profile.reads_data {
            return;
        }
        if profile.placement == Placement::Anywhere && profile.is_repeatable() && outcome.gtid.is_none() {
            self.listener
                .duration_estimates
                .record(profile.digest_hash, now.since(self.state.running_since), others);
        }
        let caught_up = self.causal_level(profile) != Causal::None && profile.placement != Placement::SameAsPrevious;
        match (server_role, self.backends.get(ServerRole::Replica)) {
            (ServerRole::Replica, Some(backend)) => self.state.read_history.on_replica(&backend.server, caught_up, now),
            _ => self.state.read_history.on_primary(now),
        }
    }
}

const fn is_write(profile: &StatementProfile) -> bool {
    matches!(
        profile.effect,
        Effect::Dml | Effect::DmlReturning | Effect::Load(_) | Effect::Ddl
    )
}
