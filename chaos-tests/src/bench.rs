//! The figures that the project claims, measured on real servers.
//!
//! Only the parts that tests or the `chaos` program share are built without the feature `bench`.

mod backup;
pub(crate) mod beside;
#[cfg(feature = "bench")]
mod door;
#[cfg(feature = "bench")]
mod doubles;
mod faults;
#[cfg(feature = "bench")]
mod floor;
#[cfg(feature = "bench")]
mod idle;
mod process;
mod program;
pub mod redis;
mod report;
#[cfg(feature = "bench")]
pub mod router;
#[cfg(feature = "bench")]
pub mod s3;
#[cfg(feature = "bench")]
mod stalls;
#[cfg(feature = "bench")]
mod subscribers;
mod supervisors;

pub use backup::backup_speed;
#[cfg(feature = "bench")]
pub use door::door_overhead;
#[cfg(feature = "bench")]
pub use doubles::{DoubleRun, double_kills};
pub use faults::{FaultRun, freezes, kills, switchovers};
#[cfg(feature = "bench")]
pub use floor::by_hand;
#[cfg(feature = "bench")]
pub use idle::idle_costs;
pub use program::{Program, interrupted, progress};
pub use report::{Figure, Report, Unit};
#[cfg(feature = "bench")]
pub use stalls::{StallRun, stalls};
#[cfg(feature = "bench")]
pub use subscribers::{PushRun, push};
pub use supervisors::without_supervisors;
