//! Throughput of heavy reads through the router, relative to the primary alone, when every server has the same CPU quota.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_api::clock::Clock;

use super::cost::Plan;
use super::path::{Path, PathName};
use super::stage::Stage;
use crate::bench::report::{Figure, Unit};

/// Scans the whole table.
const HEAVY: &str = "SELECT SUM(CRC32(SHA2(CONCAT(c, pad), 256))) FROM app.sbtest1";
const READERS: usize = 16;
/// Of each 100 ms. Three servers then leave a third of two cores to the router and the client.
const QUOTA_US: u32 = 40_000;
const RATIO_MIN: f64 = 1.5;

/// A process in a cgroup of its own below the benchmark's, until this is dropped.
struct Quota {
    group: PathBuf,
    pid: String,
}

impl Quota {
    fn set(pid: i32) -> Result<Self> {
        let memberships = fs::read_to_string("/proc/self/cgroup")?;
        let own = memberships.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
            controllers.split(',').any(|name| name == "cpu").then_some(path)
        });
        let parent = PathBuf::from("/sys/fs/cgroup/cpu").join(own.context("no CPU controller of cgroup v1")?);
        let quota = Self {
            group: parent.join(format!("quorate-bench-{pid}")),
            pid: pid.to_string(),
        };
        fs::create_dir(&quota.group)?;
        fs::write(quota.group.join("cpu.cfs_quota_us"), QUOTA_US.to_string())?;
        fs::write(quota.group.join("cgroup.procs"), &quota.pid)?;
        Ok(quota)
    }
}

impl Drop for Quota {
    fn drop(&mut self) {
        // The process may have ended.
        let _ = fs::write(self.group.with_file_name("cgroup.procs"), &self.pid);
        let _ = fs::remove_dir(&self.group);
    }
}

/// Measures both paths in each round.
///
/// # Errors
/// Without root and cgroup v1, or if a query fails.
pub async fn scale_out(stage: &Stage<'_>, plan: &Plan, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    let info = stage.lab.info()?;
    let primary = stage.lab.status()?.primary.context("no primary")?;
    let router = info.routers.first().context("no router in the lab")?;
    let paths = [
        Path::to(PathName::Direct, &info.node(&primary)?.direct, None)?,
        Path::to(PathName::Split, &router.rw, None)?,
    ];
    let quotas = info
        .mariadb
        .iter()
        .map(|node| Quota::set(node.pid.context("a server is down")?));
    let quotas: Result<Vec<Quota>> = quotas.collect();
    let _quotas = quotas.context("cannot limit the servers' CPU, which needs root and cgroup v1")?;
    let mut ratios = Vec::new();
    for round in 0..plan.rounds {
        let mut rates = [0.0; 2];
        for nth in [round % 2, 1 - round % 2] {
            rates[nth] = rate(stage, &paths[nth], Duration::from_secs(plan.seconds)).await?;
        }
        let [direct, split] = rates;
        progress(&format!(
            "  {direct:.1} reads/s on the primary, {split:.1} through the router"
        ));
        ratios.push(split / direct);
    }
    let figure = Figure::of(
        "heavy reads: throughput, split / primary alone",
        Unit::Ratio,
        ratios,
        &[],
    );
    Ok(figure.map(|it| it.at_least("p50", RATIO_MIN)).into_iter().collect())
}

async fn rate(stage: &Stage<'_>, path: &Path, duration: Duration) -> Result<f64> {
    let connections = try_join_all((0..READERS).map(|_| Conn::new(stage.options(path)))).await?;
    let began = Clock.now();
    let readers = connections.into_iter().map(async |mut connection| {
        let mut reads = 0_u32;
        while Clock.now().since(began) < duration {
            connection.query_drop(HEAVY).await?;
            reads += 1;
        }
        connection.disconnect().await.map(|()| reads)
    });
    let reads: u32 = try_join_all(readers).await?.into_iter().sum();
    Ok(f64::from(reads) / Clock.now().since(began).as_secs_f64())
}
