//! The schedule, job queues and findings, on a real record.

use std::time::Duration;

use quorate_model::backup::{
    ATTEMPTS_MAX, Archive, Backup, Change, ClusterBackups, Find, Finished, JobOutcome, JobReport, OUTPUT_BYTES_MAX,
    Report, Spec, Task, Worker,
};
use quorate_model::cluster::{EngineKind, JobId, JobState, Note, Origin, Record, RecordChange};
use quorate_model::{OperationId, Reply, UnixMillis};

use super::{blocker, due, findings, outcome};

const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;
const MIDNIGHT: u64 = 20_000 * DAY;
const CREATE: Task = Task::Create { cluster: None };

struct Tier {
    record: Record<Backup>,
    report: Report,
    /// Seconds after `MIDNIGHT`.
    second: u64,
}

impl Tier {
    fn new() -> Self {
        let coverage = ClusterBackups {
            engine: EngineKind::Mariadb,
            cluster: "main".to_owned(),
            backups: 1,
            last_backup: Some(UnixMillis(MIDNIGHT * 1000)),
            window: None,
            archive: Some(Archive::default()),
        };
        Self {
            record: Record::new(Spec {
                interval_s: 86_400,
                ..Spec::default()
            }),
            report: Report {
                encrypted: true,
                clusters: vec![coverage],
                ..Report::default()
            },
            second: 0,
        }
    }

    fn now(&self) -> UnixMillis {
        UnixMillis((MIDNIGHT + self.second) * 1000)
    }

    fn commit(&mut self, change: &RecordChange<Backup>) -> u64 {
        let index = self.record.index + 1;
        let origin = Origin {
            index,
            key: &OperationId::new(index.to_string()),
            at: self.now(),
            by: "test",
            why: None,
        };
        assert_eq!(self.record.apply(&origin, change), Reply::Applied { index });
        index
    }

    fn start(&mut self, task: Task) -> JobId {
        self.commit(&RecordChange::JobStarted {
            note: Note::new(task.kind(), ""),
            task,
            total: 0,
        })
    }

    fn run(&mut self, task: Task, state: JobState) {
        let (routine, started) = (task.routine(), self.now());
        let job = self.start(task);
        let outcome = JobOutcome {
            state,
            detail: String::new(),
            output: None,
        };
        self.commit(&RecordChange::Engine {
            change: Change::Finished(Finished {
                job,
                routine,
                started,
                outcome,
            }),
            event: None,
        });
        self.commit(&RecordChange::JobEnded {
            id: job,
            state,
            detail: String::new(),
        });
    }

    /// Follows the schedule up to a second, and returns when jobs of `kind` started.
    fn starts(&mut self, kind: &str, until: u64, state: JobState) -> Vec<u64> {
        let mut starts = Vec::new();
        while self.second < until {
            match due(&self.record, &self.report, false, self.now()) {
                Some(task) => {
                    starts.extend((task.kind() == kind).then_some(self.second));
                    self.run(task, state);
                    assert!(self.record.index < 1000, "the schedule loops");
                }
                None => self.second += 5,
            }
        }
        starts
    }

    fn codes(&self) -> Vec<String> {
        let all = findings(&self.record, Some(&self.report), true, self.now());
        all.into_iter().map(|it| it.finding.code.to_string()).collect()
    }
}

#[test]
fn the_first_backup_is_immediate_and_later_ones_keep_the_time_of_day() {
    let daily = [0, 3 * HOUR, DAY + 3 * HOUR];
    for (kind, expected) in [("backup", &daily[..]), ("prune", &daily[..]), ("drill", &[0, DAY][..])] {
        let mut tier = Tier::new();
        (tier.record.spec.at_s, tier.record.spec.drill_interval_s) = (Some(10_800), 86_400);
        assert_eq!(tier.starts(kind, 2 * DAY, JobState::Succeeded), expected, "{kind}");
    }
}

#[test]
fn failures_back_off_and_a_cancelled_backup_is_not_retried() {
    let mut tier = Tier::new();
    assert_eq!(tier.starts("backup", 100, JobState::Failed), [0, 5, 15, 35, 75]);
    assert_eq!(tier.starts("backup", DAY, JobState::Cancelled), [155]);
    assert_eq!(tier.codes(), ["backup.failed", "backup.prune_failed"]);
}

#[test]
fn neither_downtime_nor_a_wrong_clock_causes_a_burst_or_a_stall() {
    let mut tier = Tier::new();
    for second in [0, 400 * DAY, DAY] {
        tier.second = second;
        assert_eq!(tier.starts("backup", second + HOUR, JobState::Succeeded), [second]);
    }
}

#[test]
fn a_gap_starts_a_base_backup_but_no_loop() {
    let mut tier = Tier::new();
    tier.starts("backup", 60, JobState::Succeeded);
    tier.report.clusters[0].archive.as_mut().unwrap().needs_base = true;
    assert_eq!(due(&tier.record, &tier.report, true, tier.now()), Some(CREATE));
    assert_eq!(tier.starts("backup", 2 * HOUR, JobState::Succeeded), [HOUR]);
    assert_eq!(tier.codes(), ["backup.archive_gap"]);
}

#[test]
fn nothing_starts_while_paused_half_restored_or_without_a_repository() {
    let holds: [fn(&mut Tier); 5] = [
        |tier| tier.report.awaiting_restore = true,
        |tier| tier.report.repository_error = Some("full".to_owned()),
        |tier| tier.report.clusters.clear(),
        |tier| tier.record.spec.interval_s = 0,
        |tier| {
            tier.commit(&RecordChange::Paused { until: None });
        },
    ];
    for (case, hold) in holds.into_iter().enumerate() {
        let mut tier = Tier::new();
        hold(&mut tier);
        assert_eq!(due(&tier.record, &tier.report, true, tier.now()), None, "case {case}");
    }
}

#[test]
fn pruning_waits_for_a_backup_and_a_search_does_not() {
    let mut tier = Tier::new();
    let tasks = [
        CREATE,
        Task::Find(Find::default()),
        CREATE,
        Task::Prune { dry_run: false },
        Task::List,
    ];
    let ids = tasks.map(|task| tier.start(task));
    let blockers = ids.map(|id| blocker(&tier.record, &tier.record.jobs[&id]));
    assert_eq!(blockers, [None, None, Some(ids[0]), Some(ids[0]), None]);
}

#[test]
fn pruning_gives_way_to_a_later_search_or_restore() {
    let mut tier = Tier::new();
    let ids = [Task::Prune { dry_run: false }, CREATE, Task::Find(Find::default())].map(|task| tier.start(task));
    let blockers = ids.map(|id| blocker(&tier.record, &tier.record.jobs[&id]));
    assert_eq!(blockers, [Some(ids[2]), Some(ids[0]), None]);
}

#[test]
fn a_lost_or_crashing_worker_cannot_block_the_queue() {
    let mut tier = Tier::new();
    let (running, queued) = (tier.start(CREATE), tier.start(CREATE));
    let state = |tier: &Tier, id: JobId, absence_s| {
        outcome(
            &tier.record,
            &tier.record.jobs[&id],
            None,
            Duration::from_secs(absence_s),
        )
        .map(|it| it.state)
    };
    assert_eq!(
        (state(&tier, running, 599), state(&tier, running, 600)),
        (None, Some(JobState::Failed))
    );
    for id in [running, queued] {
        tier.commit(&RecordChange::JobCancelRequested { id });
    }
    assert_eq!(state(&tier, queued, 0), Some(JobState::Cancelled));
    assert_eq!(state(&tier, running, 10), Some(JobState::Cancelled));
    for instance in (0..).take(ATTEMPTS_MAX) {
        assert_eq!(state(&tier, running, 0), None);
        tier.commit(&RecordChange::Engine {
            change: Change::Activated(Worker {
                name: "b1".to_owned(),
                instance,
            }),
            event: None,
        });
    }
    assert_eq!(state(&tier, running, 0), Some(JobState::Failed));
}

#[test]
fn an_oversized_result_stays_out_of_the_log() {
    let mut tier = Tier::new();
    let id = tier.start(Task::List);
    let large = "한".repeat(OUTPUT_BYTES_MAX);
    let reported = JobOutcome {
        state: JobState::Succeeded,
        detail: large.clone(),
        output: Some(large),
    };
    let report = JobReport {
        outcome: Some(reported),
        ..JobReport::default()
    };
    let stored = outcome(&tier.record, &tier.record.jobs[&id], Some(&report), Duration::ZERO).unwrap();
    assert!(stored.output.is_none() && stored.detail.len() < 4096 && stored.detail.ends_with("dropped)"));
}

#[test]
fn a_stalled_archive_or_schedule_is_reported_without_any_error() {
    let mut tier = Tier::new();
    assert!(tier.codes().is_empty());
    tier.second = 3 * DAY;
    tier.report.clusters[0].archive.as_mut().unwrap().lag_ms = 31_000;
    assert_eq!(tier.codes(), ["backup.stale", "backup.archive_lag"]);
}
