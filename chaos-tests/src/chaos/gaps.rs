//! The failover gaps of two binaries in one run. Both labs stay up and take turns, so that they share the machine's noise.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_api::clock::Clock;
use rustix::process::Signal;

use super::api::{Api, within};
use super::process::signal;
use super::redis::healthy_shards;
use super::seaweedfs::running_servers;
use super::watch::wait_whole;
use crate::bench::{Figure, progress};
use crate::checkers::write_gap;
use crate::lab::Lab;
use crate::nemesis;
use crate::workloads::{LedgerWorkload, SetWorkload, Sink};

const FAULTS: [&str; 3] = ["Redis master", "volume server", "MariaDB primary"];
/// Only options that every release has.
const LAB: [&str; 8] = [
    "--redis",
    "6",
    "--seaweedfs",
    "3",
    "--restart-delay",
    "3s",
    "--timeout",
    "300",
];
const PACE: Duration = Duration::from_millis(5);
/// Acknowledged writes before and after each fault.
const WRITES: u8 = 20;
/// A gap that begins within this time of the fault is included.
const OBSERVED: Duration = Duration::from_secs(1);

struct Subject {
    api: Api,
    bucket: Sink,
    heal: Duration,
    lab: Lab,
}

/// Kills a server of each engine `rounds` times under each binary. The target is a median no longer than the baseline's longest gap.
///
/// # Errors
/// If a lab does not start, or does not recover within `heal`.
pub fn compare_gaps(binary: &Path, baseline: &Path, rounds: u64, heal: Duration) -> Result<Vec<Figure>> {
    let mut sides = [
        ("baseline", Subject::up(baseline, heal)?, Vec::new()),
        ("candidate", Subject::up(binary, heal)?, Vec::new()),
    ];
    for round in 1..=rounds {
        for (name, subject, gaps) in &mut sides {
            let measured = subject
                .trial(round)
                .with_context(|| format!("round {round} of the {name}"))?;
            let [redis, s3, sql] = measured.map(|gap| gap.as_millis());
            progress(&format!(
                "round {round} {name:<9}  Redis {redis:>5} ms  S3 {s3:>5} ms  SQL {sql:>5} ms"
            ));
            gaps.push(measured);
        }
    }
    let mut figures = Vec::new();
    for (nth, fault) in FAULTS.iter().enumerate() {
        let mut targets = Vec::new();
        for (name, _, gaps) in &sides {
            let gaps: Vec<Duration> = gaps.iter().map(|trial| trial[nth]).collect();
            let figure = Figure::of_gaps(&format!("write gap, {fault} killed: {name}"), &gaps, &targets);
            targets.extend(figure.iter().map(|it| ("p50", it.max.ceil())));
            figures.extend(figure);
        }
    }
    Ok(figures)
}

impl Subject {
    fn up(binary: &Path, heal: Duration) -> Result<Self> {
        progress(&format!("starting a lab of {}", binary.display()));
        let lab = Lab::up_with(binary, &LAB)?;
        let api = Api::of(&lab)?;
        wait_whole(&api, heal)?;
        Ok(Self {
            api,
            bucket: Sink::bucket(&lab.info()?)?,
            heal,
            lab,
        })
    }

    /// The gaps in the order of [`FAULTS`]. MariaDB comes last, because the filers depend on it.
    fn trial(&self, round: u64) -> Result<[Duration; 3]> {
        let (info, nth) = (self.lab.info()?, usize::try_from(round % 3)?);
        let lists = Sink::lists(info.router("r1")?.redis.as_ref().context("the lab has no Redis")?);
        let shards = within(self.heal, || healthy_shards(&self.lab))?;
        let store = within(self.heal, || running_servers(&self.api))?;
        let gaps = [
            self.gap(&lists[nth], round, shards[nth].master.pid)?,
            self.gap(&self.bucket, round, store.volumes[nth].pid)?,
            self.sql_gap(round)?,
        ];
        wait_whole(&self.api, self.heal)?;
        Ok(gaps)
    }

    fn gap(&self, sink: &Sink, round: u64, victim: Option<i32>) -> Result<Duration> {
        let workload = LedgerWorkload::start(std::slice::from_ref(sink), round, PACE);
        workload.wait_for(WRITES.into(), self.heal)?;
        let fault = Clock.now();
        signal(&[victim], Signal::KILL)?;
        sleep(OBSERVED);
        workload.wait_for(WRITES.into(), self.heal)?;
        write_gap(&workload.history(), fault).context("no write after the fault")
    }

    fn sql_gap(&self, round: u64) -> Result<Duration> {
        let (info, primary) = (self.lab.info()?, self.api.mariadb()?.primary.context("no primary")?);
        let options = SetWorkload::options(&info, &info.router("r1")?.rw)?;
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?
            .block_on(async {
                SetWorkload::prepare(&options).await?;
                let workload = SetWorkload::paced(&options, 1, round, PACE);
                workload.wait_for(WRITES.into(), self.heal).await?;
                let fault = Clock.now();
                nemesis::kill_server(&self.lab, &primary)?;
                tokio::time::sleep(OBSERVED).await;
                workload.wait_for(WRITES.into(), self.heal).await?;
                write_gap(&workload.finish().await?, fault).context("no write after the fault")
            })
    }
}
