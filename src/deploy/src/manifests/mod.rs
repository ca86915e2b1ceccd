//! `quorate manifests`: everything that a Kubernetes cluster needs, as a folder for `kubectl apply -k`.
//!
//! ```text
//!   quorate.yaml (answers) ─► secrets   certificates, passwords, tokens; made once, kept afterwards
//!                          ─► configs   one configuration file per pod, as the roles' own types
//!                          ─► objects   StatefulSets, Services, rights; one file per part
//!                          ─► chart     templates that take the same files in, for Helm
//!                          ─► sidecar   a kustomize component that puts a router beside an application
//!                          ─► backup    the backup worker, and the Jobs that restore a lost tier
//!                          ─► custodian with `secrets: cluster`, a Job that makes the secrets there instead (custody)
//! ```
//!
//! Start reading at [`mod@answers`]; [`folder`] writes the files.

pub(crate) mod addons;
mod adoption;
mod agents;
mod answers;
mod backup;
mod certificates;
mod chart;
mod configs;
mod contents;
mod custodian;
pub mod custody;
mod databases;
mod files;
mod folder;
pub(crate) mod kubectl_yaml;
mod objects;
mod placement;
mod platform;
mod previous;
mod redis;
mod routers;
mod seaweedfs;
mod secrets;
mod sidecar;
mod supervisors;

pub use adoption::Adoption;
pub(crate) use answers::{Answers, Backup};
pub use answers::{Custody, answers, warnings, written};
pub use backup::restore_jobs;
pub(crate) use folder::is_current;
pub use folder::write;
pub(crate) use objects::PART_OF;
pub use objects::yaml;
pub use routers::ADMIN;
pub use sidecar::inject;
