//! Writers for all three engines, each with a ledger of its acknowledged writes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Result, ensure};
use mysql_async::Opts;
use quorate_chaos::checkers::{lost_writes, stored_ids};
use quorate_chaos::lab::Info;
use quorate_chaos::s3;
use quorate_chaos::seaweedfs::content;
use quorate_chaos::standalone::Connection;
use quorate_chaos::workloads::{History, SetWorkload};
use rusty_s3::Credentials;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::RECOVERY;

pub(super) const BUCKET: &str = "photos";
const OBJECT_BYTES: usize = 20_000;
const PAUSE: Duration = Duration::from_millis(20);
const S3_PAUSE: Duration = Duration::from_millis(200);

/// When a Redis write counts as acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RedisAck {
    /// At `OK`. A planned restart must keep such a write.
    Master,
    /// When `WAIT` confirms a replica. Only such a write survives a crash of its master.
    Replica,
}

/// The ids of acknowledged writes.
#[derive(Debug, Clone, Default)]
struct Ledger(Arc<Mutex<Vec<u64>>>);

impl Ledger {
    fn push(&self, id: u64) {
        self.0.lock().unwrap().push(id);
    }

    fn ids(&self) -> Vec<u64> {
        self.0.lock().unwrap().clone()
    }

    async fn wait_for(&self, engine: &str, more: usize) {
        let goal = self.ids().len() + more;
        let reached = async {
            while self.ids().len() < goal {
                sleep(PAUSE).await;
            }
        };
        let is_reached = timeout(RECOVERY, reached).await.is_ok();
        assert!(is_reached, "{engine} acknowledges no more writes");
    }
}

/// One set of client connections.
struct Writers {
    sql: SetWorkload,
    others: JoinSet<()>,
    stop: CancellationToken,
}

/// The load on a lab, through its router.
pub(super) struct Load {
    info: Info,
    sql: Opts,
    writers: Option<Writers>,
    /// Makes the ids of each set of writers unique.
    generation: u64,
    rows: History,
    keys: Ledger,
    objects: Ledger,
}

impl Load {
    pub(super) async fn start(info: Info) -> Self {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let mut load = Self {
            sql: SetWorkload::options(&info, &info.routers[0].rw).unwrap(),
            info,
            writers: None,
            generation: 0,
            rows: History::default(),
            keys: Ledger::default(),
            objects: Ledger::default(),
        };
        SetWorkload::prepare(&load.sql).await.unwrap();
        let created = load.s3().create_bucket().await.unwrap();
        assert!(created.is_success(), "creating the bucket: {created}");
        load.reconnect(RedisAck::Master).await;
        load
    }

    fn s3(&self) -> s3::Client {
        let (app, address) = (&self.info.accounts["app"], self.info.routers[0].s3.as_ref());
        s3::Client::new(address.unwrap(), BUCKET, Credentials::new(&app.user, &app.password)).unwrap()
    }

    fn redis(&self) -> String {
        self.info.routers[0].redis.clone().unwrap()
    }

    /// Replaces the writers without a pause. After a takeover, only new connections reach the new router.
    pub(super) async fn reconnect(&mut self, ack: RedisAck) {
        self.generation += 1;
        let (first, stop, mut others) = (self.generation << 32, CancellationToken::new(), JoinSet::new());
        let (address, keys, stopped) = (self.redis(), self.keys.clone(), stop.clone());
        others.spawn_blocking(move || write_keys(&address, first, ack, &keys, &stopped));
        others.spawn(write_objects(self.s3(), first, self.objects.clone(), stop.clone()));
        let sql = SetWorkload::paced(&self.sql, 2, self.generation, PAUSE);
        self.replace_writers(Some(Writers { sql, others, stop })).await;
        self.progresses().await;
    }

    async fn replace_writers(&mut self, next: Option<Writers>) {
        if let Some(writers) = std::mem::replace(&mut self.writers, next) {
            writers.stop.cancel();
            self.rows.append(writers.sql.finish().await.unwrap());
            writers.others.join_all().await;
        }
    }

    /// Waits until every engine has acknowledged more writes, in Redis on every shard.
    pub(super) async fn progresses(&self) {
        let sql = &self.writers.as_ref().unwrap().sql;
        sql.wait_for(30, RECOVERY).await.unwrap();
        self.keys.wait_for("Redis", 30).await;
        self.objects.wait_for("S3", 3).await;
    }

    /// Stops the writers and reads every acknowledged write back.
    pub(super) async fn assert_nothing_lost(mut self) {
        self.replace_writers(None).await;
        let loss = lost_writes(&self.rows, &stored_ids(&self.sql).await.unwrap());
        assert!(loss.lost.is_empty() && loss.phantoms.is_empty(), "{loss:?}");

        let (keys, mut redis) = (self.keys.ids(), Connection::open(&self.redis()).unwrap());
        for id in &keys {
            redis.must(&format!("GET key:{id}"), &id.to_string()).unwrap();
        }
        let (objects, s3) = (self.objects.ids(), self.s3());
        for id in &objects {
            let stored = s3.get(&format!("object-{id}")).await.unwrap();
            assert!(stored == content(*id, OBJECT_BYTES), "object {id} has other content");
        }
        let (rows, keys, objects) = (loss.acknowledged, keys.len(), objects.len());
        eprintln!("verified {rows} rows, {keys} keys and {objects} objects");
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        if let Some(writers) = &self.writers {
            writers.stop.cancel();
        }
    }
}

fn write_keys(address: &str, first: u64, ack: RedisAck, ledger: &Ledger, stop: &CancellationToken) {
    let mut ids = first..;
    let mut session = || -> Result<()> {
        let mut connection = Connection::open(address)?;
        for id in ids.by_ref().take_while(|_| !stop.is_cancelled()) {
            connection.must(&format!("SET key:{id} {id}"), "OK")?;
            if ack == RedisAck::Replica {
                ensure!(connection.call("WAIT 1 1000")?.parse::<u32>()? >= 1, "not replicated");
            }
            ledger.push(id);
            std::thread::sleep(PAUSE);
        }
        Ok(())
    };
    // A failed write has an unknown outcome and stays out of the ledger.
    while !stop.is_cancelled() {
        if session().is_err() {
            std::thread::sleep(PAUSE);
        }
    }
}

async fn write_objects(client: s3::Client, first: u64, ledger: Ledger, stop: CancellationToken) {
    for id in (first..).take_while(|_| !stop.is_cancelled()) {
        let key = format!("object-{id}");
        if client.put(&key, content(id, OBJECT_BYTES)).await.is_ok() {
            ledger.push(id);
        }
        sleep(S3_PAUSE).await;
    }
}
