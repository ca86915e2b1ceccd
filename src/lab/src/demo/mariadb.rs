//! Writers that insert numbered rows through the router and note the outcome of each.

use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::join_all;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error, Opts};
use quorate_api::rest::StatusView;
use quorate_output::Problem;
use tokio::time::{Instant, sleep, timeout};

use super::load::{Load, RECOVERY_MAX, WRITERS};

/// Acknowledged writes before the kill, and again after it.
pub(super) const WRITES_MIN: usize = 100;
/// Pause after an acknowledged write: enough load to measure a gap of milliseconds, not enough to be a benchmark.
const PAUSE: Duration = Duration::from_millis(1);
/// Pause before connecting again.
const RECONNECT_PAUSE: Duration = Duration::from_millis(5);
/// The timeout of a write or a connection attempt; longer than the router holds a client.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// The outcomes of one writer's inserts.
#[derive(Debug, Default)]
pub(super) struct Outcomes {
    /// Acknowledged: id and time.
    pub(super) acknowledged: Vec<(u64, Instant)>,
    /// Inserts that got no reply, or an error that leaves the outcome open, and are never retried.
    pub(super) unknown: Vec<u64>,
    /// Inserts that were rejected and changed nothing.
    pub(super) refused: Vec<u64>,
    /// Connections opened after the first.
    pub(super) reconnects: u64,
}

/// Creates the table, or empties it.
pub(super) async fn prepare(opts: &Opts) -> anyhow::Result<()> {
    let work = async {
        let mut conn = Conn::new(opts.clone()).await?;
        conn.query_drop("CREATE DATABASE IF NOT EXISTS app").await?;
        conn.query_drop(
            "CREATE TABLE IF NOT EXISTS app.demo (id BIGINT UNSIGNED PRIMARY KEY, writer INT UNSIGNED NOT NULL, \
             at TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6)) ENGINE=InnoDB",
        )
        .await?;
        conn.query_drop("DELETE FROM app.demo").await?;
        conn.disconnect().await
    };
    timeout(RECOVERY_MAX, work)
        .await
        .context("creating the demo's table took too long")?
        .context("creating the demo's table")
}

pub(super) fn primary(status: &StatusView) -> Result<String, Problem> {
    let primary = status.clusters.first().and_then(|cluster| cluster.primary.clone());
    primary.ok_or_else(|| Problem::new("there is no primary to kill", "see `quorate explain`"))
}

/// Runs the writers until the load is over.
pub(super) async fn write(opts: &Opts, load: &Load) -> Vec<Outcomes> {
    join_all((0..WRITERS).map(|writer| run_writer(writer, opts, load))).await
}

async fn run_writer(writer: u32, opts: &Opts, load: &Load) -> Outcomes {
    let mut outcomes = Outcomes::default();
    let mut connected_before = false;
    while !load.is_over() {
        let Ok(Ok(mut conn)) = timeout(REQUEST_TIMEOUT, Conn::new(opts.clone())).await else {
            load.fail();
            sleep(RECONNECT_PAUSE).await;
            continue;
        };
        outcomes.reconnects += u64::from(connected_before);
        connected_before = true;
        while insert(&mut conn, writer, load, &mut outcomes).await {
            if load.is_over() {
                let _ = timeout(PAUSE * 100, conn.disconnect()).await;
                return outcomes;
            }
            sleep(PAUSE).await;
        }
        load.fail();
    }
    outcomes
}

/// Inserts one row, and returns whether it was acknowledged.
async fn insert(conn: &mut Conn, writer: u32, load: &Load, outcomes: &mut Outcomes) -> bool {
    let attempts = outcomes.acknowledged.len() + outcomes.refused.len() + outcomes.unknown.len();
    let id = attempts as u64 * u64::from(WRITERS) + u64::from(writer);
    let sent = Instant::now();
    let statement = format!("INSERT INTO app.demo (id, writer) VALUES ({id}, {writer})");
    match timeout(REQUEST_TIMEOUT, conn.query_drop(statement)).await {
        Ok(Ok(())) => {
            outcomes.acknowledged.push((id, Instant::now()));
            load.acknowledge(sent);
            return true;
        }
        Ok(Err(Error::Server(error))) if is_refusal(error.code) => outcomes.refused.push(id),
        Ok(Err(_)) | Err(_) => outcomes.unknown.push(id),
    }
    false
}

/// Whether an error guarantees that nothing was changed (docs/mysql-router.md, "Errors"): too many connections, no
/// server in time, rolled back, read-only, interrupted.
const fn is_refusal(code: u16) -> bool {
    matches!(code, 1040 | 1053 | 1213 | 1290 | 1317)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_or_a_killed_connection_is_not_a_refusal() {
        assert!(is_refusal(1213));
        assert!(!is_refusal(1180) && !is_refusal(1927));
    }
}
