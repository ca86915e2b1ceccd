//! The state shared by all sessions of the read/write listener.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arc_swap::Guard;
use quorate_api::clock::Clock;
use quorate_router_core::Config;
use quorate_router_core::hold::HoldQueue;
use quorate_router_core::metrics::Metrics;
use quorate_router_core::route::{Access, Route, why_unreachable};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::auth::context::HandshakeContext;
use crate::auth::proxy_protocol::TrustedProxies;
use crate::auth::server_error::ServerError;
use crate::backend::connector::{Connector, SessionIdentity, Target};
use crate::backend::error::ConnectError;
use crate::backend::pooled::Backend;
use crate::fleet::positions::Fleet;
use crate::fleet::registry::Registry;
use crate::fleet::replays::Replays;
use crate::recover::resolve::Resolver;
use crate::stats::costs::DurationEstimates;
use crate::stats::digests::Digests;
use crate::stats::slow::SlowStatements;

/// The pause between connection attempts to a primary that is in the route table but does not answer.
const RETRY: Duration = Duration::from_millis(5);

/// The read/write listener.
pub struct ReadWriteListener {
    pub(crate) connector: Connector,
    pub(crate) routes: watch::Receiver<Route>,
    pub(crate) hold_queue: Arc<HoldQueue>,
    pub(crate) replays: Replays,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) clock: Clock,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) registry: Arc<Registry>,
    /// Looks up interrupted writes in the binlog.
    pub(crate) resolver: Resolver,
    pub(crate) digests: Digests,
    pub(crate) duration_estimates: DurationEstimates,
    pub(crate) slow_statements: SlowStatements,
    /// Authenticates clients.
    pub handshake: HandshakeContext,
    /// The clients that send a PROXY header.
    pub(crate) proxies: TrustedProxies,
    /// The round-robin counter for replicas of equal cost.
    pub(crate) round_robin: AtomicUsize,
    /// Cancelled when draining starts: no new sessions, and open ones end between transactions.
    pub(crate) draining: CancellationToken,
    /// Cancelled when all sessions must end.
    pub(crate) stopped: CancellationToken,
}

impl ReadWriteListener {
    /// The current settings.
    pub(crate) fn config(&self) -> Guard<Arc<Config>> {
        self.connector.config.load()
    }

    pub(crate) fn name(&self) -> &str {
        self.connector.router_identity.router.as_str()
    }

    pub(crate) fn next_round_robin(&self) -> usize {
        self.round_robin.fetch_add(1, Ordering::Relaxed)
    }

    /// Waits for a primary and connects to it, or returns its refusal of the login. An elected node is dialled before it opens.
    /// `problem` describes the last failed attempt. Cancel safe.
    pub(crate) async fn connect_primary(
        &self,
        identity: &SessionIdentity,
        database: Option<&str>,
        problem: &mut Option<String>,
    ) -> Result<Backend, ServerError> {
        loop {
            *problem = None;
            let (server, epoch) = self.fleet.wait_for_primary().await;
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
    pub(crate) fn why_no_primary(&self, problem: Option<String>) -> String {
        let (view, router_identity) = (self.fleet.view(), &self.connector.router_identity);
        let (Some(node), epoch) = (view.primary.as_ref().map(|it| it.node()), view.epoch) else {
            return problem.unwrap_or_else(|| self.why_no_open_primary());
        };
        match (
            why_unreachable([&router_identity.dial_failures, &router_identity.closed], node),
            problem,
        ) {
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
    pub(crate) fn why_no_open_primary(&self) -> String {
        self.connector.router_identity.why_closed(&self.routes.borrow())
    }

    pub(crate) fn why_hold_is_full(&self) -> String {
        format!("{} sessions wait already (`hold_max`)", self.hold_queue.max())
    }
}
