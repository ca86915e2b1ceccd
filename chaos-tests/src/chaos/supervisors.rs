//! Faults of the supervisors, injected while the engines recover from theirs.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::Signal;

use super::api::{Api, within};
use super::process::{lose_disk, signal};
use super::watch::runs;
use quorate_testkit::Rng;

/// Injects a fault in about half of the rounds, and describes it. The caller must [`await_voters`] before the next one.
pub(super) fn disturb(api: &Api, rng: &mut Rng, leader: &str) -> Result<Option<String>> {
    let all = api.lab.info()?.supervisors;
    // The round's MariaDB fault has taken one along.
    if !all.iter().all(|it| runs(it.pid)) {
        return Ok(None);
    }
    let any = all.get(rng.index(all.len()));
    let victim = if rng.chance(500) {
        all.iter().find(|it| it.id == leader)
    } else {
        any
    };
    let victim = victim.context("no such supervisor")?;
    let name = format!(
        "{} {}",
        if victim.id == leader { "leader" } else { "follower" },
        victim.id
    );
    Ok(match rng.below(10) {
        0 | 1 => {
            lose_disk(&api.lab, &victim.id, &[victim.pid])?;
            Some(format!("{name}: disk loss"))
        }
        2 => {
            signal(&[victim.pid], Signal::KILL)?;
            Some(format!("{name}: crash"))
        }
        3 => {
            api.lab.must(&["lab", "restart", &victim.id])?;
            Some(format!("{name}: restart"))
        }
        4 => {
            all.iter().try_for_each(|it| signal(&[it.pid], Signal::KILL))?;
            Some("all three: crash".to_owned())
        }
        _ => None,
    })
}

/// Waits until all three run and vote, and returns the leader.
pub(super) fn await_voters(api: &Api, heal: Duration) -> Result<String> {
    within(heal, || {
        ensure!(
            api.lab.info()?.supervisors.iter().all(|it| runs(it.pid)),
            "a supervisor is not running"
        );
        let status = api.mariadb()?;
        let is_formed = status.supervisors.len() == 3 && status.followers().len() == 2;
        let leader = status.leader().filter(|_| is_formed).map(str::to_owned);
        leader.with_context(|| format!("supervisors: {:?}", status.supervisors))
    })
}
