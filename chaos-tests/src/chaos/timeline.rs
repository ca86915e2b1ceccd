//! The record of a run: faults, the supervisors' decisions and the clients' outcomes, on one clock.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clap::ValueEnum;
use quorate_api::clock::Clock;
use quorate_api::rest::{EngineView, EventView};
use quorate_model::Moment;
use serde::{Deserialize, Serialize};

use crate::workloads::{Outcome, Write};
use quorate_testkit::Rng;

/// An acknowledgement that takes longer counts as delayed.
const PROMPT: Duration = Duration::from_millis(500);
/// Writes with one outcome form one span unless they are further apart.
const ADJACENT: Duration = Duration::from_millis(700);

/// What faults are injected into.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// Three MariaDB nodes.
    Mariadb,
    /// Three Redis shards, written with `durability: replicated`.
    Redis,
    /// SeaweedFS with three volume servers.
    Seaweedfs,
    /// Restarts, crashes and lost disks of supervisors.
    Supervisors,
}

impl Target {
    /// A stream of its own, so that a seed gives the same fault whichever other targets are selected.
    pub(super) fn rng(self, seed: u64) -> Rng {
        Rng::new(seed ^ ((self as u64) << 56))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Mariadb => "MariaDB",
            Self::Redis => "Redis",
            Self::Seaweedfs => "SeaweedFS",
            Self::Supervisors => "Supervisors",
        })
    }
}

/// What a mark shows. Later ones are drawn over earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Class {
    Fault,
    Decision,
    Acknowledged,
    Delayed,
    Failed,
}

/// Consecutive writes with one outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Span {
    class: Class,
    from: Moment,
    to: Moment,
    writes: usize,
}

/// One entry, with times from the start of the run.
#[derive(Debug, Clone)]
pub(super) struct Mark {
    pub(super) target: Target,
    pub(super) class: Class,
    pub(super) from: Duration,
    pub(super) to: Duration,
    pub(super) text: String,
}

/// The result for one target.
#[derive(Debug, Clone, Copy, Default)]
pub struct Totals {
    /// Faults injected.
    pub faults: usize,
    /// Writes in the ledger.
    pub acknowledged: usize,
    /// Of those, the ones that were missing at the end.
    pub lost: usize,
    /// Whether a ledger could not be read back.
    pub unchecked: bool,
}

#[derive(Debug, Default)]
pub(super) struct Record {
    pub(super) marks: Vec<Mark>,
    pub(super) totals: BTreeMap<Target, Totals>,
}

/// Shared by all threads of a run.
#[derive(Debug)]
pub(super) struct Timeline {
    began: Moment,
    began_unix_ms: u64,
    record: Mutex<Record>,
}

impl Timeline {
    pub(super) fn new() -> Self {
        Self {
            began: Clock.now(),
            began_unix_ms: Clock.unix().0,
            record: Mutex::default(),
        }
    }

    pub(super) fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn mark(&self, target: Target, class: Class, from: Moment, to: Moment, text: String) {
        let (from, to) = (from.since(self.began), to.since(self.began));
        self.record().marks.push(Mark {
            target,
            class,
            from,
            to,
            text,
        });
    }

    /// A fault whose recovery has just ended.
    pub(super) fn fault(&self, target: Target, began: Moment, text: String) {
        self.record().totals.entry(target).or_default().faults += 1;
        self.mark(target, Class::Fault, began, Clock.now(), text);
    }

    pub(super) fn decision(&self, event: &EventView) {
        let target = match event.engine {
            Some(EngineView::Mariadb) => Target::Mariadb,
            Some(EngineView::Redis) => Target::Redis,
            Some(EngineView::Seaweedfs) => Target::Seaweedfs,
            Some(EngineView::Backup) | None => Target::Supervisors,
        };
        let at = self.began.after(Duration::from_millis(
            event.at_unix_ms.saturating_sub(self.began_unix_ms),
        ));
        self.mark(
            target,
            Class::Decision,
            at,
            at,
            format!("#{} {}: {}", event.index, event.kind, event.what),
        );
    }

    pub(super) fn clients(&self, target: Target, spans: &[Span]) {
        for span in spans {
            let text = format!(
                "{} write(s) in {:.1} s",
                span.writes,
                span.to.since(span.from).as_secs_f64()
            );
            self.mark(target, span.class, span.from, span.to, text);
        }
    }

    /// The last check of one lab's ledger. `lost` is none if it could not be read.
    pub(super) fn ledger(&self, target: Target, acknowledged: usize, lost: Option<usize>) {
        let mut record = self.record();
        let totals = record.totals.entry(target).or_default();
        totals.acknowledged += acknowledged;
        totals.lost += lost.unwrap_or_default();
        totals.unchecked |= lost.is_none();
    }
}

/// Joins the writes of all clients into spans. Spans of different classes may overlap.
pub(super) fn summarize(writes: &[Write]) -> Vec<Span> {
    let span = |write: &Write| {
        let class = match write.outcome {
            Outcome::Unknown => Class::Failed,
            Outcome::Acknowledged if write.answered.since(write.sent) > PROMPT => Class::Delayed,
            Outcome::Acknowledged => Class::Acknowledged,
        };
        Span {
            class,
            from: write.sent,
            to: write.answered,
            writes: 1,
        }
    };
    let mut spans: Vec<Span> = writes.iter().map(span).collect();
    spans.sort_by_key(|span| (span.class, span.from));
    spans.dedup_by(|next, span| {
        let joins = next.class == span.class && next.from <= span.to.after(ADJACENT);
        if joins {
            (span.to, span.writes) = (span.to.max(next.to), span.writes + 1);
        }
        joins
    });
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_splits_the_acknowledged_writes() {
        let (ok, failed) = (Outcome::Acknowledged, Outcome::Unknown);
        let writes = [
            (0, 5, ok),
            (10, 15, ok),
            (20, 900, failed),
            (900, 2000, ok),
            (2000, 2005, ok),
        ];
        let writes = writes.map(|(sent, answered, outcome)| Write {
            id: sent,
            sent: Moment::from_micros(sent * 1000),
            answered: Moment::from_micros(answered * 1000),
            outcome,
        });
        let spans: Vec<_> = summarize(&writes).iter().map(|it| (it.class, it.writes)).collect();
        assert_eq!(
            spans,
            [
                (Class::Acknowledged, 2),
                (Class::Acknowledged, 1),
                (Class::Delayed, 1),
                (Class::Failed, 1)
            ]
        );
    }
}
