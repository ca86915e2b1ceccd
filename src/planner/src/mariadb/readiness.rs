//! How soon a node could open if it were elected now. It says nothing about safety: that is for [`super::safe`] alone.
//!
//! A server tells how much it has received and applied, and not how long the rest takes: one transaction may be a row or an hour.
//! What can be seen is for how long it has applied nothing although something waits; it counts on as long again.

use std::time::Duration;

use quorate_model::mariadb::{AgentReport, ServerFacts};
use quorate_model::{Finding, NodeId};

use super::view::{View, ms};

/// Who needs longer is not elected before it is done: whoever is ready first leads.
const SOON: Duration = Duration::from_secs(2);
/// With more transactions to apply than this, its lag tells how long it needs.
const QUEUE_MAX: u64 = 1_000;

/// Without one of these privileges of its agent a node cannot take the role, as the doctor names them.
const NEEDED: [&str; 8] = [
    "privilege.reload",
    "privilege.super",
    "privilege.binlog_monitor",
    "privilege.binlog_replay",
    "privilege.replica_monitor",
    "privilege.replication_master_admin",
    "privilege.replication_slave_admin",
    "privilege.read_only_admin",
];

/// How soon a node could open, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Readiness {
    /// At once, or in a moment.
    Soon,
    /// As soon, but it was elected and could not get ready; that may be over.
    Tried,
    /// It still applies what it has received, and will need about this long.
    Applying(Duration),
    /// Somebody stopped its applier, or an error that passes did. Its agent starts it again once no primary is followed.
    Halted,
    /// Its agent lacks a privilege that the role needs.
    Hindered,
    /// Its applier cannot go on, whatever is tried.
    Stopped,
}

/// How soon `node` could open.
pub(crate) fn readiness(view: &View<'_>, node: &NodeId, facts: &ServerFacts) -> Readiness {
    if !facts.applied.covers(&facts.received) {
        if !facts.applier {
            return if facts.unappliable.is_some() {
                Readiness::Stopped
            } else {
                Readiness::Halted
            };
        }
        let needs = applying(view, node, facts);
        if needs >= SOON {
            return Readiness::Applying(needs);
        }
    }
    if view.report(node).and_then(lacking).is_some() {
        return Readiness::Hindered;
    }
    if view.seen.failures.contains_key(node) {
        return Readiness::Tried;
    }
    Readiness::Soon
}

impl Readiness {
    /// Whether it is worth electing now. One that only lacks a privilege is: its agent tries on until that is granted.
    pub(crate) const fn is_electable(self) -> bool {
        matches!(self, Self::Soon | Self::Tried | Self::Hindered)
    }
}

/// Whether its data are what its positions say, and it can get to the end of what it has received. While there is one like
/// this, nobody else leads.
pub(crate) fn is_sound(facts: &ServerFacts) -> bool {
    let can_end = facts.unappliable.is_none() || facts.applied.covers(&facts.received);
    facts.strayed.is_none() && can_end
}

/// How long it will need for what it has received and not applied, as far as can be told.
pub(crate) fn applying(view: &View<'_>, node: &NodeId, facts: &ServerFacts) -> Duration {
    let missing = facts.applied.missing(&facts.received);
    if missing == 0 {
        return Duration::ZERO;
    }
    let standing = |node: &NodeId| {
        let since = view.seen.standing.get(node);
        since.map(|since| view.now.since(*since)).unwrap_or_default()
    };
    // What has kept another node busy keeps this one busy too, if it has yet to come to it.
    let ahead = view.spec.nodes.keys().filter(|other| {
        let theirs = view.fresh(other).and_then(super::view::facts);
        theirs.is_some_and(|theirs| {
            theirs.applier && theirs.applied.covers(&facts.applied) && !theirs.applied.covers(&facts.received)
        })
    });
    let standing = ahead.map(standing).fold(standing(node), Duration::max);
    let behind = facts.lag_ms.filter(|_| missing > QUEUE_MAX).map(Duration::from_millis);
    standing.max(behind.unwrap_or_default())
}

/// What its agent may not do any more, and what to do about it.
pub(crate) fn lacking(report: &AgentReport) -> Option<String> {
    let finding = report
        .findings
        .iter()
        .find(|finding| NEEDED.contains(&finding.code.as_str()))?;
    Some(format!("{}; {}", finding.problem, finding.remedy))
}

/// The lock of a local session that keeps `node` from applying, as its agent names it. Waiting does not help against that.
pub(crate) fn lock<'a>(view: &View<'a>, node: &NodeId) -> Option<&'a Finding> {
    view.fresh(node)?.finding(Finding::APPLIER_LOCKED)
}

/// Whether `MASTER_DELAY` holds up the applier of `node`. Waiting does not help against that: its agent lifts it once the node is elected.
pub(crate) fn is_delayed(view: &View<'_>, node: &NodeId) -> bool {
    let report = view.fresh(node);
    report.is_some_and(|report| report.finding(Finding::APPLIER_DELAYED).is_some())
}

/// What `node` waits for before it could open; none if that is soon.
pub(crate) fn obstacle(view: &View<'_>, node: &NodeId, facts: &ServerFacts) -> Option<String> {
    match readiness(view, node, facts) {
        Readiness::Soon | Readiness::Tried => None,
        Readiness::Applying(needs) => {
            let outlook = match lock(view, node) {
                Some(lock) => format!("; {}; a failover ends that within seconds", lock.problem),
                None if is_delayed(view, node) => {
                    "; MASTER_DELAY holds them back, and a failover lifts that".to_owned()
                }
                None => format!(", busy for {}: expect about as long again", ms(needs)),
            };
            let missing = facts.applied.missing(&facts.received);
            Some(format!(
                "{node} to apply what it has received ({missing} transactions{outlook})"
            ))
        }
        Readiness::Hindered => Some(format!(
            "{node} to get its privileges back: {}",
            view.report(node).and_then(lacking).unwrap_or_default()
        )),
        Readiness::Halted => Some(format!(
            "{node}, whose applier was stopped before the end of its relay log, and starts again once there is no primary"
        )),
        Readiness::Stopped => Some(format!(
            "{node}, whose applier cannot reach the end of its relay log: {}",
            facts.unappliable.as_deref().unwrap_or_default()
        )),
    }
}
