//! Chooses and attaches the server for a read, by lag, load and hints.

use std::sync::Arc;
use std::time::Duration;

use quorate_model::{Epoch, Moment};
use quorate_router_core::config::{Config, ReadPrimary};
use quorate_router_core::route::Access;
use tokio::time::sleep;

use super::shared::Split;
use crate::backend::connector::{Identity, Target};
use crate::backend::error::ConnectError;
use crate::backend::pair::Backends;
use crate::backend::pooled::Backend;
use crate::fleet::choose::{Choice, ReadRequest, choose, evaluate_replicas};
use crate::fleet::positions::{Server, View};
use crate::fleet::privileges::PrivilegeVersion;
use crate::session::needs::{Effect, HintTarget, Needs, Place, node_hash};
use crate::session::route::{Decision, Side};
use crate::session::state::SessionState;
use crate::sql::hint::Causal;

/// Replicas that are tried for one read before the primary.
const REPLICAS_MAX: u32 = 3;
/// The longest pause of a read that waits for a server: half the default interval of the lag measurements.
const RECHECK: Duration = Duration::from_millis(50);

/// The server for a read.
pub(super) enum Reader {
    /// The attached replica, after a wait for this sequence number.
    Replica {
        wait: Option<u64>,
    },
    Primary,
}

/// Routes one session's reads. `consistent_read.rs` adds the consistency levels.
pub(super) struct ReadRouter<'a> {
    pub(super) split: &'a Split,
    pub(super) identity: &'a mut Identity,
    pub(super) state: &'a mut SessionState,
    pub(super) backends: &'a mut Backends,
}

impl ReadRouter<'_> {
    /// One attempt for a read that began at `began`; none if it must wait.
    pub(super) async fn attach(mut self, decision: &Decision, needs: &Needs, began: Moment) -> Option<Reader> {
        if self.required_replica(decision, needs).is_some() {
            return Some(Reader::Replica { wait: None });
        }
        if self.identity.rights == PrivilegeVersion::PasswordExpired {
            return Some(Reader::Primary);
        }
        self.attach_consistent(decision, needs, began, self.failover_grace())
            .await
    }

    /// Repeats the attempt until it succeeds. Cancel safe.
    pub(super) async fn wait_for_server(&mut self, decision: &Decision, needs: &Needs, began: Moment) -> Reader {
        let mut changes = self.split.fleet.changes();
        loop {
            // The next epoch opens only after the router has closed its connections of this one.
            self.backends.close_ended_replica(self.state);
            let primary = self.backends.get(Side::Primary);
            if primary.is_some_and(|it| it.connection.has_epoch_ended()) {
                self.backends.lose(Side::Primary, self.state);
            }
            let grace = self.failover_grace();
            if let Some(reader) = self.attach_consistent(decision, needs, began, grace).await {
                return reader;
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
    pub(super) fn required_replica(&self, decision: &Decision, needs: &Needs) -> Option<&Backend> {
        let is_required = needs.place == Place::WhereLast && decision.node.is_none()
            || self.backends.in_transaction(Side::Replica)
            || self.state.cursor == Some(Side::Replica);
        self.backends
            .get(Side::Replica)
            .filter(|_| is_required && decision.side == Side::Replica)
    }

    /// Whether any server could take over a read from a replica that has stopped answering.
    pub(super) fn is_movable(&self, decision: &Decision, needs: &Needs) -> bool {
        decision.side == Side::Replica && decision.node.is_none() && self.required_replica(decision, needs).is_none()
    }

    /// The sequence number that a read must see, apart from the read index.
    pub(super) fn required_sequence(&self, needs: &Needs) -> u64 {
        let seen = match self.level(needs) {
            Causal::None => 0,
            Causal::Session | Causal::Cluster | Causal::Strict => self.state.token,
            Causal::Global => self.state.token.max(self.split.fleet.watermark()),
        };
        seen.max(needs.hints.token.unwrap_or_default())
    }

    /// A statement's requirements for choosing a replica.
    pub(super) fn requirements(&self, needs: &Needs, live: &Config, turn: usize) -> ReadRequest<'_> {
        let attached = self.backends.get(Side::Replica).map(Backend::node);
        ReadRequest {
            now: self.split.clock.now(),
            token: self.required_sequence(needs),
            max_lag: needs.hints.max_lag.unwrap_or_else(|| live.reads.max_lag()),
            monitor: live.reads.monitor(),
            primary: live.reads.primary,
            attached: attached.or_else(|| self.state.observed.replica().map(Server::node)),
            moved: self.state.moved,
            turn,
        }
    }

    /// The replica that a hint names, even if it is not eligible, or else the best server.
    pub(super) fn choose(&self, view: &View, request: &ReadRequest<'_>, decision: &Decision, needs: &Needs) -> Choice {
        let hash = |server: &Server| node_hash(server.node().as_str().as_bytes());
        let last = self.backends.get(Side::Replica);
        let last = last.filter(|_| needs.hints.place == Some(HintTarget::Last));
        let named = decision.node.or_else(|| last.map(|backend| hash(&backend.server)));
        match named.and_then(|named| view.replicas.iter().find(|server| hash(server) == named)) {
            Some(server) => Choice::Replica {
                server: server.clone(),
                covers: server.applied() >= request.token,
            },
            None => choose(view, request),
        }
    }

    /// How long a read waits for a failover before it falls back to level `session`. It ends well before the read would fail.
    pub(super) fn failover_grace(&self) -> Duration {
        let live = self.split.live();
        live.reads.causal_wait().min(live.limits.hold_wait() / 2)
    }

    /// Attaches a server by lag, load and the session's causal position; none if no server may take the read now.
    pub(super) async fn attach_eligible(&mut self, decision: &Decision, needs: &Needs) -> Option<Reader> {
        for _ in 0..REPLICAS_MAX {
            let (choice, token, epoch) = {
                let (view, live) = (self.split.fleet.view(), self.split.live());
                let request = self.requirements(needs, &live, self.split.next_turn());
                (self.choose(&view, &request, decision, needs), request.token, view.epoch)
            };
            match choice {
                Choice::Replica { server, covers } => {
                    let attached = self.backends.get(Side::Replica);
                    if attached.is_some_and(|it| Arc::ptr_eq(&it.server, &server))
                        || Box::pin(self.attach_unless_stalled(&server, epoch, decision)).await
                    {
                        let wait = (!covers).then_some(token);
                        return Some(Reader::Replica { wait });
                    }
                }
                Choice::Primary(because) => {
                    self.split.metrics.fleet.read_on_primary(because.metric_label());
                    return Some(Reader::Primary);
                }
                Choice::Unavailable => break,
            }
        }
        let open = self.split.fleet.view().primary.is_some();
        (open && !self.only_replicas(needs)).then_some(Reader::Primary)
    }

    /// Whether `reads.primary` forbids falling back to the primary.
    pub(super) fn only_replicas(&self, needs: &Needs) -> bool {
        needs.effect == Effect::Read && self.split.live().reads.primary == ReadPrimary::Never
    }

    /// Explains why no server takes a read.
    pub(super) fn why_no_server(&self, needs: &Needs) -> String {
        let (live, view) = (self.split.live(), self.split.fleet.view());
        let found = evaluate_replicas(&view, &self.requirements(needs, &live, 0));
        if found.is_empty() {
            return self.split.why_closed();
        }
        if found.iter().any(|finding| finding.ineligible.is_none()) && self.split.fleet.index.state().outage.is_some() {
            let level = self.level(needs).name();
            return format!(
                "a read at consistency level `{level}` needs the primary's position, and no primary answers"
            );
        }
        let found = found.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
        let primary = if self.only_replicas(needs) {
            "`reads.primary` is `never`".to_owned()
        } else {
            self.split.why_closed()
        };
        format!("no replica may answer this read ({found}), and {primary}")
    }

    /// Attaches a replica. Gives up before the dial's timeout if it becomes unresponsive, unless a hint names it.
    async fn attach_unless_stalled(&mut self, server: &Arc<Server>, epoch: Epoch, decision: &Decision) -> bool {
        let clock = self.split.clock;
        tokio::select! {
            biased;
            attached = self.attach_replica(server, epoch) => attached,
            () = server.load.silence.timed_out(clock), if decision.node.is_none() => {
                server.load.failed(clock.now());
                false
            }
        }
    }

    /// Changes to another replica.
    pub(super) async fn attach_replica(&mut self, server: &Arc<Server>, epoch: Epoch) -> bool {
        if self.backends.has(Side::Replica) {
            self.state.moved = Some(self.split.clock.now());
        }
        self.backends.release(Side::Replica, self.state, &self.split.connector);
        self.backends.close(Side::Replica, self.state);
        let Err(error) = self.connect(server, epoch, Access::Read).await else {
            return true;
        };
        tracing::debug!(node = %server.node(), %error, "no connection to a replica");
        // A replica that only lacks this account is still good for other sessions.
        if server.applied() >= self.identity.rights.since() {
            server.load.failed(self.split.clock.now());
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
        let backend = self.split.connector.connect(self.identity, target).await?;
        self.backends.attach(backend, self.identity);
        Ok(())
    }
}
