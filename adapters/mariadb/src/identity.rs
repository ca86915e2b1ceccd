//! The identity file, which records the owner of a data directory and is written last when the directory is created.
//!
//! A directory without this file, or with another node's, is never used.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use quorate_model::{ClusterId, Incarnation, NodeId};
use serde::{Deserialize, Serialize};

/// The file's name inside the data directory.
pub const IDENTITY_FILE: &str = "quorate-identity.json";

/// The owner of a data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The cluster's name.
    pub cluster: ClusterId,
    /// The node's id within the cluster.
    pub node: NodeId,
    /// Generated whenever the directory is created or rebuilt.
    pub incarnation: Incarnation,
    /// The server id that belongs to this incarnation. It is never reused: a restored server that kept its old id
    /// would silently skip its own earlier transactions.
    pub server_id: u32,
}

/// The identity file is unreadable or names another node.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The file cannot be read or written.
    #[error("cannot access {}", path.display())]
    Access {
        /// The identity file.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// The file cannot be parsed.
    #[error("{} is damaged; restore it, or move the data directory away and let the node be rebuilt", path.display())]
    Damaged {
        /// The identity file.
        path: PathBuf,
        /// The parse error.
        #[source]
        source: serde_json::Error,
    },
    /// The directory belongs to another node or cluster.
    #[error(
        "{} belongs to node `{}` of cluster `{}`, not to node `{node}` of cluster `{cluster}`; \
         point this agent at its own directory",
        path.display(), found.node, found.cluster
    )]
    Foreign {
        /// The data directory.
        path: PathBuf,
        /// The recorded owner.
        found: Box<Identity>,
        /// The expected cluster.
        cluster: ClusterId,
        /// The expected node.
        node: NodeId,
    },
}

impl Identity {
    /// Reads the identity file of a data directory. `None` if there is none.
    ///
    /// # Errors
    /// If the file exists but cannot be read or parsed.
    pub fn read(datadir: &Path) -> Result<Option<Self>, IdentityError> {
        let path = datadir.join(IDENTITY_FILE);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(IdentityError::Access { path, source }),
        };
        serde_json::from_slice(&text)
            .map(Some)
            .map_err(|source| IdentityError::Damaged { path, source })
    }

    /// Writes and syncs the identity file.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, datadir: &Path) -> Result<(), IdentityError> {
        let path = datadir.join(IDENTITY_FILE);
        let failed = |source| IdentityError::Access {
            path: path.clone(),
            source,
        };
        let text = serde_json::to_vec_pretty(self).map_err(|error| failed(error.into()))?;
        quorate_fs::replace(&path, &text, quorate_fs::Options::mode(0o644)).map_err(failed)
    }

    /// Refuses a directory of another node or cluster.
    ///
    /// # Errors
    /// [`IdentityError::Foreign`], naming the owner.
    pub fn require(&self, datadir: &Path, cluster: &ClusterId, node: &NodeId) -> Result<(), IdentityError> {
        if self.cluster == *cluster && self.node == *node {
            return Ok(());
        }
        Err(IdentityError::Foreign {
            path: datadir.to_owned(),
            found: Box::new(self.clone()),
            cluster: cluster.clone(),
            node: node.clone(),
        })
    }
}
