//! The `tls` section of a component's configuration.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The certificate files of one process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TlsFiles {
    /// PEM of the root that signs every peer.
    pub ca: PathBuf,
    /// PEM of this process's certificate chain.
    pub cert: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
    /// PEM of the authority's revocation list, as `quorate pki revoke` writes it. The default is the file beside `ca`
    /// with the extension `.crl`, if it exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crl: Option<PathBuf>,
    /// Refuse peers whose certificate names no cluster. Enable it once all certificates name one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub require_cluster: bool,
}

impl TlsFiles {
    /// Uses these three files and the defaults.
    #[must_use]
    pub const fn new(ca: PathBuf, cert: PathBuf, key: PathBuf) -> Self {
        Self {
            ca,
            cert,
            key,
            crl: None,
            require_cluster: false,
        }
    }
}
