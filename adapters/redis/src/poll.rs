//! Polls every node of a cluster. The result for a reachable node is its view.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::redis::{Denial, NodeId, NodeLine, Observation, Observations, SLOTS, SlotSet, View};
use redis::aio::MultiplexedConnection;
use redis::{FromRedisValue, RedisError, RedisResult, cmd};
use tokio::io::AsyncReadExt as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::node_connection::{migrator_names, non_empty_slots};
use crate::parse::Info;
use crate::stalled::{TrackedConnection, WatchedConnection};
use crate::timeouts::REPLY_TIMEOUT;
use crate::uncoded::is_at_max_clients;
use crate::{Client, PollReplies, sample_nodes};

/// The most addresses in one poll. The largest clusters have a thousand nodes.
const ADDRESSES_MAX: usize = 4096;
/// The sections of `INFO` that a poll needs.
const INFO: [&str; 5] = ["server", "replication", "memory", "persistence", "stats"];
/// The number of nodes polled concurrently.
const CONCURRENCY: usize = 64;
/// The minimum timeout for a poll on a reused connection. It delays the detection of an unresponsive node by this much.
const REUSED_TIMEOUT_MIN: Duration = Duration::from_millis(100);
/// A slow node gets this multiple of its last poll's duration, because a TLS handshake for each poll would slow it down
/// further.
const REUSED_TIMEOUT_FACTOR: u32 = 4;
/// The most consecutive polls while a node is unresponsive, about three seconds in total.
const UNRESPONSIVE_POLLS_MAX: usize = 5;
/// How long a server that has just closed a connection gets to state the reason on a new one.
const GREETING_TIMEOUT: Duration = Duration::from_millis(250);

impl Client {
    /// Polls every node that can be discovered from these addresses. Takes about a second if nodes are unresponsive.
    pub async fn poll(&self, seeds: &[String]) -> Observations {
        self.discover_and_poll(seeds, Arc::default()).await
    }

    /// Polls for callers that decide on a single result. Retries while a node is unresponsive, since it may only be
    /// syncing a file.
    pub async fn poll_with_retries(&self, seeds: &[String]) -> Observations {
        for _ in 1..UNRESPONSIVE_POLLS_MAX {
            let observations = self.poll(seeds).await;
            if !observations
                .values()
                .any(|observation| *observation == Observation::Unresponsive)
            {
                return observations;
            }
        }
        self.poll(seeds).await
    }

    /// Like [`Client::poll`], but in a large cluster `CLUSTER NODES` is requested only from a sample of the nodes,
    /// which depends on `round`.
    pub async fn sample(&self, seeds: &[String], round: usize) -> Observations {
        let queried = sample_nodes(seeds, round).unwrap_or_default();
        let seen = join_all(queried.iter().map(|address| self.poll_address(address))).await;
        let views = seen.into_iter().filter_map(|observation| match observation {
            Observation::Reachable(view) => Some(*view),
            _ => None,
        });
        self.discover_and_poll(seeds, views.collect()).await
    }

    async fn discover_and_poll(&self, seeds: &[String], sampled_views: Arc<[View]>) -> Observations {
        let mut observations = Observations::new();
        let mut discovered: BTreeSet<String> = seeds.iter().cloned().collect();
        let mut waiting: Vec<String> = discovered.iter().cloned().collect();
        let mut polls = JoinSet::new();
        loop {
            while polls.len() < CONCURRENCY
                && let Some(address) = waiting.pop()
            {
                let (client, sampled_views) = (self.clone(), sampled_views.clone());
                polls.spawn(async move {
                    let is_here = |view: &&View| {
                        view.own_line()
                            .is_some_and(|own| own.address.as_ref() == Some(&address))
                    };
                    let observation = match sampled_views.iter().find(is_here) {
                        Some(view) => Observation::Reachable(Box::new(view.clone())),
                        None => client.poll_with_samples(&address, &sampled_views).await,
                    };
                    (address, observation)
                });
            }
            let Some(polled) = polls.join_next().await else { break };
            // A poll that panicked yields no observation.
            let Ok((address, observation)) = polled else { continue };
            if let Observation::Reachable(view) = &observation {
                let others = view.nodes.values().filter_map(|line| line.address.clone());
                for other in others {
                    if discovered.len() < ADDRESSES_MAX && discovered.insert(other.clone()) {
                        waiting.push(other);
                    }
                }
            }
            observations.insert(address, observation);
        }
        let mut observations = without_aliases(observations);
        Box::pin(self.find_stranded_keys(&mut observations)).await;
        observations
    }

    /// Polls one address.
    pub async fn poll_address(&self, address: &str) -> Observation {
        self.poll_with_samples(address, &[]).await
    }

    async fn poll_with_samples(&self, address: &str, sampled_views: &[View]) -> Observation {
        // Only a reply counts on a reused connection. After a failure, a new connection distinguishes a dead machine
        // from a dead or frozen server.
        let cached = self.cached_connections().and_then(|mut cached| cached.remove(address));
        if let Some(connection) = cached
            && let limit =
                (connection.last_poll_duration * REUSED_TIMEOUT_FACTOR).clamp(REUSED_TIMEOUT_MIN, REPLY_TIMEOUT)
            && let Ok(Ok(observation)) = timeout(limit, self.query(connection, address, sampled_views)).await
        {
            return observation;
        }
        let stream = match self.dial_for_poll(address).await {
            Ok(stream) => stream,
            Err(error) => {
                return match error.kind() {
                    ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset => Observation::ConnectionRefused,
                    ErrorKind::TimedOut => Observation::Unreachable {
                        why: "the attempt to connect timed out".to_owned(),
                    },
                    _ => Observation::Unreachable { why: error.to_string() },
                };
            }
        };
        let queried = async {
            self.query(
                self.open_on(stream, address, REPLY_TIMEOUT).await?,
                address,
                sampled_views,
            )
            .await
        };
        match queried.await {
            Ok(observation) => observation,
            Err(error) => self.explain_failure(address, &error).await,
        }
    }

    /// The observation of a server that accepted a connection on which the poll then failed.
    async fn explain_failure(&self, address: &str, error: &RedisError) -> Observation {
        let observation = classify_error(error);
        if self.is_encrypted() {
            return match observation {
                Observation::Denied { why, .. } if error.is_io_error() => Observation::Denied {
                    why: format!("TLS fails: {why}"),
                    cause: Denial::Tls,
                },
                other => other,
            };
        }
        if observation == Observation::ConnectionRefused
            && let Ok(Some(greeting)) = timeout(GREETING_TIMEOUT, self.greeting(address)).await
            && is_at_max_clients(&greeting)
        {
            return connections_full();
        }
        observation
    }

    /// What a server sends unasked. At `maxclients` it sends an error and closes the connection, and a client that has
    /// sent a command may see only the reset.
    async fn greeting(&self, address: &str) -> Option<String> {
        let (mut stream, mut buffer) = (self.dial(address).await.ok()?, [0; 128]);
        let length = stream.read(&mut buffer).await.ok()?;
        Some(String::from_utf8_lossy(buffer.get(..length)?).into_owned())
    }

    async fn query(
        &self,
        mut watched: WatchedConnection,
        address: &str,
        sampled_views: &[View],
    ) -> RedisResult<Observation> {
        // If the request times out, tracking keeps a TLS connection for the next attempt.
        let (tracked, begun) = (TrackedConnection::new(watched.clone()), Instant::now());
        let observed = tracked
            .track(Box::pin(Self::observe(&mut watched.connection, address, sampled_views)))
            .await;
        // A server that is loading or runs a script would give the same reply on a new connection.
        let observation = observed.or_else(|error| match classify_error(&error) {
            busy @ Observation::Busy { .. } => Ok(busy),
            _ => Err(error),
        })?;
        watched.last_poll_duration = begun.elapsed();
        if let Some(mut cached) = self.cached_connections() {
            cached.insert(address.to_owned(), watched);
        }
        Ok(observation)
    }

    async fn observe(
        connection: &mut MultiplexedConnection,
        address: &str,
        sampled_views: &[View],
    ) -> RedisResult<Observation> {
        // This takes one round trip and, unlike a pipeline, keeps each command's own error.
        let (id, cluster, info, keys, (seconds, micros), users) = tokio::try_join!(
            biased;
            query::<String>(connection, "CLUSTER", &["MYID"]),
            query(connection, "CLUSTER", &["INFO"]),
            query(connection, "INFO", &INFO),
            query(connection, "DBSIZE", &[]),
            query::<(u64, u64)>(connection, "TIME", &[]),
            users(connection),
        )?;
        let replies = PollReplies {
            id: NodeId::new(id),
            cluster,
            info,
            keys,
            at_unix_ms: seconds.saturating_mul(1000).saturating_add(micros / 1000),
        };
        let mut view = match replies.partial_view(sampled_views, address) {
            Some(view) => view,
            None => match replies.full_view(&query::<String>(connection, "CLUSTER", &["NODES"]).await?, address) {
                Ok(view) => view,
                Err(error) => {
                    return Ok(Observation::Denied {
                        why: error.to_string(),
                        cause: Denial::Access,
                    });
                }
            },
        };
        let has_open_slots = view
            .own_line()
            .is_some_and(|own| !own.migrating.is_empty() || !own.importing.is_empty());
        view.migration_active = has_open_slots && !migrator_names(connection).await?.is_empty();
        view.users = users;
        let assigned = Info::of(&replies.cluster).number("cluster_slots_assigned");
        if keys > 0 && !view.is_partial && assigned != Some(SLOTS.into()) {
            view.stranded_slots = stranded_slots(connection, &view.nodes).await?;
        }
        Ok(Observation::Reachable(Box::new(view)))
    }
}

/// The names of the node's ACL users; `None` if it refuses to list them.
async fn users(connection: &MultiplexedConnection) -> RedisResult<Option<BTreeSet<String>>> {
    match query::<Vec<Vec<u8>>>(connection, "ACL", &["USERS"]).await {
        Ok(names) => Ok(Some(
            names
                .iter()
                .map(|name| String::from_utf8_lossy(name).into_owned())
                .collect(),
        )),
        Err(error) if error.code().is_some() => Ok(None),
        Err(error) => Err(error),
    }
}

/// The unassigned slots in which the node has keys.
async fn stranded_slots(
    connection: &mut MultiplexedConnection,
    nodes: &BTreeMap<NodeId, NodeLine>,
) -> RedisResult<SlotSet> {
    let owned = |slot: u16| nodes.values().any(|line| line.slots.contains(slot));
    let unowned: Vec<u16> = (0..SLOTS).filter(|slot| !owned(*slot)).collect();
    non_empty_slots(connection, &unowned).await
}

async fn query<T: FromRedisValue>(connection: &MultiplexedConnection, command: &str, words: &[&str]) -> RedisResult<T> {
    Box::pin(cmd(command).arg(words).query_async(&mut connection.clone())).await
}

fn classify_error(error: &RedisError) -> Observation {
    let why = error.to_string();
    match error.code() {
        Some("BUSY" | "LOADING" | "MASTERDOWN") => Observation::Busy { why },
        None if error.is_timeout() => Observation::Unresponsive,
        None if error.is_connection_refusal() || error.is_connection_dropped() => Observation::ConnectionRefused,
        _ if is_at_max_clients(&why) => connections_full(),
        _ => Observation::Denied {
            why,
            cause: Denial::Access,
        },
    }
}

fn connections_full() -> Observation {
    Observation::Denied {
        why: "it has reached `maxclients`".to_owned(),
        cause: Denial::ConnectionsFull,
    }
}

/// Keeps one address for each process, since operators also use aliases (`localhost`, a pod's name). The address that
/// most other nodes use is kept; otherwise the node would appear to have moved from where its replicas expect it.
fn without_aliases(mut observations: Observations) -> Observations {
    let views = || {
        observations.values().filter_map(|observation| match observation {
            Observation::Reachable(view) => Some(view),
            _ => None,
        })
    };
    let references = |id: &NodeId, address: &str| {
        let others = views().filter(|view| view.id != *id);
        let lines = others.filter_map(|view| view.nodes.get(id));
        lines.filter(|line| line.address.as_deref() == Some(address)).count()
    };
    let mut processes: BTreeMap<&str, Vec<(&NodeId, &str)>> = BTreeMap::new();
    for (address, observation) in &observations {
        if let Observation::Reachable(view) = observation {
            processes.entry(&view.run_id).or_default().push((&view.id, address));
        }
    }
    let mut aliases = Vec::new();
    for mut addresses in processes.into_values().filter(|addresses| addresses.len() > 1) {
        addresses.sort_by_cached_key(|(id, address)| references(id, address));
        addresses.pop();
        aliases.extend(addresses.into_iter().map(|(_, alias)| alias.to_owned()));
    }
    for alias in aliases {
        observations.remove(&alias);
    }
    observations
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two nodes as `CLUSTER NODES` shows them, the reporting one without its own address.
    fn replies(reporter: &str, address: &str) -> (String, Observation) {
        let line = |id: &str, ip: &str| {
            let (ip, own) = if id == reporter { ("", "myself,") } else { (ip, "") };
            format!("{} {ip}:6379@16379 {own}master - 0 0 1 connected\n", id.repeat(40))
        };
        let listed = line("a", "10.1.0.4") + &line("b", "10.1.0.5");
        let replies = PollReplies {
            id: NodeId::new(reporter.repeat(40)),
            cluster: String::new(),
            info: format!("run_id:process {reporter}"),
            keys: 0,
            at_unix_ms: 0,
        };
        let view = replies.full_view(&listed, address).unwrap();
        (address.to_owned(), Observation::Reachable(Box::new(view)))
    }

    #[test]
    fn of_several_addresses_the_one_that_other_nodes_use_is_kept() {
        let seen = [
            replies("a", "10.1.0.4:6379"),
            replies("a", "redis-0.nodes:6379"),
            replies("b", "10.1.0.5:6379"),
            replies("b", "1.redis.example:6379"),
        ];
        let left: Vec<String> = without_aliases(seen.into()).into_keys().collect();
        assert_eq!(left, ["10.1.0.4:6379", "10.1.0.5:6379"]);
    }
    /// The kernel accepts the connection, but the login is never answered.
    #[tokio::test]
    async fn a_frozen_server_does_not_delay_polling_the_others() {
        let frozen = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = frozen.local_addr().unwrap().to_string();
        let client = Client::default();
        let polled = client.poll(std::slice::from_ref(&address));
        let seen = timeout(Duration::from_secs(30), polled).await.unwrap();
        assert_eq!(seen[&address], Observation::Unresponsive);
    }
}
