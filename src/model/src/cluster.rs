//! The replicated record of a Redis or SeaweedFS cluster: spec, pause, maintenance, events, jobs and the engine's own facts.

mod change;
mod engine;
mod engine_kind;
mod job;
mod record;
mod shared;

pub use change::{Note, RecordChange};
pub use engine::{Data, Engine, Records};
pub use engine_kind::EngineKind;
pub use job::{Job, JobId, JobState};
pub use record::{ACTIVE_JOBS_MAX, JOBS_MAX, Origin, Record};
pub use shared::Shared;

/// The first [log format](crate::FORMAT) with records.
pub const RECORD_FORMAT: u32 = 3;
