//! Finds the MariaDB failovers and the jobs that ended between two versions of the replicated state.

use std::collections::VecDeque;

use quorate_model::cluster::{Engine, JobState, Records};
use quorate_model::mariadb::EpochRecord;
use quorate_model::{Cause, UnixMillis};

use super::span::Span;

/// One trace for each newly opened epoch. It includes the preceding epochs that never opened.
pub(super) fn failovers(cluster: &str, before: &VecDeque<EpochRecord>, after: &VecDeque<EpochRecord>) -> Vec<Span> {
    let known = before.iter().rfind(|it| it.opened_at.is_some()).map(|it| it.epoch);
    let new: Vec<&EpochRecord> = after.iter().filter(|it| Some(it.epoch) > known).collect();
    new.split_inclusive(|it| it.opened_at.is_some())
        .filter_map(|attempts| failover(cluster, attempts))
        .collect()
}

fn failover(cluster: &str, attempts: &[&EpochRecord]) -> Option<Span> {
    let (first, last) = (attempts.first()?, attempts.last()?);
    let opened = last.opened_at?;
    let name = match first.cause {
        Cause::Bootstrap => return None,
        Cause::Switchover { .. } => "switchover",
        _ => "failover",
    };
    let ends = attempts.iter().skip(1).map(|next| next.began_at).chain([opened]);
    let children = attempts
        .iter()
        .zip(ends)
        .flat_map(|(epoch, end)| phases(cluster, epoch, end));
    Some(Span {
        id: Some(last.epoch.0),
        // `deposed` is the previous primary.
        from: first.deposed.as_ref().map(ToString::to_string),
        to: last.primary.as_ref().map(ToString::to_string),
        by: Some(first.by.clone()),
        description: Some(first.cause.to_string()),
        children: children.collect(),
        ..Span::new(name, "mariadb", cluster, first.began_at, opened)
    })
}

fn phases(cluster: &str, epoch: &EpochRecord, end: UnixMillis) -> Vec<Span> {
    let phase = |name: &'static str, start: UnixMillis, finished: Option<UnixMillis>| Span {
        id: Some(epoch.epoch.0),
        to: epoch.primary.as_ref().map(ToString::to_string),
        error: finished.is_none().then(|| "superseded by the next epoch".to_owned()),
        ..Span::new(name, "mariadb", cluster, start, finished.unwrap_or(end))
    };
    let mut phases = vec![phase("revoke", epoch.began_at, epoch.elected_at)];
    phases.extend(
        epoch
            .elected_at
            .map(|elected| phase("promote", elected, epoch.opened_at)),
    );
    phases
}

/// One trace for each job that has newly ended.
pub(super) fn jobs<E: Engine>(engine: &'static str, before: &Records<E>, after: &Records<E>) -> Vec<Span> {
    let mut spans = Vec::new();
    for (cluster, record) in after {
        for job in record.jobs.values() {
            let old = before.get(cluster).and_then(|record| record.jobs.get(&job.id));
            let (None, Some(ended)) = (old.and_then(|it| it.ended), job.ended) else {
                continue;
            };
            spans.push(Span {
                id: Some(job.id),
                kind: Some(job.kind.clone()),
                by: Some(job.by.clone()),
                description: Some(job.what.clone()),
                error: match job.state {
                    JobState::Succeeded => None,
                    JobState::Cancelled => Some("cancelled".to_owned()),
                    _ => Some(job.detail.clone()),
                },
                ..Span::new("job", engine, cluster.as_str(), job.started, ended)
            });
        }
    }
    spans
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorate_model::Epoch;
    use quorate_model::mariadb::GtidSet;

    use super::*;

    fn epoch(number: u64, cause: Cause, is_open: bool) -> EpochRecord {
        EpochRecord {
            epoch: Epoch(number),
            cause,
            by: "planner".to_owned(),
            deposed: None,
            primary: None,
            fencing_token: None,
            required: GtidSet::default(),
            positions: BTreeMap::new(),
            began_at: UnixMillis(number * 100),
            elected_at: Some(UnixMillis(number * 100 + 10)),
            opened_at: is_open.then_some(UnixMillis(number * 100 + 30)),
            evidence: Vec::new(),
        }
    }

    #[test]
    fn a_failover_that_loses_its_candidate_is_one_trace() {
        let before = VecDeque::from([epoch(1, Cause::Bootstrap, true), epoch(2, Cause::PrimaryDown, false)]);
        assert!(failovers("main", &VecDeque::new(), &before).is_empty());
        let mut after = before.clone();
        after.push_back(epoch(3, Cause::CandidateLost, true));
        let traces = failovers("main", &before, &after);
        let spans = traces.iter().chain(&traces[0].children);
        let spans: Vec<_> = spans
            .map(|it| (it.name, it.start.0, it.end.0, it.error.is_some()))
            .collect();
        let expected = [
            ("failover", 200, 330, false),
            ("revoke", 200, 210, false),
            ("promote", 210, 300, true),
            ("revoke", 300, 310, false),
            ("promote", 310, 330, false),
        ];
        assert_eq!(spans, expected);
        assert!(failovers("main", &after, &after).is_empty());
    }
}
