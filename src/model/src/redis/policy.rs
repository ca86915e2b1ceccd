//! The choice between durability and availability for a lost shard.

use serde::{Deserialize, Serialize};

/// What happens when a master is dead and no replica has all of its data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Policy {
    /// Its slots stay unavailable until the data is back or an operator decides otherwise.
    #[default]
    Store,
    /// Its slots are served again with the remaining data, or empty.
    Cache,
}
