//! What supervisors do in Kubernetes: sign routers' certificates ([`sign`]), and tell Kubernetes what they know ([`mirror`], [`news`]).

mod mirror;
mod news;
mod sign;

pub(crate) use mirror::Mirror;
pub(crate) use sign::{SignError, Signer};
