//! Decides which replicas need a rebuild: diverged, permanently stopped, or unable to start.
//!
//! Inputs: each node's report and persistent fault. Rule: divergence is conclusive. A replication error that means
//! different data or history counts after a few retries; one about connections, locks or space never counts; any other
//! counts after ten minutes. Repeated rebuilds of one node back off. Until then, the plan shows the deadline.

use std::time::Duration;

use quorate_model::legacy::error_number;
use quorate_model::mariadb::{
    AgentReport, Ailing, Ailment, ExitKind, IoThread, Phase, ServerFacts, ServerState, StuckCode,
};
use quorate_model::{Moment, NodeId};

use super::diverged::diverged;
use super::versions::outdated;
use super::view::{View, facts, ms};

/// A permanent error counts after this long, which covers several retries.
const LASTING_AFTER: Duration = Duration::from_secs(10);
/// An error that may be transient counts after this long.
const DOUBTFUL_AFTER: Duration = Duration::from_secs(600);
/// The consecutive failed starts, and their minimum duration, that count as permanent. A killed server or slow disk
/// recovers sooner.
const FAILED_STARTS: u32 = 5;
const FAILING_FOR: Duration = Duration::from_secs(60);
/// The minimum time until the next rebuild, if the fault returned soon after the last one.
const AGAIN_AFTER: Duration = Duration::from_secs(900);
/// A node that diverges again after its second consecutive rebuild waits this long, and a minute longer after each
/// further one.
const DIFFERS_AGAIN_AFTER: Duration = Duration::from_secs(60);
/// The limit of that wait. It must be below the window in which rebuilds count as consecutive.
const DIFFERS_AGAIN_MAX: Duration = Duration::from_secs(480);
/// A fault that starts this long after a rebuild is treated as a new one.
const HELPED_AFTER: Duration = Duration::from_secs(60);

/// The most characters of an error message that a reason includes.
const WORDS_MAX: usize = 300;

/// Errors that mean different data or history: the source has purged a needed binlog (1236), or the replica cannot
/// apply the primary's change.
const LASTING: &[u32] = &[
    1007, 1008, 1032, 1049, 1050, 1051, 1054, 1060, 1061, 1062, 1068, 1072, 1091, 1118, 1136, 1146, 1236, 1304, 1305,
    1347, 1359, 1360, 1396, 1451, 1452, 1524, 1535, 1590, 1594, 1677, 1950,
];
/// Errors about connections, locks, memory, space, accounts or settings, which a rebuild would not fix.
const PASSING: &[u32] = &[
    3, 28, 1021, 1026, 1037, 1038, 1040, 1041, 1045, 1053, 1114, 1129, 1130, 1135, 1152, 1158, 1159, 1160, 1161, 1184,
    1189, 1190, 1203, 1205, 1213, 1218, 1226, 1227, 1317, 1418, 1593, 1595, 1927, 1969, 2002, 2003, 2005, 2006, 2013,
    2026, 2055,
];

/// Why a node needs a rebuild.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Need {
    pub(crate) why: String,
    /// The end of the grace period or backoff, if it is still running.
    pub(crate) until: Option<Moment>,
    /// Whether the wait is a backoff after a recent rebuild that did not help.
    pub(crate) again: bool,
}

/// Why a replica needs a rebuild, if it does. This needs an open epoch, because the authoritative history is undecided
/// before.
pub(crate) fn need(view: &View<'_>, node: &NodeId) -> Option<Need> {
    if view.state.phase != Phase::Open || view.state.primary.as_ref() == Some(node) {
        return None;
    }
    let report = view.fresh(node).filter(|report| view.known_directory(report))?;
    if let Some(why) = diverged(view, node) {
        let until = differs_again(view, node).filter(|until| *until > view.now);
        return Some(Need {
            why,
            until,
            again: until.is_some(),
        });
    }
    // On a full disk, the disk is the cause, and a copy would need space too.
    if outdated(view, node).is_some() || view.bad_disk(node).is_some() {
        return None;
    }
    let ailment = view.seen.ailing.get(node)?;
    let (why, patience) = judge(view, report, ailment)?;
    let certain = ailment.since.max(view.seen.phase_since).after(patience);
    // No backoff applies to an empty directory: it has nothing to lose, and is new because its disk was replaced.
    let is_gone = matches!(&ailment.kind, Ailing::Starting { exit, .. } if exit.code == ExitKind::DataMissing);
    let renewed = view.seen.renewed.get(node).filter(|_| !report.pristine && !is_gone);
    // The last rebuild failed to help only if the fault started soon after it.
    let in_vain = renewed.filter(|renewed| ailment.since < renewed.after(HELPED_AFTER));
    let again = in_vain
        .map(|renewed| renewed.after(AGAIN_AFTER))
        .filter(|again| *again > certain);
    let until = again.unwrap_or(certain);
    Some(Need {
        why,
        until: (until > view.now).then_some(until),
        again: again.is_some(),
    })
}

/// The end of the backoff for a node that keeps diverging. Repeated divergence means that its cause persists, usually
/// an application that bypasses the proxy, and each copy loads its source.
fn differs_again(view: &View<'_>, node: &NodeId) -> Option<Moment> {
    let repeats = *view.seen.repeats.get(node)?;
    let patience = DIFFERS_AGAIN_AFTER.saturating_mul(repeats).min(DIFFERS_AGAIN_MAX);
    Some(view.seen.renewed.get(node)?.after(patience))
}

/// Describes a fault that calls for a rebuild, and returns how long it must last first.
fn judge(view: &View<'_>, report: &AgentReport, ailment: &Ailment) -> Option<(String, Duration)> {
    let lasted = ms(view.now.since(ailment.since));
    match (&ailment.kind, &report.server) {
        (Ailing::Replication { error }, ServerState::Running { facts, .. }) => {
            // A retry may be running, and a replica that has all the primary's transactions needs no rebuild.
            if (facts.applier && facts.io == IoThread::Yes) || !goes_on_without(view, facts) {
                return None;
            }
            let patience = match error_number(error) {
                Some(number) if PASSING.contains(&number) => return None,
                Some(number) if LASTING.contains(&number) => LASTING_AFTER,
                _ => DOUBTFUL_AFTER,
            };
            Some((
                format!("replication has been stopped for {lasted}: {}", brief(error)),
                patience,
            ))
        }
        (Ailing::Stuck { why }, _) if why.code == StuckCode::ApplierStopped => None,
        (Ailing::Stuck { why }, ServerState::Running { facts, .. }) if goes_on_without(view, facts) => {
            // The agent has identified damage that only a rebuild repairs.
            let patience = if why.code == StuckCode::LogDamaged {
                LASTING_AFTER
            } else {
                DOUBTFUL_AFTER
            };
            Some((format!("stuck for {lasted}: {}", brief(why)), patience))
        }
        (Ailing::Starting { exit, .. }, ServerState::Down { .. } | ServerState::Starting)
            if exit.code == ExitKind::DataMissing =>
        {
            Some((brief(exit), LASTING_AFTER))
        }
        (Ailing::Starting { failures, exit, .. }, ServerState::Down { .. } | ServerState::Starting)
            if *failures >= FAILED_STARTS =>
        {
            let why = format!(
                "its server exited {failures} times in a row during startup, for {lasted} ({})",
                brief(exit)
            );
            Some((why, FAILING_FOR))
        }
        _ => None,
    }
}

/// Whether the primary has written more than this node has applied.
fn goes_on_without(view: &View<'_>, theirs: &ServerFacts) -> bool {
    let primary = view.state.primary.as_ref().and_then(|primary| view.fresh(primary));
    primary
        .and_then(facts)
        .is_some_and(|ours| !theirs.applied.covers(&ours.binlog_pos))
}

/// Shortens an error for the audit trail. The statement that the server quotes may contain a password, so it is
/// omitted.
fn brief(text: &str) -> String {
    let line = text.lines().next().unwrap_or_default();
    let (said, query) = line.split_once(" Query: ").unwrap_or((line, ""));
    let mut brief: String = said.chars().take(WORDS_MAX).collect();
    if !query.is_empty()
        && let Some(number) = error_number(query)
    {
        brief.push_str(&format!(" (error {number})"));
    }
    brief
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_in_a_failed_statement_does_not_get_into_the_audit_trail() {
        let error = "Error 'Operation CREATE USER failed for 'u'@'%'' on query. Default database: ''. \
            Query: 'CREATE USER u IDENTIFIED BY 'secret'' (error 1396)";
        let brief = brief(error);
        assert!(brief.ends_with("Default database: ''. (error 1396)"), "{brief}");
        assert!(!brief.contains("secret"), "{brief}");
    }

    #[test]
    fn no_error_both_passes_and_lasts() {
        assert!(LASTING.iter().all(|number| !PASSING.contains(number)));
        for list in [LASTING, PASSING] {
            assert!(list.is_sorted(), "{list:?}");
        }
    }
}
