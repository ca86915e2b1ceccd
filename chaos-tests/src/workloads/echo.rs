//! The read-your-writes workload: a session writes a row and reads it back.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Opts};
use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;

/// Between two writes.
const PACE: Duration = Duration::from_millis(50);
/// How long one of them, or the read after it, may take before it is given up.
const LIMIT: Duration = Duration::from_secs(20);

/// A session at work.
#[derive(Debug)]
pub struct EchoWorkload {
    stop: Arc<AtomicBool>,
    work: JoinHandle<Vec<u64>>,
}

impl EchoWorkload {
    /// Makes the table.
    ///
    /// # Errors
    /// If the router or the server refuses.
    pub async fn prepare(options: &Opts) -> Result<()> {
        let mut conn = Conn::new(options.clone()).await?;
        conn.query_drop("CREATE TABLE IF NOT EXISTS app.echoes (id BIGINT UNSIGNED PRIMARY KEY)")
            .await?;
        Ok(conn.disconnect().await?)
    }

    /// Starts it; ids begin at `run << 40`.
    #[must_use]
    pub fn start(options: &Opts, run: u64) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let work = TaskTracker::new().spawn(echo(options.clone(), run << 40, stop.clone()));
        Self { stop, work }
    }

    /// Stops it. Returns the ids that were acknowledged, and that the same session did not find afterwards.
    ///
    /// # Errors
    /// If it panicked.
    pub async fn finish(self) -> Result<Vec<u64>> {
        self.stop.store(true, Ordering::Relaxed);
        Ok(self.work.await?)
    }
}

async fn echo(options: Opts, first: u64, stop: Arc<AtomicBool>) -> Vec<u64> {
    let mut missed = Vec::new();
    let mut kept = None;
    let mut id = first;
    while !stop.load(Ordering::Relaxed) {
        tokio::time::sleep(PACE).await;
        let dialled = match kept.take() {
            Some(conn) => Ok(conn),
            None => dial(&options).await,
        };
        // A server that is gone is the write gap's business; here it only means to dial again.
        let Ok(mut conn) = dialled else {
            continue;
        };
        id = id.saturating_add(1);
        if let Ok(Ok(found)) = tokio::time::timeout(LIMIT, once(&mut conn, id)).await {
            if !found {
                missed.push(id);
            }
            kept = Some(conn);
        }
    }
    missed
}

async fn dial(options: &Opts) -> Result<Conn> {
    Ok(tokio::time::timeout(LIMIT, Conn::new(options.clone())).await??)
}

async fn once(conn: &mut Conn, id: u64) -> mysql_async::Result<bool> {
    conn.query_drop(format!("INSERT INTO app.echoes VALUES ({id})")).await?;
    let found: Option<u64> = conn
        .query_first(format!("SELECT id FROM app.echoes WHERE id = {id}"))
        .await?;
    Ok(found.is_some())
}
