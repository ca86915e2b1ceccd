//! The planner's explanations, as types: each variant is one case, and carries the facts about it.
//!
//! They borrow from the planner's inputs. Text fields are messages of agents, servers or operators, which are only
//! passed on. The module `text` has the wording of each case, in a file named like the one that defines the case.

mod ackset;
mod action;
mod blocked;
mod election;
mod evidence;
mod forecast;
mod node;
mod reason;
mod rebuild;
mod remedy;
mod request;
mod wait;

pub(crate) use ackset::{AckSetChange, JoinWait, JoiningReplica, RemovalCause};
pub(crate) use action::Action;
pub(crate) use blocked::{Blocked, Blocker, MissingReplica};
pub(crate) use election::{FormingWait, MissingProof, NotRecovered, SeedProblem, Unelectable, UnknownPosition};
pub(crate) use evidence::{AbortCause, Election, EpochFact, Fact, SwitchoverCause};
pub(crate) use forecast::{Caveat, Forecast, ForecastNote, Isolation, LogBehind, LogEnd, NoSuccessor};
pub(crate) use node::{Divergence, NodeNote, Obstacle, Partition, Rewind, Stall, VersionConflict};
pub(crate) use reason::Reason;
pub(crate) use rebuild::{CancelCause, IneligibleSource, ProofDependency, RebuildCause, RebuildWait};
pub(crate) use remedy::{
    DiskRemedy, Failover, FreeSpace, QuickFixes, Remedy, ReplicaRecovery, ReplicaRepair, RunUnprotected, StartNode,
    WritesAtRisk,
};
pub(crate) use request::{IneligibleTarget, MaintenanceEffect, NoStandaloneSource, Refusal};
pub(crate) use wait::Wait;
