//! What a supervisor's decisions cost with a thousand database clusters under one quorum.
//!
//! `cargo bench -p quorate-supervisor --bench scale -- [--clusters N] [--rounds N] [--json FILE]`
//!
//! Every cluster has three nodes that report every 100 ms, as real ones do. A planning round is one tick of each cluster's decision machine:
//! observe, plan, audit. There are no sockets and no Raft here; `make bench` measures those on real servers.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "a benchmark stops at the first surprise and prints its figures"
)]

#[expect(dead_code, reason = "shared with the tests, which use more of it")]
#[path = "../src/mariadb/machine/tests/rig.rs"]
mod rig;

// The shared file imports from `crate::mariadb`.
use quorate_supervisor::mariadb;

use std::path::PathBuf;
use std::time::Duration;

use hdrhistogram::Histogram;
use quorate_api::clock::Clock;
use quorate_model::UnixMillis;
use serde_json::json;

use crate::mariadb::machine::Event;
use crate::rig::{Rig, proposed};

const NODES: [&str; 3] = ["m1", "m2", "m3"];
/// Of a page of memory, as `/proc/self/statm` counts.
const PAGE_KIB: u64 = 4;

struct Options {
    clusters: usize,
    rounds: u64,
    json: Option<PathBuf>,
}

struct Row {
    name: &'static str,
    target: &'static str,
    micros: Histogram<u64>,
}

impl Row {
    fn new(name: &'static str, target: &'static str) -> Self {
        let micros = Histogram::new(3).unwrap();
        Self { name, target, micros }
    }

    fn time<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let begin = Clock.now();
        let done = work();
        let took = Clock.now().since(begin);
        self.micros.record(u64::try_from(took.as_micros()).unwrap()).unwrap();
        done
    }

    /// Milliseconds: min, p50, p99, max.
    fn figures(&self) -> [f64; 4] {
        let ms = |micros: u64| Duration::from_micros(micros).as_secs_f64() * 1e3;
        let at = |q| ms(self.micros.value_at_quantile(q));
        [ms(self.micros.min()), at(0.5), at(0.99), ms(self.micros.max())]
    }
}

fn main() {
    let options = options();
    let before = resident_mib();
    let mut rigs: Vec<Rig> = (0..options.clusters).map(|_| Rig::leading()).collect();
    let mut planning = Row::new("planning round of all clusters", "< 50");
    let mut all = Row::new("the same with 100 ms of reports", "< 100");
    for _ in 0..options.rounds {
        all.time(|| {
            for rig in &mut rigs {
                rig.run(rig::REPORT_EVERY, &NODES);
            }
        });
        planning.time(|| {
            for rig in &mut rigs {
                rig.feed(Event::Tick { unix: UnixMillis(1) });
            }
        });
    }
    let memory = resident_mib().saturating_sub(before);

    // A switch fails: a tenth of the primaries are gone at once.
    let mut deciding = Row::new("a tenth of the primaries die: all successions proposed", "");
    let failed_count = options.clusters.div_ceil(10);
    let begun = deciding.time(|| {
        let dying = rigs.iter_mut().take(failed_count).map(|rig| {
            let report = rig.dead("m1");
            proposed(&rig.report(report)).len()
        });
        dying.filter(|proposals| *proposals > 0).count()
    });
    assert_eq!(
        begun, failed_count,
        "every cluster begins a new epoch at the first report"
    );

    println!("{} clusters of three nodes, {memory} MiB", options.clusters);
    println!(
        "{:<56} {:>4} {:>9} {:>9} {:>9} {:>9}   target",
        "milliseconds", "n", "min", "p50", "p99", "max"
    );
    let rows = [planning, all, deciding];
    for row in &rows {
        let [min, p50, p99, max] = row.figures();
        let count = row.micros.len();
        println!(
            "{:<56} {count:>4} {min:>9.2} {p50:>9.2} {p99:>9.2} {max:>9.2}   {}",
            row.name, row.target
        );
    }
    let Some(path) = options.json else { return };
    let rows = rows.iter().map(|row| {
        let [min, p50, p99, max] = row.figures();
        json!({"name": row.name, "n": row.micros.len(), "target": row.target,
            "min_ms": min, "p50_ms": p50, "p99_ms": p99, "max_ms": max})
    });
    let rows: Vec<_> = rows.collect();
    let report = json!({"bench": "scale", "clusters": options.clusters, "memory_mib": memory, "rows": rows});
    std::fs::write(path, serde_json::to_vec_pretty(&report).unwrap()).unwrap();
}

fn options() -> Options {
    let mut options = Options {
        clusters: 1000,
        rounds: 100,
        json: None,
    };
    // Cargo adds `--bench`.
    let mut arguments = std::env::args().skip(1).filter(|it| it != "--bench");
    while let Some(name) = arguments.next() {
        let value = arguments.next().unwrap_or_default();
        match name.as_str() {
            "--clusters" => options.clusters = value.parse().unwrap(),
            "--rounds" => options.rounds = value.parse().unwrap(),
            "--json" => options.json = Some(value.into()),
            other => panic!("unknown argument `{other}`"),
        }
    }
    options
}

fn resident_mib() -> u64 {
    let text = std::fs::read_to_string("/proc/self/statm").unwrap();
    let pages: u64 = text.split(' ').nth(1).unwrap().parse().unwrap();
    pages * PAGE_KIB / 1024
}
