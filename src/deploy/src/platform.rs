//! Kubernetes objects and preflight checks of the inference platform.

pub(crate) mod addons;
pub(crate) mod image;
pub(crate) mod inspect;
mod invalid;
pub(crate) mod monitoring;
mod objects;
pub(crate) mod placement;
pub(crate) mod preflight;
pub(crate) mod quantity;
pub(crate) mod settings;
mod validation;
pub(crate) mod workloads;

pub(crate) use invalid::Invalid;
pub(crate) use objects::COMPONENT;
pub(crate) use settings::Platform;

/// By default, the kubelet evicts pods when less than this share of a node's disk is free.
pub(crate) const EVICTION_PERCENT: u8 = 15;
