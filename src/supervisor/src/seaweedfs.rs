//! SeaweedFS: every supervisor observes and plans, and the leader commits and acts.
//!
//! ```text
//!   observer ──► controller ──► survey: plan, audit ──► repairs, jobs, scrubber ──┐
//!                    ├──► fencing: hung servers, moved volumes ───────────────────┼──► executor
//!                    ├──► policies: policy file and filer.conf ───────────────────┘
//!                    └──► members, inventory, journal ──► Raft
//! ```
//! Only `observer`, `executor`, `checks`, `lock` and `local` do IO. `direct` runs the same operations without a quorum.
//! `journal` records events, and `frontends` tracks the health of masters, filers and gateways.
//!
//! `members` tracks the volume servers, `inventory` the volumes, and `policies` how many copies each bucket gets.
//! `checks` verifies copies, `lock` holds SeaweedFS's admin lock, and `local` keeps state files on this supervisor.

mod active_jobs;
mod checks;
mod controller;
mod direct;
mod effects;
mod executor;
mod fencing;
mod frontends;
mod inventory;
mod jobs;
mod journal;
mod local;
mod lock;
mod members;
mod messages;
mod observer;
mod policies;
mod repairs;
mod requests;
mod scrubber;
mod server_list;
mod status;
mod survey;
mod versions;
mod waits;

pub use controller::SeaweedfsController;
pub use direct::{DirectClient, DirectError, DirectOptions, Inspection};
pub(crate) use executor::build;
pub use messages::{
    Action, ChangeReport, Frontends, LocalState, Observation, Outcome, PollTargets, RepairError, Request, Survey,
};
pub use requests::{policy_view, requested_edit};

type Context<'a> = crate::runner::Context<'a, SeaweedfsController>;
type Effect = crate::runner::Effect<SeaweedfsController>;
