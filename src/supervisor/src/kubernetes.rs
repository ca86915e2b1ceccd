//! The supervisors' Kubernetes integration: signing router certificates ([`sign`]), publishing roles and events
//! ([`mirror`], [`news`]), and keeping the leader off the primaries' machines ([`apart`]).

mod apart;
mod mirror;
mod news;
mod sign;

pub(crate) use mirror::Mirror;
pub(crate) use sign::{SignError, Signer};
