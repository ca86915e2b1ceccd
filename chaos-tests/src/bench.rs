//! The figures that the project claims, measured on real servers.

pub(crate) mod beside;
mod door;
mod doubles;
mod faults;
mod floor;
mod idle;
mod process;
mod program;
pub mod redis;
mod report;
pub mod router;
pub mod s3;
mod stalls;
mod subscribers;
mod supervisors;

pub use door::door_overhead;
pub use doubles::{DoubleRun, double_kills};
pub use faults::{FaultRun, freezes, kills, switchovers};
pub use floor::by_hand;
pub use idle::idle_costs;
pub use program::{Program, interrupted, say};
pub use report::{Figure, Report, Unit};
pub use stalls::{StallRun, stalls};
pub use subscribers::{PushRun, push};
pub use supervisors::without_supervisors;
