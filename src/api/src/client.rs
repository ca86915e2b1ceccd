//! A REST API client that knows all supervisors.
//!
//! The first available supervisor serves a read. A request that needs the leader follows `not_leader` replies and waits
//! for an election to finish. A mutating request is resent only if it certainly did not arrive, or if it has an
//! idempotency key.

use std::fmt;
use std::time::Duration;

use quorate_dns::Freshness;
use reqwest::Method;

use crate::rest::{
    ActionReply, AvailabilityView, DoctorView, EpochList, EpochView, EventPage, ExplainView, PauseRequest, RaftView,
    ReasonRequest, RebuildRequest, RemoveSupervisorRequest, RouteView, RouterCertificate, RouterCertificateRequest,
    SwitchoverRequest, TransferRequest,
};

mod call;
mod error;
mod operation;
mod status;
mod stream;

pub use error::ClientError;
pub use stream::EventStream;

/// The connection timeout. It is short because supervisors are nearby and another one can be tried.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);

/// A client of the supervisors of one deployment.
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    base_urls: Vec<String>,
    token: String,
    cluster: Option<String>,
    /// The idempotency key of its requests.
    key: Option<String>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("bases", &self.base_urls)
            .finish_non_exhaustive()
    }
}

impl Client {
    /// A client for supervisors at `base_urls` (for example `https://127.0.0.1:7001`), whose certificates the roots in `ca_pem` signed.
    ///
    /// # Errors
    /// If there is no base URL or the roots are unusable.
    pub fn new(base_urls: Vec<String>, token: impl Into<String>, ca_pem: &[u8]) -> Result<Self, ClientError> {
        if base_urls.is_empty() {
            return Err(ClientError::NoSupervisor);
        }
        let tls = error::tls(ca_pem)?;
        let http = reqwest::Client::builder()
            .tls_backend_preconfigured(tls)
            .dns_resolver(Freshness::CURRENT)
            .connect_timeout(CONNECT_TIMEOUT)
            .build()
            .map_err(ClientError::Setup)?;
        let base_urls = base_urls
            .into_iter()
            .map(|base| base.trim_end_matches('/').to_owned())
            .collect();
        Ok(Self {
            http,
            base_urls,
            token: token.into(),
            cluster: None,
            key: None,
        })
    }

    /// Scopes all requests of this client to one cluster.
    #[must_use]
    pub fn with_cluster(mut self, name: String) -> Self {
        self.cluster = Some(name);
        self
    }

    /// The recent epochs, with their evidence.
    ///
    /// # Errors
    /// If no supervisor answers.
    pub async fn epochs(&self) -> Result<EpochList, ClientError> {
        self.read(&self.path("/v1/epochs", &[])).await
    }

    /// One epoch.
    ///
    /// # Errors
    /// If no supervisor answers, or the epoch is not known.
    pub async fn epoch(&self, epoch: u64) -> Result<EpochView, ClientError> {
        self.read(&self.path(&format!("/v1/epochs/{epoch}"), &[])).await
    }

    /// The leader's plan, and the actions that it is deferring.
    ///
    /// # Errors
    /// If there is no leader.
    pub async fn explain(&self) -> Result<ExplainView, ClientError> {
        self.read(&self.path("/v1/explain", &[])).await
    }

    /// The findings of the cluster and its nodes.
    ///
    /// # Errors
    /// If there is no leader.
    pub async fn doctor(&self) -> Result<DoctorView, ClientError> {
        self.read(&self.path("/v1/doctor", &[])).await
    }

    /// The availability in a month, `YYYY-MM`, or else in the current one.
    ///
    /// # Errors
    /// If no supervisor answers, or the month is invalid.
    pub async fn availability(&self, month: Option<&str>) -> Result<AvailabilityView, ClientError> {
        let query = month.map(|month| format!("?month={}", escape(month)));
        self.read(&format!("/v1/availability{}", query.unwrap_or_default()))
            .await
    }

    /// The committed decisions after a log index, or the newest ones.
    ///
    /// # Errors
    /// If no supervisor answers.
    pub async fn events(&self, after: Option<u64>, limit: Option<u16>) -> Result<EventPage, ClientError> {
        let query = [("after", after), ("limit", limit.map(u64::from))];
        self.read(&self.path("/v1/events", &query)).await
    }

    /// Streams the committed decisions after a log index, or from the present.
    ///
    /// # Errors
    /// If no supervisor answers.
    pub async fn watch_events(&self, after: Option<u64>) -> Result<EventStream, ClientError> {
        let path = self.path("/v1/events/stream", &[("after", after)]);
        let mut tried = Vec::new();
        for base in &self.base_urls {
            let request = self.http.get(format!("{base}{path}")).bearer_auth(&self.token);
            match request.send().await {
                Ok(answer) if answer.status().is_success() => return Ok(EventStream::new(answer)),
                Ok(answer) => return Err(error::refused(answer).await),
                Err(error) => tried.push((base.clone(), error::root_cause(&error))),
            }
        }
        Err(ClientError::Unreachable { tried })
    }

    /// The Raft group.
    ///
    /// # Errors
    /// If no supervisor answers.
    pub async fn raft(&self) -> Result<RaftView, ClientError> {
        self.read("/v1/raft").await
    }

    /// The route table that routers follow.
    ///
    /// # Errors
    /// If there is no leader.
    pub async fn routes(&self) -> Result<RouteView, ClientError> {
        self.read(&self.path("/v1/routes", &[])).await
    }

    /// Requests a switchover. It has begun when this returns, and is complete when the epoch in the reply is open.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn switchover(&self, request: &SwitchoverRequest) -> Result<ActionReply, ClientError> {
        let request = SwitchoverRequest {
            cluster: self.cluster_or_default(&request.cluster),
            ..request.clone()
        };
        self.call(&Method::POST, "/v1/switchover", Some(&request)).await
    }

    /// Requests or cancels the rebuild of a node. The decision is committed when this returns; the status shows the
    /// progress.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn rebuild(&self, request: &RebuildRequest) -> Result<ActionReply, ClientError> {
        let request = RebuildRequest {
            cluster: self.cluster_or_default(&request.cluster),
            ..request.clone()
        };
        self.call(&Method::POST, "/v1/rebuild", Some(&request)).await
    }

    /// Pauses automatic action.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn pause(&self, request: &PauseRequest) -> Result<ActionReply, ClientError> {
        let request = PauseRequest {
            cluster: self.cluster_or_default(&request.cluster),
            ..request.clone()
        };
        self.call(&Method::POST, "/v1/pause", Some(&request)).await
    }

    /// Resumes automatic action.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn resume(&self, request: &ReasonRequest) -> Result<ActionReply, ClientError> {
        self.call(&Method::POST, "/v1/resume", Some(&self.reason(request)))
            .await
    }

    /// Hands Raft leadership over.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn transfer(&self, request: &TransferRequest) -> Result<ActionReply, ClientError> {
        self.call(&Method::POST, "/v1/raft/transfer", Some(request)).await
    }

    /// Removes a stopped supervisor that is no longer configured from the Raft group.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn remove_supervisor(&self, request: &RemoveSupervisorRequest) -> Result<ActionReply, ClientError> {
        self.call(&Method::POST, "/v1/raft/remove", Some(request)).await
    }

    /// Permanently removes a cluster from supervision. Its agents must have been stopped.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn remove_cluster(&self, request: &ReasonRequest) -> Result<ActionReply, ClientError> {
        self.call(&Method::POST, "/v1/remove", Some(&self.reason(request)))
            .await
    }

    /// Requests a certificate for a router in a pod. This client's token must be that of the pod's service account.
    ///
    /// # Errors
    /// If it is refused or no supervisor answers.
    pub async fn router_certificate(
        &self,
        request: &RouterCertificateRequest,
    ) -> Result<RouterCertificate, ClientError> {
        self.call(&Method::POST, "/v1/router-certificates", Some(request)).await
    }

    fn reason(&self, request: &ReasonRequest) -> ReasonRequest {
        ReasonRequest {
            cluster: self.cluster_or_default(&request.cluster),
            ..request.clone()
        }
    }

    /// The cluster that a request names, or this client's.
    fn cluster_or_default(&self, named: &Option<String>) -> Option<String> {
        named.clone().or_else(|| self.cluster.clone())
    }

    /// Appends the query parameters that are set, and this client's cluster.
    fn path(&self, path: &str, query: &[(&str, Option<u64>)]) -> String {
        let numbers = query
            .iter()
            .filter_map(|(name, value)| Some((*name, (*value)?.to_string())));
        let cluster = self.cluster.iter().map(|name| ("cluster", escape(name)));
        let given: Vec<String> = numbers
            .chain(cluster)
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        if given.is_empty() {
            path.to_owned()
        } else {
            format!("{path}?{}", given.join("&"))
        }
    }
}

/// Percent-encodes a query value.
fn escape(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    let bytes = text.bytes();
    bytes
        .map(|byte| {
            if plain(byte) {
                char::from(byte).to_string()
            } else {
                format!("%{byte:02X}")
            }
        })
        .collect()
}
