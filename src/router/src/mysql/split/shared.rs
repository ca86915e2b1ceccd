//! What all sessions of the split listener share.

use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use quorate_api::clock::Clock;
use quorate_model::NodeId;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::backend::Backend;
use crate::Config;
use crate::core::connections::Connections;
use crate::core::hold::Hold;
use crate::core::metrics::Metrics;
use crate::core::route::Route;
use crate::mysql::auth::front::Front;
use crate::mysql::auth::proxy_protocol::Proxies;
use crate::mysql::door::Visitor;
use crate::mysql::fleet::key::PoolKey;
use crate::mysql::fleet::pool::Pool;
use crate::mysql::fleet::positions::Fleet;
use crate::mysql::fleet::registry::Registry;
use crate::mysql::fleet::replays::Replays;
use crate::mysql::fleet::rights::Grants;
use crate::mysql::recover::resolve::Resolver;
use crate::mysql::stats::costs::Costs;
use crate::mysql::stats::digests::Digests;
use crate::mysql::stats::slow::SlowStatements;

/// What all sessions share.
pub(crate) struct Split {
    pub(crate) visitor: Arc<Visitor>,
    pub(crate) routes: watch::Receiver<Route>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) hold: Arc<Hold>,
    pub(crate) replays: Replays,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) clock: Clock,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) pool: Arc<Pool<PoolKey, Backend>>,
    pub(crate) registry: Arc<Registry>,
    /// What accounts may do, as the primary last said.
    pub(crate) grants: Grants,
    pub(crate) resolver: Resolver,
    pub(crate) digests: Digests,
    pub(crate) costs: Costs,
    pub(crate) slow: SlowStatements,
    /// Replicas by the numbers that the statistics know them by.
    pub(crate) replicas: Mutex<Vec<NodeId>>,
    pub(crate) front: Arc<Front>,
    /// Who puts a PROXY header before everything else.
    pub(crate) proxies: Proxies,
    /// As of now; some of it may change while sessions live.
    pub(crate) config: Arc<ArcSwap<Config>>,
    /// Whose turn it is among equal replicas.
    pub(crate) turn: AtomicUsize,
    /// No new sessions, and the open ones end when they are between two transactions.
    pub(crate) stopping: CancellationToken,
    /// No sessions at all.
    pub(crate) stopped: CancellationToken,
}
