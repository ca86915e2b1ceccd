//! Scenario 72 of the catalogue: the sidecar is upgraded under load, again and again, and no reply is lost.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Opts};
use quorate_chaos::workloads::SetWorkload;
use tokio::task::JoinSet;

use super::Alone;

/// Upgrades.
const TIMES: usize = 5;
/// Statements of each kind between two of them.
const STEP: u64 = 40;

/// A router process; killed when dropped.
pub(super) struct Sidecar(Child);

impl Sidecar {
    /// Starts the next version, which takes over from the running one.
    pub(super) fn start(program: &Path, conf: &Path) -> Self {
        let child = Command::new(program)
            .args(["route", "--take-over", "--config"])
            .arg(conf)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Self(child)
    }

    /// Waits until it is the one that the next would take over from.
    pub(super) async fn has_taken_over(&self, conf: &Path) {
        let config: quorate_router::Config = serde_saphyr::from_str(&std::fs::read_to_string(conf).unwrap()).unwrap();
        let path = format!("{}.handover", config.state_file.display());
        let owner = async || {
            tokio::net::UnixStream::connect(&path)
                .await
                .ok()?
                .peer_cred()
                .ok()?
                .pid()
        };
        let offers = async {
            while owner().await != i32::try_from(self.0.id()).ok() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(super::RECOVERY, offers).await.unwrap();
    }
}

impl Drop for Sidecar {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The table of the clients below.
pub(super) async fn prepare(options: &Opts) -> mysql_async::Result<()> {
    let mut conn = Conn::new(options.clone()).await?;
    let table = "CREATE TABLE app.upgrades (client INT, n BIGINT, PRIMARY KEY (client, n))";
    conn.query_drop(table).await?;
    conn.disconnect().await
}

/// One connection for the whole run: writes, and reads its own writes.
pub(super) async fn stay(
    options: Opts,
    id: u64,
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
) -> mysql_async::Result<u64> {
    let mut conn = Conn::new(options).await?;
    let mut written = 0;
    while !stop.load(Ordering::Relaxed) {
        written += 1;
        let insert = format!("INSERT INTO app.upgrades VALUES ({id}, {written})");
        conn.query_drop(insert).await?;
        read_back(&mut conn, id, written).await?;
        done.fetch_add(1, Ordering::Relaxed);
    }
    conn.disconnect().await?;
    Ok(written)
}

/// A connection per transaction.
async fn come(options: Opts, id: u64, stop: Arc<AtomicBool>, done: Arc<AtomicU64>) -> mysql_async::Result<u64> {
    let mut written = 0;
    while !stop.load(Ordering::Relaxed) {
        let mut conn = Conn::new(options.clone()).await?;
        written += 1;
        conn.query_drop("BEGIN").await?;
        let insert = format!("INSERT INTO app.upgrades VALUES ({id}, {written})");
        conn.query_drop(insert).await?;
        conn.query_drop("COMMIT").await?;
        read_back(&mut conn, id, written).await?;
        conn.disconnect().await?;
        done.fetch_add(1, Ordering::Relaxed);
    }
    Ok(written)
}

async fn read_back(conn: &mut Conn, id: u64, written: u64) -> mysql_async::Result<()> {
    let count = format!("SELECT COUNT(*) FROM app.upgrades WHERE client = {id}");
    let seen: Option<u64> = conn.query_first(count).await?;
    assert_eq!(seen, Some(written), "client {id} does not see its own writes");
    Ok(())
}

/// Scenario: The router beside an application is upgraded under load.
#[tokio::test(flavor = "multi_thread")]
async fn a_router_is_upgraded_under_load_and_no_client_notices() {
    let alone = Alone::up(&[]);
    let options = alone.options();
    SetWorkload::prepare(&options).await.unwrap();
    prepare(&options).await.unwrap();

    let stop = Arc::new(AtomicBool::new(false));
    let (stayed, came) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let mut clients = JoinSet::new();
    for id in 0..3 {
        clients.spawn(stay(options.clone(), id, stop.clone(), stayed.clone()));
        clients.spawn(come(options.clone(), 100 + id, stop.clone(), came.clone()));
    }
    let mut sidecars = Vec::new();
    for nth in 0..=TIMES {
        if nth < TIMES {
            let conf = alone.lab.dir().join("conf/r1.yaml");
            let sidecar = Sidecar::start(alone.lab.binary(), &conf);
            sidecar.has_taken_over(&conf).await;
            sidecars.push(sidecar);
        } else {
            // Those who stay are still with the first router, several upgrades behind, and follow the primary all the same.
            alone.lab.must(&["switchover", "--why", "a test"]).unwrap();
        }
        let goal = (
            stayed.load(Ordering::Relaxed) + STEP,
            came.load(Ordering::Relaxed) + STEP,
        );
        while stayed.load(Ordering::Relaxed) < goal.0 || came.load(Ordering::Relaxed) < goal.1 {
            if let Some(ended) = clients.try_join_next() {
                panic!("a client has ended, in round {nth}: {ended:?}");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    stop.store(true, Ordering::Relaxed);
    let mut written = 0;
    while let Some(client) = clients.join_next().await {
        written += client.unwrap().unwrap();
    }
    // The last one serves, and holds exactly what was acknowledged.
    let mut conn = Conn::new(options).await.unwrap();
    let there: Option<u64> = conn
        .query_first("/* quorate route to primary */ SELECT COUNT(*) FROM app.upgrades")
        .await
        .unwrap();
    assert_eq!(there, Some(written));
    assert!(sidecars.last_mut().unwrap().0.try_wait().unwrap().is_none());
}
