//! A connection to one node, for executing repair steps.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::redis::{NodeId, Observation, Observations, SlotSet, View};
use redis::aio::MultiplexedConnection;
use redis::{Cmd, FromRedisValue, Pipeline, RedisError, RedisResult, Value, cmd};

use crate::{Client, StepError};

/// The name prefix of connections that migrate slots. Redis Cluster has no lock, but a connection's name is visible to
/// other clients and disappears when its owner dies.
pub(crate) const MIGRATOR_PREFIX: &str = "quorate-mover-";

/// A connection to one node. Its errors name the address and the command.
#[derive(Debug)]
pub(crate) struct NodeConnection {
    address: String,
    connection: MultiplexedConnection,
}

impl NodeConnection {
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    pub(crate) async fn query<T: FromRedisValue>(&mut self, command: &Cmd, label: &str) -> Result<T, StepError> {
        let reply = command.query_async(&mut self.connection).await;
        reply.map_err(|source| self.refused(label, source))
    }

    pub(crate) async fn execute(&mut self, command: &Cmd, label: &str) -> Result<Value, StepError> {
        self.query(command, label).await
    }

    /// Pipelines the command once for each key. A nil or error reply yields `None`.
    pub(crate) async fn query_each<T: FromRedisValue>(
        &mut self,
        command: &Cmd,
        keys: &[Vec<u8>],
        label: &str,
    ) -> Result<Vec<Option<T>>, StepError> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let mut pipeline = redis::pipe();
        for key in keys {
            pipeline.add_command(command.clone()).arg(key);
        }
        let replies = pipeline.ignore_errors().query_async(&mut self.connection).await;
        let replies: Vec<RedisResult<Option<T>>> = replies.map_err(|source| self.refused(label, source))?;
        Ok(replies.into_iter().map(|reply| reply.ok().flatten()).collect())
    }

    fn refused(&self, label: &str, source: RedisError) -> StepError {
        StepError::Refused {
            address: self.address.clone(),
            command: label.to_owned(),
            source,
        }
    }

    pub(crate) async fn replication(&mut self) -> Result<String, StepError> {
        self.query(cmd("INFO").arg("replication"), "INFO replication").await
    }

    /// Pipelines `CLUSTER SETSLOT` for several slots, so that the server writes `nodes.conf` once for the whole batch.
    pub(crate) async fn set_slots(&mut self, slots: &[u16], subcommand: &str, node: &NodeId) -> Result<(), StepError> {
        let mut pipeline = redis::pipe();
        for slot in slots {
            pipeline
                .cmd("CLUSTER")
                .arg("SETSLOT")
                .arg(slot)
                .arg(subcommand)
                .arg(node.as_str());
        }
        let outcome = pipeline.query_async::<Vec<Value>>(&mut self.connection).await;
        outcome
            .map(drop)
            .map_err(|source| self.refused("CLUSTER SETSLOT", source))
    }

    /// The given slots in which the node has keys.
    pub(crate) async fn non_empty_slots(&mut self, slots: &[u16]) -> Result<SlotSet, StepError> {
        let found = non_empty_slots(&mut self.connection, slots).await;
        found.map_err(|source| self.refused("CLUSTER COUNTKEYSINSLOT", source))
    }

    /// Sends a pipeline or transaction and discards its replies.
    pub(crate) async fn execute_pipeline(&mut self, pipeline: &Pipeline, label: &str) -> Result<(), StepError> {
        self.query_pipeline::<Value>(pipeline, label).await.map(drop)
    }

    /// The replies to a pipeline.
    pub(crate) async fn query_pipeline<T: FromRedisValue>(
        &mut self,
        pipeline: &Pipeline,
        label: &str,
    ) -> Result<Vec<T>, StepError> {
        let replies = pipeline.query_async(&mut self.connection).await;
        replies.map_err(|source| self.refused(label, source))
    }

    /// Kills the connections of running slot migrations, which stops them.
    pub(crate) async fn kill_migrators(&mut self) -> Result<(), StepError> {
        let clients: String = self.query(cmd("CLIENT").arg("LIST"), "CLIENT LIST").await?;
        let is_migrator = |connection: &&str| {
            connection
                .split(' ')
                .any(|word| word.starts_with(&format!("name={MIGRATOR_PREFIX}")))
        };
        let ids = clients
            .lines()
            .filter(is_migrator)
            .filter_map(|connection| connection.split(' ').find_map(|word| word.strip_prefix("id=")));
        for id in ids {
            self.execute(cmd("CLIENT").arg(&["KILL", "ID", id]), "CLIENT KILL")
                .await?;
        }
        Ok(())
    }

    pub(crate) async fn migrator_names(&mut self) -> Result<BTreeSet<String>, StepError> {
        self.client_names(MIGRATOR_PREFIX).await
    }

    pub(crate) async fn client_names(&mut self, prefix: &str) -> Result<BTreeSet<String>, StepError> {
        let found = client_names(&mut self.connection, prefix).await;
        found.map_err(|source| self.refused("CLIENT LIST", source))
    }

    pub(crate) async fn cluster(&mut self, words: &[&str]) -> Result<Value, StepError> {
        let label = format!("CLUSTER {}", words.join(" "));
        self.execute(cmd("CLUSTER").arg(words), &label).await
    }
}

impl Client {
    /// Connects to a node at the address where the poll found it.
    pub(crate) async fn connection(
        &self,
        node: &NodeId,
        observations: &Observations,
        reply_timeout: Duration,
    ) -> Result<NodeConnection, StepError> {
        self.connection_to(find(node, observations)?.0, reply_timeout).await
    }

    pub(crate) async fn connection_to(
        &self,
        address: &str,
        reply_timeout: Duration,
    ) -> Result<NodeConnection, StepError> {
        let connection = self.open(address, reply_timeout).await;
        let connection = connection.map_err(|source| StepError::Refused {
            address: address.to_owned(),
            command: "a connection".to_owned(),
            source,
        })?;
        Ok(NodeConnection {
            address: address.to_owned(),
            connection,
        })
    }
}

/// The given slots in which a server has keys.
pub(crate) async fn non_empty_slots(connection: &mut MultiplexedConnection, slots: &[u16]) -> RedisResult<SlotSet> {
    if slots.is_empty() {
        return Ok(SlotSet::default());
    }
    let mut count = redis::pipe();
    for slot in slots {
        count.cmd("CLUSTER").arg("COUNTKEYSINSLOT").arg(slot);
    }
    let counted: Vec<u64> = count.query_async(connection).await?;
    let non_empty_slots = slots.iter().zip(counted).filter(|(_, keys)| *keys > 0);
    Ok(non_empty_slots.map(|(slot, _)| *slot).collect())
}

/// The names of the connections that are migrating slots to or from a node.
pub(crate) async fn migrator_names(connection: &mut MultiplexedConnection) -> RedisResult<BTreeSet<String>> {
    client_names(connection, MIGRATOR_PREFIX).await
}

/// The names of a node's clients that begin with `prefix`.
pub(crate) async fn client_names(
    connection: &mut MultiplexedConnection,
    prefix: &str,
) -> RedisResult<BTreeSet<String>> {
    let clients: String = cmd("CLIENT").arg("LIST").query_async(connection).await?;
    let words = clients.split_ascii_whitespace();
    let client_names = words.filter_map(|word| word.strip_prefix("name="));
    Ok(client_names
        .filter(|name| name.starts_with(prefix))
        .map(str::to_owned)
        .collect())
}

/// The polled state (`View`) of each reachable node.
pub(crate) fn views(observations: &Observations) -> impl Iterator<Item = &View> {
    observations.values().filter_map(|observation| match observation {
        Observation::Reachable(view) => Some(view.as_ref()),
        _ => None,
    })
}

/// The address and view of a reachable node.
pub(crate) fn find<'a>(node: &NodeId, observations: &'a Observations) -> Result<(&'a str, &'a View), StepError> {
    let mut reachable = observations
        .iter()
        .filter_map(|(address, observation)| match observation {
            Observation::Reachable(view) => Some((address.as_str(), view.as_ref())),
            _ => None,
        });
    let found = reachable.find(|(_, view)| view.id == *node);
    found.ok_or_else(|| StepError::Gone { node: node.to_string() })
}
