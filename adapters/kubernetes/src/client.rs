//! The connection to the API server.

use std::fmt;
use std::time::Duration;

use http::StatusCode;
use kube::{Client, Config};
use tokio::time::timeout;

use crate::error::KubernetesError;

/// Limit of one request. The API server is optional, so nobody waits long for it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The API server, as the service account of this pod.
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
        let client = Client::try_from(config).map_err(|error| refused("make a client", error))?;
        Ok(Self { client, namespace })
    }

    /// With the rights that `kubectl` has here. Connects with the first request.
    ///
    /// # Errors
    /// [`KubernetesError::NotConfigured`] if `kubectl` would not work either.
    pub async fn of_user(namespace: &str) -> Result<Self, KubernetesError> {
        let config = Config::infer().await;
        let config = config.map_err(|error| KubernetesError::NotConfigured(Box::new(error)))?;
        let client = Client::try_from(config).map_err(|error| refused("make a client", error))?;
        Ok(Self {
            client,
            namespace: namespace.to_owned(),
        })
    }

    /// The namespace that it works in.
    #[must_use]
    pub fn namespace(&self) -> &str {
        &self.namespace
    }
}

pub(crate) async fn within<T>(
    operation: &'static str,
    request: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, KubernetesError> {
    match timeout(REQUEST_TIMEOUT, request).await {
        Ok(answer) => answer.map_err(|error| refused(operation, error)),
        Err(_) => Err(KubernetesError::Timeout {
            operation,
            after: REQUEST_TIMEOUT,
        }),
    }
}

fn refused(operation: &'static str, source: kube::Error) -> KubernetesError {
    let is_away = match &source {
        kube::Error::Api(answer) => answer.code >= 500,
        kube::Error::HyperError(_) | kube::Error::Service(_) => true,
        _ => false,
    };
    let source = Box::new(source);
    if is_away {
        KubernetesError::Unreachable { operation, source }
    } else {
        KubernetesError::Refused { operation, source }
    }
}

/// Takes one HTTP status for success: what shall go is gone already, or what shall be made is there.
pub(crate) fn done_if<T>(status: StatusCode, answer: Result<T, KubernetesError>) -> Result<(), KubernetesError> {
    let is_it = |error: &kube::Error| matches!(error, kube::Error::Api(answer) if status == answer.code);
    match answer {
        Err(KubernetesError::Refused { source, .. }) if is_it(&source) => Ok(()),
        other => other.map(drop),
    }
}
