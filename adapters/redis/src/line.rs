//! One node's connection, for steps.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::redis::{NodeId, Sight, Sights, SlotSet, View};
use redis::aio::MultiplexedConnection;
use redis::{Cmd, FromRedisValue, Pipeline, RedisError, RedisResult, Value, cmd};

use crate::{Client, StepError};

/// Connections that move slots have a name that begins so. There is no lock in a cluster, but whoever moves can be seen, and is gone when it dies.
pub(crate) const MOVER: &str = "quorate-mover-";

/// One node's connection.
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

    /// Asks the same about several keys, without waiting in between. None where the reply is nil or an error.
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

    /// Says the same of several slots, without waiting in between. A server writes its configuration to disk once for all that it has read.
    pub(crate) async fn set_slots(&mut self, slots: &[u16], what: &str, node: &NodeId) -> Result<(), StepError> {
        let mut all = redis::pipe();
        for slot in slots {
            all.cmd("CLUSTER").arg("SETSLOT").arg(slot).arg(what).arg(node.as_str());
        }
        let told = all.query_async::<Vec<Value>>(&mut self.connection).await;
        told.map(drop).map_err(|source| self.refused("CLUSTER SETSLOT", source))
    }

    /// Of these slots those that it has keys of.
    pub(crate) async fn filled(&mut self, slots: &[u16]) -> Result<SlotSet, StepError> {
        let found = filled(&mut self.connection, slots).await;
        found.map_err(|source| self.refused("CLUSTER COUNTKEYSINSLOT", source))
    }

    /// Carries out commands as one.
    pub(crate) async fn together(&mut self, all: &Pipeline, said: &str) -> Result<(), StepError> {
        self.ask_all::<Value>(all, said).await.map(drop)
    }

    /// The replies to a pipeline.
    pub(crate) async fn ask_all<T: FromRedisValue>(&mut self, all: &Pipeline, said: &str) -> Result<Vec<T>, StepError> {
        let replies = all.query_async(&mut self.connection).await;
        replies.map_err(|source| self.refused(said, source))
    }

    /// Ends the connections of those who move slots: they cannot go on.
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
    /// A connection to the node where it was seen.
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

/// Of these slots those that a server has keys of.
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

/// The names of those who move slots to or from a node now.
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

/// The nodes that answer.
pub(crate) fn views(sights: &Sights) -> impl Iterator<Item = &View> {
    sights.values().filter_map(|sight| match sight {
        Sight::Answers(view) => Some(view.as_ref()),
        _ => None,
    })
}

/// Where a node answers, and what it said.
pub(crate) fn find<'a>(node: &NodeId, sights: &'a Sights) -> Result<(&'a str, &'a View), StepError> {
    let mut answers = sights.iter().filter_map(|(address, sight)| match sight {
        Sight::Answers(view) => Some((address.as_str(), view.as_ref())),
        _ => None,
    });
    let found = answers.find(|(_, view)| view.id == *node);
    found.ok_or_else(|| StepError::Gone { node: node.to_string() })
}
