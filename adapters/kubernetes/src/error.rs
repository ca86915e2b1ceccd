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
    /// The API server refused the request, or its answer makes no sense.
    #[error("the Kubernetes API refused to {operation}")]
    Refused {
        /// What was asked.
        operation: &'static str,
        /// The answer.
        #[source]
        source: Box<kube::Error>,
    },
    /// The API server is down, or its store is.
    #[error("the Kubernetes API cannot be reached to {operation}")]
    Unreachable {
        /// What was asked.
        operation: &'static str,
        /// What happened instead.
        #[source]
        source: Box<kube::Error>,
    },
    /// The API server did not answer.
    #[error("the Kubernetes API did not {operation} within {} s", after.as_secs())]
    Timeout {
        /// What was asked.
        operation: &'static str,
        /// The time limit.
        after: Duration,
    },
    /// The token is not one of a pod that runs here.
    #[error("the service account token was rejected: {0}")]
    Token(String),
}

impl KubernetesError {
    /// Whether the API server gave no verdict. One that says no is not away.
    #[must_use]
    pub const fn is_outage(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::Timeout { .. })
    }
}
