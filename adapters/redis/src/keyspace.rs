//! Bulk access to keys, functions and ACL users, for backups and restores.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::path::Path;
use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redis::{FromRedisValue, RedisResult, Value, cmd};
use tokio::net::UnixStream;

use crate::Client;
use crate::parse::Info;
use crate::peer::acl::{bytes, text};

/// The `COUNT` of a `SCAN`, and so the usual length of a pipeline.
const SCAN_KEYS: usize = 500;

/// The start of a rule that only the ACL user of a declared account has. The site's files define those users.
pub const ACCOUNT_MARKER: &str = "&quorate-account:";

/// A connection to a node, a router or a scratch server. All methods fail if the server refuses or does not reply in time.
#[derive(Debug)]
pub struct Keyspace(MultiplexedConnection);

/// A serialized key.
#[derive(Debug)]
pub struct DumpedKey {
    name: Vec<u8>,
    value: Vec<u8>,
    /// Unix time in milliseconds; 0 for none.
    expiry: i64,
}

impl Client {
    /// Connects over TCP.
    pub async fn keyspace(&self, address: &str, reply_max: Duration) -> RedisResult<Keyspace> {
        Ok(Keyspace(Box::pin(self.open(address, reply_max)).await?))
    }
}

impl Keyspace {
    /// Connects to a scratch server that is ready for commands.
    pub async fn local(socket: &Path, reply_max: Duration) -> RedisResult<Self> {
        let stream = UnixStream::connect(socket).await?;
        let mut connection = Box::pin(Client::default().log_in(stream, reply_max)).await?.connection;
        cmd("DBSIZE").exec_async(&mut connection).await?;
        Ok(Self(connection))
    }

    /// Replaces a scratch server's content with its RDB file.
    pub async fn reload(&mut self) -> RedisResult<()> {
        cmd("DEBUG").arg(&["RELOAD", "NOSAVE"]).exec_async(&mut self.0).await
    }

    /// Deletes all keys of a scratch server.
    pub async fn flush(&mut self) -> RedisResult<()> {
        cmd("FLUSHALL").arg("ASYNC").exec_async(&mut self.0).await
    }

    /// How many commands have migrated keys to or from this node.
    pub async fn migrations(&mut self) -> RedisResult<u64> {
        let reply: String = cmd("INFO").arg("commandstats").query_async(&mut self.0).await?;
        let info = Info::of(&reply);
        let calls = |name: &str| {
            info.text(name)?
                .strip_prefix("calls=")?
                .split(',')
                .next()?
                .parse::<u64>()
                .ok()
        };
        Ok(["cmdstat_migrate", "cmdstat_restore-asking"]
            .into_iter()
            .filter_map(calls)
            .sum())
    }

    /// The next cursor and a page of keys.
    pub async fn scan(&mut self, cursor: u64) -> RedisResult<(u64, Vec<Vec<u8>>)> {
        cmd("SCAN")
            .arg(cursor)
            .arg("COUNT")
            .arg(SCAN_KEYS)
            .query_async(&mut self.0)
            .await
    }

    /// The approximate size of each key in bytes, unless it has expired.
    pub async fn sizes(&mut self, keys: &[Vec<u8>]) -> RedisResult<Vec<Option<u64>>> {
        self.each(&["MEMORY", "USAGE"], keys).await
    }

    /// How many of these keys exist.
    pub async fn count_existing(&mut self, keys: &[Vec<u8>]) -> RedisResult<u64> {
        Ok(self.each::<u64>(&["EXISTS"], keys).await?.into_iter().sum())
    }

    /// Serializes those keys that have not expired.
    pub async fn dump(&mut self, keys: &[Vec<u8>]) -> RedisResult<Vec<DumpedKey>> {
        // In this order, a key that expires in between has no value instead of no expiry.
        let expiries: Vec<i64> = self.each(&["PEXPIRETIME"], keys).await?;
        let values: Vec<Option<Vec<u8>>> = self.each(&["DUMP"], keys).await?;
        let dumped = keys.iter().zip(values).zip(expiries);
        Ok(dumped
            .filter_map(|((name, value), expiry)| {
                Some(DumpedKey {
                    name: name.clone(),
                    value: value?,
                    expiry: expiry.max(0),
                })
            })
            .collect())
    }

    /// Creates keys. Existing ones are skipped unless `replace` is set.
    pub async fn restore(&mut self, keys: &[DumpedKey], replace: bool) -> RedisResult<()> {
        if keys.is_empty() {
            return Ok(());
        }
        let mut pipeline = redis::pipe();
        for key in keys {
            pipeline
                .cmd("RESTORE")
                .arg(&key.name)
                .arg(key.expiry)
                .arg(&key.value)
                .arg("ABSTTL");
            if replace {
                pipeline.arg("REPLACE");
            }
        }
        let replies: Vec<RedisResult<String>> = pipeline.ignore_errors().query_async(&mut self.0).await?;
        replies.into_iter().try_for_each(|reply| match reply {
            Err(error) if error.code() == Some("BUSYKEY") => Ok(()),
            reply => reply.map(drop),
        })
    }

    /// Creates an empty key with a TTL.
    pub async fn set_marker(&mut self, key: &[u8], ttl: Duration) -> RedisResult<()> {
        cmd("SETEX")
            .arg(key)
            .arg(ttl.as_secs())
            .arg("")
            .exec_async(&mut self.0)
            .await
    }

    /// Deletes a key.
    pub async fn delete(&mut self, key: &[u8]) -> RedisResult<()> {
        cmd("DEL").arg(key).exec_async(&mut self.0).await
    }

    /// The code of each function library, by name.
    pub async fn libraries(&mut self) -> RedisResult<BTreeMap<Vec<u8>, Vec<u8>>> {
        let listed: Vec<HashMap<String, Value>> = cmd("FUNCTION")
            .arg(&["LIST", "WITHCODE"])
            .query_async(&mut self.0)
            .await?;
        listed
            .into_iter()
            .map(
                |mut library| match (library.remove("library_name"), library.remove("library_code")) {
                    (Some(Value::BulkString(name)), Some(Value::BulkString(code))) => Ok((name, code)),
                    _ => Err(io::Error::other("unexpected reply to FUNCTION LIST").into()),
                },
            )
            .collect()
    }

    /// Creates or replaces a function library.
    pub async fn load_library(&mut self, code: &[u8]) -> RedisResult<()> {
        cmd("FUNCTION")
            .arg(&["LOAD", "REPLACE"])
            .arg(code)
            .exec_async(&mut self.0)
            .await
    }

    /// The names of the ACL users, encoded as by [`Peer::user_rules`](crate::Peer::user_rules).
    pub async fn users(&mut self) -> RedisResult<BTreeSet<String>> {
        let names: Vec<Vec<u8>> = cmd("ACL").arg("USERS").query_async(&mut self.0).await?;
        Ok(names.iter().map(|name| text(name)).collect())
    }

    /// The rules of each ACL user, encoded in the same way.
    pub async fn user_rules(&mut self) -> RedisResult<BTreeMap<String, String>> {
        let lines: Vec<Vec<u8>> = cmd("ACL").arg("LIST").query_async(&mut self.0).await?;
        let user = |line: &Vec<u8>| {
            let line = text(line);
            let (name, rules) = line.strip_prefix("user ")?.split_once(' ')?;
            Some((name.to_owned(), rules.to_owned()))
        };
        Ok(lines.iter().filter_map(user).collect())
    }

    /// Creates or replaces an ACL user from an entry of [`Peer::user_rules`](crate::Peer::user_rules).
    pub async fn create_user(&mut self, name: &str, rules: &str) -> RedisResult<()> {
        let rules: Vec<Vec<u8>> = rules.split(' ').map(bytes).collect();
        cmd("ACL")
            .arg("SETUSER")
            .arg(bytes(name))
            .arg("reset")
            .arg(rules)
            .exec_async(&mut self.0)
            .await
    }

    async fn each<T: FromRedisValue>(&mut self, command: &[&str], keys: &[Vec<u8>]) -> RedisResult<Vec<T>> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let mut pipeline = redis::pipe();
        for key in keys {
            pipeline.add_command(redis::Cmd::new()).arg(command).arg(key);
        }
        pipeline.query_async(&mut self.0).await
    }
}
