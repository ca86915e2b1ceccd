//! `redis rebalance` and `redis reshard`: slots change hands while clients are served.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::pin::pin;

use clap::Args;
use quorate_model::redis::{NodeId, Policy, Shift, Sights, SlotSet};
use quorate_planner::redis::{Wanted, rebalance, reshard, resume};
use quorate_redis::{Client, StepError};
use tokio::signal::ctrl_c;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use super::rescue::{self, AtRisk};
use super::target::find_node;
use super::{ROUNDS_MAX, SETTLING, Target, capacity, done, look, mend, show, undone};
use crate::output::{Console, Exit, Problem, Progress};

/// Slots that move together. While they do, their keys are on both sides.
const TOGETHER: usize = 16;

/// How to share the slots out.
#[derive(Debug, Args)]
pub(super) struct RebalanceOptions {
    #[command(flatten)]
    pub(super) target: Target,
    /// Share of a master against the others' 1; 0 leaves it without slots. Can be repeated
    #[arg(long = "weight", value_name = "NODE=N")]
    weights: Vec<String>,
    /// Only show what would move
    #[arg(long)]
    dry_run: bool,
}

/// Which slots go where.
#[derive(Debug, Args)]
pub(super) struct ReshardOptions {
    #[command(flatten)]
    pub(super) target: Target,
    /// The master that gets them: its address, or the beginning of its name
    #[arg(long, value_name = "NODE")]
    to: String,
    /// How many slots
    #[arg(long, value_name = "N", required_unless_present = "range")]
    slots: Option<usize>,
    /// Who gives them [default: all others, whoever has most first]
    #[arg(long, value_name = "NODE", conflicts_with = "range")]
    from: Vec<String>,
    /// These slots, for example `0-99 5000`
    #[arg(long, value_name = "SLOTS", conflicts_with = "slots")]
    range: Option<SlotSet>,
    /// Only show what would move
    #[arg(long)]
    dry_run: bool,
}

/// Gives every master its share.
pub(super) async fn share_out(console: Console, options: RebalanceOptions) -> anyhow::Result<Exit> {
    let client = options.target.client()?;
    let plan = |sights: &Sights| rebalance(sights, &weights(&options.weights, sights)?);
    carry(console, &client, &options.target.nodes, options.dry_run, plan).await
}

/// Brings slots to one master.
pub(super) async fn bring(console: Console, options: ReshardOptions) -> anyhow::Result<Exit> {
    let client = options.target.client()?;
    // Which ones is decided once: what was moved before an interruption counts.
    let begun: OnceCell<(Sights, Vec<Shift>)> = OnceCell::new();
    let plan = |sights: &Sights| {
        if let Some((before, shifts)) = begun.get() {
            return resume(sights, before, shifts);
        }
        let from: Result<Vec<NodeId>, String> = options.from.iter().map(|name| find_node(sights, name)).collect();
        let wanted = match &options.range {
            Some(slots) => Wanted::Slots(slots.clone()),
            None => Wanted::Number(options.slots.unwrap_or_default(), from?),
        };
        let shifts = reshard(sights, &find_node(sights, &options.to)?, &wanted)?;
        Ok(begun.get_or_init(|| (sights.clone(), shifts)).1.clone())
    };
    carry(console, &client, &options.target.nodes, options.dry_run, plan).await
}

fn weights(given: &[String], sights: &Sights) -> Result<BTreeMap<NodeId, u32>, String> {
    let weight = |text: &String| {
        let (node, weight) = text
            .rsplit_once('=')
            .ok_or_else(|| format!("`{text}` is no weight: write NODE=N"))?;
        let weight = weight.parse().map_err(|_| format!("`{weight}` is no whole number"))?;
        Ok((find_node(sights, node)?, weight))
    };
    given.iter().map(weight).collect()
}

/// Carries out what a plan says, and plans again until it says nothing any more: masters may die meanwhile.
pub(super) async fn carry(
    console: Console,
    client: &Client,
    nodes: &[String],
    dry_run: bool,
    plan: impl Fn(&Sights) -> Result<Vec<Shift>, String>,
) -> anyhow::Result<Exit> {
    let (mut seeds, mut at_risk) = (nodes.to_vec(), AtRisk::default());
    let ended = rounds(console, client, (&mut seeds, &mut at_risk), dry_run, plan).await;
    super::warn_of_conflicts(client, |line| console.remark(line));
    let accounted = rescue::account_for(console, client, &seeds, &at_risk).await;
    ended.and_then(|exit| accounted.map(|()| exit))
}

/// Adds the addresses that it learns to `seeds`, and to `at_risk` the keys that had one copy only when a node failed.
async fn rounds(
    console: Console,
    client: &Client,
    (seeds, at_risk): (&mut Vec<String>, &mut AtRisk),
    dry_run: bool,
    plan: impl Fn(&Sights) -> Result<Vec<Shift>, String>,
) -> anyhow::Result<Exit> {
    let (mut mended, mut has_begun) = (true, false);
    for _ in 0..ROUNDS_MAX {
        let (sights, found) = unless_interrupted(look(client, seeds)).await??;
        let shifts = match plan(&sights) {
            Ok(shifts) => shifts,
            Err(why) if mended => {
                let remedy = "`quorate redis check` shows the masters and what is wrong";
                return Err(Problem::new(why, remedy).exiting(Exit::Refused).into());
            }
            // The last move was interrupted: what is open must be closed first.
            Err(_) => {
                unless_interrupted(mend(client, seeds, Policy::Store, |line| console.remark(line))).await??;
                mended = true;
                continue;
            }
        };
        if dry_run {
            capacity::show(console, client, &shifts, &sights).await?;
        }
        match unless_interrupted(Box::pin(capacity::refusal(console, client, &shifts, &sights))).await? {
            Ok(Some(refusal)) => return Err(refusal.into()),
            Ok(None) if dry_run => return Ok(Exit::Ok),
            Ok(None) => {}
            Err(error) if !has_begun => return Err(error.into()),
            // A master has failed since the plan was made.
            Err(error) => {
                console.remark(quorate_api::chain(&error));
                mended = false;
                continue;
            }
        }
        if shifts.is_empty() {
            show(console, &found)?;
            return Ok(done(&found));
        }
        seeds.extend(sights.keys().cloned());
        seeds.sort();
        seeds.dedup();
        if has_begun {
            console.remark("going on with the slots that are left; the numbers count from here");
        }
        has_begun = true;
        move_all(console, client, &shifts, &sights, at_risk).await?;
        mended = false;
        // For the replicas to hear of it too.
        unless_interrupted(sleep(SETTLING)).await?;
    }
    Err(undone().into())
}

/// Once a move has listened for Ctrl-C, that ends the program no longer by itself.
async fn unless_interrupted<T>(work: impl Future<Output = T>) -> anyhow::Result<T> {
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        done = work => return Ok(done),
        _ = ctrl_c() => {}
        _ = terminate.recv() => {}
    }
    Err(interrupted())
}

fn interrupted() -> anyhow::Error {
    let remedy = "`quorate redis fix` closes slots that are half moved; then repeat the command";
    Problem::new("stopped", remedy).into()
}

fn stopped(moved: usize, all: usize) -> anyhow::Error {
    let remedy = format!(
        "nothing is half done; to go on, repeat the command, with `--slots {}` if it had that option; after `add`, run `quorate redis rebalance`",
        all - moved
    );
    Problem::new(format!("stopped after {moved} of {all} slots"), remedy).into()
}

/// Another round would fill the target again.
fn out_of_memory(error: StepError, moved: usize, all: usize) -> anyhow::Error {
    let remedy = "raise `maxmemory` on the target and its replicas, run `quorate redis fix`, and repeat the command";
    Problem::new(
        format!("the slot migration stopped after {moved} of {all} slots"),
        remedy,
    )
    .because(error)
    .into()
}

/// Slot by slot. Where a node fails the rest is left for the next round; where the user wants to stop, the present slot is finished.
async fn move_all(
    console: Console,
    client: &Client,
    shifts: &[Shift],
    sights: &Sights,
    at_risk: &mut AtRisk,
) -> anyhow::Result<()> {
    let all: usize = shifts.iter().map(|shift| shift.slots.len()).sum();
    let (mut slots, mut keys, mut stops) = (0, 0, false);
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let mut progress = Progress::new(console);
    for shift in shifts {
        let mut mover = match client.mover(&shift.from, &shift.to, sights).await {
            Ok(mover) => mover,
            Err(error @ StepError::Busy(_)) => {
                progress.done();
                let remedy = "wait until that has ended; `quorate redis check` says so";
                return Err(Problem::new("no further slots were moved", remedy)
                    .because(error)
                    .into());
            }
            Err(error) => {
                progress.milestone(quorate_api::chain(&error));
                break;
            }
        };
        let all_of_it: Vec<u16> = shift.slots.iter().collect();
        for batch in all_of_it.chunks(TOGETHER) {
            let moved = {
                let mut moving = pin!(mover.slots(batch));
                tokio::select! {
                    moved = &mut moving => moved,
                    () = async { tokio::select! { _ = interrupt.recv() => {} _ = terminate.recv() => {} } } => {
                        progress.milestone("stopping after the slots that are under way");
                        stops = true;
                        moving.await
                    }
                }
            };
            match moved {
                Ok(moved) => (slots, keys) = (slots + batch.len(), keys + moved),
                Err(error @ StepError::TargetFull { .. }) => {
                    progress.done();
                    at_risk.add(console, mover.into_backups());
                    return Err(out_of_memory(error, slots, all));
                }
                Err(error) => {
                    progress.milestone(format_args!(
                        "after {slots} of {all} slots: {}",
                        quorate_api::chain(&error)
                    ));
                    progress.done();
                    at_risk.add(console, mover.into_backups());
                    return if stops { Err(interrupted()) } else { Ok(()) };
                }
            }
            if stops {
                progress.done();
                return Err(stopped(slots, all));
            }
            let part = slots * 10 / all.max(1) * 10;
            if console.live {
                progress.stage(format_args!("{slots} of {all} slots, {keys} keys"));
            } else {
                progress.stage(format_args!("{part} % of {all} slots moved"));
            }
        }
    }
    progress.milestone(format_args!("{slots} slots with {keys} keys moved"));
    progress.done();
    Ok(())
}
