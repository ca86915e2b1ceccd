//! Kubernetes, seen from inside a pod, and by an operator with `kubectl`'s rights.
//!
//! Supervisors ask whether a pod's token is genuine ([`Kubernetes::review`], [`TokenKeys`]) and tell Kubernetes what they know: roles
//! ([`Kubernetes::label`]), decisions ([`Kubernetes::publish`]), lost routers ([`Kubernetes::mark_unready`]). Operators keep secrets
//! ([`Kubernetes::secret`]) and free what is bound to a machine that never returns ([`Kubernetes::machine`]).
//!
//! No promise of Quorate depends on any of it: with the API server away, databases, supervisors and routers serve on and fail over.

mod client;
mod error;
mod event;
mod keys;
mod machine;
mod pod;
mod secret;
mod token;

pub use client::Kubernetes;
pub use error::KubernetesError;
pub use event::Event;
pub use keys::TokenKeys;
pub use machine::{Bound, Machine, Whereabouts};
pub use pod::{Object, PodView};
pub use secret::Secret;
pub use token::PodIdentity;
