//! What counts more when a shard is lost: its data, or its slots.

use serde::{Deserialize, Serialize};

/// What happens when a master is dead and no replica has all of its data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Policy {
    /// Its slots stay unserved until the data is back, or a person decides.
    #[default]
    Store,
    /// Its slots are served again with whatever is left, or empty.
    Cache,
}
