//! The request and response types of the REST API.
//!
//! They are separate from the model's types, and change only in backward-compatible ways: fields are added, never
//! renamed. [`ErrorCode`] is the closed set of reasons for a refusal. The OpenAPI document at `/openapi.json` is
//! generated from them.
//!
//! Some names are fixed by that document: `TroubleView` is a finding of Redis or SeaweedFS, `HeldBackView` a deferred
//! action, `VitalsView` a cluster's availability and lag, and `ForecastView` the predicted outcome of a failover.

mod action;
mod availability;
mod backup;
mod backup_operation;
mod doctor;
mod epoch;
mod error;
mod event;
mod explain;
mod inference;
mod mariadb;
mod notify;
mod operation;
mod overview;
mod pause;
mod raft;
mod redis;
mod redis_operation;
mod route;
mod router;
mod seaweedfs;
mod server;
mod severity;
mod site;
mod status;
mod summary;
mod token;

pub use action::{
    ActionReply, PauseRequest, ReasonRequest, RebuildPlan, RebuildRequest, SwitchoverPlan, SwitchoverRequest,
    TransferRequest,
};
pub use availability::{AvailabilityQuery, AvailabilityView, OutageView, ServiceAvailability};
pub use backup::{BackupClusterView, BackupRunView, BackupStatus};
pub use backup_operation::{
    AdoptEventRequest, BackupFindRequest, BackupListRequest, BackupPruneRequest, BackupRequest, BackupVerifyRequest,
    RestoreRequest, RestoreScope,
};
pub use doctor::{DoctorView, FindingView, NodeFindings};
pub use epoch::{EpochList, EpochView, EvidenceView};
pub use error::{ErrorBody, ErrorCode};
pub use event::{EventPage, EventQuery, EventView};
pub use explain::{ExplainView, ReasonView, ViolationView};
pub use inference::{InferencePod, InferencePodState, InferenceStatus};
pub use mariadb::{ClusterStatus, ForecastView, NodeRoleView, NodeStatus, PhaseView, RebuildStepView, RebuildView};
pub use notify::{DeliveryView, NotifyTestReply};
pub use operation::{IDEMPOTENCY_KEY, JobList, JobStateView, JobView, MaintenanceRequest, OperationReply};
pub use overview::{ClusterSummary, Health, HistoryView, Overview, SampleView, SeriesView};
pub use pause::{HeldBackView, PauseView};
pub use raft::{
    FROM_FOLLOWER, LEADERLESS, MemberRole, MemberView, RaftView, RemoveSupervisorRequest, SupervisorStatus,
};
pub use redis::{RedisShardView, RedisStatus, RepairView, TroubleView};
pub use redis_operation::{
    RedisAddRequest, RedisFixRequest, RedisRebalanceRequest, RedisRemoveRequest, RedisReshardRequest,
    RedisRollbackRequest, RedisSwitchoverRequest,
};
pub use route::{EndpointView, RouteView};
pub use router::{RouterCertificate, RouterCertificateRequest, RouterStatus};
pub use seaweedfs::{
    PolicyView, RunningView, SeaweedfsStatus, StorageDrainRequest, StorageLossView, StoragePolicyRequest,
    StorageRepairRequest, StorageScrubRequest, VolumeServerView,
};
pub use server::{EngineView, NodeStateView, ServerRole, ServerView, VitalsView};
pub use severity::SeverityView;
pub use site::{
    HostState, HostView, HostedRole, HostedServer, Outcome, PendingRestart, RotationView, Service, ServiceForecast,
    SiteView,
};
pub use status::{ClusterQuery, StatusView};
pub use token::{AccessRole, CallerView, TokenError, TokenRecord, Tokens, token_hash};
