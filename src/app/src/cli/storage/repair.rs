//! `storage repair`: mends what `storage check` finds.

use std::collections::HashSet;
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use clap::Args;
use quorate_api::chain;
use quorate_model::seaweedfs::{Step, VolumeId};
use quorate_seaweedfs::{Client, Error, Lock};
use tokio::time::{sleep, timeout};

use super::survey::{CheckOptions, Seen, Survey};
use crate::output::{Console, Exit, Problem};

/// Rounds after which something else undoes what is done.
const ROUNDS_MAX: usize = 100_000;
/// For the lock: half a minute.
const LOCK_TRIES: u32 = 300;
/// For the masters to hear of what was done.
const SETTLING: Duration = Duration::from_millis(100);
/// The same at most: a server lists all of its volumes every five seconds.
const HEARD_MAX: Duration = Duration::from_secs(8);

/// How to repair.
#[derive(Debug, Args)]
pub(super) struct RepairOptions {
    #[command(flatten)]
    pub(super) check: CheckOptions,
    /// Only show what would be done, and for how long
    #[arg(long)]
    dry_run: bool,
}

/// Mends what can be mended. A step that fails keeps no other volume from being repaired.
pub(super) async fn repair(console: Console, options: RepairOptions) -> anyhow::Result<Exit> {
    let mut survey = Survey::new(console, options.check);
    let mut seen = survey.look().await?;
    if options.dry_run {
        return seen.report(console);
    }
    // None is done twice: the masters may tell of its result late.
    let (mut tried, mut failed) = (HashSet::new(), 0);
    for _ in 0..ROUNDS_MAX {
        let due = seen.steps().filter(|step| !tried.contains(&what(step)));
        let due: Vec<(Step, u64)> = due.map(|step| (step.clone(), seen.rate(step))).collect();
        if due.is_empty() {
            break;
        }
        let mut done = Vec::new();
        for (step, is_done) in round(console, &mut survey, due, &seen).await? {
            failed += usize::from(!is_done);
            tried.insert(what(&step));
            done.extend(is_done.then_some(step));
        }
        let _ = timeout(HEARD_MAX, heard(&survey.client, &done)).await;
        seen = survey.look().await?;
    }
    let exit = seen.report(console)?;
    if failed > 0 && seen.steps().next().is_some() {
        return Err(Problem::new(
            format!("{failed} steps failed"),
            "see why above, and repeat the command",
        )
        .into());
    }
    Ok(exit)
}

/// An earlier look would plan the same steps again, and not those that follow them.
async fn heard(client: &Client, done: &[Step]) {
    while !client.are_heard(done).await {
        sleep(SETTLING).await;
    }
}

/// Supervisors take it for seconds at a time.
async fn lock(console: Console, client: &Client) -> Result<Lock, Error> {
    let mut tries = 0;
    loop {
        match client.lock("quorate storage repair").await {
            Err(error) if tries == 0 => console.remark(format_args!("waiting for SeaweedFS's lock: {error}")),
            Err(_) if tries < LOCK_TRIES => {}
            taken => return taken,
        }
        tries += 1;
        sleep(SETTLING).await;
    }
}

/// A step without what changes from look to look.
fn what(step: &Step) -> (VolumeId, Vec<String>, Discriminant<Step>) {
    let mut servers: Vec<String> = step.servers().into_iter().map(str::to_owned).collect();
    if let Step::Restore { at, .. } = step {
        servers.push(at.clone());
    }
    (step.volume(), servers, discriminant(step))
}

/// The steps that have ended, each with whether it succeeded.
async fn round(
    console: Console,
    survey: &mut Survey,
    due: Vec<(Step, u64)>,
    seen: &Seen,
) -> anyhow::Result<Vec<(Step, bool)>> {
    let locked = |error| {
        Problem::new(
            "SeaweedFS's lock cannot be had",
            "supervisors repair just now, a `weed shell` holds it (`unlock` there), or the masters elect: repeat this later",
        )
        .because(error)
    };
    let mut lock = lock(console, &survey.client).await.map_err(locked)?;
    let round = survey.client.carry_out_all(due, &seen.topology, &mut lock).await;
    lock.release().await;
    let mut ended = Vec::new();
    for (step, result) in round.ended {
        match &result {
            Ok(changed) => {
                console.remark(format_args!(
                    "{step}: {}",
                    if *changed { "done" } else { "nothing lacks" }
                ));
                survey.scrub.mended(&step);
            }
            Err(error) => console.remark(format_args!("{step}: failed: {}", chain(error))),
        }
        ended.push((step, result.is_ok()));
    }
    round.broken.map_or(Ok(ended), |error| Err(locked(error).into()))
}
