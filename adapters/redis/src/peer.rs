//! A persistent connection to one node.

pub(crate) mod acl;
pub(crate) mod sync;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_model::UnixMillis;
use quorate_model::redis::{Command, NodeId, NodeLine, Replication};
use redis::{RedisError, Value, cmd};

use crate::parse::{Info, acknowledged, commands, has_timely_replica, nodes, replica_addresses, replication};
use crate::stalled::TrackedConnection;
use crate::timeouts::REPLY_TIMEOUT;
use crate::{Client, NodeQueryError};

/// The name of the connection that a server's agent holds.
pub(crate) const AGENT_CONNECTION: &str = "quorate-parent";
/// Separates that name from the usage percentage of a filling disk. A connection name is the only place where a client
/// can publish a note to other clients without writing a key.
pub(crate) const DISK_USAGE_SEPARATOR: &str = "-disk-";

/// A connection to a node that is queried repeatedly.
#[derive(Debug, Clone)]
pub struct Peer {
    address: String,
    resolved: SocketAddr,
    /// The ACL user of the connection.
    user: String,
    connection: TrackedConnection,
}

impl Client {
    /// Connects to a node.
    ///
    /// # Errors
    /// The node is unreachable or rejects the account.
    pub async fn peer(&self, address: &str) -> Result<Peer, NodeQueryError> {
        let stream = self.dial(address).await.map_err(RedisError::from)?;
        Ok(Peer {
            address: address.to_owned(),
            user: self.account.user.as_deref().unwrap_or("default").to_owned(),
            resolved: stream.peer_addr().map_err(RedisError::from)?,
            connection: TrackedConnection::new(self.open_on(stream, address, REPLY_TIMEOUT).await?),
        })
    }
}

impl Peer {
    /// The remote `ip:port`, formatted as in `CLUSTER NODES`.
    #[must_use]
    pub fn resolved_address(&self) -> String {
        format!("{}:{}", self.resolved.ip(), self.resolved.port())
    }

    /// Its `CLUSTER NODES`, which includes the node itself.
    ///
    /// # Errors
    /// The request fails, or the reply cannot be parsed.
    pub async fn nodes(&mut self) -> Result<BTreeMap<NodeId, NodeLine>, NodeQueryError> {
        let listed: String = cmd("CLUSTER").arg("NODES").query_async(&mut self.connection).await?;
        Ok(nodes(&listed, &self.address)?)
    }

    /// Its wall clock (`TIME`).
    ///
    /// # Errors
    /// The request fails.
    pub async fn time(&mut self) -> Result<UnixMillis, NodeQueryError> {
        let (seconds, micros): (u64, u64) = cmd("TIME").query_async(&mut self.connection).await?;
        Ok(UnixMillis(seconds.saturating_mul(1000).saturating_add(micros / 1000)))
    }

    /// Its commands, by lower-case name.
    ///
    /// # Errors
    /// The request fails, or the server is older than Redis 7.0.
    pub async fn commands(&mut self) -> Result<BTreeMap<Vec<u8>, Command>, NodeQueryError> {
        let reply: Value = cmd("COMMAND").query_async(&mut self.connection).await?;
        Ok(commands(&reply)?)
    }

    /// The number of its commands.
    ///
    /// # Errors
    /// The request fails.
    pub async fn command_count(&mut self) -> Result<usize, NodeQueryError> {
        Ok(cmd("COMMAND").arg("COUNT").query_async(&mut self.connection).await?)
    }

    /// The addresses of its connected replicas, including those that are waiting for a synchronization.
    ///
    /// # Errors
    /// The request fails.
    pub async fn replica_addresses(&mut self) -> Result<Vec<String>, NodeQueryError> {
        let reply = self.info("replication").await?;
        Ok(replica_addresses(&Info::of(&reply)))
    }

    /// Its replication state.
    ///
    /// # Errors
    /// The request fails.
    pub async fn replication(&mut self) -> Result<Replication, NodeQueryError> {
        let reply = self.info("replication").await?;
        Ok(replication(&Info::of(&reply)))
    }

    /// Its replication offset and those that its replicas have acknowledged. `None` if it is not a master.
    ///
    /// # Errors
    /// The request fails.
    pub async fn acknowledgements(&mut self) -> Result<Option<Acknowledgements>, NodeQueryError> {
        let reply: String = cmd("INFO")
            .arg(&["server", "replication"])
            .query_async(&mut self.connection)
            .await?;
        let info = Info::of(&reply);
        let written = info
            .number("master_repl_offset")
            .filter(|_| info.text("role") == Some("master"));
        Ok(written.map(|written| Acknowledgements {
            run_id: info.text("run_id").unwrap_or_default().to_owned(),
            written,
            replicas: acknowledged(&info),
        }))
    }

    /// Its replication offset and AOF buffer at one instant. None unless it is a master that appends to an AOF.
    ///
    /// # Errors
    /// If it does not answer.
    pub async fn write_position(&mut self) -> Result<Option<WritePosition>, NodeQueryError> {
        let reply: String = cmd("INFO")
            .arg(&["replication", "persistence"])
            .query_async(&mut self.connection)
            .await?;
        let info = Info::of(&reply);
        let required = [
            ("role", "master"),
            ("loading", "0"),
            ("aof_enabled", "1"),
            ("aof_rewrite_scheduled", "0"),
        ];
        let appends = required.iter().all(|(field, value)| info.text(field) == Some(value));
        let Replication {
            replication_id, offset, ..
        } = replication(&info);
        let buffered = info.number("aof_buffer_length").filter(|_| appends);
        Ok(buffered.map(|buffered_bytes| WritePosition {
            replication_id,
            offset,
            buffered_bytes,
        }))
    }

    /// Whether it reports that it knows no other node. A server that is loading does not report that.
    ///
    /// # Errors
    /// If it does not answer.
    pub async fn is_alone(&mut self) -> Result<bool, NodeQueryError> {
        match cmd("CLUSTER")
            .arg("INFO")
            .query_async::<String>(&mut self.connection)
            .await
        {
            Ok(reply) => Ok(Info::of(&reply).number("cluster_known_nodes") == Some(1)),
            Err(error) if error.code().is_some() => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Names this connection as the agent's, which shows supervisors that the server has an agent.
    ///
    /// # Errors
    /// The request fails.
    pub async fn announce_agent(&mut self) -> Result<(), NodeQueryError> {
        Ok(cmd("CLIENT")
            .arg("SETNAME")
            .arg(AGENT_CONNECTION)
            .exec_async(&mut self.connection)
            .await?)
    }

    /// Names this connection so that others can read how full the server's disk is.
    ///
    /// # Errors
    /// If it does not answer, or refuses.
    pub async fn announce_disk(&mut self, percent: u64) -> Result<(), NodeQueryError> {
        self.connection.forbid_reuse();
        let mut name = cmd("CLIENT");
        name.arg("SETNAME")
            .arg(format!("{AGENT_CONNECTION}{DISK_USAGE_SEPARATOR}{percent}"));
        Ok(name.exec_async(&mut self.connection).await?)
    }

    /// Whether it has a replica, and whether it requires one for writes.
    ///
    /// # Errors
    /// The request fails.
    pub async fn replica_requirement(&mut self) -> Result<ReplicaRequirement, NodeQueryError> {
        let reply = self.info("replication").await?;
        let info = Info::of(&reply);
        Ok(ReplicaRequirement {
            is_master: info.text("role") == Some("master"),
            has_replica: has_timely_replica(&info),
            needs_replica: info.text("min_slaves_good_slaves").is_some(),
        })
    }

    /// Whether its AOF is disabled. A server that is loading also reports that, which is ignored.
    ///
    /// # Errors
    /// The request fails.
    pub async fn is_aof_off(&mut self) -> Result<bool, NodeQueryError> {
        let reply = self.info("persistence").await?;
        let info = Info::of(&reply);
        Ok(info.number("aof_enabled") == Some(0) && info.number("loading") == Some(0))
    }

    /// Whether an AOF rewrite is running or scheduled. After a full synchronization the server has no valid AOF until
    /// the rewrite ends.
    ///
    /// # Errors
    /// The request fails.
    pub async fn is_rewriting_aof(&mut self) -> Result<bool, NodeQueryError> {
        let reply = self.info("persistence").await?;
        let info = Info::of(&reply);
        let fields = ["aof_rewrite_in_progress", "aof_rewrite_scheduled"];
        Ok(fields.into_iter().any(|field| info.number(field) == Some(1)))
    }

    /// Whether the last write to its AOF failed.
    ///
    /// # Errors
    /// The request fails.
    pub async fn has_aof_failed(&mut self) -> Result<bool, NodeQueryError> {
        let reply = self.info("persistence").await?;
        Ok(Info::of(&reply).text("aof_last_write_status") == Some("err"))
    }

    /// Whether its last AOF rewrite succeeded.
    ///
    /// # Errors
    /// The request fails.
    pub async fn has_rewritten_aof(&mut self) -> Result<bool, NodeQueryError> {
        let reply = self.info("persistence").await?;
        Ok(Info::of(&reply).text("aof_last_bgrewrite_status") == Some("ok"))
    }

    /// Starts an AOF rewrite (`BGREWRITEAOF`).
    ///
    /// # Errors
    /// The request fails, or a rewrite is already running.
    pub async fn rewrite_aof(&mut self) -> Result<(), NodeQueryError> {
        Ok(cmd("BGREWRITEAOF").exec_async(&mut self.connection).await?)
    }

    /// Closes a replica's connection to its master. The replica connects again by itself.
    ///
    /// # Errors
    /// The request fails.
    pub async fn close_master_link(&mut self) -> Result<(), NodeQueryError> {
        let mut command = cmd("CLIENT");
        Ok(command
            .arg(&["KILL", "TYPE", "master"])
            .exec_async(&mut self.connection)
            .await?)
    }

    /// Changes settings with `CONFIG SET`.
    ///
    /// # Errors
    /// The request fails.
    pub async fn config_set(&mut self, settings: &[(&str, String)]) -> Result<(), NodeQueryError> {
        let mut command = cmd("CONFIG");
        command.arg("SET");
        for (name, value) in settings {
            command.arg(*name).arg(value);
        }
        Ok(command.exec_async(&mut self.connection).await?)
    }

    /// Deletes all its data, its node table and its node ID.
    ///
    /// # Errors
    /// A request fails.
    pub async fn flush_and_reset(&mut self) -> Result<(), NodeQueryError> {
        self.connection.forbid_reuse();
        cmd("FLUSHALL").exec_async(&mut self.connection).await?;
        let mut reset = cmd("CLUSTER");
        Ok(reset.arg("RESET").arg("HARD").exec_async(&mut self.connection).await?)
    }

    /// Creates the ACL users that `other` has and this node lacks, with their rules and password hashes, and returns
    /// their names. Existing users are not changed.
    ///
    /// # Errors
    /// Either node is unreachable or refuses `ACL`.
    pub async fn copy_users(&mut self, other: &mut Self) -> Result<Vec<String>, NodeQueryError> {
        let own: Vec<Vec<u8>> = cmd("ACL").arg("USERS").query_async(&mut self.connection).await?;
        let lines: Vec<Vec<u8>> = cmd("ACL").arg("LIST").query_async(&mut other.connection).await?;
        let mut copied = Vec::new();
        for line in &lines {
            // The format is `user NAME RULE…`. The server rejoins the words of a selector in parentheses.
            let words: Vec<&[u8]> = line.split(|byte| *byte == b' ').skip(1).collect();
            let Some(name) = words.first().filter(|name| !own.iter().any(|own| own == *name)) else {
                continue;
            };
            let mut set_user = cmd("ACL");
            set_user
                .arg("SETUSER")
                .arg(&words)
                .exec_async(&mut self.connection)
                .await?;
            copied.push(String::from_utf8_lossy(name).into_owned());
        }
        Ok(copied)
    }

    /// Writes its ACL users to its `aclfile`.
    ///
    /// # Errors
    /// If it has none, refuses, or does not answer.
    pub async fn save_users(&mut self) -> Result<(), NodeQueryError> {
        Ok(cmd("ACL").arg("SAVE").exec_async(&mut self.connection).await?)
    }

    /// Its run ID and version.
    ///
    /// # Errors
    /// The request fails.
    pub async fn server_info(&mut self) -> Result<ServerInfo, NodeQueryError> {
        let reply = self.info("server").await?;
        let info = Info::of(&reply);
        let text = |name: &str| info.text(name).unwrap_or_default().to_owned();
        Ok(ServerInfo {
            run_id: text("run_id"),
            version: text("redis_version"),
        })
    }

    async fn info(&mut self, section: &str) -> Result<String, NodeQueryError> {
        Ok(cmd("INFO").arg(section).query_async(&mut self.connection).await?)
    }
}

/// A master's replication position and the size of its AOF buffer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WritePosition {
    pub(crate) replication_id: String,
    pub(crate) offset: u64,
    /// Writes up to `offset` that are not in the AOF yet.
    pub(crate) buffered_bytes: u64,
}

/// Offsets in a master's replication stream, in bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Acknowledgements {
    /// The run ID of the process that the offsets belong to.
    pub run_id: String,
    /// The master's own offset.
    pub written: u64,
    /// The offset that each online replica has acknowledged.
    pub replicas: Vec<u64>,
}

/// Information about a node's process, from `INFO server`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerInfo {
    /// The `run_id`, which is unique to this process.
    pub run_id: String,
    /// The Redis version that it has or is compatible with, such as `7.0.15`.
    pub version: String,
}

/// A server's role and replicas, which determine whether `min-replicas-to-write` fences it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaRequirement {
    /// Whether it is a master.
    pub is_master: bool,
    /// Whether a replica is online and keeps up.
    pub has_replica: bool,
    /// Whether `min-replicas-to-write` is set.
    pub needs_replica: bool,
}
