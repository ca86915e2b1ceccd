//! `redis`: a Redis Cluster or Valkey, examined through all its nodes and mended.

mod addresses;
mod capacity;
mod damage;
mod disk;
mod fence;
mod members;
mod newcomer;
mod recovery;
mod rescue;
mod rollback;
mod serve;
mod show;
mod slots;
mod startup;
mod stop;
mod target;
mod users;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Args, Subcommand, ValueEnum};
use quorate_model::redis::{Examination, Policy, Repair, Sight, Sights, Step, Trouble};
use quorate_planner::redis::examine_declared;
use quorate_redis::Client;
use show::{done, exit, show};
use target::{Login, Target};

use super::global::Global;
use crate::output::{Console, Exit, Problem};

/// Looks at servers that are just starting, and how long they are apart.
const STARTS_MAX: usize = 100;
const START_PAUSE: Duration = Duration::from_millis(200);
/// Looks and repairs in a row; one repair shows the next. More means that something undoes them.
const ROUNDS_MAX: usize = 12;
/// Looks that find other slots on their way than the look before.
const MOVES_MAX: usize = 4;
/// For the nodes to hear of a repair from each other.
const SETTLING: Duration = Duration::from_millis(1500);
/// Looks at what passes by itself, in a row: masters hesitate for up to five seconds before they trust the others again.
const LOOKS_MAX: usize = 6;
/// Looks after a repair, whatever is left: replicas are still on their way to a new master.
const LOOKS_AFTER_REPAIR: usize = 2;

/// Redis Cluster and Valkey.
#[derive(Debug, Args)]
pub(crate) struct RedisOptions {
    #[command(subcommand)]
    verb: RedisVerb,
}

#[derive(Debug, Subcommand)]
enum RedisVerb {
    /// Look at a cluster through all its nodes and say what is wrong; changes nothing
    Check(Target),
    /// Mend what can be mended without losing data, and say what a person must decide
    Fix {
        #[command(flatten)]
        target: Target,
        /// What to do where a master is dead and no replica has all of its data
        #[arg(long, value_enum, default_value = "store")]
        policy: PolicyOption,
        /// Only show what would be done
        #[arg(long)]
        dry_run: bool,
    },
    /// Make a new cluster of empty servers: the first ones get the slots, the others become replicas
    Create {
        #[command(flatten)]
        target: Target,
        /// How many masters [default: half of the servers]
        #[arg(long, value_name = "N")]
        masters: Option<usize>,
        /// Wait until all of them run, and be content with a cluster that exists: for scripts
        #[arg(long)]
        wait: bool,
        /// Only show what would be done
        #[arg(long)]
        dry_run: bool,
    },
    /// Give every master its share of the slots, while clients are served
    Rebalance(slots::RebalanceOptions),
    /// Bring slots to one master, while clients are served
    Reshard(slots::ReshardOptions),
    /// Return half-migrated slots and their keys to the master that they came from
    Rollback(rollback::RollbackOptions),
    /// Take an empty server into a cluster, as a replica or as a master
    Add(members::AddOptions),
    /// Take a server out of its cluster and empty it; if it is a master, its slots go to the others first
    Remove(members::RemoveOptions),
    /// Run a server of a cluster: it starts once no replica can lose data by it, and hands over before it stops
    Serve(serve::ServeOptions),
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum PolicyOption {
    /// Leave its slots unserved until the data is back
    Store,
    /// Give the missing data up, and serve its slots with what is left
    Cache,
}

impl From<PolicyOption> for Policy {
    fn from(option: PolicyOption) -> Self {
        match option {
            PolicyOption::Store => Self::Store,
            PolicyOption::Cache => Self::Cache,
        }
    }
}

impl RedisVerb {
    const fn target(&mut self) -> Option<&mut Target> {
        match self {
            Self::Check(target) | Self::Fix { target, .. } | Self::Create { target, .. } => Some(target),
            Self::Rebalance(options) => Some(&mut options.target),
            Self::Reshard(options) => Some(&mut options.target),
            Self::Rollback(options) => Some(&mut options.target),
            Self::Add(options) => Some(&mut options.target),
            Self::Remove(options) => Some(&mut options.target),
            Self::Serve(_) => None,
        }
    }
}

pub(super) async fn run(console: Console, global: &Global, mut options: RedisOptions) -> anyhow::Result<Exit> {
    if let Some(target) = options.verb.target() {
        target.complete(global)?;
    }
    match options.verb {
        RedisVerb::Check(target) => check(console, &target, Policy::Store).await,
        RedisVerb::Fix {
            target,
            policy,
            dry_run: true,
        } => check(console, &target, policy.into()).await,
        RedisVerb::Fix {
            target,
            policy,
            dry_run: false,
        } => fix(console, &target, policy.into()).await,
        RedisVerb::Create {
            target,
            masters,
            wait: true,
            dry_run: false,
        } => {
            let client = target.client()?;
            form(&client, &target.nodes, masters.unwrap_or(target.nodes.len() / 2)).await?;
            let (_, found) = look(&client, &target.nodes).await?;
            show(console, &found)?;
            Ok(done(&found))
        }
        RedisVerb::Create {
            target,
            masters,
            dry_run,
            ..
        } => create(console, &target, masters, dry_run).await,
        RedisVerb::Rebalance(options) => slots::share_out(console, options).await,
        RedisVerb::Reshard(options) => slots::bring(console, options).await,
        RedisVerb::Rollback(options) => Box::pin(rollback::run(console, options)).await,
        RedisVerb::Add(options) => members::add(console, options).await,
        RedisVerb::Remove(options) => members::remove(console, options).await,
        RedisVerb::Serve(options) => Box::pin(serve::serve(console, options)).await,
    }
}

async fn check(console: Console, target: &Target, policy: Policy) -> anyhow::Result<Exit> {
    let (_, found) = examined(target.client()?.look_patiently(&target.nodes).await, policy)?;
    show(console, &found)?;
    Ok(exit(&found))
}

async fn look(client: &Client, nodes: &[String]) -> anyhow::Result<(Sights, Examination)> {
    examined(client.look_patiently(nodes).await, Policy::Store)
}

fn examined(sights: Sights, policy: Policy) -> anyhow::Result<(Sights, Examination)> {
    if !sights.values().any(|sight| matches!(sight, Sight::Answers(_))) {
        let said: Vec<String> = sights
            .iter()
            .map(|(address, sight)| format!("{address}: {sight}"))
            .collect();
        return Err(Problem::new(
            format!("no node of a Redis Cluster answers ({})", said.join("; ")),
            "name a node that runs with `cluster-enabled yes`; with a password: --password-file",
        )
        .into());
    }
    let found = examine_declared(&sights, usize::MAX, policy);
    Ok((sights, found))
}

async fn fix(console: Console, target: &Target, policy: Policy) -> anyhow::Result<Exit> {
    let (found, whole) = mend(&target.client()?, &target.nodes, policy, |line| console.remark(line)).await?;
    show(console, &found)?;
    if whole { Ok(exit(&found)) } else { Err(undone().into()) }
}

/// What is said of slots that somebody may be moving.
fn half_moved_slots(found: &Examination) -> BTreeSet<String> {
    let open = found.troubles.iter().filter(|trouble| trouble.code == "slot.open");
    open.map(|trouble| trouble.problem.clone()).collect()
}

const fn loses_data(step: &Step) -> bool {
    matches!(step, Step::Reassign { .. } | Step::TakeOverLossy { .. })
}

fn moved_by_others() -> Problem {
    Problem::new(
        "somebody else is moving slots now, `redis-cli --cluster reshard` perhaps",
        "wait until that ends, then repeat the command",
    )
    .exiting(Exit::Refused)
}

fn undone() -> Problem {
    Problem::new(
        format!("still not whole after {ROUNDS_MAX} rounds of repairs"),
        "something undoes them: another operator, a script, or a node that dies again and again",
    )
}

/// Repairs, looks, and repairs again, until nothing is left that it can do. Says whether that is so in the end.
async fn mend(
    client: &Client,
    nodes: &[String],
    policy: Policy,
    tell: impl Fn(String),
) -> anyhow::Result<(Examination, bool)> {
    let mut seeds = nodes.to_vec();
    let (mut repairs, mut looks) = (0, 0);
    let (mut half_moved, mut moves) = (BTreeSet::new(), 0);
    while repairs < ROUNDS_MAX {
        // A silent node must not delay repairs, unless it is the only one that was named, or its data would be given up.
        let (sights, found) = match examined(client.look(&seeds).await, policy) {
            Ok((sights, found)) if !found.steps().any(loses_data) => (sights, found),
            _ => examined(client.look_patiently(&seeds).await, policy)?,
        };
        let now = half_moved_slots(&found);
        if !now.is_subset(&half_moved) {
            // Whoever is at it has gone on to others by the next look. Two that move the same slots get into each other's way.
            moves += 1;
            if moves > MOVES_MAX {
                return Err(moved_by_others().into());
            }
            half_moved = now;
            tokio::time::sleep(SETTLING).await;
            continue;
        }
        if found.steps().next().is_none() {
            if looks < looks_worthwhile(&found, repairs > 0) {
                looks += 1;
                tokio::time::sleep(SETTLING).await;
                continue;
            }
            return Ok((found, true));
        }
        (repairs, looks, moves) = (repairs + 1, 0, 0);
        for trouble in &found.troubles {
            let Repair::Steps(steps) = &trouble.repair else {
                continue;
            };
            tell(trouble.problem.clone());
            for step in steps {
                match client.carry_out(step, &sights).await {
                    Ok(()) => tell(format!("  {step}")),
                    // What it rested on has changed, or a node has died since: the next look tells.
                    Err(error) => tell(format!("  {step}: {}", quorate_api::chain(&error))),
                }
            }
        }
        warn_of_conflicts(client, &tell);
        // After this a node may be known only to those that were met.
        seeds.extend(sights.into_keys());
        seeds.sort();
        seeds.dedup();
        tokio::time::sleep(SETTLING).await;
    }
    Ok((look(client, &seeds).await?.1, false))
}

/// Carries out a takeover or a handover, and says for a parent's log what came of it.
async fn promote(client: &Client, step: &Step, sights: &Sights) -> String {
    let outcome = match client.carry_out(step, sights).await {
        Ok(()) => step.to_string(),
        Err(error) => format!("failed: {step}: {}", quorate_api::chain(&error)),
    };
    match client.take_conflicts() {
        Some(conflicts) => format!("{outcome}; warning: {conflicts}"),
        None => outcome,
    }
}

fn warn_of_conflicts(client: &Client, tell: impl Fn(String)) {
    if let Some(conflicts) = client.take_conflicts() {
        tell(format!("warning: {conflicts}"));
    }
}

/// Makes a cluster of empty servers, the first `masters` of which get the slots. Servers that are one already are left alone.
pub(crate) async fn form(client: &Client, nodes: &[String], masters: usize) -> anyhow::Result<()> {
    for _ in 0..STARTS_MAX {
        let sights = client.look(nodes).await;
        let known = |sight: &Sight| matches!(sight, Sight::Answers(view) if view.nodes.len() > 1);
        if nodes.iter().filter_map(|node| sights.get(node)).all(known) {
            return Ok(());
        }
        if sights.values().all(|sight| matches!(sight, Sight::Answers(_))) {
            // Whoever was to make it may have died half way: then the rest joins.
            let steps = if sights.values().any(known) {
                let lonely = nodes.iter().filter(|node| !sights.get(*node).is_some_and(known));
                let invited = lonely.map(|node| quorate_planner::redis::invite(&sights, node));
                let steps: Result<Vec<Vec<Step>>, String> = invited.collect();
                steps.map_err(anyhow::Error::msg)?.concat()
            } else {
                planned(nodes, &sights, masters)?
            };
            return join(client, nodes, &steps, &sights, |_| ()).await.map(drop);
        }
        tokio::time::sleep(START_PAUSE).await;
    }
    Err(Problem::new("the Redis servers do not answer", "see their logs").into())
}

fn planned(nodes: &[String], sights: &Sights, masters: usize) -> anyhow::Result<Vec<Step>> {
    let steps = quorate_planner::redis::create(nodes, sights, masters);
    steps.map_err(|why| {
        let remedy = "name empty servers that run with `cluster-enabled yes`; a cluster that exists is mended by `quorate redis fix`";
        Problem::usage(why, remedy).into()
    })
}

async fn create(console: Console, target: &Target, masters: Option<usize>, dry_run: bool) -> anyhow::Result<Exit> {
    let client = target.client()?;
    let sights = client.look_patiently(&target.nodes).await;
    let steps = planned(&target.nodes, &sights, masters.unwrap_or(target.nodes.len() / 2))?;
    if dry_run {
        if console.json {
            console.document(&steps)?;
        } else {
            steps.iter().for_each(|step| console.line(step));
            console.line("then the other nodes become replicas, each of a master that has none");
        }
        return Ok(Exit::Ok);
    }
    let found = join(&client, &target.nodes, &steps, &sights, |line| console.remark(line)).await?;
    show(console, &found)?;
    Ok(exit(&found))
}

/// Carries out a creation, and lets the nodes that are left follow a master each.
async fn join(
    client: &Client,
    nodes: &[String],
    steps: &[Step],
    sights: &Sights,
    tell: impl Fn(String),
) -> anyhow::Result<Examination> {
    for step in steps {
        tell(step.to_string());
        client.carry_out(step, sights).await.with_context(|| step.to_string())?;
    }
    // Until all have heard of each other some seem to belong elsewhere.
    for _ in 0..STARTS_MAX {
        let sights = client.look(nodes).await;
        let knows_all = |sight: &Sight| matches!(sight, Sight::Answers(view) if view.nodes.len() >= nodes.len());
        if sights.values().all(knows_all) {
            break;
        }
        tokio::time::sleep(START_PAUSE).await;
    }
    let (found, whole) = mend(client, nodes, Policy::Store, tell).await?;
    if whole { Ok(found) } else { Err(undone().into()) }
}

fn looks_worthwhile(found: &Examination, repaired: bool) -> usize {
    let passes = |trouble: &Trouble| matches!(trouble.repair, Repair::Wait { .. });
    if found.troubles.iter().any(passes) {
        LOOKS_MAX
    } else if repaired && !found.troubles.is_empty() {
        LOOKS_AFTER_REPAIR
    } else {
        0
    }
}
