//! How fast the copies of a lost volume server are made again: by `quorate storage repair`, and by SeaweedFS's own script.

use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::clock::Clock;
use quorate_model::seaweedfs::VolumeServer;

use crate::bench::process::machine_ticks;
use crate::bench::{Figure, Unit};
use crate::seaweedfs::{Layout, Store};
use crate::wait::until;

/// Volumes with two copies on four servers, and the objects of each: 64 MiB.
const VOLUMES: usize = 16;
const OBJECTS: [u64; 8] = [1, 2, 3, 4, 5, 6, 7, 8];
const SIZE: usize = 8 << 20;
/// In MiB a second. Three servers are left, so one copy runs at a time.
const BUDGET: f64 = 50.0;
/// Of the disk or the budget.
const SHARE_LEAST: f64 = 0.8;

/// Loses the fullest server three times in each round. It blocks, so call it on a thread of its own.
///
/// # Errors
/// If a repair fails or leaves copies missing.
pub fn repairs(binary: &Path, rounds: usize, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    let mut store = Store::up(binary, &Layout::of(&[1, 2, 3, 4]))?;
    for _ in 0..VOLUMES {
        let (volume, servers) = store.volume::<4>("010")?;
        store.put(volume, &OBJECTS, SIZE, &servers[..2])?;
    }
    let [
        mut ours,
        mut theirs,
        mut of_disk,
        mut of_budget,
        mut of_estimate,
        mut busy,
    ] = [const { Vec::new() }; 6];
    for round in 1..=rounds {
        let disk = disk(&store)?;
        let (mib, took) = lose(&mut store, |store| {
            let [working, all] = machine_ticks()?;
            let took = timed(|| store.storage("repair"))?;
            let after = machine_ticks()?;
            busy.push((after[0] - working) as f64 / (after[1] - all) as f64);
            Ok(took)
        })?;
        ours.push(mib / took);
        of_disk.push(mib / took / disk);
        let (mib, took) = lose(&mut store, |store| {
            let repair = format!("repair --rate {BUDGET}");
            let estimate: serde_json::Value =
                serde_json::from_str(&store.storage(&format!("{repair} --dry-run --json"))?)?;
            let took = timed(|| store.storage(&repair))?;
            of_estimate.push(took / estimate["repair_s"].as_f64().context("no estimate")?);
            Ok(took)
        })?;
        of_budget.push(mib / took / BUDGET.min(disk));
        let (mib, took) = lose(&mut store, |store| {
            timed(|| store.shell("volume.fix.replication -apply"))
        })?;
        theirs.push(mib / took);
        progress(&format!(
            "  {round}/{rounds} repairs of about {mib:.0} MiB; the disk copies {disk:.0} MiB a second"
        ));
    }
    let share = |name, samples| Figure::of(name, Unit::Ratio, samples, &[]).map(|it| it.at_least("p50", SHARE_LEAST));
    let figures = [
        Figure::of("repair: quorate", Unit::MebibytesPerSecond, ours, &[]),
        Figure::of("repair: volume.fix.replication", Unit::MebibytesPerSecond, theirs, &[]),
        share("repair: share of the disk", of_disk),
        Figure::of("repair: share of the processors at work", Unit::Ratio, busy, &[]),
        share("repair: share of a budget of 50 MiB/s", of_budget),
        Figure::of(
            "repair: time, by that of --dry-run",
            Unit::Ratio,
            of_estimate,
            &[("p50", 1.2)],
        ),
    ];
    Ok(figures.into_iter().flatten().collect())
}

/// In seconds.
fn timed<T>(work: impl FnOnce() -> Result<T>) -> Result<f64> {
    let begun = Clock.now();
    work()?;
    Ok(Clock.now().since(begun).as_secs_f64())
}

/// The MiB that the fullest server had, and the seconds that `repair` took. The server comes back empty.
fn lose(store: &mut Store, repair: impl FnOnce(&Store) -> Result<f64>) -> Result<(f64, f64)> {
    let volume_bytes = (OBJECTS.len() * SIZE) as u64;
    // After some minutes the master makes empty volumes of its own.
    let filled = |server: &VolumeServer| server.volumes.values().filter(|it| it.size >= volume_bytes).count();
    until("the sizes of all copies", || {
        Ok(store.topology()?.servers.values().map(filled).sum::<usize>() == 2 * VOLUMES)
    })?;
    let servers = store.topology()?.servers;
    let copies = |nth: &usize| filled(&servers[&store.servers[*nth].address]);
    let lost = (0..store.servers.len()).max_by_key(copies).context("no server")?;
    let mib = (copies(&lost) as u64 * (volume_bytes >> 20)) as f64;
    store.kill(lost)?;
    fs::remove_dir_all(&store.servers[lost].dir)?;
    fs::create_dir(&store.servers[lost].dir)?;
    // What was written before is not this repair's to flush.
    rustix::fs::sync();
    std::thread::sleep(Duration::from_secs(1));
    let took = repair(store)?;
    let topology = store.topology()?;
    ensure!(
        topology
            .volumes()
            .into_iter()
            .all(|id| topology.copies(id).count() == 2),
        "copies are missing"
    );
    store.start(lost)?;
    Ok((mib, took))
}

/// MiB a second with which the files of a server are copied on the same disk, and flushed.
fn disk(store: &Store) -> Result<f64> {
    let (folder, mut bytes) = (tempfile::tempdir()?, 0);
    let files = store
        .servers
        .iter()
        .flat_map(|server| (1..=VOLUMES as u32).map(|id| server.file(id, "dat")));
    let files: Vec<_> = files.filter(|file| file.exists()).take(VOLUMES / 2).collect();
    rustix::fs::sync();
    let took = timed(|| {
        for (nth, file) in files.iter().enumerate() {
            let copy = folder.path().join(nth.to_string());
            bytes += fs::copy(file, &copy)?;
            File::open(copy)?.sync_all()?;
        }
        Ok(())
    })?;
    Ok((bytes >> 20) as f64 / took)
}
