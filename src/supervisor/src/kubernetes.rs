//! The supervisors' Kubernetes integration: signing router certificates ([`sign`]), publishing roles and events
//! ([`mirror`], [`updates`]), and keeping the leader off the primaries' machines ([`anti_affinity`]).

mod anti_affinity;
mod mirror;
mod sign;
mod updates;

pub(crate) use mirror::KubernetesPublisher;
pub(crate) use sign::{SignError, Signer};
