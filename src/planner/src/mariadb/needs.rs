//! Which nodes cannot come back by themselves: diverged, stopped for good, or unable to start.
//!
//! A history that nobody was entitled to write is a proof. Everything else is judged by what it is and how long it has
//! lasted: an error of replication that says that data or histories differ does not pass, one that speaks of connections, locks
//! or space does, and of others only time tells. Until then nothing is given up, and the plan says until when it waits.

use std::time::Duration;

use quorate_model::legacy::error_number;
use quorate_model::mariadb::{
    AgentReport, Ailing, Ailment, ExitKind, IoThread, Phase, ServerFacts, ServerState, StuckCode,
};
use quorate_model::{Moment, NodeId};

use super::diverged::diverged;
use super::versions::outdated;
use super::view::{View, facts, ms};

/// An error that no retry heals has been met again by several retries.
const LASTING_AFTER: Duration = Duration::from_secs(10);
/// An error that may pass, or not.
const DOUBTFUL_AFTER: Duration = Duration::from_secs(600);
/// Starts that failed in a row, and for how long: a server that was killed, or a disk that was slow, is back by then.
const FAILED_STARTS: u32 = 5;
const FAILING_FOR: Duration = Duration::from_secs(60);
/// A copy did not help if the same node is in trouble soon after it: not again at once.
const AGAIN_AFTER: Duration = Duration::from_secs(900);
/// One that differs again after its second copy in a row waits this long, and a minute longer after each further one.
const DIFFERS_AGAIN_AFTER: Duration = Duration::from_secs(60);
/// Less than the time after which two copies no longer count as in a row.
const DIFFERS_AGAIN_MAX: Duration = Duration::from_secs(480);
/// One that was well for so long after it is in trouble for another reason.
const HELPED_AFTER: Duration = Duration::from_secs(60);

/// Longest text that is taken into a reason.
const WORDS_MAX: usize = 300;

/// Data or histories differ: the source has deleted what this node needs next (1236), or the node cannot do what the primary did.
const LASTING: &[u32] = &[
    1007, 1008, 1032, 1049, 1050, 1051, 1054, 1060, 1061, 1062, 1068, 1072, 1091, 1118, 1136, 1146, 1236, 1304, 1305,
    1347, 1359, 1360, 1396, 1451, 1452, 1524, 1535, 1590, 1594, 1677, 1950,
];
/// Connections, locks, memory, space, accounts, settings: a copy would not change them.
const PASSING: &[u32] = &[
    3, 28, 1021, 1026, 1037, 1038, 1040, 1041, 1045, 1053, 1114, 1129, 1130, 1135, 1152, 1158, 1159, 1160, 1161, 1184,
    1189, 1190, 1203, 1205, 1213, 1218, 1226, 1227, 1317, 1418, 1593, 1595, 1927, 1969, 2002, 2003, 2005, 2006, 2013,
    2026, 2055,
];

/// Why a node needs a rebuild.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Need {
    pub(crate) why: String,
    /// When this will be certain, if it is not yet.
    pub(crate) until: Option<Moment>,
    /// Whether it was made anew a short time ago, which did not help.
    pub(crate) again: bool,
}

/// Why a node cannot come back by itself, if so; while an epoch is open, since before it nobody knows which history holds.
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
    // What ails a server on a full disk is the disk, and a copy needs room too.
    if outdated(view, node).is_some() || view.bad_disk(node).is_some() {
        return None;
    }
    let ailment = view.seen.ailing.get(node)?;
    let (why, patience) = judge(view, report, ailment)?;
    let certain = ailment.since.max(view.seen.phase_since).after(patience);
    // An empty directory loses nothing by being made anew, and is new because somebody replaced the disk.
    let is_gone = matches!(&ailment.kind, Ailing::Starting { exit, .. } if exit.code == ExitKind::DataMissing);
    let renewed = view.seen.renewed.get(node).filter(|_| !report.pristine && !is_gone);
    // In trouble for another reason: the copy was good until then.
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

/// Until when a node that differs once more is left as it is. A proof needs no patience; but one copy after the other that did not
/// help says that the cause lasts, an application that writes past the door above all, and copies are a load for its source.
fn differs_again(view: &View<'_>, node: &NodeId) -> Option<Moment> {
    let repeats = *view.seen.repeats.get(node)?;
    let patience = DIFFERS_AGAIN_AFTER.saturating_mul(repeats).min(DIFFERS_AGAIN_MAX);
    Some(view.seen.renewed.get(node)?.after(patience))
}

/// What lasts, in words, and how long it must have lasted.
fn judge(view: &View<'_>, report: &AgentReport, ailment: &Ailment) -> Option<(String, Duration)> {
    let lasted = ms(view.now.since(ailment.since));
    match (&ailment.kind, &report.server) {
        (Ailing::Replication { error }, ServerState::Running { facts, .. }) => {
            // A retry may be under way just now, and while the primary has nothing more, nothing is missing.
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
            // The agent knows damage that nothing else heals, and says so.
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

/// Enough of a text for the audit trail. The statement that a server quotes may hold a password, and is left out.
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
