//! Looking at every node of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::time::Duration;

use quorate_model::redis::{NodeId, NodeLine, SLOTS, Sight, Sights, SlotSet, View};
use redis::aio::MultiplexedConnection;
use redis::{RedisError, RedisResult, cmd};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::Client;
use crate::client::{ANSWER_MAX, CONNECT_MAX};
use crate::line::movers;
use crate::parse::{Info, nodes, refuses_writes, replication};

/// Addresses looked at; the largest clusters have a thousand nodes.
const ADDRESSES_MAX: usize = 4096;
/// Sections of `INFO` that say all that is needed.
const INFO: [&str; 4] = ["server", "replication", "memory", "persistence"];
/// Looked at together.
const AT_ONCE: usize = 64;
/// For a whole look over a kept connection; by so much a silent node is noticed later.
const KEPT_MAX: Duration = Duration::from_millis(100);

impl Client {
    /// What every node answers, found by way of these addresses. Takes about a second where nodes are silent.
    pub async fn look(&self, seeds: &[String]) -> Sights {
        let mut sights = Sights::new();
        let mut waiting: Vec<String> = seeds.to_vec();
        let mut named: BTreeSet<String> = seeds.iter().cloned().collect();
        let mut looks = JoinSet::new();
        loop {
            while looks.len() < AT_ONCE
                && let Some(address) = waiting.pop()
            {
                let client = self.clone();
                looks.spawn(async move {
                    let sight = client.look_at(&address).await;
                    (address, sight)
                });
            }
            let Some(looked) = looks.join_next().await else { break };
            // A look that panicked is one that saw nothing.
            let Ok((address, sight)) = looked else { continue };
            if let Sight::Answers(view) = &sight {
                let others = view.nodes.values().filter_map(|line| line.address.clone());
                for other in others {
                    if named.len() < ADDRESSES_MAX && named.insert(other.clone()) {
                        waiting.push(other);
                    }
                }
            }
            sights.insert(address, sight);
        }
        without_aliases(sights)
    }

    /// What one address answers.
    pub async fn look_at(&self, address: &str) -> Sight {
        // Only good news count from a kept connection. A new one tells a dead machine from a dead or a frozen server.
        let kept = self.kept().and_then(|mut kept| kept.remove(address));
        if let Some(connection) = kept
            && let Ok(Ok(sight)) = timeout(KEPT_MAX, self.ask(connection, address)).await
        {
            return sight;
        }
        let stream = match self.dial(address).await {
            Ok(stream) => stream,
            Err(error) => {
                return match error.kind() {
                    ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset => Sight::Refuses,
                    ErrorKind::TimedOut => Sight::Unreachable {
                        why: format!("no connection within {CONNECT_MAX:?}"),
                    },
                    _ => Sight::Unreachable { why: error.to_string() },
                };
            }
        };
        let asked = async {
            self.ask(self.open_on(stream, address, ANSWER_MAX).await?, address)
                .await
        };
        match asked.await {
            Ok(sight) => sight,
            Err(error) => judged(&error),
        }
    }

    async fn ask(&self, mut connection: MultiplexedConnection, address: &str) -> RedisResult<Sight> {
        let id: String = ask(&mut connection, "CLUSTER", &["MYID"]).await?;
        let listed: String = ask(&mut connection, "CLUSTER", &["NODES"]).await?;
        let cluster: String = ask(&mut connection, "CLUSTER", &["INFO"]).await?;
        let info: String = ask(&mut connection, "INFO", &INFO).await?;
        let keys: u64 = cmd("DBSIZE").query_async(&mut connection).await?;
        let (seconds, micros): (u64, u64) = cmd("TIME").query_async(&mut connection).await?;
        let nodes = match nodes(&listed, address) {
            Ok(nodes) => nodes,
            Err(error) => return Ok(Sight::Denies { why: error.to_string() }),
        };
        let own = nodes.get(&NodeId::new(id.as_str()));
        let open = own.is_some_and(|own| !own.migrating.is_empty() || !own.importing.is_empty());
        let moving = open && !movers(&mut connection).await?.is_empty();
        let (cluster, info) = (Info::of(&cluster), Info::of(&info));
        let valkey = info.text("valkey_version");
        let version = valkey.or_else(|| info.text("redis_version")).unwrap_or_default();
        let orphans = if keys > 0 && cluster.number("cluster_slots_assigned") != Some(SLOTS.into()) {
            orphans(&mut connection, &nodes).await?
        } else {
            SlotSet::default()
        };
        if let Some(mut kept) = self.kept() {
            kept.insert(address.to_owned(), connection);
        }
        Ok(Sight::Answers(Box::new(View {
            id: NodeId::new(id),
            run: info.text("run_id").unwrap_or_default().to_owned(),
            nodes,
            ok: cluster.text("cluster_state") == Some("ok"),
            current_epoch: cluster.number("cluster_current_epoch").unwrap_or(0),
            replication: replication(&info),
            keys,
            version: version.to_owned(),
            valkey: valkey.is_some(),
            moving,
            refuses: refuses_writes(&info),
            orphans,
            at_unix_ms: seconds.saturating_mul(1000).saturating_add(micros / 1000),
        })))
    }
}

/// Of the slots without an owner those that it has keys of.
async fn orphans(connection: &mut MultiplexedConnection, nodes: &BTreeMap<NodeId, NodeLine>) -> RedisResult<SlotSet> {
    let owned = |slot: u16| nodes.values().any(|line| line.slots.contains(slot));
    let unowned: Vec<u16> = (0..SLOTS).filter(|slot| !owned(*slot)).collect();
    let mut count = redis::pipe();
    for slot in &unowned {
        count.cmd("CLUSTER").arg("COUNTKEYSINSLOT").arg(slot);
    }
    let counted: Vec<u64> = count.query_async(connection).await?;
    let mut orphans = SlotSet::default();
    let filled = unowned.iter().zip(counted).filter(|(_, keys)| *keys > 0);
    filled.for_each(|(slot, _)| orphans.insert(*slot..=*slot));
    Ok(orphans)
}

async fn ask(connection: &mut MultiplexedConnection, command: &str, words: &[&str]) -> RedisResult<String> {
    cmd(command).arg(words).query_async(connection).await
}

fn judged(error: &RedisError) -> Sight {
    let why = error.to_string();
    match error.code() {
        Some("BUSY" | "LOADING" | "MASTERDOWN") => Sight::Busy { why },
        None if error.is_timeout() => Sight::Silent,
        None if error.is_connection_refusal() || error.is_connection_dropped() => Sight::Refuses,
        _ => Sight::Denies { why },
    }
}

/// Some addresses are names of people's (`localhost`, a pod's): one process is one node. Of its addresses that one stays by which the other
/// nodes call it, or it would seem to be elsewhere than its replicas look for it.
fn without_aliases(mut sights: Sights) -> Sights {
    let views = || {
        sights.values().filter_map(|sight| match sight {
            Sight::Answers(view) => Some(view),
            _ => None,
        })
    };
    let called = |id: &NodeId, address: &str| {
        let others = views().filter(|view| view.id != *id);
        let lines = others.filter_map(|view| view.nodes.get(id));
        lines.filter(|line| line.address.as_deref() == Some(address)).count()
    };
    let mut processes: BTreeMap<&str, Vec<(&NodeId, &str)>> = BTreeMap::new();
    for (address, sight) in &sights {
        if let Sight::Answers(view) = sight {
            processes.entry(&view.run).or_default().push((&view.id, address));
        }
    }
    let mut aliases = Vec::new();
    for mut addresses in processes.into_values().filter(|addresses| addresses.len() > 1) {
        addresses.sort_by_cached_key(|(id, address)| called(id, address));
        addresses.pop();
        aliases.extend(addresses.into_iter().map(|(_, alias)| alias.to_owned()));
    }
    for alias in aliases {
        sights.remove(&alias);
    }
    sights
}

#[cfg(test)]
mod tests {
    use quorate_model::redis::Replication;

    use super::*;

    /// Two nodes as `CLUSTER NODES` shows them, the one that speaks without its own address.
    fn answers(speaker: &str, address: &str) -> (String, Sight) {
        let line = |id: &str, ip: &str| {
            let (ip, own) = if id == speaker { ("", "myself,") } else { (ip, "") };
            format!("{} {ip}:6379@16379 {own}master - 0 0 1 connected\n", id.repeat(40))
        };
        let listed = line("a", "10.1.0.4") + &line("b", "10.1.0.5");
        let view = View {
            id: NodeId::new(speaker.repeat(40)),
            run: format!("process {speaker}"),
            nodes: nodes(&listed, address).unwrap(),
            ok: true,
            current_epoch: 1,
            replication: Replication::default(),
            keys: 0,
            version: "7.2.0".to_owned(),
            valkey: false,
            moving: false,
            refuses: None,
            orphans: SlotSet::default(),
            at_unix_ms: 0,
        };
        (address.to_owned(), Sight::Answers(Box::new(view)))
    }

    #[test]
    fn of_several_addresses_that_one_stays_by_which_others_look_for_the_node() {
        let seen = [
            answers("a", "10.1.0.4:6379"),
            answers("a", "redis-0.nodes:6379"),
            answers("b", "10.1.0.5:6379"),
            answers("b", "1.redis.example:6379"),
        ];
        let left: Vec<String> = without_aliases(seen.into()).into_keys().collect();
        assert_eq!(left, ["10.1.0.4:6379", "10.1.0.5:6379"]);
    }
    /// Its kernel takes the connection, and nobody answers the login.
    #[tokio::test]
    async fn a_frozen_server_is_silent_and_holds_nobody_up() {
        let frozen = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = frozen.local_addr().unwrap().to_string();
        let client = Client::default();
        let looked = client.look(std::slice::from_ref(&address));
        let seen = timeout(Duration::from_secs(30), looked).await.unwrap();
        assert_eq!(seen[&address], Sight::Silent);
    }
}
