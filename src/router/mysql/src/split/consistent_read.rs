//! Enforces a read's consistency level. The decisions are in `session/consistency.rs`; see docs/decisions/read-consistency.md.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::link::PositionRequest;
use quorate_model::Moment;
use quorate_router_core::fleet_metrics::OnPrimary;
use quorate_router_core::route::Access;
use tokio::time::timeout;

use super::reads::{ReadRouter, Reader};
use crate::backend::error::ConnectError;
use crate::fleet::positions::Server;
use crate::session::consistency::{ReplicaRead, Step, is_light};
use crate::session::needs::{Effect, Needs, Place};
use crate::session::observed::Observed;
use crate::session::request::Request;
use crate::session::route::{Decision, Side};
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
    pub(super) fn level(&self, needs: &Needs) -> Causal {
        needs.hints.causal.unwrap_or(self.state.causal)
    }

    /// Why a read goes to the primary although a replica may be available.
    pub(super) fn prefers_primary(&self, needs: &Needs) -> Option<OnPrimary> {
        if needs.hints.place.is_some() || self.only_replicas(needs) {
            return None;
        }
        // `SET GLOBAL` changes only the primary.
        if needs.facts.has(Facts::READS_SERVER_SETTING) && !needs.facts.has(Facts::IDENTIFIES_SERVER) {
            return Some(OnPrimary::Consistency);
        }
        if !needs.sees_data || !self.level(needs).spans_routers() {
            return None;
        }
        let split = self.split;
        if needs.effect == Effect::Begin {
            // Each of its statements takes a new snapshot, and could not leave a replica that falls behind.
            let read_committed = self.state.read_committed;
            return read_committed.then_some(OnPrimary::Consistency);
        }
        let (estimate, threshold) = (split.costs.estimate(needs.shape), split.live().reads.light());
        is_light(estimate, threshold, split.fleet.index.state().round_trip).then_some(OnPrimary::Light)
    }

    /// One attempt to attach a server that satisfies the level; none if the read must wait.
    pub(super) async fn attach_consistent(
        &mut self,
        decision: &Decision,
        needs: &Needs,
        began: Moment,
        grace: Duration,
    ) -> Option<Reader> {
        if let Some(because) = self.prefers_primary(needs)
            && self.try_primary(because).await
        {
            return Some(Reader::Primary);
        }
        let reader = self.attach_eligible(decision, needs).await?;
        if !matches!(reader, Reader::Replica { .. }) || !needs.sees_data {
            return Some(reader);
        }
        let server = &self.backends.get(Side::Replica)?.server;
        let read = ReplicaRead {
            level: self.level(needs),
            began,
            observed_elsewhere: self.state.observed.elsewhere(server),
            applied: server.applied(),
            grace,
        };
        let Some(as_of) = read.as_of() else {
            return Some(reader);
        };
        let _timed_out = timeout(INDEX_TIMEOUT, self.split.fleet.index.refresh(as_of)).await;
        let index = self.split.fleet.index.state();
        let step = read.next(&index, self.split.clock.now());
        if !matches!(step, Step::Read(_))
            && index.outage.is_some()
            && !self.only_replicas(needs)
            && self.try_primary(OnPrimary::Consistency).await
        {
            return Some(Reader::Primary);
        }
        let sequence = match step {
            Step::Wait => return None,
            Step::Read(sequence) => sequence,
            Step::Fallback => 0,
            Step::FallbackToNewest(since) => Box::pin(self.attach_newest(since)).await?,
        };
        if !matches!(step, Step::Read(_)) && read.level.spans_routers() {
            self.split.metrics.sessions.read_downgraded();
        }
        let sequence = sequence.max(self.required_sequence(needs));
        let wait = (self.backends.get(Side::Replica)?.server.applied() < sequence).then_some(sequence);
        Some(Reader::Replica { wait })
    }

    /// Attaches the primary if it can serve now. Unlike a write, a read does not wait for one.
    async fn try_primary(&mut self, because: OnPrimary) -> bool {
        let outage = self.split.fleet.index.state().outage;
        let attached = outage.is_none_or(|outage| outage.primary_reachable && !self.split.fleet.view().primary_lost)
            && (self.backends.has(Side::Primary) || Box::pin(self.connect_primary()).await);
        if attached {
            self.split.metrics.fleet.read_on_primary(because);
        }
        attached
    }

    async fn connect_primary(&mut self) -> bool {
        let view = Arc::clone(&self.split.fleet.view());
        let Some(primary) = &view.primary else {
            return false;
        };
        let connecting = async {
            // Transactions that are being replayed go first, as for any new connection to the primary.
            self.split.replays.settled().await;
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
        let view = Arc::clone(&self.split.fleet.view());
        // After an election, only the elected node is sure to have everything.
        view.primary.as_ref()?;
        // If a replica is missing as well as the primary, it may be the only node with the data that the session saw.
        if view.primary_lost && view.standby > 1 {
            return None;
        }
        let (visitor, request) = (&self.split.connector.router_identity, PositionRequest::Received);
        let requests = view.replicas.iter();
        let requests = requests.map(|server| {
            server
                .agent
                .request(visitor, &server.endpoint, view.epoch, request, since)
        });
        let replies: Vec<u64> = join_all(requests).await.into_iter().collect::<Option<_>>()?;
        let attached = self.backends.get(Side::Replica)?.server.clone();
        let positions = view.replicas.iter().zip(replies);
        let rank = |server: &Arc<Server>, received| (received, server.applied(), Arc::ptr_eq(server, &attached));
        let (newest, received) = positions.max_by_key(|(server, received)| rank(server, *received))?;
        (Arc::ptr_eq(newest, &attached) || self.attach_replica(newest, view.epoch).await).then_some(received)
    }

    /// Before a snapshot read on the primary: waits until it has committed what the session saw on a replica. Writes need no wait,
    /// because they block on the row locks of a pending commit.
    pub(super) async fn await_primary(self, side: Side, request: &Request) {
        let (Side::Primary, Some(since)) = (side, self.state.observed.ahead_of_primary) else {
            return;
        };
        let needs = &request.needs;
        if !request.executes() || !needs.sees_data || is_write(needs) || self.level(needs) == Causal::None {
            return;
        }
        let (split, Some(backend)) = (self.split, self.backends.get(Side::Primary)) else {
            return;
        };
        let (server, request) = (&backend.server, PositionRequest::Committed);
        let committed = server.agent.request(
            &split.connector.router_identity,
            &server.endpoint,
            backend.connection.epoch,
            request,
            since,
        );
        tokio::select! {
            committed = Box::pin(committed) => if committed.is_none() {
                split.metrics.sessions.read_downgraded();
            },
            () = backend.connection.epoch_ended() => return,
        }
        self.state.observed.ahead_of_primary = None;
    }

    /// After a reply, records what the session has seen and how long the statement took.
    pub(super) fn observe(self, request: &Request, side: Side, outcome: &Outcome, now: Moment) {
        let needs = &request.needs;
        if outcome.gtid.is_some() && (is_write(needs) || needs.effect == Effect::Commit) {
            // The commit is ordered after everything seen so far, so the session's causal position covers it.
            self.state.observed = Observed::default();
            return;
        }
        if !request.executes() || !needs.sees_data {
            return;
        }
        if needs.place == Place::Anywhere && needs.is_repeatable() && outcome.gtid.is_none() {
            self.split
                .costs
                .record(needs.shape, now.since(self.state.running_since));
        }
        let caught_up = self.level(needs) != Causal::None && needs.place != Place::WhereLast;
        match (side, self.backends.get(Side::Replica)) {
            (Side::Replica, Some(backend)) => self.state.observed.on_replica(&backend.server, caught_up, now),
            _ => self.state.observed.on_primary(now),
        }
    }
}

const fn is_write(needs: &Needs) -> bool {
    matches!(
        needs.effect,
        Effect::Dml | Effect::DmlReturning | Effect::Load(_) | Effect::Ddl
    )
}
