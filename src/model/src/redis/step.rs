//! What is wrong, and what mends it.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{NodeId, SlotSet};
use crate::Severity;

/// One thing that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    /// Stable code, for example `master.dead`.
    pub code: String,
    /// How bad it is.
    pub severity: Severity,
    /// What was found, and who says so.
    pub problem: String,
    /// What mends it, or why a person must decide.
    pub repair: Repair,
}

/// Steps of one repair that are agreed on and carried out together; the next look finds the rest.
const PART: usize = 256;

impl Trouble {
    /// What can be done without a person.
    #[must_use]
    pub fn steps(&self) -> &[Step] {
        match &self.repair {
            Repair::Steps(steps) => steps,
            Repair::Wait { .. } | Repair::Person { .. } => &[],
        }
    }

    /// The first of its steps: all that supervisors tell each other of a long repair.
    #[must_use]
    pub fn next_steps(&self) -> &[Step] {
        let steps = self.steps();
        steps.get(..PART).unwrap_or(steps)
    }
}

/// What is to be done about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Repair {
    /// These steps, in this order.
    Steps(Vec<Step>),
    /// Nothing: it passes by itself.
    Wait {
        /// What it waits for.
        why: String,
    },
    /// Only a person can decide.
    Person {
        /// What to do.
        remedy: String,
    },
}

/// Whose key counts where both the old and the new owner of a slot have one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Winner {
    /// Clients were sent to the old one first.
    #[default]
    Sender,
    /// The old one answered for a while as if nothing had left: what it has of such a key began anew.
    Receiver,
}

/// One command, or a few that belong together. Each can be done again without harm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "step")]
pub enum Step {
    /// A replica takes over from a master that is dead, without being elected.
    TakeOver {
        /// The replica.
        node: NodeId,
        /// The dead master.
        from: NodeId,
    },
    /// The same although the replica lacks data. Only under the policy `cache`.
    TakeOverLossy {
        /// The replica.
        node: NodeId,
        /// The dead master.
        from: NodeId,
    },
    /// A master takes the slots of a dead shard, without their keys. Only under the policy `cache`.
    Reassign {
        /// Who takes them.
        node: NodeId,
        /// The dead master.
        from: NodeId,
        /// Which.
        slots: SlotSet,
    },
    /// A master gives up its claim on slots whose keys another master has.
    Withdraw {
        /// Who claims them.
        node: NodeId,
        /// Who has the keys.
        owner: NodeId,
        /// Which.
        slots: SlotSet,
    },
    /// A replica takes over from a master that answers and agrees: nothing is lost, and clients wait for a moment.
    HandOver {
        /// The replica.
        node: NodeId,
        /// The master.
        from: NodeId,
    },
    /// A replica is barred from Redis's own elections, or may stand again.
    Bar {
        /// The replica.
        node: NodeId,
        /// Which of the two.
        barred: bool,
    },
    /// Two nodes get to know each other.
    Meet {
        /// Who is told.
        on: NodeId,
        /// Whom it shall meet.
        node: NodeId,
        /// `host:port` where that one is.
        address: String,
    },
    /// A node forgets another one. All must be told within a minute, or the rest bring it back.
    Forget {
        /// Who is told.
        on: NodeId,
        /// Whom it shall forget.
        node: NodeId,
    },
    /// A node follows a master.
    Replicate {
        /// Who.
        node: NodeId,
        /// Whom.
        master: NodeId,
    },
    /// A slot neither leaves nor comes any more.
    Settle {
        /// On which node.
        node: NodeId,
        /// Which slot.
        slot: u16,
    },
    /// A master learns that a slot was leaving it when it took over: then it sends clients after the keys that have left.
    Reopen {
        /// Which slot.
        slot: u16,
        /// Where it is.
        from: NodeId,
        /// Where it goes.
        to: NodeId,
    },
    /// The rest of a slot's keys follow those that have left already, and then the slot itself.
    Finish {
        /// Which slot.
        slot: u16,
        /// Where it is.
        from: NodeId,
        /// Where it goes.
        to: NodeId,
        /// Whose key counts where both have one.
        #[serde(default)]
        winner: Winner,
    },
    /// Keys that were left in the wrong place go back to the slot's owner, whose own keys count where both have one.
    Return {
        /// Which slot.
        slot: u16,
        /// Where the keys are.
        from: NodeId,
        /// The owner.
        to: NodeId,
    },
    /// A node forgets its keys, its name and everybody that it knew.
    Reset {
        /// Who.
        node: NodeId,
    },
    /// A new master learns the functions that all others have.
    Functions {
        /// Who.
        node: NodeId,
        /// From whom.
        from: NodeId,
    },
    /// A node claims slots that everybody else takes for its own.
    Claim {
        /// Who.
        node: NodeId,
        /// Which.
        slots: SlotSet,
    },
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TakeOver { node, from } => write!(f, "{node} takes over from {from}"),
            Self::TakeOverLossy { node, from } => write!(f, "{node} takes over from {from}, although it lacks data"),
            Self::Reassign { node, from, slots } => {
                write!(f, "{node} takes slots {slots} of {from}, without their keys")
            }
            Self::Withdraw { node, owner, slots } => write!(f, "{node} leaves slots {slots} to {owner}"),
            Self::HandOver { node, from } => write!(f, "{from} hands over to {node}"),
            Self::Bar { node, barred: true } => write!(f, "{node} is barred from Redis's own elections"),
            Self::Bar { node, barred: false } => write!(f, "{node} may be elected again"),
            Self::Meet { on, node, address } => write!(f, "{on} meets {node} at {address}"),
            Self::Forget { on, node } => write!(f, "{on} forgets {node}"),
            Self::Replicate { node, master } => write!(f, "{node} follows {master}"),
            Self::Settle { node, slot } => write!(f, "{node} ends the migration of slot {slot}"),
            Self::Reopen { slot, from, to } => {
                write!(f, "{from} learns that keys of slot {slot} have left for {to}")
            }
            Self::Finish { slot, from, to, .. } => write!(f, "slot {slot} moves on from {from} to {to}, with its keys"),
            Self::Return { slot, from, to } => write!(f, "keys of slot {slot} go back from {from} to {to}"),
            Self::Reset { node } => write!(f, "{node} is emptied and forgets the cluster"),
            Self::Functions { node, from } => write!(f, "{node} gets the functions of {from}"),
            Self::Claim { node, slots } => write!(f, "{node} claims slots {slots}"),
        }
    }
}
