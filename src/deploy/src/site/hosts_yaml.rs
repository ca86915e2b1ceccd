//! `hosts.yaml`: a site on plain hosts.

mod load;
pub(crate) mod names;
pub(crate) mod ports;
pub(crate) mod resolve;
pub(crate) mod settings;
mod validate;

pub(crate) use load::{Input, begin, read};
pub use settings::{FILE, LOCK_FILE, Settings};
