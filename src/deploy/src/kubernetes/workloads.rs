//! The Kubernetes objects of the model registry, the Triton pools, their route and their Ingress.
//!
//! The caller adds the router sidecars and the Secrets.

pub(super) mod pod;

use serde_json::Value;

pub(crate) use crate::site::quorate_yaml::layout::platform::{DATABASE_PASSWORD, OPERATOR_TOKEN, SYNCER_TOKEN};

/// Key of the S3 secret key in both Secrets.
pub(crate) const S3_KEY: &str = "s3";
/// Key of the response cache's password in Triton's Secret.
pub(crate) const CACHE_PASSWORD: &str = "cache";

/// What the workloads need to know about the data tier.
#[derive(Debug)]
pub(crate) struct Tier<'a> {
    /// The image with the `quorate` program.
    pub image: &'a str,
    /// The cluster's DNS domain.
    pub cluster_domain: &'a str,
    /// The sidecar's S3 port.
    pub s3_port: u16,
    /// The sidecar's port for the response cache, if the tier has one.
    pub cache_port: Option<u16>,
    /// The address of the status page.
    pub status_url: Option<String>,
    /// Where to send traces.
    pub otlp_endpoint: Option<String>,
}

/// A Deployment or DaemonSet, and the objects that belong to it.
#[derive(Debug)]
pub(crate) struct Workload {
    /// The Deployment or DaemonSet, without a sidecar.
    pub deployment: Value,
    /// Its ConfigMap, which pods read only at start.
    pub config: Option<Value>,
    /// Services and the like.
    pub others: Vec<Value>,
}
