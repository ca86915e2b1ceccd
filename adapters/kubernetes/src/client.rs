//! The connection to the API server.

use std::fmt;
use std::time::Duration;

use http::StatusCode;
use kube::{Client, Config};
use tokio::time::timeout;

use crate::error::KubernetesError;

/// The timeout of one request. It is short because Quorate works without the API server.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A client of the API server, for one namespace.
#[derive(Clone)]
pub struct Kubernetes {
    pub(crate) client: Client,
    pub(crate) namespace: String,
}

impl fmt::Debug for Kubernetes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Kubernetes")
            .field("namespace", &self.namespace)
            .finish_non_exhaustive()
    }
}

impl Kubernetes {
    /// Reads the service account that is mounted into every pod. Connects with the first request.
    ///
    /// # Errors
    /// [`KubernetesError::NotInCluster`] outside a pod.
    pub fn in_cluster() -> Result<Self, KubernetesError> {
        let config = Config::incluster().map_err(KubernetesError::NotInCluster)?;
        let namespace = config.default_namespace.clone();
        let client = Client::try_from(config).map_err(|error| classify_error("make a client", error))?;
        Ok(Self { client, namespace })
    }

    /// Uses the same configuration and credentials as `kubectl`. Connects with the first request.
    ///
    /// # Errors
    /// [`KubernetesError::NotConfigured`] if `kubectl` would not work either.
    pub async fn from_kubeconfig(namespace: &str) -> Result<Self, KubernetesError> {
        let config = Config::infer().await;
        let config = config.map_err(|error| KubernetesError::NotConfigured(Box::new(error)))?;
        let client = Client::try_from(config).map_err(|error| classify_error("make a client", error))?;
        Ok(Self {
            client,
            namespace: namespace.to_owned(),
        })
    }

    /// The namespace of this client.
    #[must_use]
    pub fn namespace(&self) -> &str {
        &self.namespace
    }
}

/// Runs a request with `REQUEST_TIMEOUT`.
pub(crate) async fn with_timeout<T>(
    operation: &'static str,
    request: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, KubernetesError> {
    match timeout(REQUEST_TIMEOUT, request).await {
        Ok(answer) => answer.map_err(|error| classify_error(operation, error)),
        Err(_) => Err(KubernetesError::Timeout {
            operation,
            after: REQUEST_TIMEOUT,
        }),
    }
}

/// Distinguishes an outage (a transport error or status 5xx) from a refusal.
fn classify_error(operation: &'static str, source: kube::Error) -> KubernetesError {
    let is_outage = match &source {
        kube::Error::Api(answer) => answer.code >= 500,
        kube::Error::HyperError(_) | kube::Error::Service(_) => true,
        _ => false,
    };
    let source = Box::new(source);
    if is_outage {
        KubernetesError::Unreachable { operation, source }
    } else {
        KubernetesError::Refused { operation, source }
    }
}

/// Treats one HTTP status as success: 404 for an object that is already deleted, or 409 for one that already exists.
pub(crate) fn ignore_status<T>(status: StatusCode, answer: Result<T, KubernetesError>) -> Result<(), KubernetesError> {
    let has_status = |error: &kube::Error| matches!(error, kube::Error::Api(answer) if status == answer.code);
    match answer {
        Err(KubernetesError::Refused { source, .. }) if has_status(&source) => Ok(()),
        other => other.map(drop),
    }
}
