//! Optional cluster-wide components. Other applications use them too, so they outlive the platform.

pub(crate) mod coredns;
pub(crate) mod directory;
mod existing;
mod fluent_bit;
mod metallb;
mod metrics_server;
mod nfs;
mod nvidia;
mod objects;
#[cfg(test)]
mod tests;

pub(crate) use self::coredns::COREDNS;
pub(crate) use self::existing::{Existing, existing};
pub(crate) use self::nvidia::DEVICE_PLUGIN;
pub(crate) use self::objects::NAMESPACE;
