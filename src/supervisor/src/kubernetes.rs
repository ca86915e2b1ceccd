//! What supervisors do in Kubernetes: sign routers' certificates ([`sign`]), and tell Kubernetes what they know ([`mirror`], [`news`]).
//! From it they learn who shares a machine ([`apart`]).

mod apart;
mod mirror;
mod news;
mod sign;

pub(crate) use mirror::Mirror;
pub(crate) use sign::{SignError, Signer};
