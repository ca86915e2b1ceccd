//! Findings and the steps that repair them.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

use super::{Members, NodeId, SlotSet, name_of};
use crate::{Finding, FindingCode, Severity};

/// A finding with its repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedisFinding {
    /// Its code, severity and description.
    #[serde(flatten)]
    pub finding: Finding,
    /// The repair, or the reason that there is no automatic one.
    pub repair: Repair,
}

/// The most steps of one repair that are voted on and executed together. The next poll finds the rest.
const STEPS_PER_BATCH: usize = 256;

impl Deref for RedisFinding {
    type Target = Finding;

    fn deref(&self) -> &Finding {
        &self.finding
    }
}

impl RedisFinding {
    /// A finding with its repair.
    #[must_use]
    pub fn new(code: FindingCode, severity: Severity, problem: String, repair: Repair) -> Self {
        let remedy = match &repair {
            Repair::Operator { remedy } => remedy.clone(),
            Repair::Steps(_) | Repair::Wait { .. } => String::new(),
        };
        Self {
            finding: Finding::new(code, severity, problem, remedy),
            repair,
        }
    }

    /// The repair in words. A long one is abridged.
    #[must_use]
    pub fn describe_repair(&self, members: &Members) -> String {
        const SHOWN: usize = 8;
        match &self.repair {
            Repair::Steps(steps) => {
                let mut lines: Vec<String> = steps.iter().take(SHOWN).map(|step| step.describe(members)).collect();
                if let Some(more @ 1..) = steps.len().checked_sub(SHOWN) {
                    lines.push(format!("and {more} more such steps"));
                }
                lines.join("; ")
            }
            Repair::Wait { why } => format!("wait for {why}"),
            Repair::Operator { remedy } => remedy.clone(),
        }
    }

    /// The steps that can be executed without an operator.
    #[must_use]
    pub fn steps(&self) -> &[Step] {
        match &self.repair {
            Repair::Steps(steps) => steps,
            Repair::Wait { .. } | Repair::Operator { .. } => &[],
        }
    }

    /// The first batch of steps, which is all that supervisors exchange of a long repair.
    #[must_use]
    pub fn next_steps(&self) -> &[Step] {
        let steps = self.steps();
        steps.get(..STEPS_PER_BATCH).unwrap_or(steps)
    }
}

/// The response to a finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Repair {
    /// These steps, in this order.
    Steps(Vec<Step>),
    /// No action: the condition resolves itself.
    Wait {
        /// The event to wait for.
        why: String,
    },
    /// An operator must decide.
    #[serde(rename = "person")]
    Operator {
        /// Advice for the operator.
        remedy: String,
    },
}

/// The copy that is kept when both the source and the target of a migration have a key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConflictWinner {
    /// The source's copy, because clients were sent to the source first.
    #[default]
    #[serde(rename = "sender")]
    Source,
    /// The target's copy. For a while the source served the slot as if no key had migrated, so its copy was created
    /// from scratch.
    #[serde(rename = "receiver")]
    Target,
}

/// One command, or a few that belong together. Every step is idempotent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "step")]
pub enum Step {
    /// A replica takes over from a dead master without an election.
    TakeOver {
        /// The replica.
        node: NodeId,
        /// The dead master.
        from: NodeId,
    },
    /// A takeover by a replica that lacks data. Only under the policy `cache`.
    TakeOverLossy {
        /// The replica.
        node: NodeId,
        /// The dead master.
        from: NodeId,
    },
    /// A master takes the slots of a dead shard, without their keys. Only under the policy `cache`.
    Reassign {
        /// The master that takes the slots.
        node: NodeId,
        /// The dead master.
        from: NodeId,
        /// The slots of the dead shard.
        slots: SlotSet,
    },
    /// A master gives up its claim on slots whose keys another master has.
    #[serde(rename = "withdraw")]
    WithdrawClaim {
        /// The master that gives up its claim.
        node: NodeId,
        /// The master that has the keys.
        owner: NodeId,
        /// The contested slots.
        slots: SlotSet,
    },
    /// A replica takes over from a reachable master in a coordinated failover. No write is lost, and clients wait
    /// briefly.
    HandOver {
        /// The replica.
        node: NodeId,
        /// The master.
        from: NodeId,
    },
    /// A replica is barred from Redis's own elections, or readmitted.
    #[serde(rename = "bar")]
    SetBarred {
        /// The replica.
        node: NodeId,
        /// True to bar it, false to readmit it.
        barred: bool,
    },
    /// Introduces one node to another with `CLUSTER MEET`.
    Meet {
        /// The node that receives the command.
        on: NodeId,
        /// The node to meet.
        node: NodeId,
        /// The `host:port` of the node to meet.
        address: String,
    },
    /// Removes a node from another's node table with `CLUSTER FORGET`. All nodes must receive it within a minute, or
    /// gossip adds the node again.
    Forget {
        /// The node that receives the command.
        on: NodeId,
        /// The node to forget.
        node: NodeId,
    },
    /// Makes a node a replica with `CLUSTER REPLICATE`.
    Replicate {
        /// The future replica.
        node: NodeId,
        /// Its master.
        master: NodeId,
    },
    /// Clears a slot's migrating or importing state with `CLUSTER SETSLOT STABLE`.
    #[serde(rename = "settle")]
    SetStable {
        /// The node that receives the command.
        node: NodeId,
        /// The open slot.
        slot: u16,
    },
    /// Restores the migrating state on a master that took over during a migration, so that it redirects clients for
    /// keys that have already moved.
    #[serde(rename = "reopen")]
    ReopenMigration {
        /// The slot being migrated.
        slot: u16,
        /// The source, which owns the slot.
        from: NodeId,
        /// The target.
        to: NodeId,
    },
    /// Finishes a migration: moves the remaining keys, then the slot's ownership.
    #[serde(rename = "finish")]
    FinishMigration {
        /// The slot being migrated.
        slot: u16,
        /// The source, which owns the slot.
        from: NodeId,
        /// The target.
        to: NodeId,
        /// The copy that is kept when both have a key.
        #[serde(default)]
        winner: ConflictWinner,
    },
    /// Moves stranded keys back to the slot's owner. When both nodes have a key, the owner's copy is kept.
    #[serde(rename = "return")]
    ReturnKeys {
        /// The slot of the keys.
        slot: u16,
        /// The node that has the keys.
        from: NodeId,
        /// The owner.
        to: NodeId,
    },
    /// Deletes a node's keys, its ID and its node table.
    Reset {
        /// The node to reset.
        node: NodeId,
    },
    /// Copies the cluster's Redis functions to a new master.
    #[serde(rename = "functions")]
    CopyFunctions {
        /// The new master.
        node: NodeId,
        /// The node to copy from.
        from: NodeId,
    },
    /// A node claims slots that are unassigned, or that all other nodes already attribute to it.
    Claim {
        /// The claiming master.
        node: NodeId,
        /// The slots to claim.
        slots: SlotSet,
    },
}

impl Step {
    /// Whether it gives up acknowledged writes.
    #[must_use]
    pub const fn loses_data(&self) -> bool {
        matches!(self, Self::TakeOverLossy { .. } | Self::Reassign { .. })
    }

    /// The node that this step gives a whole shard's slots.
    #[must_use]
    pub const fn promoted(&self) -> Option<&NodeId> {
        match self {
            Self::TakeOver { node, .. }
            | Self::TakeOverLossy { node, .. }
            | Self::Reassign { node, .. }
            | Self::HandOver { node, .. } => Some(node),
            _ => None,
        }
    }

    /// Whether it is a promotion, or decides which replica Redis may elect.
    #[must_use]
    pub const fn is_failover(&self) -> bool {
        self.promoted().is_some() || matches!(self, Self::SetBarred { .. })
    }

    /// The step in words, with the nodes called as in [`name_of`].
    #[must_use]
    pub fn describe(&self, members: &Members) -> String {
        let name = |node| name_of(members, node);
        match self {
            Self::TakeOver { node, from } => format!("{} takes over from {}", name(node), name(from)),
            Self::TakeOverLossy { node, from } => {
                format!("{} takes over from {}, although it lacks data", name(node), name(from))
            }
            Self::Reassign { node, from, slots } => {
                format!(
                    "{} takes slots {slots} of {}, without their keys",
                    name(node),
                    name(from)
                )
            }
            Self::WithdrawClaim { node, owner, slots } => {
                format!("{} leaves slots {slots} to {}", name(node), name(owner))
            }
            Self::HandOver { node, from } => format!("{} hands over to {}", name(from), name(node)),
            Self::SetBarred { node, barred: true } => format!("{} is barred from Redis's own elections", name(node)),
            Self::SetBarred { node, barred: false } => format!("{} may be elected again", name(node)),
            Self::Meet { on, node, address } => format!("{} meets {node} at {address}", name(on)),
            Self::Forget { on, node } => format!("{} forgets {}", name(on), name(node)),
            Self::Replicate { node, master } => format!("{} follows {}", name(node), name(master)),
            Self::SetStable { node, slot } => format!("{} ends the migration of slot {slot}", name(node)),
            Self::ReopenMigration { slot, from, to } => {
                format!(
                    "{} learns that keys of slot {slot} have left for {}",
                    name(from),
                    name(to)
                )
            }
            Self::FinishMigration { slot, from, to, .. } => format!(
                "slot {slot} moves on from {} to {}, with its keys",
                name(from),
                name(to)
            ),
            Self::ReturnKeys { slot, from, to } => {
                format!("keys of slot {slot} go back from {} to {}", name(from), name(to))
            }
            Self::Reset { node } => format!("{} is emptied and forgets the cluster", name(node)),
            Self::CopyFunctions { node, from } => format!("{} gets the functions of {}", name(node), name(from)),
            Self::Claim { node, slots } => format!("{} claims slots {slots}", name(node)),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(&Members::new()))
    }
}
