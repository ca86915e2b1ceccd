//! The names, ports and paths of a tier's pods, which both their configurations and their Kubernetes objects refer to.

pub(crate) mod backup;
pub(crate) mod files;
pub(crate) mod mariadb;
pub(crate) mod platform;
pub(crate) mod pods;
pub(crate) mod redis;
pub mod routers;
pub(crate) mod seaweedfs;
pub(crate) mod supervisors;
