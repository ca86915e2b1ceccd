//! The `disk` key of every component.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::quantity::Quantity;

/// The default size where none is derived.
pub(super) const SMALL: &str = "2Gi";

/// A persistent volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Disk {
    /// Size, for example `100Gi`. Unless set: derived for Redis and the backup's scratch space, and else `2Gi`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) size: String,
    /// Storage class; a local disk, never NFS. The cluster's default unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) storage_class: Option<String>,
}

impl Disk {
    pub(crate) fn mib(&self) -> u64 {
        Quantity(self.size.clone()).amount().unwrap_or_default() as u64 >> 20
    }

    pub(super) fn default_to(&mut self, size: String) {
        if self.size.is_empty() {
            self.size = size;
        }
    }
}
