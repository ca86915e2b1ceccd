//! Operations on a live Kubernetes cluster: install, upgrade, restart, adoption, node replacement and uninstall.

mod accounts;
pub mod adopt;
pub mod connect;
mod kubectl;
pub mod membership;
pub mod platform;
mod preflight;
pub mod replace;
pub mod rotate;
mod router_switch;
pub mod secret_storage;
mod stage;
pub mod upgrade;
