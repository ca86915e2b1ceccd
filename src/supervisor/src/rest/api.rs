//! The state that all handlers share.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use metrics_exporter_prometheus::PrometheusHandle;
use quorate_api::clock::Clock;
use quorate_api::rest::ErrorCode;
use quorate_model::mariadb::State;
use quorate_model::{ClusterId, Moment};
use quorate_raft::Node;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::error::ApiError;
use super::history::History;
use super::keys::TokenStore;
use crate::backup::BackupController;
use crate::certificates::Certificates;
use crate::components::Components;
use crate::config::{Config, PeerConfig};
use crate::engines::Engines;
use crate::group::Group;
use crate::kubernetes::Signer;
use crate::mariadb::controllers::{ClusterControllers, Directory, EncodedRouteTable};
use crate::mariadb::core::Input;
use crate::mariadb::machine::{Denied, Done, Machine, Request};
use crate::metric;
use crate::notify::Channel;
use crate::runner::Handle;
use crate::tier::TierRequest;

/// How long a request waits for its change to be committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Streams that may be open at once.
pub(super) const STREAMS_MAX: usize = 128;

/// The state that all handlers share.
#[derive(Debug)]
pub(crate) struct Api {
    pub(super) me: String,
    pub(super) clusters: Arc<ArcSwap<Directory>>,
    pub(super) engines: Arc<Engines>,
    pub(super) tier_id: String,
    pub(super) history: History,
    pub(super) channels: Vec<Channel>,
    pub(super) peers: Vec<PeerConfig>,
    pub(super) token_store: Arc<TokenStore>,
    pub(super) certificates: Arc<Certificates>,
    pub(super) components: Arc<Components>,
    pub(super) node: Node,
    pub(super) core: mpsc::Sender<Input>,
    pub(super) metrics: Option<PrometheusHandle>,
    pub(super) signer: Option<Signer>,
    pub(super) token_reviews: Semaphore,
    pub(super) streams: Arc<Semaphore>,
    pub(super) stop: CancellationToken,
}

impl Api {
    pub(crate) fn new(
        config: &Config,
        (token_store, certificates, components): (Arc<TokenStore>, Arc<Certificates>, Arc<Components>),
        node: Node,
        core: mpsc::Sender<Input>,
        controllers: &ClusterControllers,
        signer: Option<Signer>,
        stop: CancellationToken,
    ) -> Self {
        Self {
            me: config.id.clone(),
            clusters: controllers.directory(),
            engines: controllers.engines().clone(),
            tier_id: config.tier_id().to_owned(),
            history: History::default(),
            channels: config.notify.iter().flat_map(Channel::all).collect(),
            peers: config.peers.clone(),
            token_store,
            certificates,
            components,
            node,
            core,
            metrics: metric::install(),
            signer,
            token_reviews: Semaphore::new(TOKEN_REVIEWS_MAX),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            stop,
        }
    }

    /// Runs a closure on a MariaDB cluster's state machine, on the thread of the main event loop (`Core`).
    pub(super) async fn inspect<T: Send + 'static>(
        &self,
        cluster: ClusterId,
        inspect: impl FnOnce(&mut Machine, Moment) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let gone = ApiError::unknown("cluster", cluster.as_str());
        let seen = self.inspect_all(move |controllers, now| {
            let controller = controllers.get_mut(&cluster)?;
            Some(inspect(&mut controller.machine, now))
        });
        seen.await?.ok_or(gone)
    }

    /// Runs a closure on the state machines of all MariaDB clusters and the tier, on the thread of the main event loop.
    pub(super) async fn inspect_all<T: Send + 'static>(
        &self,
        inspect: impl FnOnce(&mut ClusterControllers, Moment) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let (answer, answered) = oneshot::channel();
        // The send fails only if the caller has gone, and then no reply is needed.
        let inspect =
            Box::new(move |controllers: &mut ClusterControllers, now| drop(answer.send(inspect(controllers, now))));
        self.core
            .send(Input::Inspect(inspect))
            .await
            .map_err(|_| ApiError::stopping())?;
        answered.await.map_err(|_| ApiError::stopping())
    }

    /// Requests a change from a MariaDB cluster's state machine.
    pub(super) async fn request_change(
        &self,
        cluster: ClusterId,
        by: String,
        request: Request,
    ) -> Result<Done, ApiError> {
        self.request_from_core(|answer| Input::Request {
            cluster,
            by,
            request,
            answer,
        })
        .await
    }

    /// Requests a change that belongs to no running cluster.
    pub(super) async fn request_tier_change(&self, by: String, request: TierRequest) -> Result<Done, ApiError> {
        self.request_from_core(|answer| Input::RequestTier { by, request, answer })
            .await
    }

    async fn request_from_core(
        &self,
        input: impl FnOnce(oneshot::Sender<Result<Done, Denied>>) -> Input,
    ) -> Result<Done, ApiError> {
        let (answer, answered) = oneshot::channel();
        self.core.send(input(answer)).await.map_err(|_| ApiError::stopping())?;
        self.outcome(async { answered.await.unwrap_or(Err(Denied::LeadershipLost)) })
            .await
    }

    /// Waits for the result of a submitted change.
    pub(super) async fn outcome<T>(&self, result: impl Future<Output = Result<T, Denied>>) -> Result<T, ApiError> {
        let result = timeout(COMMIT_TIMEOUT, result).await.map_err(|_| {
            ApiError::new(
                ErrorCode::Uncertain,
                format!("the change was not committed within {COMMIT_TIMEOUT:?}, but it may still be"),
                "check `quorate events` before you repeat it",
            )
        })?;
        result.map_err(|denied| self.refusal(denied))
    }

    /// The error response for a request that an engine or the tier has denied.
    pub(super) fn refusal(&self, denied: Denied) -> ApiError {
        ApiError::denied(denied, self.leader())
    }

    /// The handle of the backup controller.
    pub(super) fn backups(&self) -> Result<&Handle<BackupController>, ApiError> {
        self.engines.backup.as_ref().ok_or_else(|| {
            let hint =
                "add `backup: {}` to the supervisors' configuration and start a backup worker; see docs/backup.md";
            ApiError::new(ErrorCode::Unknown, "backups are not configured", hint)
        })
    }

    /// The name and base URL of the leader, if it is another supervisor.
    pub(super) fn leader(&self) -> Option<(String, String)> {
        self.node
            .leader()
            .map(|(_, member)| (member.name, member.api_addr))
            .filter(|(name, _)| *name != self.me)
    }

    pub(super) fn require_leader(&self) -> Result<(), ApiError> {
        let leadership = *self.node.leadership().borrow();
        if leadership.role == quorate_raft::Role::Leader {
            return Ok(());
        }
        Err(ApiError::not_leader(self.leader()))
    }

    /// Fails only if another supervisor is known to lead. Without a leader, the local view is the best available.
    pub(super) fn reject_if_follower(&self) -> Result<(), ApiError> {
        match self.leader() {
            Some(leader) => Err(ApiError::not_leader(Some(leader))),
            None => Ok(()),
        }
    }

    /// The cluster's route table, as sent to its routers.
    pub(super) fn routes(&self, cluster: &ClusterId) -> Result<watch::Receiver<Option<EncodedRouteTable>>, ApiError> {
        let clusters = self.clusters.load();
        let listed = clusters.get(cluster);
        let listed = listed.ok_or_else(|| ApiError::unknown("cluster", cluster.as_str()))?;
        Ok(listed.routes.clone())
    }

    /// The cluster's replicated state; the default state if the cluster is not declared yet.
    pub(super) fn state(&self, cluster: &ClusterId) -> Arc<State> {
        self.node.state().mariadb(cluster).cloned().unwrap_or_default()
    }

    /// The time on which most hosts agree, in milliseconds since 1970.
    pub(super) fn agreed_time(&self) -> u64 {
        let clocks = &self.engines.clocks;
        clocks.agreed_time(&self.components, Clock.now(), Clock.unix()).0
    }

    /// The group of supervisors as Raft knows it.
    pub(super) fn group(&self) -> Group {
        Group::read(&self.me, &self.peers, &self.node)
    }
}

/// The limit on concurrent requests to the Kubernetes API, so that a thousand pods that start together do not flood it.
pub(super) const TOKEN_REVIEWS_MAX: usize = 16;
