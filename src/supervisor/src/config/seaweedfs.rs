//! SeaweedFS in the configuration.

use std::path::PathBuf;

use quorate_seaweedfs::Tls;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::RepairConfig;

/// A SeaweedFS cluster whose volumes are kept complete.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SeaweedfsConfig {
    /// `host:port` of its masters; `host:port.grpcport` where the port for gRPC is not ten thousand above.
    pub masters: Vec<String>,
    /// Whether copies are made and put aside without being asked.
    #[serde(default)]
    pub repair: RepairConfig,
    /// How long a volume server may be away before its volumes are copied, in seconds. A restart should cost no copies.
    #[serde(default = "usual_grace_s")]
    pub grace_s: u32,
    /// Most that one copy takes, in MiB a second; 0: as fast as the disks are.
    #[serde(default)]
    pub rate_mib: u32,
    /// How fast all objects are read once a week to find corrupt ones, in MiB a second; 0: they are not.
    #[serde(default = "usual_scrub_mib", skip_serializing_if = "is_usual_scrub")]
    pub scrub_mib: u32,
    /// Mutual TLS for gRPC, where the servers have a `security.toml`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<SeaweedfsTls>,
}

/// Mutual TLS towards the servers of SeaweedFS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SeaweedfsTls {
    /// PEM of who signs the servers' certificates.
    pub ca: PathBuf,
    /// PEM of the certificate chain to show them.
    pub cert: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
    /// A name that the certificate of every server has. Unless set, each must have the host at which it is called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl From<SeaweedfsTls> for Tls {
    fn from(SeaweedfsTls { ca, cert, key, name }: SeaweedfsTls) -> Self {
        Self { ca, cert, key, name }
    }
}

impl SeaweedfsConfig {
    /// With these masters, and all else as usual.
    #[must_use]
    pub fn usual(masters: Vec<String>) -> Self {
        Self {
            masters,
            repair: RepairConfig::default(),
            grace_s: usual_grace_s(),
            rate_mib: 0,
            scrub_mib: usual_scrub_mib(),
            tls: None,
        }
    }
}

/// About 5 TB a week.
const fn usual_scrub_mib() -> u32 {
    8
}

/// Older versions do not know the setting.
const fn is_usual_scrub(rate: &u32) -> bool {
    *rate == usual_scrub_mib()
}

const fn usual_grace_s() -> u32 {
    60
}
