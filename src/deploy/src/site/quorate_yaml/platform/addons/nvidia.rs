//! The key `platform.addons.nvidia`.

use quorate_output::Problem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::site::quorate_yaml::placement::Placement;
use crate::site::quorate_yaml::validation::require;

/// NVIDIA's device plugin. The nodes need the driver and the container toolkit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Nvidia {
    /// The plugin's image.
    pub image: String,
    /// Node selector (`accelerator: nvidia` unless set), tolerations and resources.
    pub pod: Placement,
}

impl Default for Nvidia {
    fn default() -> Self {
        Self {
            image: "nvcr.io/nvidia/k8s-device-plugin:v0.17.1".to_owned(),
            pod: Placement::default(),
        }
    }
}

impl Nvidia {
    pub(super) fn check(&self) -> Result<(), Problem> {
        self.pod
            .check()
            .or_else(|error| require(false, &format!("addons.nvidia.pod.{error}"), ""))
    }
}
