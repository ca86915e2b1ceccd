//! Steps the clocks of the primary, the worker and a supervisor, among writes, backups and pruning.
//!
//! Real time is the test's own counter. The ledgers record what happened at each real moment.

use std::time::Duration;

use quorate_model::mariadb::Gtid;
use quorate_model::{Moment, UnixMillis};
use quorate_testkit::Rng;

use super::offsets::{Offsets, Reading};
use super::point::Point;
use super::timeline::{Mark, Resolution, Search};
use crate::prune::{Retention, prune};
use crate::repository::tests::Fixture;
use crate::repository::{Kind, SegmentRange};
use crate::time::Votes;
use crate::{ErrorKind, Progress};

const ORIGIN_MS: u64 = 1_700_000_000_000;
const HOUR_MS: u64 = 3_600_000;
const BEAT_MS: u64 = 250;
const SEGMENT_MS: u64 = 5000;
const STEPS_MS: [i64; 4] = [5000, 120_000, 9 * 3_600_000, 400 * 86_400_000];

/// How far each clock is ahead. At most one is wrong, unless `all` is.
#[derive(Debug, Default, Clone, Copy)]
struct Errors {
    primary: i64,
    worker: i64,
    leader: i64,
    all: i64,
}

impl Errors {
    /// Corrects the wrong clock, or else steps one of the first `clocks`.
    fn step(&mut self, rng: &mut Rng, clocks: u64) {
        let Self {
            primary,
            worker,
            leader,
            all,
        } = std::mem::take(self);
        if primary | worker | leader | all == 0 {
            let size = STEPS_MS[rng.below(4) as usize] * if rng.chance(500) { 1 } else { -1 };
            let all = [&mut self.primary, &mut self.worker, &mut self.leader, &mut self.all];
            *all.into_iter().nth(rng.below(clocks) as usize).unwrap() = size;
        }
    }

    fn read(self, real: u64, error: i64) -> UnixMillis {
        UnixMillis(real.saturating_add_signed(error + self.all))
    }

    /// What the worker takes for the time, after two reports of each supervisor.
    fn worker_time(self, votes: &mut Votes, real: u64) -> UnixMillis {
        let monotonic = |real: u64| Moment::from_micros((real - ORIGIN_MS + 1000) * 1000);
        for at in [real - 1000, real] {
            for (supervisor, error) in [self.leader, 0, 0].into_iter().enumerate() {
                votes.add(supervisor, self.read(at, error), monotonic(at.max(ORIGIN_MS)));
            }
        }
        votes.time(self.read(real, self.worker), monotonic(real))
    }
}

fn gtid(seq: u64) -> Gtid {
    Gtid {
        domain: 0,
        server: 1,
        seq,
    }
}

/// A primary that commits a write and a heartbeat every 250 ms, and its archive.
#[derive(Default)]
struct Archive {
    /// The real time of each transaction from the first on, and the primary's clock then.
    ledger: Vec<(u64, UnixMillis)>,
    segments: Vec<SegmentRange>,
    offsets: Offsets,
    /// The real times of the primary's steps.
    steps: Vec<u64>,
}

impl Archive {
    fn run(rng: &mut Rng, duration_ms: u64) -> Self {
        let (mut archive, mut errors, mut votes) = (Self::default(), Errors::default(), Votes::new());
        let (mut beats, time) = (Vec::new(), UnixMillis(ORIGIN_MS));
        let mut head = Point { time, gtid: gtid(0) };
        for real in (ORIGIN_MS + BEAT_MS..=ORIGIN_MS + duration_ms).step_by(BEAT_MS as usize) {
            let before = errors.primary;
            if rng.chance(30) {
                errors.step(rng, 3);
            }
            archive.steps.extend((errors.primary != before).then_some(real));
            let clock = errors.read(real, errors.primary);
            archive.ledger.extend([(real, clock); 2]);
            let last = gtid(archive.ledger.len() as u64);
            beats.push(Point {
                time: clock,
                gtid: last,
            });
            if real % SEGMENT_MS == 0 {
                let now = errors.worker_time(&mut votes, real);
                let reading = Reading {
                    clock,
                    asked: now,
                    answered: now,
                };
                let range = archive
                    .offsets
                    .date(head, &std::mem::take(&mut beats), last, Some(reading), 0);
                (head.time, head.gtid) = (range.to, last);
                archive.segments.push(range);
            }
        }
        archive
    }

    fn resolve(&self, time: u64) -> Resolution {
        let (mut search, parts) = Search::new(UnixMillis(time), &self.segments);
        for part in parts {
            let mut scan = search.scan(part);
            for seq in part.range.after.seq + 1..=part.range.last.seq {
                let (_, clock) = self.ledger[seq as usize - 1];
                scan.push(Mark {
                    gtid: gtid(seq),
                    previous: gtid(seq - 1),
                    heartbeat: (seq % 2 == 0).then(|| self.offsets.correct(seq, clock)),
                    before: self.offsets.correct(seq, UnixMillis((clock.0 / 1000 + 1) * 1000)),
                });
            }
            scan.finish();
        }
        search.finish()
    }

    /// Whether several steps within one segment have left a heartbeat misdated as this time.
    fn showed_wrongly(&self, time: u64) -> bool {
        self.ledger.iter().zip(1..).any(|((real, clock), seq)| {
            let dated = self.offsets.correct(seq, *clock).0;
            dated != *real && dated.abs_diff(time) <= BEAT_MS && self.had_unseen_step(*real)
        })
    }

    /// Whether the clock stepped and returned between two readings of the worker, near this time.
    fn had_unseen_step(&self, time: u64) -> bool {
        let mut pairs = self.steps.windows(2);
        pairs.any(|pair| {
            pair[0].div_ceil(SEGMENT_MS) == pair[1].div_ceil(SEGMENT_MS) && pair[0].abs_diff(time) <= 3 * SEGMENT_MS
        })
    }
}

#[test]
fn a_mariadb_restore_equals_the_ledger_or_is_refused_near_a_step() {
    let (mut refused, mut asked) = (0, 0);
    for seed in 0..300 {
        let mut rng = Rng::new(seed);
        let archive = Archive::run(&mut rng, 300_000);
        for _ in 0..100 {
            let time = ORIGIN_MS + rng.below(300_000);
            let expected = gtid(archive.ledger.partition_point(|(real, _)| *real <= time) as u64);
            asked += 1;
            match archive.resolve(time) {
                Resolution::Ambiguous(_) if archive.had_unseen_step(time) || archive.showed_wrongly(time) => {
                    refused += 1;
                }
                found => assert_eq!(
                    found,
                    Resolution::At(expected),
                    "seed {seed} at {time}: {:?} {:?}",
                    archive.steps,
                    archive.offsets
                ),
            }
        }
    }
    assert!(refused > 0 && refused * 20 < asked, "{refused} of {asked}");
}

#[tokio::test]
async fn snapshots_keep_their_real_order_and_pruning_keeps_the_period() {
    const KINDS: [Kind; 3] = [Kind::Mariadb, Kind::Redis, Kind::Seaweedfs];
    let hours = |count: u64| Duration::from_millis(count * HOUR_MS);
    let retention = Retention::of_schedule(hours(5), 1, hours(1));
    for seed in 0..12 {
        let (fixture, mut rng, progress) = (Fixture::new(false).await, Rng::new(seed), Progress::default());
        let (lineage, mut errors, mut votes, mut ledger) =
            (&fixture.lineage, Errors::default(), Votes::new(), Vec::new());
        // In odd runs, all clocks are sometimes wrong together, and nothing can tell the time.
        let knows_time = seed % 2 == 0;
        for hour in 1..=16 {
            if rng.chance(500) {
                errors.step(&mut rng, if knows_time { 3 } else { 4 });
            }
            let real = ORIGIN_MS + hour * HOUR_MS;
            let now = errors.worker_time(&mut votes, real);
            for kind in KINDS {
                let mut manifest = lineage.draft(kind, "main");
                (manifest.time, manifest.gtid) = (now, Some(gtid(hour)));
                let name = "buckets.json";
                lineage.put(&mut manifest, name, &b"{}"[..], &progress).await.unwrap();
                lineage.commit(&manifest).await.unwrap();
                ledger.push((real, kind, manifest.id));
            }
            prune(lineage, retention, &[], now, false, &progress).await.unwrap();
            for kind in KINDS {
                let truth = |time: u64| &ledger.iter().rfind(|it| it.0 <= time && it.1 == kind).unwrap().2;
                assert_eq!(lineage.latest(kind, "main", None).await.unwrap().id, *truth(real));
                let kept = lineage.manifests(kind, "main").await.unwrap();
                let period = (0..hour.min(5)).map(|back| real - back * HOUR_MS);
                assert!(period.clone().all(|time| kept.iter().any(|it| it.id == *truth(time))));
                assert!(!knows_time || kept.len() <= 6, "seed {seed}: {} are kept", kept.len());
                for time in period.map(|time| time + rng.below(HOUR_MS)).filter(|_| knows_time) {
                    let found = lineage.latest(kind, "main", Some(UnixMillis(time))).await;
                    assert_eq!(found.unwrap().id, *truth(time), "seed {seed}, hour {hour}");
                }
            }
        }
    }
}

#[tokio::test]
async fn a_misdated_snapshot_is_offered_by_its_exact_time() {
    let fixture = Fixture::new(false).await;
    let mut ids = Vec::new();
    for time in [1000, 900_000, 3000, 4000] {
        ids.push(fixture.base(time, b"base").await.id);
    }
    let at = |time| fixture.lineage.latest(Kind::Mariadb, "main", Some(UnixMillis(time)));
    let refusal = at(2500).await.unwrap_err();
    assert_eq!(refusal.kind(), ErrorKind::Invalid);
    assert!(refusal.to_string().contains("1970-01-01T00:15:00Z"), "{refusal}");
    assert_eq!(at(900_000).await.unwrap().id, ids[1]);
}
