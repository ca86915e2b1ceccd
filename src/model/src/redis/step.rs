//! What is wrong, and what mends it.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

use super::{Members, NodeId, SlotSet, name_of};
use crate::{Finding, Severity};

/// One thing that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    /// Its code, severity and description.
    #[serde(flatten)]
    pub finding: Finding,
    /// What mends it, or why a person must decide.
    pub repair: Repair,
}

/// Steps of one repair that are agreed on and carried out together; the next look finds the rest.
const PART: usize = 256;

impl Deref for Trouble {
    type Target = Finding;

    fn deref(&self) -> &Finding {
        &self.finding
    }
}

impl Trouble {
    /// A finding with its repair.
    #[must_use]
    pub fn new(code: &str, severity: Severity, problem: String, repair: Repair) -> Self {
        let remedy = match &repair {
            Repair::Person { remedy } => remedy.clone(),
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
            Repair::Person { remedy } => remedy.clone(),
        }
    }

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

impl Step {
    /// Whether it gives up acknowledged writes.
    #[must_use]
    pub const fn loses_data(&self) -> bool {
        matches!(self, Self::TakeOverLossy { .. } | Self::Reassign { .. })
    }

    /// The node that gets a whole shard's slots by it.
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
        self.promoted().is_some() || matches!(self, Self::Bar { .. })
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
            Self::Withdraw { node, owner, slots } => format!("{} leaves slots {slots} to {}", name(node), name(owner)),
            Self::HandOver { node, from } => format!("{} hands over to {}", name(from), name(node)),
            Self::Bar { node, barred: true } => format!("{} is barred from Redis's own elections", name(node)),
            Self::Bar { node, barred: false } => format!("{} may be elected again", name(node)),
            Self::Meet { on, node, address } => format!("{} meets {node} at {address}", name(on)),
            Self::Forget { on, node } => format!("{} forgets {}", name(on), name(node)),
            Self::Replicate { node, master } => format!("{} follows {}", name(node), name(master)),
            Self::Settle { node, slot } => format!("{} ends the migration of slot {slot}", name(node)),
            Self::Reopen { slot, from, to } => {
                format!(
                    "{} learns that keys of slot {slot} have left for {}",
                    name(from),
                    name(to)
                )
            }
            Self::Finish { slot, from, to, .. } => format!(
                "slot {slot} moves on from {} to {}, with its keys",
                name(from),
                name(to)
            ),
            Self::Return { slot, from, to } => {
                format!("keys of slot {slot} go back from {} to {}", name(from), name(to))
            }
            Self::Reset { node } => format!("{} is emptied and forgets the cluster", name(node)),
            Self::Functions { node, from } => format!("{} gets the functions of {}", name(node), name(from)),
            Self::Claim { node, slots } => format!("{} claims slots {slots}", name(node)),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(&Members::new()))
    }
}
