//! The client of the registry's REST API, for the command line and the syncer.

mod transfer;
mod transport;

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::valid_name;
use crate::manifest::Manifest;
use crate::rollout::{Orders, Report};
use crate::wire::{Accepted, Action, Change, Filter, Prune, Pruned, Status, VersionView};
use crate::{Error, ErrorCode, Result};

pub(crate) use transport::check_url;
use transport::{Request, Transport};

/// Short enough to reach another replica before the pod counts as lost.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// For requests that only read the database.
const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// A client of one registry. Except for [`Client::report`], it retries for a minute while the registry is unavailable.
#[derive(Debug, Clone)]
pub struct Client {
    transport: Arc<Transport>,
}

impl Client {
    /// A client for the replicas at `urls`. Without `ca_pem`, HTTPS uses the system's roots.
    ///
    /// # Errors
    /// If a URL, the token or the CA is malformed.
    pub fn new(urls: &[String], token: &str, ca_pem: Option<&[u8]>) -> Result<Self> {
        Ok(Self {
            transport: Arc::new(Transport::new(urls, token, ca_pem)?),
        })
    }

    /// The stored versions, by model and number.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn versions(&self, filter: &Filter) -> Result<Vec<VersionView>> {
        self.get(filtered("versions", filter)?).await
    }

    /// A version's files, whose paths are safe to create.
    ///
    /// # Errors
    /// If there is no such version, or the request fails.
    pub async fn manifest(&self, model: &str, version: u64) -> Result<Manifest> {
        valid_name("model", model)?;
        let manifest: Manifest = self.get(format!("models/{model}/versions/{version}")).await?;
        manifest.check().map_err(|problem| {
            Error::new(
                ErrorCode::Corrupt,
                format!("version {version} of `{model}` is invalid: {problem}"),
                "push it as a new version",
            )
        })?;
        Ok(manifest)
    }

    /// Deployments, pods and recent history.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn status(&self, filter: &Filter) -> Result<Status> {
        self.get(filtered("status", filter)?).await
    }

    /// Changes a deployment, at most once, without waiting for the pods.
    ///
    /// # Errors
    /// If the pool refuses the change, or the request fails.
    pub async fn change(&self, pool: &str, model: &str, action: Action) -> Result<Accepted> {
        let path = format!(
            "pools/{}/models/{}",
            valid_name("pool", pool)?,
            valid_name("model", model)?
        );
        let request_id = Some(format!("{:032x}", rand::random::<u128>()));
        self.post(path, &Change { action, request_id }).await
    }

    /// Sends a pod's report, trying each replica once, and returns its orders.
    ///
    /// # Errors
    /// If no replica accepts it.
    pub async fn report(&self, pool: &str, pod: &str, report: &Report) -> Result<Orders> {
        let path = format!("pools/{}/pods/{}", valid_name("pool", pool)?, valid_name("pod", pod)?);
        let mut request = Request::new(Method::PUT, path, serde_json::to_vec(report)?);
        request.timeout = REPORT_TIMEOUT;
        Ok(serde_json::from_slice(&self.transport.send_once(&request).await?)?)
    }

    /// Deletes old versions and unused chunks.
    ///
    /// # Errors
    /// If a request fails. Repeating the prune continues it.
    pub async fn prune(&self, request: &Prune) -> Result<Pruned> {
        let mut total = Pruned::default();
        loop {
            let part: Pruned = self.post("prune".to_owned(), request).await?;
            total.versions.extend(part.versions);
            total.bytes += part.bytes;
            total.orphans += part.orphans;
            if !part.more {
                return Ok(total);
            }
        }
    }

    async fn get<T: DeserializeOwned>(&self, path: String) -> Result<T> {
        let mut request = Request::new(Method::GET, path, Vec::new());
        request.timeout = READ_TIMEOUT;
        Ok(serde_json::from_slice(&self.transport.send(&request).await?)?)
    }

    async fn post<T: DeserializeOwned>(&self, path: String, body: &impl Serialize) -> Result<T> {
        let request = Request::new(Method::POST, path, serde_json::to_vec(body)?);
        Ok(serde_json::from_slice(&self.transport.send(&request).await?)?)
    }
}

fn filtered(path: &str, filter: &Filter) -> Result<String> {
    let mut pairs = Vec::new();
    for (kind, name) in [("model", &filter.model), ("pool", &filter.pool)] {
        if let Some(name) = name {
            pairs.push(format!("{kind}={}", valid_name(kind, name)?));
        }
    }
    Ok(format!("{path}?{}", pairs.join("&")))
}
