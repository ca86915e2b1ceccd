//! A server that knows no cluster: it is new, or has lost its disk.
//!
//! Redis cannot tell the two apart. The replicas of whoever was at its address before ask it for a first copy, and would delete all they have
//! for nothing. So it starts with copies withheld until it belongs to a cluster; meanwhile the best of those who ask takes over.

use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::redis::{NodeId, Sight, Sights};
use quorate_planner::redis::{Gate, deserted, gate};
use quorate_redis::{AskError, Client, Home};
use tokio::time::sleep;

use crate::output::Console;

/// Between looks at the other nodes.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How often it is said what a start waits for.
pub(super) const SAY_EVERY: Duration = Duration::from_secs(10);

/// Returns once the server belongs to a cluster, and nobody follows it by mistake.
pub(super) async fn attend(console: Console, client: &Client, home: &Home) {
    let mut said = None;
    loop {
        sleep(LOOK_EVERY).await;
        let problem = match settle(console, client, home).await {
            Ok(Settled::Member) => return,
            Ok(Settled::Waits { why }) => why,
            Err(AskError::Server(error)) if matches!(error.code(), Some("NOPERM" | "NOAUTH" | "WRONGPASS")) => {
                format!("this account may not run CLUSTER NODES, INFO and CONFIG SET ({error})")
            }
            // It is new; or on its way up or down, or busy.
            Ok(Settled::Alone) | Err(_) => continue,
        };
        let now = Clock.now();
        if said.is_none_or(|at| now.since(at) > SAY_EVERY) {
            said = Some(now);
            console.remark(format_args!("{} gives nobody a copy: {problem}", home.address));
        }
    }
}

enum Settled {
    /// It belongs to a cluster; whoever follows it means to.
    Member,
    /// It knows nobody.
    Alone,
    /// Somebody has data that only a person can save.
    Waits { why: String },
}

async fn settle(console: Console, client: &Client, home: &Home) -> Result<Settled, AskError> {
    let mut server = client.peer(&home.address).await?;
    let followers = server.followers().await?;
    let nodes = server.nodes().await?;
    let others = nodes.values().filter(|line| !line.myself);
    let mut seeds: Vec<String> = others.filter_map(|line| line.address.clone()).collect();
    seeds.extend(followers.iter().cloned());
    let sights = client.look(&seeds).await;
    // Who sleeps does not ask yet.
    let mut lost = deserted(&home.address, &sights);
    // The names that those who ask know their master by.
    let asked = followers.iter().filter_map(|address| master_of(&sights, address));
    lost.extend(asked.filter(|id| !nodes.contains_key(id)));
    for master in &lost {
        match gate(master, false, &sights) {
            Gate::Open { .. } => {}
            Gate::After(step) => {
                let done = client.carry_out(&step, &sights).await;
                super::warn_of_conflicts(client, |warning| console.remark(warning));
                return Ok(match done {
                    Ok(()) => {
                        console.remark(format_args!("{} has lost what {master} had: {step}", home.address));
                        Settled::Alone
                    }
                    Err(error) => Settled::Waits {
                        why: format!("{step}: {}", chain(&error)),
                    },
                });
            }
            Gate::Closed { why } => return Ok(Settled::Waits { why }),
        }
    }
    if nodes.len() < 2 {
        return Ok(Settled::Alone);
    }
    server.set(&home.with_copies()).await?;
    Ok(Settled::Member)
}

fn master_of(sights: &Sights, address: &str) -> Option<NodeId> {
    match sights.get(address)? {
        Sight::Answers(view) => view.master().cloned(),
        _ => None,
    }
}
