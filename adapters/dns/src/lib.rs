//! Name resolution that survives a DNS outage.
//!
//! Every outgoing connection uses the last good addresses of its host. Lookups run in the background through the system resolver, so
//! `/etc/hosts` and search domains apply. IP addresses bypass the cache and start no thread.
//!
//! ```text
//!   process    the entry points, on one resolver per process
//!   dial       connects, and switches to a new address that arrives meanwhile
//!   resolver   the cache and its lookup threads
//!   record     what is known about one name, and when to refresh it       pure
//!   file       the cache on disk
//! ```

mod dial;
mod file;
mod process;
mod record;
mod resolver;
#[cfg(test)]
mod resolver_test;

pub use process::{CACHE_FILE, connect, persist, prefetch, resolve, resolve_host};
pub use record::Freshness;
