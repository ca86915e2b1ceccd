//! Writers for Redis and S3 that keep a ledger of their writes, and read it back.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use reqwest::{Method, StatusCode};
use rusty_s3::Credentials;
use tokio::runtime::{Builder, Runtime};

use super::{History, Outcome, Write};
use crate::lab::Info;
use crate::s3;
use crate::seaweedfs::content;
use crate::standalone::Connection;

/// One key in each third of the slots, in their order.
pub const SHARD_KEYS: [&str; 3] = ["ledger{b}", "ledger{c}", "ledger{a}"];
const BUCKET: &str = "ledger";
const OBJECT_BYTES: usize = 4096;
/// After this an S3 request counts as failed.
const REQUEST_MAX: Duration = Duration::from_secs(30);
const READS_AT_ONCE: usize = 16;
const POLL: Duration = Duration::from_millis(100);

/// Where one writer stores its ids.
#[derive(Debug, Clone)]
pub enum Sink {
    /// Appended to a Redis list, which the router never does twice.
    List {
        /// `host:port`.
        address: String,
        /// The list.
        key: &'static str,
    },
    /// One object each.
    Bucket {
        /// `host:port`.
        address: String,
        /// The application's.
        credentials: Credentials,
    },
}

impl Sink {
    /// A list on each of three shards, so that one shard's outage does not stop the writes to the others.
    #[must_use]
    pub fn lists(address: &str) -> [Self; 3] {
        SHARD_KEYS.map(|key| Self::List {
            address: address.to_owned(),
            key,
        })
    }

    /// Creates a bucket through a lab's router.
    ///
    /// # Errors
    /// If the lab has no S3, or the bucket cannot be created.
    pub fn bucket(info: &Info) -> Result<Self> {
        let _installed_before = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let app = info.accounts.get("app").context("no account `app` in lab.json")?;
        let address = info.router("r1")?.s3.clone().context("the lab has no S3")?;
        let credentials = Credentials::new(&app.user, &app.password);
        let (client, runtime) = (s3::Client::new(&address, BUCKET, credentials.clone())?, runtime()?);
        crate::wait::until("a bucket", || {
            let status = runtime.block_on(client.create_bucket())?;
            Ok(status.is_success() || status == StatusCode::CONFLICT)
        })?;
        Ok(Self::Bucket { address, credentials })
    }

    fn open(&self) -> Result<Session> {
        Ok(match self {
            Self::List { address, key } => Session::List(Connection::open(address)?, key),
            Self::Bucket { address, credentials } => Session::Bucket(
                Box::new(s3::Client::new(address, BUCKET, credentials.clone())?),
                runtime()?,
            ),
        })
    }
}

fn runtime() -> Result<Runtime> {
    Ok(Builder::new_current_thread().enable_all().build()?)
}

enum Session {
    List(Connection, &'static str),
    Bucket(Box<s3::Client>, Runtime),
}

impl Session {
    /// Whether the write was acknowledged. An error means that the connection is unusable.
    fn write(&mut self, id: u64) -> Result<bool> {
        match self {
            Self::List(connection, key) => Ok(connection.call(&format!("RPUSH {key} {id}"))?.parse::<u64>().is_ok()),
            Self::Bucket(client, runtime) => runtime.block_on(async {
                let upload = client.upload(&id.to_string(), content(id, OBJECT_BYTES));
                Ok(upload
                    .timeout(REQUEST_MAX)
                    .send()
                    .await
                    .is_ok_and(|reply| reply.status().is_success()))
            }),
        }
    }

    /// Empties `unchecked`, moving the ids that are missing or corrupt to `lost`. It can be resumed after an error.
    fn check(&mut self, unchecked: &mut Vec<u64>, lost: &mut Vec<u64>) -> Result<()> {
        match self {
            Self::List(connection, key) => {
                let reply = connection.call(&format!("LRANGE {key} 0 -1"))?;
                ensure!(!reply.starts_with('-'), "{reply}");
                let stored: BTreeSet<u64> = reply.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
                lost.extend(unchecked.drain(..).filter(|id| !stored.contains(id)));
                Ok(())
            }
            Self::Bucket(client, runtime) => runtime.block_on(async {
                while let Some(batch) = unchecked.rchunks(READS_AT_ONCE).next() {
                    let missing = try_join_all(batch.iter().map(|id| lost_object(client, *id))).await?;
                    unchecked.truncate(unchecked.len() - missing.len());
                    lost.extend(missing.into_iter().flatten());
                }
                Ok(())
            }),
        }
    }
}

/// The id, if its object is missing or corrupt.
async fn lost_object(client: &s3::Client, id: u64) -> Result<Option<u64>> {
    let request = client.request(Method::GET, &id.to_string()).timeout(REQUEST_MAX);
    let reply = request.send().await.map_err(reqwest::Error::without_url)?;
    let status = reply.status();
    ensure!(
        status.is_success() || status == StatusCode::NOT_FOUND,
        "GET {id}: {status}"
    );
    Ok((reply.bytes().await? != content(id, OBJECT_BYTES)).then_some(id))
}

/// One writer for each sink, until it is stopped or dropped.
#[derive(Debug)]
pub struct LedgerWorkload {
    writers: Vec<Arc<Writer>>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Debug)]
struct Writer {
    sink: Sink,
    history: Mutex<History>,
    stop: AtomicBool,
}

impl Writer {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn acknowledged_since(&self, since: Moment) -> Vec<u64> {
        let history = self.history();
        let recent = history.writes.iter().rev().take_while(|it| it.answered >= since);
        recent
            .filter(|it| it.outcome == Outcome::Acknowledged)
            .map(|it| it.id)
            .collect()
    }

    fn run(&self, first: u64, pause: Duration) {
        let mut session = None;
        for id in (first..).take_while(|_| !self.stop.load(Ordering::Relaxed)) {
            session = session.or_else(|| self.sink.open().ok());
            let sent = Clock.now();
            let written = session.as_mut().and_then(|open: &mut Session| open.write(id).ok());
            session.take_if(|_| written.is_none());
            let outcome = if written == Some(true) {
                Outcome::Acknowledged
            } else {
                Outcome::Unknown
            };
            let mut history = self.history();
            history.writes.push(Write {
                id,
                sent,
                answered: Clock.now(),
                outcome,
            });
            drop(history);
            thread::sleep(pause);
        }
    }
}

impl LedgerWorkload {
    /// Each writer pauses after each write. Ids are `run << 40 | writer << 32 | n`.
    #[must_use]
    pub fn start(sinks: &[Sink], run: u64, pause: Duration) -> Self {
        let started = sinks.iter().zip(0_u64..).map(|(sink, nth)| {
            let writer = Arc::new(Writer {
                sink: sink.clone(),
                history: Mutex::default(),
                stop: AtomicBool::new(false),
            });
            (
                writer.clone(),
                thread::spawn(move || writer.run((run << 40) | (nth << 32), pause)),
            )
        });
        let (writers, threads) = started.unzip();
        Self { writers, threads }
    }

    /// Waits until every writer has had `more` further writes acknowledged.
    ///
    /// # Errors
    /// If that takes longer than `limit`.
    pub fn wait_for(&self, more: usize, limit: Duration) -> Result<()> {
        let began = Clock.now();
        for (nth, writer) in self.writers.iter().enumerate() {
            while writer.acknowledged_since(began).len() < more {
                ensure!(
                    Clock.now().since(began) < limit,
                    "writer {nth} had fewer than {more} writes acknowledged in {limit:?}"
                );
                thread::sleep(POLL);
            }
        }
        Ok(())
    }

    /// All writes so far.
    #[must_use]
    pub fn history(&self) -> History {
        let writes = self.writers.iter().flat_map(|writer| writer.history().writes.clone());
        History {
            writes: writes.collect(),
            redials: 0,
        }
    }

    /// The acknowledged writes that are missing or corrupt now.
    ///
    /// # Errors
    /// If reading makes no progress for `limit`.
    pub fn lost(&self, limit: Duration) -> Result<Vec<u64>> {
        let mut lost = Vec::new();
        for writer in &self.writers {
            let mut unchecked = writer.acknowledged_since(Moment::ZERO);
            let (mut left, mut progressed) = (unchecked.len(), Clock.now());
            while let Err(error) = writer
                .sink
                .open()
                .and_then(|mut it| it.check(&mut unchecked, &mut lost))
            {
                if unchecked.len() < left {
                    (left, progressed) = (unchecked.len(), Clock.now());
                }
                ensure!(
                    Clock.now().since(progressed) < limit,
                    "{left} acknowledged writes are unchecked, {} lost: {error:#}",
                    lost.len()
                );
                thread::sleep(5 * POLL);
            }
        }
        Ok(lost)
    }

    /// Returns when the last writes are answered.
    pub fn stop(&mut self) {
        self.writers
            .iter()
            .for_each(|writer| writer.stop.store(true, Ordering::Relaxed));
        // A panic has been printed, and the ledger is valid up to it.
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

impl Drop for LedgerWorkload {
    fn drop(&mut self) {
        self.stop();
    }
}
