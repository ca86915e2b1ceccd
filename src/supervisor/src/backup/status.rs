//! The status of backups, and the events for its findings.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_api::rest::{BackupClusterView, BackupRunView, BackupStatus, EngineView, FindingView, PauseView};
use quorate_model::backup::{Backup, Change, ClusterBackups, History, Report, Routine};
use quorate_model::cluster::{EngineKind, Note, RecordChange};
use quorate_model::{Finding, FindingCode, Moment, Severity};
use quorate_planner::backup::{Problem, findings, is_restoring, next_backup};

use super::Context;
use super::worker::active;

/// The findings. A new one is only a notice until it has lasted for its `grace` time.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Worst first.
    current: Vec<Finding>,
    /// When each code appeared.
    since: BTreeMap<FindingCode, Moment>,
}

impl Findings {
    pub(super) fn update(&mut self, cx: &Context<'_>, report: Option<&Report>) {
        // `is_replicated`: the backups' record is in the Raft log, not only in this supervisor's memory.
        let problems = if cx.is_replicated {
            findings(cx.record, report, active(cx).is_some(), cx.unix)
        } else {
            let problem = "backups have not started: their settings are not committed".to_owned();
            let remedy =
                "give all supervisors the same `backup` section; after an upgrade, wait for the rollback window to end";
            vec![Problem::warning(FindingCode::BackupUndeclared, 900, problem, remedy)]
        };
        self.since
            .retain(|code, _| problems.iter().any(|it| it.finding.code == *code));
        self.current.clear();
        for Problem { mut finding, grace } in problems {
            let since = *self.since.entry(finding.code.clone()).or_insert(cx.now);
            if cx.now.since(since) < grace && !cx.record.state.incidents.contains(&finding.code) {
                finding.severity = Severity::Notice;
            }
            self.current.push(finding);
        }
        self.current.sort_by_key(|finding| Reverse(finding.severity));
    }

    /// The event for one warning that has begun or ended.
    pub(super) fn event(&self, cx: &Context<'_>) -> Option<RecordChange<Backup>> {
        let mut codes: BTreeSet<FindingCode> = cx.record.state.incidents.clone();
        let begun = self
            .current
            .iter()
            .find(|it| it.severity > Severity::Notice && !codes.contains(&it.code));
        let note = if let Some(finding) = begun {
            codes.insert(finding.code.clone());
            Note::new("incident", format!("{} ({})", finding.problem, finding.code))
        } else {
            // Only a worker that has read the repository can show that a problem has ended.
            let has_read_repository = !active(cx)?.clusters.is_empty();
            let ended = codes
                .iter()
                .find(|code| {
                    !self.since.contains_key(*code) && (has_read_repository || **code == FindingCode::BackupWorkerDown)
                })?
                .clone();
            codes.remove(&ended);
            Note::new("incident_ended", format!("{ended} is resolved"))
        };
        Some(RecordChange::Engine {
            change: Change::Incidents(codes),
            event: Some(note),
        })
    }
}

pub(super) fn view(cx: &Context<'_>, report: Option<&Report>, findings: &Findings) -> BackupStatus {
    let state = &cx.record.state;
    let restoring = report.is_some_and(|report| is_restoring(state, report));
    let next = next_backup(cx.record, cx.unix).filter(|_| !restoring && cx.record.paused.is_none());
    BackupStatus {
        worker: state.worker.as_ref().map(|worker| worker.name.clone()),
        host: None,
        connected: active(cx).is_some(),
        repository: report.map(|it| it.repository.clone()),
        repository_error: report.and_then(|it| it.repository_error.clone()),
        encrypted: report.is_some_and(|it| it.encrypted),
        lineage: state.lineage.clone(),
        restoring,
        paused: cx.record.paused.as_ref().map(PauseView::from),
        next_backup_unix_ms: next.map(|at| at.0),
        last_backup: run(state.history(Routine::Backup)),
        last_drill: run(state.history(Routine::Drill)),
        clusters: report.iter().flat_map(|it| &it.clusters).map(cluster).collect(),
        findings: findings.current.iter().map(FindingView::from).collect(),
    }
}

fn run(last: History) -> Option<BackupRunView> {
    (last.failures > 0 || last.succeeded.is_some()).then(|| BackupRunView {
        succeeded: last.failures == 0,
        succeeded_unix_ms: last.succeeded.map(|at| at.0),
        detail: last.detail,
    })
}

fn cluster(coverage: &ClusterBackups) -> BackupClusterView {
    let archive = coverage.archive.as_ref();
    BackupClusterView {
        engine: match coverage.engine {
            EngineKind::Mariadb => EngineView::Mariadb,
            EngineKind::Redis => EngineView::Redis,
            EngineKind::Seaweedfs => EngineView::Seaweedfs,
            EngineKind::Backup => EngineView::Backup,
        },
        cluster: coverage.cluster.clone(),
        backups: coverage.backups,
        last_backup_unix_ms: coverage.last_backup.map(|at| at.0),
        restorable_from_unix_ms: coverage.window.map(|it| it.from.0),
        restorable_to_unix_ms: coverage.window.map(|it| it.to.0),
        archived_gtid: archive.and_then(|it| it.position).map(|gtid| gtid.to_string()),
        archive_lag_ms: archive.map(|it| it.lag_ms),
    }
}
