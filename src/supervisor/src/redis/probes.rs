//! Test writes, settings, and what the servers' parents tell. They run beside the looks, which a paused master must not slow down.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use quorate_model::redis::{Shard, Sight, Sights};
use quorate_redis::{Client, Parent, WriteRefusal};
use tokio::sync::watch;
use tokio::time::sleep;

/// Between test writes.
const WRITE_EVERY: Duration = Duration::from_secs(2);
/// `CLIENT LIST` takes a server with many clients some milliseconds, so only every so many rounds ask for it.
const PARENTS_EVERY: usize = 30;
/// The same while a disk is filling: who makes room wants to see that it helped.
const FILLING_EVERY: usize = 5;
/// Nodes that are asked together.
const AT_ONCE: usize = 32;

/// Who asks, and whom. None while another supervisor leads.
pub(super) type Targets = Option<(Client, Vec<Shard>)>;

/// What was found twice in a row: a handover pauses writes for a moment, and a parent connects a moment after its server's start.
#[derive(Debug, Default)]
pub(super) struct Probes {
    /// Why masters refuse writes, by address.
    refusals: BTreeMap<String, WriteRefusal>,
    /// Addresses of servers without a parent.
    unattended: BTreeSet<String>,
    /// How full disks are that are filling, in percent, by address. That is believed at once.
    disks: BTreeMap<String, u64>,
    /// Addresses of servers with `cluster-require-full-coverage yes`. So is that.
    requiring_coverage: BTreeSet<String>,
}

impl Probes {
    /// Asks for ever.
    pub(super) async fn run(targets: watch::Receiver<Targets>, found: watch::Sender<Self>) -> Infallible {
        let (mut last, mut round) = (Self::default(), 0_usize);
        loop {
            sleep(WRITE_EVERY).await;
            let Some((client, shards)) = targets.borrow().clone() else {
                (last, round) = (Self::default(), 0);
                found.send_replace(Self::default());
                continue;
            };
            let refusals = refusals(&client, &shards).await;
            found.send_modify(|found| {
                found.refusals.clone_from(&refusals);
                found.refusals.retain(|address, _| last.refusals.contains_key(address));
            });
            last.refusals = refusals;
            let is_unconfirmed = last.unattended != found.borrow().unattended;
            let every = if last.disks.is_empty() {
                PARENTS_EVERY
            } else {
                FILLING_EVERY
            };
            if round.is_multiple_of(every) || is_unconfirmed {
                let parents = parents(&client, &shards).await;
                let unattended = parents.iter().filter(|(_, parent)| !parent.is_there);
                let unattended = unattended.map(|(address, _)| address.clone()).collect();
                let disk = |(address, parent): (String, Parent)| Some((address, parent.disk_percent?));
                last.disks = parents.into_iter().filter_map(disk).collect();
                let requiring_coverage = requiring_coverage(&client, &shards).await;
                found.send_modify(|found| {
                    found.requiring_coverage = requiring_coverage;
                    found.unattended = &unattended & &last.unattended;
                    found.disks.clone_from(&last.disks);
                });
                last.unattended = unattended;
            }
            round = round.wrapping_add(1);
        }
    }

    /// Adds what was found to a look.
    pub(super) fn complete(&self, sights: &mut Sights) {
        for (address, sight) in sights {
            if let Sight::Answers(view) = sight {
                view.unattended = self.unattended.contains(address);
                view.requires_coverage = self.requiring_coverage.contains(address);
                view.disk_percent = self.disks.get(address).copied();
                if let Some(refusal) = self.refusals.get(address).filter(|_| view.refuses.is_none()) {
                    view.refuses = Some(refusal.why.clone());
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
    ask_all(shards.iter().map(write).collect()).await.collect()
}

async fn parents(client: &Client, shards: &[Shard]) -> BTreeMap<String, Parent> {
    let ask = |address: String| async move { client.parent(&address).await.map(|parent| (address, parent)) };
    ask_all(addresses(shards).into_iter().map(ask).collect())
        .await
        .collect()
}

async fn requiring_coverage(client: &Client, shards: &[Shard]) -> BTreeSet<String> {
    let ask = |address: String| async move { client.requires_coverage(&address).await?.then_some(address) };
    ask_all(addresses(shards).into_iter().map(ask).collect())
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

async fn ask_all<T>(questions: Vec<impl Future<Output = Option<T>>>) -> impl Iterator<Item = T> {
    let answers: Vec<Option<T>> = stream::iter(questions).buffer_unordered(AT_ONCE).collect().await;
    answers.into_iter().flatten()
}
