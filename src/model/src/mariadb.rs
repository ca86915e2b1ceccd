//! MariaDB types: the cluster spec, replicated state, agent reports, orders and routes.

pub(crate) mod admission;
mod apply;
pub(crate) mod cause;
pub(crate) mod config_drift;
mod event_kind;
pub(crate) mod evidence;
pub(crate) mod evidence_code;
pub(crate) mod gtid;
pub(crate) mod observations;
pub(crate) mod order;
pub(crate) mod persistent_fault;
pub(crate) mod plan;
pub(crate) mod reason;
pub(crate) mod rebuild;
pub(crate) mod replication_error;
pub(crate) mod report;
pub(crate) mod route;
pub(crate) mod spec;
pub(crate) mod state;
pub(crate) mod timeline;
pub(crate) mod version;
mod watermark;

pub use admission::Admission;
pub use config_drift::{UNIFORM_SETTINGS, UniformSetting, drift_findings};
pub use event_kind::EventKind;
pub use evidence::Evidence;
pub use evidence_code::EvidenceCode;
pub use gtid::{Gtid, GtidSet, HISTORY_DOMAIN, LOCAL_DOMAIN, ParseGtidError};
pub use observations::{FailoverBlocker, Link, NetworkFault, Observations, PromotionFailure, Timestamped, VoterView};
pub use order::{LeaseGrant, Order, Task};
pub use persistent_fault::{FaultKind, PersistentFault};
pub use plan::{Blocked, Forecast, HeldBack, NodeAssessment, NodeRole, NodeState, Plan, Reason};
pub use reason::{Coded, ExitKind, ExitReason, StepError, StepErrorKind, StuckCode, StuckReason};
pub use rebuild::{
    Rebuild, RebuildProgress, RebuildStep, rebuilt_incarnation, recommended_free_space, space_for_binlogs,
    space_for_copy,
};
pub use replication_error::{ReplicationError, ReplicationErrorKind};
pub use report::{AgentReport, IoThread, LeaseKind, ProbeFacts, Progress, ProxyState, ServerFacts, ServerState};
pub use route::{Endpoint, RouteTable, RouterReport};
pub use spec::{ClusterSpec, EmptyAckSet, NodeSpec, Policy, ReadFence, RebuildPolicy};
pub use state::{
    EVENT_LOG_MAX, EpochRecord, EventDetail, EventLogEntry, HISTORY_MAX, NodeRecord, Operation, PLANNER, Pause, Phase,
    State,
};
pub use timeline::{Term, Timeline};
pub use version::{Series, ServerVersion};
pub use watermark::{ObservedWatermarks, Watermark};
