//! What the supervisors record outside the Raft log and exchange with each other: each service's timeline, and the last
//! notification. Both must also be kept while there is no quorum.
//!
//! Timelines are merged by keeping the strongest evidence for every instant, so the order of merges does not matter.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::SupervisorId;
use serde::{Deserialize, Serialize};

use crate::rest::{Health, Service};

/// One supervisor's records, or a part of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Records {
    /// The sender.
    pub voter: SupervisorId,
    /// Some days, by their number since 1970.
    pub days: Vec<(u64, Day)>,
    /// The last notification that the sender knows of.
    pub announced: Announced,
}

/// The timeline of each service within one day in UTC. Its spans are in order, and do not overlap.
pub type Day = BTreeMap<Service, Vec<Span>>;

/// A time with one verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// Its start, in milliseconds since 1970.
    pub from: u64,
    /// Its end, which is not part of it.
    pub to: u64,
    /// What is known about it.
    pub verdict: Verdict,
}

/// What is known about a service at one time. The greater verdict prevails.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// A supervisor was not running, and found afterwards that its machine or the service had been down.
    Off,
    /// A supervisor saw the service fail. Its own network may have been at fault.
    Suspected(Cause),
    /// A supervisor saw the service work.
    Up,
    /// A supervisor that was not cut off knows that clients were not served.
    Down(Cause),
}

/// The cause of an outage.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Cause {
    /// Whether it names a host that was down, which says more than any symptom.
    pub names_host: bool,
    /// The description.
    pub text: String,
}

/// What the operator was last told. The greater value is the later one.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Announced {
    /// Rises with each change.
    pub sequence: u64,
    /// The overall state; none before the first message.
    pub state: Option<Health>,
    /// The hosts that were down.
    pub down: BTreeSet<String>,
    /// When the last daily message was sent, in milliseconds since 1970.
    pub daily_at: u64,
}
