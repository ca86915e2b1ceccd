//! Grey faults on a site that `quorate init` generates, on hosts with their own addresses and disks.
//!
//! ```text
//!   draw    seed ──► the round's fault, and the host that is cut off afterwards      pure
//!   site    the hosts, which the scripts in `chaos-tests/hosts` run as namespaces
//!   load    writers of all three engines, and their ledgers
//!   watch   polls `quorate status`
//!   judge   ledgers and polls ──► findings                                           pure
//!   strike  injects and repairs a fault
//!   drill   the operator's forecast, maintenance and availability report, against what happens
//!   round   one site from its installation to the check of its ledgers
//! ```
//! A round checks that no acknowledged write is lost, that the status reports what the clients suffer, and that a site
//! which is called healthy survives the loss of a host. Each round has a new site, so it depends only on its seed.

mod draw;
mod drill;
mod judge;
mod load;
mod round;
mod site;
mod strike;
mod watch;

pub use draw::Fault;
pub use round::{Options, Round, run};
pub use site::enter_namespaces;
