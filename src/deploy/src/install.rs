//! Operations on a live Kubernetes cluster: install, upgrade, restart, adoption, node replacement and uninstall.

pub mod adopt;
pub mod connect;
mod kubectl;
pub mod membership;
pub mod platform;
mod preflight;
pub mod replace;
mod router_switch;
pub mod secret_storage;
mod stage;
pub mod upgrade;
