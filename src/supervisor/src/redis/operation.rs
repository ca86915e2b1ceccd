//! Operations on a Redis Cluster. Jobs of the supervisors and the direct CLI commands both run this code.
//!
//! ```text
//!   Operation ── prepare ──► Preview { Task } ── (committed as a job) ── run
//! ```

mod capacity;
mod error;
mod members;
mod migration;
mod prepare;
mod repair;
mod rescue;
mod run;
mod session;

pub use error::{ErrorKind, OperationError};
pub(super) use prepare::with_addresses;
pub use prepare::{Operation, Preview, prepare};
pub use repair::{not_converging, repair};
pub use run::run;
pub use session::{OperationHost, Session, SupervisorContext};
