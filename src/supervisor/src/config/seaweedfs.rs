//! The configuration of a supervised SeaweedFS cluster.

use std::path::PathBuf;

use quorate_model::seaweedfs::Spec;
use quorate_seaweedfs::Tls;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::RepairConfig;

/// A supervised SeaweedFS cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SeaweedfsConfig {
    /// `host:port` of its masters; `host:port.grpcport` if the gRPC port is not the HTTP port plus 10,000.
    pub masters: Vec<String>,
    /// Whether repairs run automatically, or only on `quorate storage repair`.
    #[serde(default)]
    pub repair: RepairConfig,
    /// How long a volume server may be down before its volumes are copied, in seconds.
    #[serde(default = "default_grace_s")]
    pub grace_s: u32,
    /// MiB/s per copy; 0: no limit.
    #[serde(default)]
    pub rate_mib: u32,
    /// MiB/s of the weekly scrub; 0: off.
    #[serde(default = "default_scrub_mib", skip_serializing_if = "is_default_scrub")]
    pub scrub_mib: u32,
    /// Keeps buckets without their own policy writable with two copies while a volume server is down.
    /// `quorate storage policy --default` overrides this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub default_policy: bool,
    /// The `-minFreeSpacePercent` of volume servers that have no linked agent. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "percent")]
    #[schemars(range(max = 100))]
    pub min_free_percent: Option<u8>,
    /// Mutual TLS for gRPC, where the servers have a `security.toml`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<SeaweedfsTls>,
}

/// Mutual TLS towards the servers of SeaweedFS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SeaweedfsTls {
    /// PEM of the CA that signs the servers' certificates.
    pub ca: PathBuf,
    /// PEM of the client certificate chain.
    pub cert: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
    /// A name that every server's certificate contains. If unset, each certificate must contain the host at which its
    /// server is called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl From<SeaweedfsTls> for Tls {
    fn from(SeaweedfsTls { ca, cert, key, name }: SeaweedfsTls) -> Self {
        Self { ca, cert, key, name }
    }
}

impl SeaweedfsConfig {
    /// A configuration with these masters and default settings.
    #[must_use]
    pub fn with_masters(masters: Vec<String>) -> Self {
        Self {
            masters,
            repair: RepairConfig::default(),
            grace_s: default_grace_s(),
            rate_mib: 0,
            scrub_mib: default_scrub_mib(),
            default_policy: false,
            min_free_percent: None,
            tls: None,
        }
    }

    /// The settings on which the supervisors must agree.
    #[must_use]
    pub fn spec(&self) -> Spec {
        Spec {
            manual: self.repair == RepairConfig::Manual,
            grace_s: self.grace_s,
            rate_mib: self.rate_mib,
            scrub_mib: self.scrub_mib,
            default_policy: self.default_policy,
            min_free_percent: self.min_free_percent.unwrap_or(1),
        }
    }
}

fn percent<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<u8>, D::Error> {
    match Option::<u8>::deserialize(from)? {
        Some(percent @ 101..) => Err(serde::de::Error::custom(format!(
            "{percent} is not a percentage from 0 to 100"
        ))),
        percent => Ok(percent),
    }
}

/// About 5 TB a week.
const fn default_scrub_mib() -> u32 {
    8
}

/// The default is not serialised, because older versions do not know the setting.
const fn is_default_scrub(rate: &u32) -> bool {
    *rate == default_scrub_mib()
}

const fn default_grace_s() -> u32 {
    60
}
