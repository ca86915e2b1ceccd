//! Finds the transaction that a time stands for. No IO and no clock.
//!
//! Inputs: the segments' time spans, and the heartbeats of the segments that matter. Rule: a *crossing* is a place where
//! the heartbeats pass the target. A single crossing between two close heartbeats is the answer. One within a longer gap,
//! as in a failover, is the answer only if the clock never stepped back over that gap. Anything else is ambiguous.

use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;

use crate::repository::SegmentRange;

/// A longer distance between two heartbeats is a gap, or a step back.
const CLOSE_MS: u64 = 2000;
/// A heartbeat can wait this long for its commit, and then appears in the segment after the one that has its time.
const LATE_MS: u64 = 60_000;

/// A transaction of a segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Mark {
    /// The last transaction of the history domain, with and without this one.
    pub(super) gtid: Gtid,
    pub(super) previous: Gtid,
    pub(super) heartbeat: Option<UnixMillis>,
    /// The end of the second in its timestamp. Clients can forge that, so it decides only between two heartbeats.
    pub(super) before: UnixMillis,
}

/// A segment that must be read.
#[derive(Debug, Clone, Copy)]
pub(super) struct Part {
    pub(super) range: SegmentRange,
    /// The time at which the previous segment ended.
    start: UnixMillis,
    /// The last transaction of the previous segment.
    resumes: Gtid,
    /// No segment continues it.
    is_last: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Resolution {
    /// The archive does not cover the time.
    Outside,
    At(Gtid),
    /// The candidates, oldest first.
    Ambiguous(Vec<Gtid>),
}

/// The clock's move from one reading to the next.
#[derive(Debug, Clone, Copy)]
struct Move {
    from: UnixMillis,
    to: UnixMillis,
}

#[derive(Debug)]
struct Crossing {
    gtid: Gtid,
    over: Move,
    /// It lies between a step and its reversal, so the clock may have been wrong.
    is_displaced: bool,
}

/// The search for one time.
#[derive(Debug)]
pub(super) struct Search {
    time: UnixMillis,
    crossings: Vec<Crossing>,
    steps_back: Vec<(Move, Gtid)>,
}

/// The reading of one part.
pub(super) struct Scan<'a> {
    search: &'a mut Search,
    part: Part,
    clock: UnixMillis,
    /// Only the first heartbeat can be late.
    is_at_start: bool,
    /// The last transaction that is known to precede the target, if the clock passes it next.
    found: Gtid,
    /// Whether the last step or gap was backwards, and how many crossings preceded it.
    entered: Option<(bool, usize)>,
}

impl Move {
    const fn is_gap(self) -> bool {
        self.to.0.saturating_sub(self.from.0) > CLOSE_MS
    }
}

impl Search {
    /// Also returns the parts to [scan](Self::scan), in order. `segments` are in GTID order.
    pub(super) fn new(time: UnixMillis, segments: &[SegmentRange]) -> (Self, Vec<Part>) {
        let continues = |first: &SegmentRange, second: &SegmentRange| second.after.seq <= first.last.seq;
        let (mut parts, mut previous) = (Vec::new(), None::<(SegmentRange, UnixMillis)>);
        for (index, range) in segments.iter().copied().enumerate() {
            let continued = previous.filter(|(previous, _)| continues(previous, &range));
            let start = continued.map_or(range.from, |(_, end)| end);
            let behind = start.0.saturating_sub(range.from.0);
            let reach = range.to.max(start).0 + if behind > CLOSE_MS { LATE_MS } else { 0 };
            if behind > LATE_MS || (range.from.min(start).0..=reach).contains(&time.0) {
                let is_last = !segments.get(index + 1).is_some_and(|next| continues(&range, next));
                parts.push(Part {
                    range,
                    start,
                    resumes: continued.map_or(range.after, |(previous, _)| previous.last),
                    is_last,
                });
            }
            let is_late = start.0.saturating_sub(range.to.0) <= CLOSE_MS;
            previous = Some((range, if is_late { range.to.max(start) } else { range.to }));
        }
        let search = Self {
            time,
            crossings: Vec::new(),
            steps_back: Vec::new(),
        };
        (search, parts)
    }

    pub(super) const fn scan(&mut self, part: Part) -> Scan<'_> {
        Scan {
            search: self,
            part,
            clock: part.start,
            is_at_start: true,
            found: part.resumes,
            entered: None,
        }
    }

    pub(super) fn finish(self) -> Resolution {
        let is_undone = |gap: Move| {
            let mut steps = self.steps_back.iter();
            steps.any(|(step, _)| step.to < gap.to && step.from > gap.from)
        };
        let close = Vec::from_iter(self.crossings.iter().filter(|it| !it.over.is_gap()));
        match (close.as_slice(), self.crossings.as_slice()) {
            (_, []) => Resolution::Outside,
            ([only], _) if !only.is_displaced => Resolution::At(only.gtid),
            ([], [only]) if !is_undone(only.over) => Resolution::At(only.gtid),
            _ => {
                let mut candidates = Vec::from_iter(self.crossings.iter().map(|it| it.gtid));
                candidates.extend(self.steps_back.iter().map(|(_, gtid)| gtid));
                candidates.sort_by_key(|gtid| gtid.seq);
                candidates.dedup();
                Resolution::Ambiguous(candidates)
            }
        }
    }
}

impl Scan<'_> {
    pub(super) fn push(&mut self, mark: Mark) {
        // An upload that timed out but succeeded leaves an overlap.
        if mark.previous.seq < self.part.resumes.seq {
            return;
        }
        if let Some(beat) = mark.heartbeat {
            self.advance(beat);
            self.found = mark.gtid;
        } else if self.clock < mark.before && mark.before <= self.search.time && mark.previous == self.found {
            self.found = mark.gtid;
        }
    }

    pub(super) fn finish(mut self) {
        let Part { range, is_last, .. } = self.part;
        self.advance(range.to);
        if is_last && self.clock == self.search.time {
            self.found = range.last;
            self.cross(self.clock);
        }
    }

    fn advance(&mut self, next: UnixMillis) {
        let is_first = std::mem::take(&mut self.is_at_start);
        let is_back = next.0 + if is_first { LATE_MS } else { CLOSE_MS } < self.clock.0;
        let step = Move {
            from: self.clock,
            to: if is_back { next } else { next.max(self.clock) },
        };
        if (step.from..step.to).contains(&self.search.time) {
            self.cross(step.to);
        }
        if is_back {
            self.search.steps_back.push((step, self.found));
        }
        if is_back || step.is_gap() {
            self.end_run(is_back);
        }
        self.clock = step.to;
    }

    fn cross(&mut self, to: UnixMillis) {
        self.search.crossings.push(Crossing {
            gtid: self.found,
            over: Move { from: self.clock, to },
            is_displaced: false,
        });
    }

    /// Ends a run of close heartbeats. If the clock entered and left it in opposite directions, it was displaced.
    fn end_run(&mut self, is_back: bool) {
        let Search { time, crossings, .. } = self.search;
        if let Some((_, first)) = self.entered.filter(|(was_back, _)| *was_back != is_back) {
            let is_plausible = (self.part.start..=self.part.range.to).contains(time);
            let mut run = crossings.split_off(first);
            run.retain(|it| is_plausible || it.over.is_gap());
            crossings.extend(run.into_iter().map(|it| Crossing {
                is_displaced: true,
                ..it
            }));
        }
        self.entered = Some((is_back, crossings.len()));
    }
}
