//! The key `platform.addons.nfs`.

use quorate_output::Problem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::site::quorate_yaml::validation::{is_domain, require};

/// An existing NFS export that uid 999 can write to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Nfs {
    /// The server's IPv4 address, or a name that the nodes resolve.
    pub server: String,
    /// The exported directory.
    pub path: String,
    /// Mount options, such as `nfsvers=4.1`.
    #[serde(default)]
    pub mount_options: Vec<String>,
}

impl Nfs {
    pub(super) fn check(&self) -> Result<(), Problem> {
        let valid = is_domain(&self.server.to_ascii_lowercase());
        require(
            valid,
            &format!("addons.nfs.server is {:?}", self.server),
            "write a host name or IPv4 address, without the path",
        )?;
        require(
            self.path.starts_with('/'),
            &format!("addons.nfs.path is {:?}", self.path),
            "write an absolute path",
        )
    }
}
