//! The Redis simulation. The controller, the agents' decisions and the router's acknowledgement rule are the production
//! code.
//!
//! ```text
//!   driver ─┐                 polls, repairs and jobs of the supervisors
//!   agent ──┼─► servers       the model, and the oracle that checks every change to it
//!   router ─┘                 asynchronous and replicated writes
//! ```

mod agent;
mod clocks;
mod cluster;
mod driver;
mod episodes;
mod faults;
mod impairments;
pub mod model;
mod moves;
mod oracle;
mod router;
mod sabotage;
mod servers;

pub use cluster::{Redis, Setup, run};
pub use episodes::Episode;
pub use faults::Fault;
pub use sabotage::Sabotage;

type Tier = crate::tier::Supervisors<quorate_supervisor::redis::RedisController>;
