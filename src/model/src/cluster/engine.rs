//! What an engine contributes to a record.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Record, RecordChange, Shared};
use crate::{Change, ClusterId, Refusal, Tier, UnixMillis};

/// The supported engines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EngineKind {
    /// A MariaDB primary and its replicas.
    Mariadb,
    /// Redis Cluster.
    Redis,
    /// SeaweedFS.
    Seaweedfs,
    /// The tier's backups, which have one record.
    Backup,
}

impl EngineKind {
    /// Names a record of this engine in a message.
    #[must_use]
    pub fn subject(self, name: &str) -> String {
        if self == Self::Backup {
            "the backup schedule".to_owned()
        } else {
            format!("{self} cluster `{name}`")
        }
    }

    /// The name in configuration files and JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Mariadb => "mariadb",
            Self::Redis => "redis",
            Self::Seaweedfs => "seaweedfs",
            Self::Backup => "backup",
        }
    }
}

impl fmt::Display for EngineKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Mariadb => "MariaDB",
            Self::Redis => "Redis",
            Self::Seaweedfs => "SeaweedFS",
            Self::Backup => "Backup",
        })
    }
}

/// A value that can be stored in the log.
pub trait Data: Debug + Clone + Eq + Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<T: Debug + Clone + Eq + Serialize + DeserializeOwned + Send + Sync + 'static> Data for T {}

/// The records of one engine, by cluster name.
pub type Records<E> = BTreeMap<ClusterId, Shared<Record<E>>>;

/// The types and the state machine of one engine.
///
/// `Spec`, `Change` and `Job` must contain no map with integer keys: serde cannot decode one inside the internally tagged [`Change`].
pub trait Engine: Debug + Clone + Eq + Send + Sync + 'static {
    /// Which engine this is.
    const KIND: EngineKind;
    /// Policy from the configuration files. It has no secrets, addresses or paths.
    type Spec: Data;
    /// Facts that cannot be observed again. It is cloned for each change, so large parts belong in [`Shared`] chunks.
    type State: Data + Default;
    /// A change of the state.
    type Change: Data;
    /// The parameters and checkpoint of a long operation.
    type Job: Data;

    /// Applies a committed change.
    ///
    /// # Errors
    /// The change does not fit the state. Any modification is then discarded.
    fn apply(state: &mut Self::State, index: u64, at: UnixMillis, change: &Self::Change) -> Result<(), Refusal>;

    /// This engine's records in the tier.
    fn records(tier: &Tier) -> &Records<Self>;

    /// The log's form of a change. `why` is the operator's reason.
    fn wrap(change: Box<RecordChange<Self>>, why: Option<String>) -> Change;
}
