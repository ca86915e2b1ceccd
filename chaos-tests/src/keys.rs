//! Each engine as a map from keys to version numbers, through the router.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Opts};
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use reqwest::{Method, StatusCode};
use rusty_s3::Credentials;
use tokio::runtime::{Builder, Runtime};

use crate::lab::Info;
use crate::s3;
use crate::standalone::Connection;
use crate::wait::until;
use crate::workloads::SetWorkload;

const BUCKET: &str = "ledger";
const OBJECT_BYTES: usize = 50_000;
/// Longer than the router holds a request.
const REQUEST_MAX: Duration = Duration::from_secs(70);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Engine {
    Mariadb,
    Redis,
    S3,
}

impl Engine {
    pub(crate) const ALL: [Self; 3] = [Self::Mariadb, Self::Redis, Self::S3];
}

/// A router's listeners, with the application's credentials.
#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) sql: Opts,
    pub(crate) redis: String,
    pub(crate) redis_password: Option<String>,
    pub(crate) s3: String,
    pub(crate) s3_key: Credentials,
}

impl Access {
    /// The lab's first router, with its listener for replicated Redis writes.
    pub(crate) fn of(info: &Info) -> Result<Self> {
        let (router, app) = (&info.routers[0], &info.accounts["app"]);
        Ok(Self {
            sql: SetWorkload::options(info, &router.rw)?,
            redis: router.replicated.clone().context("no Redis listener")?,
            redis_password: None,
            s3: router.s3.clone().context("no S3 listener")?,
            s3_key: Credentials::new(&app.user, &app.password),
        })
    }

    pub(crate) fn bucket(&self, name: &str) -> Result<s3::Client> {
        s3::Client::new(&self.s3, name, self.s3_key.clone())
    }
}

pub(crate) enum Client {
    Mariadb(Conn, Blocking),
    Redis(Connection),
    S3(Box<s3::Client>, Blocking),
}

/// Runs requests from a plain thread, with a timeout.
pub(crate) struct Blocking(Runtime);

impl Blocking {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self(Builder::new_current_thread().enable_all().build()?))
    }

    pub(crate) fn run<T, E: Into<anyhow::Error>>(&self, request: impl Future<Output = Result<T, E>>) -> Result<T> {
        self.0
            .block_on(async { tokio::time::timeout(REQUEST_MAX, request).await })?
            .map_err(Into::into)
    }
}

/// Incompressible bytes that begin with their seed.
pub(crate) fn content(seed: u64, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length.min(64 << 10)];
    StdRng::seed_from_u64(seed).fill_bytes(&mut bytes);
    bytes[..8].copy_from_slice(&seed.to_be_bytes());
    bytes.repeat(length / bytes.len())
}

/// Creates the table and the bucket.
pub(crate) fn prepare(access: &Access) -> Result<()> {
    let blocking = Blocking::new()?;
    until("a table and a bucket", || {
        blocking.run(SetWorkload::prepare(&access.sql))?;
        let mut connection = blocking.run(Conn::new(access.sql.clone()))?;
        blocking.run(
            connection
                .query_drop("CREATE TABLE IF NOT EXISTS app.versions (k VARCHAR(60) PRIMARY KEY, version BIGINT)"),
        )?;
        let bucket = access.bucket(BUCKET)?;
        blocking.run(bucket.create_bucket())?;
        blocking.run(bucket.put("first", content(0, OBJECT_BYTES)))?;
        Ok(true)
    })
}

impl Client {
    pub(crate) fn connect(engine: Engine, access: &Access) -> Result<Self> {
        let blocking = Blocking::new()?;
        Ok(match engine {
            Engine::Mariadb => Self::Mariadb(blocking.run(Conn::new(access.sql.clone()))?, blocking),
            Engine::Redis => {
                let mut connection = Connection::open(&access.redis)?;
                if let Some(password) = &access.redis_password {
                    connection.send(&[&format!("AUTH {password}")])?;
                    let reply = connection.reply()?;
                    ensure!(reply == "OK", "AUTH: {reply}");
                }
                Self::Redis(connection)
            }
            Engine::S3 => Self::S3(Box::new(access.bucket(BUCKET)?), blocking),
        })
    }

    pub(crate) fn write(&mut self, key: &str, version: u64) -> Result<()> {
        match self {
            Self::Mariadb(connection, blocking) => {
                blocking.run(connection.exec_drop("REPLACE INTO app.versions VALUES (?, ?)", (key, version)))
            }
            Self::Redis(connection) => connection.must(&format!("SET {key} {version}"), "OK"),
            Self::S3(client, blocking) => blocking.run(client.put(key, content(version, OBJECT_BYTES))),
        }
    }

    pub(crate) fn read(&mut self, key: &str) -> Result<Option<u64>> {
        match self {
            Self::Mariadb(connection, blocking) => {
                blocking.run(connection.exec_first("SELECT version FROM app.versions WHERE k = ?", (key,)))
            }
            Self::Redis(connection) => {
                let reply = connection.call(&format!("GET {key}"))?;
                ensure!(!reply.starts_with('-'), "{reply}");
                (reply != "nil").then(|| reply.parse()).transpose().context(reply)
            }
            Self::S3(client, blocking) => {
                let response = blocking.run(client.send(Method::GET, key))?;
                if response.status() == StatusCode::NOT_FOUND {
                    return Ok(None);
                }
                let body = blocking.run(response.error_for_status()?.bytes())?;
                let version = u64::from_be_bytes(*body.first_chunk().context("the object is empty")?);
                ensure!(body == content(version, OBJECT_BYTES), "the object is corrupt");
                Ok(Some(version))
            }
        }
    }
}
