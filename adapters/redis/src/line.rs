//! A connection to one node, for executing steps.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::redis::{NodeId, Sight, Sights, SlotSet, View};
use redis::aio::MultiplexedConnection;
use redis::{Cmd, FromRedisValue, Pipeline, RedisError, RedisResult, Value, cmd};

use crate::{Client, StepError};

/// The name prefix of connections that migrate slots. Redis Cluster has no lock, but a connection's name is visible to
/// other clients and disappears when its owner dies.
pub(crate) const MOVER: &str = "quorate-mover-";

/// A connection to one node. Its errors name the address and the command.
#[derive(Debug)]
pub(crate) struct Line {
    address: String,
    connection: MultiplexedConnection,
}

impl Line {
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    pub(crate) async fn ask<T: FromRedisValue>(&mut self, command: &Cmd, said: &str) -> Result<T, StepError> {
        let answer = command.query_async(&mut self.connection).await;
        answer.map_err(|source| self.refused(said, source))
    }

    pub(crate) async fn tell(&mut self, command: &Cmd, said: &str) -> Result<Value, StepError> {
        self.ask(command, said).await
    }

    /// Pipelines the command once for each key. A nil or error reply yields `None`.
    pub(crate) async fn ask_each<T: FromRedisValue>(
        &mut self,
        command: &Cmd,
        keys: &[Vec<u8>],
        said: &str,
    ) -> Result<Vec<Option<T>>, StepError> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let mut all = redis::pipe();
        for key in keys {
            all.add_command(command.clone()).arg(key);
        }
        let replies = all.ignore_errors().query_async(&mut self.connection).await;
        let replies: Vec<RedisResult<Option<T>>> = replies.map_err(|source| self.refused(said, source))?;
        Ok(replies.into_iter().map(|reply| reply.ok().flatten()).collect())
    }

    fn refused(&self, said: &str, source: RedisError) -> StepError {
        StepError::Refused {
            address: self.address.clone(),
            command: said.to_owned(),
            source,
        }
    }

    pub(crate) async fn replication(&mut self) -> Result<String, StepError> {
        self.ask(cmd("INFO").arg("replication"), "INFO replication").await
    }

    /// Pipelines `CLUSTER SETSLOT` for several slots, so that the server writes `nodes.conf` once for the whole batch.
    pub(crate) async fn set_slots(&mut self, slots: &[u16], what: &str, node: &NodeId) -> Result<(), StepError> {
        let mut all = redis::pipe();
        for slot in slots {
            all.cmd("CLUSTER").arg("SETSLOT").arg(slot).arg(what).arg(node.as_str());
        }
        let told = all.query_async::<Vec<Value>>(&mut self.connection).await;
        told.map(drop).map_err(|source| self.refused("CLUSTER SETSLOT", source))
    }

    /// The given slots in which the node has keys.
    pub(crate) async fn filled(&mut self, slots: &[u16]) -> Result<SlotSet, StepError> {
        let found = filled(&mut self.connection, slots).await;
        found.map_err(|source| self.refused("CLUSTER COUNTKEYSINSLOT", source))
    }

    /// Sends a pipeline or transaction and discards its replies.
    pub(crate) async fn together(&mut self, all: &Pipeline, said: &str) -> Result<(), StepError> {
        self.ask_all::<Value>(all, said).await.map(drop)
    }

    /// The replies to a pipeline.
    pub(crate) async fn ask_all<T: FromRedisValue>(&mut self, all: &Pipeline, said: &str) -> Result<Vec<T>, StepError> {
        let replies = all.query_async(&mut self.connection).await;
        replies.map_err(|source| self.refused(said, source))
    }

    /// Kills the connections of running slot migrations, which stops them.
    pub(crate) async fn stop_movers(&mut self) -> Result<(), StepError> {
        let clients: String = self.ask(cmd("CLIENT").arg("LIST"), "CLIENT LIST").await?;
        let moves = |line: &&str| line.split(' ').any(|word| word.starts_with(&format!("name={MOVER}")));
        let ids = clients
            .lines()
            .filter(moves)
            .filter_map(|line| line.split(' ').find_map(|word| word.strip_prefix("id=")));
        for id in ids {
            self.tell(cmd("CLIENT").arg(&["KILL", "ID", id]), "CLIENT KILL").await?;
        }
        Ok(())
    }

    pub(crate) async fn movers(&mut self) -> Result<BTreeSet<String>, StepError> {
        self.names(MOVER).await
    }

    pub(crate) async fn names(&mut self, prefix: &str) -> Result<BTreeSet<String>, StepError> {
        let found = names(&mut self.connection, prefix).await;
        found.map_err(|source| self.refused("CLIENT LIST", source))
    }

    pub(crate) async fn cluster(&mut self, words: &[&str]) -> Result<Value, StepError> {
        let said = format!("CLUSTER {}", words.join(" "));
        self.tell(cmd("CLUSTER").arg(words), &said).await
    }
}

impl Client {
    /// Connects to a node at the address where the poll found it.
    pub(crate) async fn line(&self, node: &NodeId, sights: &Sights, answer_max: Duration) -> Result<Line, StepError> {
        self.line_to(find(node, sights)?.0, answer_max).await
    }

    pub(crate) async fn line_to(&self, address: &str, answer_max: Duration) -> Result<Line, StepError> {
        let connection = self.open(address, answer_max).await;
        let connection = connection.map_err(|source| StepError::Refused {
            address: address.to_owned(),
            command: "a connection".to_owned(),
            source,
        })?;
        Ok(Line {
            address: address.to_owned(),
            connection,
        })
    }
}

/// The given slots in which a server has keys.
pub(crate) async fn filled(connection: &mut MultiplexedConnection, slots: &[u16]) -> RedisResult<SlotSet> {
    if slots.is_empty() {
        return Ok(SlotSet::default());
    }
    let mut count = redis::pipe();
    for slot in slots {
        count.cmd("CLUSTER").arg("COUNTKEYSINSLOT").arg(slot);
    }
    let counted: Vec<u64> = count.query_async(connection).await?;
    let filled = slots.iter().zip(counted).filter(|(_, keys)| *keys > 0);
    Ok(filled.map(|(slot, _)| *slot).collect())
}

/// The names of the connections that are migrating slots to or from a node.
pub(crate) async fn movers(connection: &mut MultiplexedConnection) -> RedisResult<BTreeSet<String>> {
    names(connection, MOVER).await
}

/// The names of a node's clients that begin with `prefix`.
pub(crate) async fn names(connection: &mut MultiplexedConnection, prefix: &str) -> RedisResult<BTreeSet<String>> {
    let clients: String = cmd("CLIENT").arg("LIST").query_async(connection).await?;
    let words = clients.split_ascii_whitespace();
    let names = words.filter_map(|word| word.strip_prefix("name="));
    Ok(names
        .filter(|name| name.starts_with(prefix))
        .map(str::to_owned)
        .collect())
}

/// The views of the reachable nodes.
pub(crate) fn views(sights: &Sights) -> impl Iterator<Item = &View> {
    sights.values().filter_map(|sight| match sight {
        Sight::Answers(view) => Some(view.as_ref()),
        _ => None,
    })
}

/// The address and view of a reachable node.
pub(crate) fn find<'a>(node: &NodeId, sights: &'a Sights) -> Result<(&'a str, &'a View), StepError> {
    let mut answers = sights.iter().filter_map(|(address, sight)| match sight {
        Sight::Answers(view) => Some((address.as_str(), view.as_ref())),
        _ => None,
    });
    let found = answers.find(|(_, view)| view.id == *node);
    found.ok_or_else(|| StepError::Gone { node: node.to_string() })
}
