//! The settings in `quorate.yaml`, from which the Kubernetes manifests are generated.

pub(crate) mod accounts;
mod backup;
mod check;
mod composition;
mod disk;
mod engines;
pub(crate) mod image;
pub(crate) mod implied;
pub mod layout;
pub mod load;
pub(crate) mod locked;
pub(crate) mod placement;
pub(crate) mod platform;
mod previous;
pub(crate) mod quantity;
pub(crate) mod resolve;
mod response_cache;
mod sizes;
mod tuning;
mod validation;
mod values;

pub(crate) use self::backup::Backup;
pub(crate) use self::disk::Disk;
pub(crate) use self::engines::{Redis, Seaweedfs};
pub(crate) use self::values::{CertManager, Sidecar};
pub use self::values::{Database, SecretStorage, Values};

/// The name of the settings file in the folder.
pub(crate) const FILE: &str = "quorate.yaml";
/// The name of its lock file.
pub(crate) const LOCK_FILE: &str = "quorate.lock";
