//! Two clusters under the same supervisors lose their primaries at the same moment, or only one does.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use mysql_async::Opts;
use quorate_api::clock::Clock;

use super::faults::{RECOVERY, STANDSTILL, WARM, WRITERS};
use crate::checkers::{Loss, lost_writes, stored_ids, write_gap};
use crate::lab::Lab;
use crate::nemesis;
use crate::workloads::{History, SetWorkload};

/// What a series of kills showed.
#[derive(Debug)]
pub struct DoubleRun {
    /// Gaps of a cluster whose primary alone was killed.
    pub alone: Vec<Duration>,
    /// Gaps of both clusters when both primaries were killed at once.
    pub together: Vec<Duration>,
    /// The writes of each cluster against what it holds at the end.
    pub losses: Vec<Loss>,
}

/// A cluster of the lab and the replies that its clients received.
struct Cluster {
    lab: Lab,
    options: Opts,
    history: History,
}

impl Cluster {
    async fn of(lab: &Lab, name: &str) -> Result<Self> {
        let info = lab.info()?;
        let mut routers = info.routers.iter();
        let router = routers.find(|router| router.cluster.as_deref().is_none_or(|cluster| cluster == name));
        let options = SetWorkload::options(&info, &router.context("no router of this cluster")?.rw)?;
        SetWorkload::prepare(&options).await?;
        Ok(Self {
            lab: lab.of_cluster(name),
            options,
            history: History::default(),
        })
    }

    async fn loss(&self) -> Result<Loss> {
        let runs: BTreeSet<u64> = self.history.writes.iter().map(|write| write.id >> 40).collect();
        let mut stored = stored_ids(&self.options).await?;
        stored.retain(|id| runs.contains(&(id >> 40)));
        Ok(lost_writes(&self.history, &stored))
    }
}

/// Kills one primary, then both at once, `rounds` times each. Each cluster is given by its lab and its name there.
///
/// # Errors
/// If a cluster does not recover between two kills.
pub async fn double_kills([one, other]: [(&Lab, &str); 2], rounds: u64, first_run: u64) -> Result<DoubleRun> {
    let mut clusters = [Cluster::of(one.0, one.1).await?, Cluster::of(other.0, other.1).await?];
    let mut run = DoubleRun {
        alone: Vec::new(),
        together: Vec::new(),
        losses: Vec::new(),
    };
    for round in 0..rounds.saturating_mul(2) {
        let number = first_run.saturating_add(round);
        let what = || format!("round {round}");
        if round.is_multiple_of(2) {
            run.alone
                .extend(kill(&mut clusters[..1], number).await.with_context(what)?);
        } else {
            run.together
                .extend(kill(&mut clusters, number).await.with_context(what)?);
        }
    }
    for cluster in &clusters {
        run.losses.push(cluster.loss().await?);
    }
    Ok(run)
}

/// Kills the primaries of these clusters at once; a gap for each.
async fn kill(clusters: &mut [Cluster], run: u64) -> Result<Vec<Duration>> {
    let mut loaded = Vec::new();
    for cluster in clusters.iter() {
        let before = cluster.lab.wait_healthy(RECOVERY)?;
        let workload = SetWorkload::start(&cluster.options, WRITERS, run);
        workload.wait_for(WARM, STANDSTILL).await?;
        loaded.push((before, workload));
    }
    let struck = Clock.now();
    for ((before, _), cluster) in loaded.iter().zip(clusters.iter()) {
        nemesis::kill_server(&cluster.lab, before.primary.as_deref().context("no primary")?)?;
    }
    let mut gaps = Vec::new();
    for ((before, workload), cluster) in loaded.into_iter().zip(clusters) {
        workload.wait_for(WARM, STANDSTILL).await?;
        let history = workload.finish().await?;
        gaps.push(write_gap(&history, struck).context("nothing was acknowledged after the kill")?);
        cluster.history.append(history);
        let after = cluster.lab.wait_healthy(RECOVERY)?;
        ensure!(after.epoch > before.epoch, "epoch {} did not end", before.epoch);
    }
    Ok(gaps)
}
