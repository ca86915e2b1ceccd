//! `quorate manifests`: generates a tier's Kubernetes objects as a folder for `kubectl apply -k`.
//!
//! ```text
//!   quorate.yaml (values) ─► secrets      certificates, passwords, tokens; generated once, then kept
//!                         ─► configs      one configuration file per pod, as the roles' own types
//!                         ─► objects      StatefulSets, Services, RBAC; one file per component
//!                         ─► chart        Helm templates that include the same files
//!                         ─► sidecar      a kustomize component that adds a router to an application
//!                         ─► backup       the backup worker, and the Jobs that restore a lost tier
//!                         ─► secrets_job  with `secrets: cluster`, generates the secrets there (secret_storage)
//! ```
//!
//! Start reading at `Values`; `folder` writes the files.

pub(crate) mod addons;
mod adoption;
mod agents;
mod backup;
mod certificates;
mod chart;
mod configs;
mod contents;
mod databases;
mod files;
mod folder;
pub(crate) mod kubectl_yaml;
mod load;
mod objects;
mod placement;
mod platform;
mod previous;
mod redis;
mod routers;
mod seaweedfs;
pub mod secret_storage;
mod secrets;
mod secrets_job;
mod sidecar;
mod supervisors;
mod values;

pub use adoption::Adoption;
pub use backup::restore_jobs;
pub(crate) use folder::is_current;
pub use folder::write;
pub use load::{read_existing, values, warnings};
pub(crate) use objects::PART_OF;
pub use objects::yaml;
pub use routers::ADMIN;
pub use sidecar::inject;
pub use values::SecretStorage;
pub(crate) use values::{Backup, Values};
