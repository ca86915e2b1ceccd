//! Kubernetes objects and preflight checks of the inference platform.

pub mod addons;
pub mod inspect;
mod invalid;
pub mod monitoring;
mod objects;
pub mod placement;
pub mod preflight;
pub mod quantity;
pub mod settings;
pub mod workloads;

pub use invalid::Invalid;
pub use objects::COMPONENT;
pub use settings::Platform;
