//! Why a call to the Kubernetes API failed.

use std::time::Duration;

use thiserror::Error;

/// Why a call to the Kubernetes API failed.
#[derive(Debug, Error)]
pub enum KubernetesError {
    /// Not in a pod, or its service account token is not mounted.
    #[error("no Kubernetes API can be reached from here: run in a pod with `automountServiceAccountToken: true`")]
    NotInCluster(#[source] kube::config::InClusterError),
    /// Neither `kubectl`'s configuration nor a pod's service account was found.
    #[error("there is no usable configuration of `kubectl`")]
    NotConfigured(#[source] Box<kube::config::InferConfigError>),
    /// The API server refused the request, or its response is invalid.
    #[error("the Kubernetes API refused to {operation}")]
    Refused {
        /// The failed operation.
        operation: &'static str,
        /// The response.
        #[source]
        source: Box<kube::Error>,
    },
    /// The API server or its store is down.
    #[error("the Kubernetes API cannot be reached to {operation}")]
    Unreachable {
        /// The failed operation.
        operation: &'static str,
        /// The transport or server error.
        #[source]
        source: Box<kube::Error>,
    },
    /// The API server did not answer.
    #[error("the Kubernetes API did not {operation} within {} s", after.as_secs())]
    Timeout {
        /// The failed operation.
        operation: &'static str,
        /// The time limit.
        after: Duration,
    },
    /// The token does not belong to a pod of this Kubernetes cluster.
    #[error("the service account token was rejected: {0}")]
    Token(String),
}

impl KubernetesError {
    /// Whether the API server was unavailable. A refusal is not an outage.
    #[must_use]
    pub const fn is_outage(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::Timeout { .. })
    }
}
