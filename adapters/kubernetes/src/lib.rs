//! A Kubernetes API client, used inside a pod or by an operator with `kubectl`'s credentials.
//!
//! Supervisors verify pod tokens ([`Kubernetes::review`], [`TokenKeys`]), label pods with their roles
//! ([`Kubernetes::label`]), publish decisions as events ([`Kubernetes::publish`]) and mark the pods of unreachable
//! routers as not ready ([`Kubernetes::mark_unready`]). Operators store secrets ([`Kubernetes::secret`]) and have the
//! pods of a permanently lost node rescheduled ([`Kubernetes::machine`]).
//!
//! No guarantee of Quorate depends on the API server. While it is down, databases, supervisors and routers keep serving
//! and can fail over.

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
pub use machine::{BoundPod, Machine, PodPlacement};
pub use pod::{Object, PodView, SERVING};
pub use secret::Secret;
pub use token::PodIdentity;
