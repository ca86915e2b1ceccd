//! Each engine as a map from keys to version numbers, through the router.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use rand::rngs::StdRng;
use rand::{RngCore as _, SeedableRng as _};
use reqwest::{Method, StatusCode};
use rusty_s3::Credentials;
use tokio::runtime::{Builder, Runtime};

use crate::lab::Info;
use crate::s3;
use crate::standalone::Connection;
use crate::wait::until;
use crate::workloads::SetWorkload;

const BUCKET: &str = "power";
const OBJECT_BYTES: usize = 50_000;
/// Longer than the router holds a request.
const REQUEST_MAX: Duration = Duration::from_secs(70);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Engine {
    Mariadb,
    Redis,
    S3,
}

impl Engine {
    pub(super) const ALL: [Self; 3] = [Self::Mariadb, Self::Redis, Self::S3];
}

pub(super) enum Client {
    Mariadb(Conn, Blocking),
    Redis(Connection),
    S3(Box<s3::Client>, Blocking),
}

/// Runs requests from a plain thread, with a timeout.
pub(super) struct Blocking(Runtime);

impl Blocking {
    pub(super) fn new() -> Result<Self> {
        Ok(Self(Builder::new_current_thread().enable_all().build()?))
    }

    pub(super) fn run<T, E: Into<anyhow::Error>>(&self, request: impl Future<Output = Result<T, E>>) -> Result<T> {
        self.0
            .block_on(async { tokio::time::timeout(REQUEST_MAX, request).await })?
            .map_err(Into::into)
    }
}

pub(super) fn bucket(info: &Info, name: &str) -> Result<s3::Client> {
    let (app, address) = (
        &info.accounts["app"],
        info.routers[0].s3.as_ref().context("no S3 listener")?,
    );
    s3::Client::new(address, name, Credentials::new(&app.user, &app.password))
}

/// Incompressible bytes that begin with their seed.
pub(super) fn content(seed: u64, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length.min(64 << 10)];
    StdRng::seed_from_u64(seed).fill_bytes(&mut bytes);
    bytes[..8].copy_from_slice(&seed.to_be_bytes());
    bytes.repeat(length / bytes.len())
}

/// Creates the table and the bucket.
pub(super) fn prepare(info: &Info) -> Result<()> {
    let (blocking, options) = (Blocking::new()?, SetWorkload::options(info, &info.routers[0].rw)?);
    until("a table and a bucket", || {
        blocking.run(SetWorkload::prepare(&options))?;
        let mut connection = blocking.run(Conn::new(options.clone()))?;
        blocking.run(
            connection.query_drop("CREATE TABLE IF NOT EXISTS app.power (k VARCHAR(60) PRIMARY KEY, version BIGINT)"),
        )?;
        blocking.run(bucket(info, BUCKET)?.put("first", vec![1])).map(|()| true)
    })
}

impl Client {
    pub(super) fn connect(engine: Engine, info: &Info) -> Result<Self> {
        let (router, blocking) = (&info.routers[0], Blocking::new()?);
        Ok(match engine {
            Engine::Mariadb => Self::Mariadb(
                blocking.run(Conn::new(SetWorkload::options(info, &router.rw)?))?,
                blocking,
            ),
            Engine::Redis => Self::Redis(Connection::open(
                router.replicated.as_ref().context("no Redis listener")?,
            )?),
            Engine::S3 => Self::S3(Box::new(bucket(info, BUCKET)?), blocking),
        })
    }

    pub(super) fn write(&mut self, key: &str, version: u64) -> Result<()> {
        match self {
            Self::Mariadb(connection, blocking) => {
                blocking.run(connection.exec_drop("REPLACE INTO app.power VALUES (?, ?)", (key, version)))
            }
            Self::Redis(connection) => connection.must(&format!("SET {key} {version}"), "OK"),
            Self::S3(client, blocking) => blocking.run(client.put(key, content(version, OBJECT_BYTES))),
        }
    }

    pub(super) fn read(&mut self, key: &str) -> Result<Option<u64>> {
        match self {
            Self::Mariadb(connection, blocking) => {
                blocking.run(connection.exec_first("SELECT version FROM app.power WHERE k = ?", (key,)))
            }
            Self::Redis(connection) => {
                let reply = connection.call(&format!("GET {key}"))?;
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
