//! The description of one snapshot.

use std::collections::BTreeMap;
use std::fmt;

use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::StoredFile;
use crate::{Context as _, Error, Result};

/// What a snapshot contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A base backup of a MariaDB cluster.
    Mariadb,
    /// The RDB files of a Redis cluster.
    Redis,
    /// The buckets of a SeaweedFS cluster.
    Seaweedfs,
    /// Configuration files and secrets.
    Config,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Mariadb => "mariadb",
            Self::Redis => "redis",
            Self::Seaweedfs => "seaweedfs",
            Self::Config => "config",
        })
    }
}

/// One snapshot of one cluster. The manifest is written last and is not encrypted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Unique within the lineage.
    pub id: String,
    /// What it contains.
    pub kind: Kind,
    /// The name of the cluster.
    pub cluster: String,
    /// The point in time that it restores.
    pub time: UnixMillis,
    /// The job that took it.
    pub job: Option<String>,
    /// The node that it was read from.
    pub source: Option<String>,
    /// The version of that node's server.
    pub server_version: Option<String>,
    /// The last transaction in a MariaDB base backup.
    pub gtid: Option<Gtid>,
    /// Its files by name.
    pub files: BTreeMap<String, StoredFile>,
    /// Data specific to the engine.
    pub details: serde_json::Value,
}

impl Manifest {
    /// The file with this name.
    pub fn file(&self, name: &str) -> Result<&StoredFile> {
        self.files
            .get(name)
            .ok_or_else(|| Error::damaged(format!("backup {} has no file {name:?}. Use another backup", self.id)))
    }

    /// The space that its files take, without S3 objects, which snapshots share.
    pub fn stored_bytes(&self) -> u64 {
        self.files.values().map(|file| file.stored_bytes).sum()
    }

    /// The uncompressed size of its files.
    pub fn bytes(&self) -> u64 {
        self.files.values().map(|file| file.bytes).sum()
    }

    /// Sets the engine's data.
    pub fn set_details<T: Serialize>(&mut self, details: &T) -> Result<()> {
        self.details = serde_json::to_value(details).context("cannot encode the manifest")?;
        Ok(())
    }

    /// The engine's data.
    pub fn details<T: DeserializeOwned>(&self) -> Result<T> {
        T::deserialize(&self.details)
            .map_err(|error| Error::damaged(format!("the manifest of backup {} is invalid: {error}", self.id)))
    }
}
