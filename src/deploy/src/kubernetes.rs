//! `quorate manifests`: renders a site as Kubernetes objects, in a folder for `kubectl apply -k`, Helm or Argo CD.
//!
//! ```text
//!   folder       reads the input and the secrets; writes and removes files
//!   render       Site + settings + secrets ─► the text of every file      (with platform, contents and chart)
//!   components   supervisors  mariadb  redis  seaweedfs  routers  backup  secrets  registry  triton  route  monitoring  addons
//!   builders     typed parts of objects                                   (with tier, agents and workloads)
//! ```
//!
//! Only `folder` and `secrets::originals` touch the disk. Nothing here talks to a cluster; [`crate::install`] does.

pub(crate) mod accounts;
pub(crate) mod addons;
mod adoption;
mod agents;
mod backup;
mod builders;
pub(crate) mod chart;
pub(crate) mod contents;
mod files;
pub(crate) mod folder;
pub(crate) mod inspect;
mod mariadb;
pub(crate) mod monitoring;
pub(crate) mod node_local;
mod platform;
mod redis;
pub(crate) mod registry;
mod render;
pub(crate) mod route;
pub(crate) mod routers;
mod seaweedfs;
mod secrets;
mod supervisors;
mod tier;
pub(crate) mod triton;
pub(crate) mod workloads;

pub use adoption::Adoption;
pub use backup::restore_jobs;
pub(crate) use builders::{COMPONENT, NAME_LABEL, PART_OF};
pub use files::yaml;
pub use folder::{inject, write};
pub(crate) use folder::{is_current, write_into};
pub(crate) use secrets::{catalogue, job as secrets_job};
