//! The state shared by all sessions of the read/write listener.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arc_swap::Guard;
use quorate_api::clock::Clock;
use quorate_router_core::Config;
use quorate_router_core::hold::Hold;
use quorate_router_core::metrics::Metrics;
use quorate_router_core::route::{Access, Route, why_unreachable};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::auth::context::HandshakeContext;
use crate::auth::proxy_protocol::Proxies;
use crate::auth::server_error::ServerError;
use crate::backend::connector::{Connector, Identity, Target};
use crate::backend::error::ConnectError;
use crate::backend::pooled::Backend;
use crate::fleet::positions::Fleet;
use crate::fleet::registry::Registry;
use crate::fleet::replays::Replays;
use crate::recover::resolve::Resolver;
use crate::stats::costs::Costs;
use crate::stats::digests::Digests;
use crate::stats::slow::SlowStatements;

/// The pause between connection attempts to a primary that is in the route table but does not answer.
const RETRY: Duration = Duration::from_millis(5);

/// The read/write listener.
pub struct Split {
    pub(super) connector: Connector,
    pub(super) routes: watch::Receiver<Route>,
    pub(super) hold: Arc<Hold>,
    pub(super) replays: Replays,
    pub(super) metrics: Arc<Metrics>,
    pub(super) clock: Clock,
    pub(super) fleet: Arc<Fleet>,
    pub(super) registry: Arc<Registry>,
    pub(super) resolver: Resolver,
    pub(super) digests: Digests,
    pub(super) costs: Costs,
    pub(super) slow: SlowStatements,
    /// Authenticates clients.
    pub front: HandshakeContext,
    /// The clients that send a PROXY header.
    pub(super) proxies: Proxies,
    /// The round-robin counter for replicas of equal cost.
    pub(super) turn: AtomicUsize,
    /// Cancelled when draining starts: no new sessions, and open ones end between transactions.
    pub(super) stopping: CancellationToken,
    /// Cancelled when all sessions must end.
    pub(super) stopped: CancellationToken,
}

impl Split {
    /// The current settings.
    pub(super) fn live(&self) -> Guard<Arc<Config>> {
        self.connector.config.load()
    }

    pub(super) fn name(&self) -> &str {
        self.connector.router_identity.router.as_str()
    }

    pub(super) fn next_turn(&self) -> usize {
        self.turn.fetch_add(1, Ordering::Relaxed)
    }

    /// Waits for a primary and connects to it, or returns its refusal of the login. An elected node is dialled before it opens.
    /// `problem` describes the last failed attempt. Cancel safe.
    pub(super) async fn connect_primary(
        &self,
        identity: &Identity,
        database: Option<&str>,
        problem: &mut Option<String>,
    ) -> Result<Backend, ServerError> {
        loop {
            *problem = None;
            let (server, epoch) = self.fleet.leader().await;
            let target = Target {
                server: &server,
                epoch,
                access: Access::Write,
                database,
            };
            match self.connector.connect(identity, target).await {
                Ok(backend) => return Ok(backend),
                Err(ConnectError::Refused(error)) => return Err(error),
                Err(error) => {
                    *problem = Some(format!(
                        "{} is the primary of epoch {epoch}, but {error}",
                        server.node()
                    ));
                }
            }
            sleep(RETRY).await;
        }
    }

    /// Explains why a session got no connection to a primary. An unreachable agent is the cause, whichever wait ended first.
    pub(super) fn why_no_primary(&self, problem: Option<String>) -> String {
        let (view, visitor) = (self.fleet.view(), &self.connector.router_identity);
        let (Some(node), epoch) = (view.primary.as_ref().map(|it| it.node()), view.epoch) else {
            return problem.unwrap_or_else(|| self.why_closed());
        };
        match (why_unreachable([&visitor.dials, &visitor.closed], node), problem) {
            (Some(why), _) => {
                format!("{node} is the primary of epoch {epoch}, but this router cannot connect to it at {why}")
            }
            (None, Some(problem)) => problem,
            (None, None) => format!(
                "{node} is the primary of epoch {epoch} as far as this router knows, but no connection to it became free or was accepted"
            ),
        }
    }

    /// Explains why the route table has no primary.
    pub(super) fn why_closed(&self) -> String {
        self.connector.router_identity.why_closed(&self.routes.borrow())
    }

    pub(super) fn why_hold_is_full(&self) -> String {
        format!("{} sessions wait already (`hold_max`)", self.hold.max())
    }
}
