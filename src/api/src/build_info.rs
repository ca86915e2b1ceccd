//! The version and commit of a running component.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The version and commit that a component was built from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BuildInfo {
    /// The release, for example `0.2.0`.
    pub version: String,
    /// The abbreviated git commit; none if the source tree did not record one.
    #[serde(default)]
    pub commit: Option<String>,
}

impl BuildInfo {
    /// This release at `commit`. Only the binary knows the commit, so that a new commit recompiles no library.
    #[must_use]
    pub fn new(commit: Option<&str>) -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: commit.map(str::to_owned),
        }
    }
}

impl fmt::Display for BuildInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let commit = self.commit.as_deref().unwrap_or("unknown commit");
        write!(f, "{} ({commit})", self.version)
    }
}
