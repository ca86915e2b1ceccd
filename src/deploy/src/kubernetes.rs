//! `quorate manifests`: renders a site as Kubernetes objects, in a folder for `kubectl apply -k`, Helm or Argo CD.
//!
//! Nothing here talks to a cluster; [`crate::install`] does.

pub(crate) mod addons;
mod adoption;
mod agents;
mod backup;
mod certificates;
pub(crate) mod chart;
pub(crate) mod contents;
pub(crate) mod folder;
pub(crate) mod inspect;
mod mariadb;
pub(crate) mod monitoring;
mod objects;
mod placement;
pub(crate) mod platform;
mod redis;
pub(crate) mod registry;
pub(crate) mod route;
pub(crate) mod routers;
mod seaweedfs;
mod secrets;
pub(crate) mod secrets_job;
mod sidecar;
mod supervisors;
pub(crate) mod triton;
mod typed;
pub(crate) mod workloads;

pub use adoption::Adoption;
pub use backup::restore_jobs;
pub use folder::write;
pub(crate) use folder::{is_current, write_into};
pub(crate) use objects::PART_OF;
pub use objects::yaml;
pub use sidecar::inject;
pub(crate) use typed::COMPONENT;
