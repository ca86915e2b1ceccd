//! The `platform` section of `quorate.yaml`.

mod addons;
mod check;
mod monitoring;
mod pool;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::addons::{Addons, CoreDns, FluentBit, MetalLb, MetricsServer, Nfs, Nvidia};
pub(crate) use self::monitoring::{JAEGER, MonitoringSettings, OTLP_PORT, TracingSettings};
pub(crate) use self::pool::{NVIDIA, ResponseCache, TritonPool};
use super::placement::Placement;

/// The inference platform: Triton, the model registry and optional components.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Platform {
    /// The namespace of Triton and the registry. It must differ from the tier's.
    pub namespace: String,
    /// The MariaDB cluster to use; required if the tier has several.
    pub database: Option<String>,
    /// The SeaweedFS cluster that stores the models; required if the tier has several.
    pub seaweedfs: Option<String>,
    /// The model registry. It is installed unless every pool has a `repository`.
    pub registry: RegistrySettings,
    /// Triton Deployments by pool name.
    pub pools: BTreeMap<String, TritonPool>,
    /// The pool behind the Service `triton` and the Ingress; required if there are several.
    pub active: Option<String>,
    /// Whether the Service `triton` leads to a router on the client's node, which fails over between the pods. Unless set, it is on for a
    /// new platform, and else what `quorate.lock` records.
    pub route: Option<bool>,
    /// Whether the registry and Triton get S3 accounts for their own buckets, instead of `app`. Unless set, it is on for a new platform,
    /// and else what `quorate.lock` records.
    pub own_s3_accounts: Option<bool>,
    /// An Ingress for Triton's inference paths; none unless set.
    pub ingress: Option<IngressSettings>,
    /// Cluster add-ons.
    pub addons: Addons,
    /// Prometheus, Alertmanager and Grafana; none unless set.
    pub monitoring: Option<MonitoringSettings>,
    /// OTLP traces; none unless set.
    pub tracing: Option<TracingSettings>,
}

/// The model registry's Deployment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RegistrySettings {
    /// Number of pods.
    pub replicas: u16,
    /// The bucket for model files. Changing it does not move them.
    pub bucket: String,
    /// Node selector, tolerations and resources.
    pub pod: Placement,
}

/// The Ingress `triton`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct IngressSettings {
    /// The ingress class; the cluster's default unless set.
    pub class: Option<String>,
    /// The host name; any unless set.
    pub host: Option<String>,
    /// Your TLS Secret in the platform's namespace; needs `host`.
    pub tls_secret: Option<String>,
    /// Exposes only these models, by exact paths. Otherwise a regular expression matches all models, which needs NGINX or Traefik.
    pub models: Vec<String>,
    /// Also exposes the inference, health and metadata methods of gRPC.
    pub grpc: bool,
    /// Further annotations, for example for authentication.
    pub annotations: BTreeMap<String, String>,
}

impl Default for Platform {
    fn default() -> Self {
        Self {
            namespace: "ai-platform".to_owned(),
            database: None,
            seaweedfs: None,
            registry: RegistrySettings::default(),
            pools: BTreeMap::from([("default".to_owned(), TritonPool::default())]),
            active: None,
            route: None,
            own_s3_accounts: None,
            ingress: None,
            addons: Addons::default(),
            monitoring: None,
            tracing: None,
        }
    }
}

impl Default for RegistrySettings {
    fn default() -> Self {
        Self {
            replicas: 2,
            bucket: "model-registry".to_owned(),
            pod: Placement::default(),
        }
    }
}

impl Platform {
    /// Whether any pool gets its models from the registry.
    #[must_use]
    pub(crate) fn has_registry(&self) -> bool {
        self.pools.values().any(|pool| pool.repository.is_none())
    }

    pub(crate) fn has_route(&self) -> bool {
        self.route == Some(true) && !self.pools.is_empty()
    }

    pub(crate) fn has_own_s3_accounts(&self) -> bool {
        self.own_s3_accounts == Some(true)
    }

    /// The access key of the registry or of Triton.
    pub(crate) fn s3_account(&self, own: &'static str) -> &'static str {
        if self.has_own_s3_accounts() { own } else { "app" }
    }

    /// The pool that receives the traffic of the Service `triton`.
    #[must_use]
    pub(crate) fn active_pool(&self) -> Option<&str> {
        let only = self.pools.keys().next().filter(|_| self.pools.len() == 1);
        self.active.as_ref().or(only).map(String::as_str)
    }

    /// The third-party images of all enabled components.
    #[must_use]
    pub(crate) fn images(&self) -> Vec<&str> {
        let mut images = self.addons.images();
        images.extend(self.pools.values().map(|pool| pool.image.as_str()));
        images.extend(self.monitoring.iter().flat_map(MonitoringSettings::images));
        images.extend(self.tracing.iter().flat_map(TracingSettings::images));
        images
    }
}
