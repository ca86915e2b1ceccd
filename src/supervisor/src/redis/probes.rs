//! Probes the servers with test writes, reads their settings, and finds their agents and disk usage in `CLIENT LIST`.
//! This runs separately from the polls, which a paused master must not slow down.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use quorate_model::redis::{Observation, Observations, Shard};
use quorate_redis::{AgentPresence, Client, WriteRefusal};
use tokio::sync::watch;
use tokio::time::sleep;

/// The interval between test writes.
const WRITE_EVERY: Duration = Duration::from_secs(2);
/// The rounds between checks of the agents. `CLIENT LIST` takes several milliseconds on a server with many clients.
const AGENTS_EVERY: usize = 30;
/// The rounds between those checks while a disk is filling, so that an operator who frees space sees the effect soon.
const FILLING_EVERY: usize = 5;
/// The number of nodes probed concurrently.
const AT_ONCE: usize = 32;

/// The client and the shards to probe. `None` unless this supervisor leads.
pub(super) type Targets = Option<(Client, Vec<Shard>)>;

/// The probe results. Refused writes and missing agents count only when found twice in a row, because a switchover
/// briefly pauses writes and an agent connects shortly after its server starts.
#[derive(Debug, Default)]
pub(super) struct Probes {
    /// The reasons that masters refuse writes, by address.
    refusals: BTreeMap<String, WriteRefusal>,
    /// The addresses of servers without an agent.
    without_agent: BTreeSet<String>,
    /// The usage of filling disks in percent, by address. One probe suffices.
    disks: BTreeMap<String, u64>,
    /// The addresses of servers with `cluster-require-full-coverage yes`. One probe suffices.
    requiring_coverage: BTreeSet<String>,
}

impl Probes {
    /// Probes continuously and publishes the results to `results`.
    pub(super) async fn run(targets: watch::Receiver<Targets>, results: watch::Sender<Self>) -> ! {
        let (mut last, mut round) = (Self::default(), 0_usize);
        loop {
            sleep(WRITE_EVERY).await;
            let Some((client, shards)) = targets.borrow().clone() else {
                (last, round) = (Self::default(), 0);
                results.send_replace(Self::default());
                continue;
            };
            let refusals = refusals(&client, &shards).await;
            results.send_modify(|results| {
                results.refusals.clone_from(&refusals);
                results
                    .refusals
                    .retain(|address, _| last.refusals.contains_key(address));
            });
            last.refusals = refusals;
            let is_unconfirmed = last.without_agent != results.borrow().without_agent;
            let every = if last.disks.is_empty() {
                AGENTS_EVERY
            } else {
                FILLING_EVERY
            };
            if round.is_multiple_of(every) || is_unconfirmed {
                let agent_states = agents(&client, &shards).await;
                let without_agent = agent_states.iter().filter(|(_, agent)| !agent.is_connected);
                let without_agent = without_agent.map(|(address, _)| address.clone()).collect();
                let disk = |(address, agent): (String, AgentPresence)| Some((address, agent.disk_percent?));
                last.disks = agent_states.into_iter().filter_map(disk).collect();
                let requiring_coverage = requiring_coverage(&client, &shards).await;
                results.send_modify(|results| {
                    results.requiring_coverage = requiring_coverage;
                    results.without_agent = &without_agent & &last.without_agent;
                    results.disks.clone_from(&last.disks);
                });
                last.without_agent = without_agent;
            }
            round = round.wrapping_add(1);
        }
    }

    /// Adds the probe results to a poll.
    pub(super) fn annotate(&self, observations: &mut Observations) {
        for (address, observation) in observations {
            if let Observation::Reachable(view) = observation {
                view.without_agent = self.without_agent.contains(address);
                view.requires_coverage = self.requiring_coverage.contains(address);
                view.disk_percent = self.disks.get(address).copied();
                if let Some(refusal) = self.refusals.get(address).filter(|_| view.write_refusal.is_none()) {
                    view.write_refusal = Some(refusal.why.clone());
                    view.replication.lacks_replicas = refusal.lacks_replicas;
                }
            }
        }
    }
}

async fn refusals(client: &Client, shards: &[Shard]) -> BTreeMap<String, WriteRefusal> {
    let write = |shard: &Shard| {
        let (address, slots) = (shard.address.clone().filter(|_| shard.serves), shard.slots.clone());
        async move {
            let address = address?;
            client.refused_write(&address, &slots).await.map(|why| (address, why))
        }
    };
    query_all(shards.iter().map(write).collect()).await.collect()
}

async fn agents(client: &Client, shards: &[Shard]) -> BTreeMap<String, AgentPresence> {
    let query = |address: String| async move { client.agent_presence(&address).await.map(|agent| (address, agent)) };
    query_all(addresses(shards).into_iter().map(query).collect())
        .await
        .collect()
}

async fn requiring_coverage(client: &Client, shards: &[Shard]) -> BTreeSet<String> {
    let query = |address: String| async move { client.requires_coverage(&address).await?.then_some(address) };
    query_all(addresses(shards).into_iter().map(query).collect())
        .await
        .collect()
}

fn addresses(shards: &[Shard]) -> Vec<String> {
    let replicas = shards
        .iter()
        .flat_map(|shard| &shard.replicas)
        .map(|(_, address)| address.clone());
    shards
        .iter()
        .filter_map(|shard| shard.address.clone())
        .chain(replicas)
        .collect()
}

async fn query_all<T>(queries: Vec<impl Future<Output = Option<T>>>) -> impl Iterator<Item = T> {
    let replies: Vec<Option<T>> = stream::iter(queries).buffer_unordered(AT_ONCE).collect().await;
    replies.into_iter().flatten()
}
