//! MariaDB types: the cluster spec, replicated state, agent reports, orders and routes.

pub(crate) mod admission;
pub(crate) mod ailment;
pub(crate) mod alike;
mod apply;
pub(crate) mod evidence;
pub(crate) mod gtid;
pub(crate) mod observations;
pub(crate) mod order;
pub(crate) mod plan;
pub(crate) mod reason;
pub(crate) mod rebuild;
pub(crate) mod report;
pub(crate) mod route;
pub(crate) mod spec;
pub(crate) mod state;
pub(crate) mod timeline;
pub(crate) mod version;

pub use admission::Admission;
pub use ailment::{Ailing, Ailment};
pub use alike::{ALIKE, Alike, differing};
pub use evidence::{Evidence, EvidenceCode};
pub use gtid::{Gtid, GtidSet, HISTORY_DOMAIN, LOCAL_DOMAIN, ParseGtidError};
pub use observations::{Failure, Hindrance, Link, Observations, Seen, VoterView};
pub use order::{LeaseGrant, Order, Task};
pub use plan::{Blocked, Forecast, HeldBack, NodeRole, NodeState, NodeVerdict, Plan, Reason};
pub use reason::{Coded, ExitKind, ExitReason, StuckCode, StuckReason};
pub use rebuild::{Rebuild, RebuildProgress, RebuildStep, made_by, room_for_binlogs, room_for_copy, room_to_keep};
pub use report::{AgentReport, DoorState, IoThread, LeaseKind, ProbeFacts, Progress, ServerFacts, ServerState};
pub use route::{Endpoint, RouteTable, RouterReport};
pub use spec::{ClusterSpec, EmptyAckSet, NodeSpec, Policy, ReadFence, RebuildPolicy};
pub use state::{
    EpochRecord, EventDetail, HISTORY_MAX, JOURNAL_MAX, JournalEntry, NodeRecord, Operation, PLANNER, Pause, Phase,
    State,
};
pub use timeline::{Term, Timeline};
pub use version::{Series, ServerVersion};
