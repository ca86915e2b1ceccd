//! Which election time-out SeaweedFS's masters can have on a machine that stalls. Each election costs 15 s of writes.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use quorate_api::clock::Clock;

use crate::bench::stalls::{Busy, PERIOD};
use crate::bench::{Figure, Unit};
use crate::seaweedfs::{Layout, Store};
use quorate_testkit::Rng;

/// In milliseconds; the heartbeat is a tenth. The last is that of the lab and the manifests.
const TIMEOUTS: [u32; 3] = [500, 1000, 3000];

/// Three masters for each time-out, all under the same stalls of processors and disk. It blocks, so call it on a thread of its own.
///
/// # Errors
/// If the masters do not start.
pub fn elections(binary: &Path, time: Duration) -> Result<Vec<Figure>> {
    let mut stores = Vec::new();
    for ms in TIMEOUTS {
        let flags = [
            format!("-electionTimeout={ms}ms"),
            format!("-heartbeatInterval={}ms", ms / 10),
        ];
        let layout = Layout {
            masters: 3,
            master_flags: &[&flags[0], &flags[1]],
            ..Layout::of(&[1])
        };
        stores.push(Store::up(binary, &layout)?);
    }
    let before = stores.iter().map(elected).collect::<Result<Vec<_>>>()?;
    let (begun, mut chance, folder) = (Clock.now(), Rng::new(1), tempfile::tempdir()?);
    while Clock.now().since(begun) < time {
        let _busy = Busy::start(&mut chance, folder.path())?;
        std::thread::sleep(PERIOD);
    }
    let mut figures = Vec::new();
    for ((ms, store), before) in TIMEOUTS.into_iter().zip(&stores).zip(before) {
        let name = format!("{} min of stalls, time-out {ms} ms: elections", time.as_secs() / 60);
        let targets: &[_] = if Some(&ms) == TIMEOUTS.last() {
            &[("max", 0.0)]
        } else {
            &[]
        };
        figures.extend(Figure::of(
            &name,
            Unit::Count,
            vec![(elected(store)? - before) as f64],
            targets,
        ));
    }
    Ok(figures)
}

/// By their logs: the same master may be elected again.
fn elected(store: &Store) -> Result<usize> {
    let mut times = 0;
    for master in &store.masters {
        let own = format!("{0}] {0} becomes leader", master.grpc_name());
        times += fs::read_to_string(master.dir.with_extension("log"))?
            .matches(&own)
            .count();
    }
    anyhow::ensure!(times > 0, "the masters' logs name no leader");
    Ok(times)
}
