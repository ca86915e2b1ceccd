//! The replicated record of a Redis Cluster: its policy, and the facts that a poll cannot recover.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Eligibility, NodeId, Policy, Step, TakeoverId, Task};
use crate::cluster::{Engine, EngineKind, JobState, Record, RecordChange, Records};
use crate::{Refusal, Tier, UnixMillis};

/// The number of takeover IDs that are kept. It exceeds the number that a supervisor holds uncommitted.
const TAKEOVERS_MAX: usize = 64;
/// The number of agents whose last promotion is kept. The largest clusters have a thousand nodes.
const AGENTS_MAX: usize = 4096;

/// The Redis engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Redis;

/// The settings on which a majority of the supervisors agrees.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spec {
    /// False with `repair: manual`.
    pub automatic: bool,
    /// What happens to a lost shard.
    pub policy: Policy,
    /// Grace periods of repairs.
    pub grace: Grace,
    /// The number of configured servers. Once this many are reachable, dead nodes are forgotten.
    pub nodes: usize,
}

/// How long a repair waits when the finding may be an operator's work in progress. Outages are repaired without it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grace {
    /// For a slot migration that has stopped. Multi-key commands on that slot fail meanwhile.
    pub open_slot: Duration,
    /// For slots without an owner, and for an empty master while another master has no replica.
    pub unassigned: Duration,
    /// For findings that affect no client.
    pub harmless: Duration,
}

impl Default for Grace {
    fn default() -> Self {
        Self {
            // Other tools rarely take longer for one slot.
            open_slot: Duration::from_secs(30),
            unassigned: Duration::from_secs(60),
            harmless: Duration::from_secs(600),
        }
    }
}

/// The committed facts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct State {
    /// See [`Eligibility::lagging`].
    pub lagging: BTreeSet<NodeId>,
    /// Steps that lose data and may be executed now.
    pub approved: Vec<Step>,
    /// The latest takeovers that have an event.
    pub takeovers: VecDeque<TakeoverId>,
    /// For each agent, the time of its last promotion that has an event.
    pub reported: BTreeMap<String, UnixMillis>,
    /// Whether the last event about availability reported an outage.
    pub outage: bool,
}

/// A change of the [`State`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// These replicas have fallen behind.
    Lagging(BTreeSet<NodeId>),
    /// These nodes have caught up, or are no longer replicas.
    Readmitted(BTreeSet<NodeId>),
    /// A step that loses data may be executed.
    LossApproved(Step),
    /// An approved step was executed or is no longer needed.
    LossSettled(Step),
    /// A master was replaced.
    TakenOver(TakeoverId),
    /// An agent has reported a promotion.
    Reported {
        /// The agent.
        agent: String,
        /// The time of the promotion, on the agent's clock.
        at: UnixMillis,
    },
    /// An outage has begun or ended.
    Outage(bool),
}

impl Engine for Redis {
    const KIND: EngineKind = EngineKind::Redis;
    type Spec = Spec;
    type State = State;
    type Change = Change;
    type Job = Task;

    /// A repeated change is refused, so that it has one event.
    fn apply(state: &mut State, _: u64, _: UnixMillis, change: &Change) -> Result<(), Refusal> {
        match change {
            Change::Lagging(nodes) if !nodes.is_subset(&state.lagging) => state.lagging.extend(nodes.iter().cloned()),
            Change::Readmitted(nodes) if !nodes.is_disjoint(&state.lagging) => {
                state.lagging.retain(|it| !nodes.contains(it));
            }
            Change::LossApproved(step) if !state.approved.contains(step) => state.approved.push(step.clone()),
            Change::LossSettled(step) if state.approved.contains(step) => state.approved.retain(|it| it != step),
            Change::TakenOver(id) if !state.takeovers.contains(id) => {
                state.takeovers.push_front(id.clone());
                state.takeovers.truncate(TAKEOVERS_MAX);
            }
            Change::Reported { agent, at } if state.reported.get(agent) < Some(at) => {
                let oldest = state
                    .reported
                    .values()
                    .min()
                    .copied()
                    .filter(|_| state.reported.len() >= AGENTS_MAX);
                state.reported.retain(|_, at| Some(*at) != oldest);
                state.reported.insert(agent.clone(), *at);
            }
            Change::Outage(outage) if *outage != state.outage => state.outage = *outage,
            _ => return Err(Refusal::NoChange),
        }
        Ok(())
    }

    fn records(tier: &Tier) -> &Records<Self> {
        &tier.redis_records
    }

    fn to_log_change(change: Box<RecordChange<Self>>, why: Option<String>) -> crate::Change {
        crate::Change::Redis { change, why }
    }
}

impl Record<Redis> {
    /// The restrictions on promotions. Maintenance is keyed by node ID, because addresses change.
    #[must_use]
    pub fn eligibility(&self) -> Eligibility {
        Eligibility {
            lagging: self.state.lagging.clone(),
            maintenance: self.maintenance.keys().map(NodeId::new).collect(),
        }
    }

    /// The policy of a running `fix` job, which makes every possible repair. Such a job permits failovers despite a
    /// pause or `repair: manual`.
    #[must_use]
    pub fn running_fix_policy(&self) -> Option<Policy> {
        self.active_jobs().find_map(|job| match job.task {
            Task::Fix { policy } if job.state == JobState::Running => Some(policy),
            _ => None,
        })
    }

    /// The policy for lost shards: that of a running `fix` job, or else the configured one.
    #[must_use]
    pub fn policy(&self) -> Policy {
        self.running_fix_policy().unwrap_or(self.spec.policy)
    }
}
