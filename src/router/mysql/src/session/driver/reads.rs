//! Chooses and attaches the server for a read, by lag, load and hints.

use std::sync::Arc;
use std::time::Duration;

use quorate_model::{Epoch, Moment};
use quorate_router_core::config::{Config, ReadPrimary};
use quorate_router_core::route::Access;
use tokio::time::sleep;

use super::listener::ReadWriteListener;
use crate::backend::connector::{SessionIdentity, Target};
use crate::backend::error::ConnectError;
use crate::backend::pair::Backends;
use crate::backend::pooled::Backend;
use crate::fleet::choose::{Choice, ReadRequest, choose, evaluate_replicas};
use crate::fleet::positions::{FleetView, Server};
use crate::session::needs::{Effect, HintTarget, Placement, StatementProfile, node_hash};
use crate::session::route::{RouteDecision, ServerRole};
use crate::session::state::SessionState;
use crate::sql::hint::Causal;

/// Replicas that are tried for one read before the primary.
const REPLICAS_MAX: u32 = 3;
/// The longest pause of a read that waits for a server: half the default interval of the lag measurements.
const RECHECK: Duration = Duration::from_millis(50);

/// The server for a read.
pub(super) enum ReadTarget {
    /// The attached replica, after a wait for this sequence number.
    Replica {
        wait: Option<u64>,
    },
    Primary,
}

/// Routes one session's reads. `consistent_read.rs` adds the consistency levels.
pub(super) struct ReadRouter<'a> {
    pub(super) listener: &'a ReadWriteListener,
    pub(super) identity: &'a mut SessionIdentity,
    pub(super) state: &'a mut SessionState,
    pub(super) backends: &'a mut Backends,
}

impl ReadRouter<'_> {
    /// One attempt for a read that began at `began`; none if it must wait.
    pub(super) async fn attach(
        mut self,
        decision: &RouteDecision,
        profile: &StatementProfile,
        began: Moment,
    ) -> Option<ReadTarget> {
        if self.required_replica(decision, profile).is_some() {
            return Some(ReadTarget::Replica { wait: None });
        }
        if self.identity.privilege_version.needs_primary() {
            return Some(ReadTarget::Primary);
        }
        self.attach_consistent(decision, profile, began, self.failover_grace())
            .await
    }

    /// Repeats the attempt until it succeeds. Cancel safe.
    pub(super) async fn wait_for_server(
        &mut self,
        decision: &RouteDecision,
        profile: &StatementProfile,
        began: Moment,
    ) -> ReadTarget {
        let mut changes = self.listener.fleet.changes();
        loop {
            // The next epoch opens only after the router has closed its connections of this one.
            self.backends.close_ended_replica(self.state);
            let primary = self.backends.get(ServerRole::Primary);
            if primary.is_some_and(|it| it.connection.has_epoch_ended()) {
                self.backends.close_lost(ServerRole::Primary, self.state);
            }
            let grace = self.failover_grace();
            if let Some(target) = self.attach_consistent(decision, profile, began, grace).await {
                return target;
            }
            tokio::select! {
                Ok(()) = changes.changed() => {}
                () = self.backends.primary_epoch_ended() => {}
                () = self.backends.replica_epoch_ended() => {}
                () = sleep(RECHECK) => {}
            }
        }
    }

    /// The replica connection that has the transaction, cursor or diagnostics that a statement needs. It is used
    /// regardless of lag.
    pub(super) fn required_replica(&self, decision: &RouteDecision, profile: &StatementProfile) -> Option<&Backend> {
        let is_required = profile.placement == Placement::SameAsPrevious && decision.node.is_none()
            || self.backends.in_transaction(ServerRole::Replica)
            || self.state.cursor_server_role == Some(ServerRole::Replica);
        self.backends
            .get(ServerRole::Replica)
            .filter(|_| is_required && decision.server_role == ServerRole::Replica)
    }

    /// Whether any server could take over a read from a replica that has stopped answering.
    pub(super) fn can_retry_elsewhere(&self, decision: &RouteDecision, profile: &StatementProfile) -> bool {
        decision.server_role == ServerRole::Replica
            && decision.node.is_none()
            && self.required_replica(decision, profile).is_none()
    }

    /// The sequence number that a read must see, apart from the read index.
    pub(super) fn required_sequence(&self, profile: &StatementProfile) -> u64 {
        let seen = match self.causal_level(profile) {
            Causal::None => 0,
            Causal::Session | Causal::Cluster | Causal::Strict => self.state.causal_position,
            Causal::Global => self
                .state
                .causal_position
                .max(self.listener.fleet.global_causal_position()),
        };
        seen.max(profile.hints.causal_position.unwrap_or_default())
    }

    /// A statement's requirements for choosing a replica.
    pub(super) fn requirements(
        &self,
        profile: &StatementProfile,
        config: &Config,
        round_robin: usize,
    ) -> ReadRequest<'_> {
        let attached = self.backends.get(ServerRole::Replica).map(Backend::node);
        ReadRequest {
            now: self.listener.clock.now(),
            min_sequence: self.required_sequence(profile),
            max_lag: profile.hints.max_lag.unwrap_or_else(|| config.reads.max_lag()),
            poll_interval: config.reads.monitor_interval(),
            primary: config.reads.primary,
            attached: attached.or_else(|| self.state.read_history.replica().map(Server::node)),
            last_switch: self.state.last_replica_switch,
            round_robin,
        }
    }

    /// The replica that a hint names, even if it is not eligible, or else the best server.
    pub(super) fn choose(
        &self,
        view: &FleetView,
        request: &ReadRequest<'_>,
        decision: &RouteDecision,
        profile: &StatementProfile,
    ) -> Choice {
        let hash = |server: &Server| node_hash(server.node().as_str().as_bytes());
        let last = self.backends.get(ServerRole::Replica);
        let last = last.filter(|_| profile.hints.placement == Some(HintTarget::Last));
        let named = decision.node.or_else(|| last.map(|backend| hash(&backend.server)));
        match named.and_then(|named| view.replicas.iter().find(|server| hash(server) == named)) {
            Some(server) => Choice::Replica {
                server: server.clone(),
                caught_up: server.applied() >= request.min_sequence,
            },
            None => choose(view, request),
        }
    }

    /// How long a read waits for a failover before it falls back to level `session`. It ends well before the read would fail.
    pub(super) fn failover_grace(&self) -> Duration {
        let config = self.listener.config();
        config.reads.causal_wait().min(config.limits.hold_wait() / 2)
    }

    /// Attaches a server by lag, load and the session's causal position; none if no server may take the read now.
    pub(super) async fn attach_eligible(
        &mut self,
        decision: &RouteDecision,
        profile: &StatementProfile,
    ) -> Option<ReadTarget> {
        for _ in 0..REPLICAS_MAX {
            let (choice, min_sequence, epoch) = {
                let (view, config) = (self.listener.fleet.view(), self.listener.config());
                let request = self.requirements(profile, &config, self.listener.next_round_robin());
                (
                    self.choose(&view, &request, decision, profile),
                    request.min_sequence,
                    view.epoch,
                )
            };
            match choice {
                Choice::Replica { server, caught_up } => {
                    let attached = self.backends.get(ServerRole::Replica);
                    if attached.is_some_and(|it| Arc::ptr_eq(&it.server, &server))
                        || Box::pin(self.attach_unless_stalled(&server, epoch, decision)).await
                    {
                        let wait = (!caught_up).then_some(min_sequence);
                        return Some(ReadTarget::Replica { wait });
                    }
                }
                Choice::Primary(reason) => {
                    self.listener.metrics.fleet.read_on_primary(reason.metric_label());
                    return Some(ReadTarget::Primary);
                }
                Choice::Unavailable => break,
            }
        }
        let open = self.listener.fleet.view().primary.is_some();
        (open && !self.only_replicas(profile)).then_some(ReadTarget::Primary)
    }

    /// Whether `reads.primary` forbids falling back to the primary.
    pub(super) fn only_replicas(&self, profile: &StatementProfile) -> bool {
        profile.effect == Effect::Read && self.listener.config().reads.primary == ReadPrimary::Never
    }

    /// Explains why no server takes a read.
    pub(super) fn why_no_server(&self, profile: &StatementProfile) -> String {
        let (config, view) = (self.listener.config(), self.listener.fleet.view());
        let evaluations = evaluate_replicas(&view, &self.requirements(profile, &config, 0));
        if evaluations.is_empty() {
            return self.listener.why_no_open_primary();
        }
        if evaluations.iter().any(|evaluation| evaluation.ineligible.is_none())
            && self.listener.fleet.read_index.state().outage.is_some()
        {
            let level = self.causal_level(profile).name();
            return format!(
                "a read at consistency level `{level}` needs the primary's position, and no primary answers"
            );
        }
        let evaluations = evaluations
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join("; ");
        let primary = if self.only_replicas(profile) {
            "`reads.primary` is `never`".to_owned()
        } else {
            self.listener.why_no_open_primary()
        };
        format!("no replica may answer this read ({evaluations}), and {primary}")
    }

    /// Attaches a replica. Gives up before the dial's timeout if it becomes unresponsive, unless a hint names it.
    async fn attach_unless_stalled(&mut self, server: &Arc<Server>, epoch: Epoch, decision: &RouteDecision) -> bool {
        let clock = self.listener.clock;
        tokio::select! {
            biased;
            attached = self.attach_replica(server, epoch) => attached,
            () = server.load.stall_detector.timed_out(clock), if decision.node.is_none() => {
                server.load.failed(clock.now());
                false
            }
        }
    }

    /// Changes to another replica.
    pub(super) async fn attach_replica(&mut self, server: &Arc<Server>, epoch: Epoch) -> bool {
        if self.backends.has(ServerRole::Replica) {
            self.state.last_replica_switch = Some(self.listener.clock.now());
        }
        self.backends
            .release(ServerRole::Replica, self.state, &self.listener.connector);
        self.backends.close(ServerRole::Replica, self.state);
        let Err(error) = self.connect(server, epoch, Access::Read).await else {
            return true;
        };
        tracing::debug!(node = %server.node(), %error, "no connection to a replica");
        // A replica that only lacks this account is still good for other sessions.
        if server.applied() >= self.identity.privilege_version.since() {
            server.load.failed(self.listener.clock.now());
        }
        false
    }

    /// Connects and attaches the connection. Cancel safe.
    pub(super) async fn connect(
        &mut self,
        server: &Arc<Server>,
        epoch: Epoch,
        access: Access,
    ) -> Result<(), ConnectError> {
        let target = Target {
            server,
            epoch,
            access,
            database: self.state.database.as_deref(),
        };
        let backend = self.listener.connector.connect(self.identity, target).await?;
        self.backends.attach(backend, self.identity);
        Ok(())
    }
}
