//! Redis writers, and the result of their keys.
//!
//! Replication is asynchronous, so a master's last writes can be lost with it. The writers send `WAIT` now and then,
//! which separates that tail from the writes that must survive.

use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::{join_all, try_join_all};
use quorate_redis::{Application, Client};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::load::{Load, WRITERS};
use super::summary::Row;
use crate::accounts;

/// Servers: three masters with a replica each.
pub(super) const SERVERS: u16 = 6;
/// Writes before the kill, and again after it. A third of them go to the killed master's slots.
pub(super) const WRITES_MIN: usize = 500;
/// The request timeout; longer than the router waits for a new master.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// A writer's writes between two `WAIT`s.
const CONFIRM_EVERY: usize = 50;
/// The timeout of `WAIT`, in milliseconds. It is far below a failover's time, so that it adds little to the gap.
const CONFIRM_MAX_MS: u32 = 100;
/// Pause after each write.
const PAUSE: Duration = Duration::from_millis(1);

/// The outcome of all writes.
#[derive(Debug, Default, Serialize)]
pub(super) struct FailoverReport {
    killed: String,
    write_gap_ms: u128,
    /// The writes that must survive: confirmed by a replica, or sent after the kill.
    acknowledged: usize,
    lost: usize,
    errors: usize,
    /// The asynchronous tail: acknowledged before the kill by a master alone.
    unconfirmed: usize,
    unconfirmed_lost: usize,
}

/// One writer, with its acknowledged writes. The index of a write is its key and its value.
#[derive(Debug)]
pub(super) struct Writer {
    application: Application,
    /// Random, so that a key of an earlier run cannot stand in for a lost one.
    prefix: String,
    ledger: Vec<Write>,
    errors: usize,
}

#[derive(Debug)]
struct Write {
    acknowledged_at: Instant,
    must_survive: bool,
}

/// Connects the writers to the router at `address`.
pub(super) async fn connect(address: &str) -> anyhow::Result<Vec<Writer>> {
    let client = Client::default();
    let connected = try_join_all((0..WRITERS).map(|_| client.application(address, REQUEST_TIMEOUT))).await;
    let applications = connected.context("connecting to Redis through the router")?;
    let writers = applications.into_iter().map(|application| Writer {
        application,
        prefix: accounts::random_id(),
        ledger: Vec::new(),
        errors: 0,
    });
    Ok(writers.collect())
}

/// Runs the writers until the load is over.
pub(super) async fn write(writers: &mut [Writer], load: &Load) {
    join_all(writers.iter_mut().map(|writer| writer.run(load))).await;
}

impl Writer {
    fn name(&self, key: u64) -> String {
        format!("demo:{}:{key}", self.prefix)
    }

    /// A failed write is repeated, so that the other shards cannot hide the gap of the lost one.
    async fn run(&mut self, load: &Load) {
        while !load.is_over() {
            let (key, sent) = (self.ledger.len() as u64, Instant::now());
            if self.application.write(&self.name(key), key).await.is_ok() {
                load.acknowledge(sent);
                self.ledger.push(Write {
                    acknowledged_at: Instant::now(),
                    must_survive: load.is_after_kill(sent),
                });
                // After the kill, two shards have no replica that could confirm.
                if self.ledger.len().is_multiple_of(CONFIRM_EVERY) && !load.is_after_kill(Instant::now()) {
                    self.confirm().await;
                }
            } else {
                self.errors += 1;
                load.fail();
            }
            sleep(PAUSE).await;
        }
    }

    async fn confirm(&mut self) {
        if let Ok(1..) = self.application.replicas(CONFIRM_MAX_MS).await {
            let batch = self.ledger.iter_mut().rev().take(CONFIRM_EVERY);
            batch.for_each(|write| write.must_survive = true);
        }
    }

    /// For each write, whether it must survive and whether it did.
    async fn read_back(&mut self) -> anyhow::Result<Vec<(bool, bool)>> {
        let mut results = Vec::new();
        for (key, write) in (0..).zip(&self.ledger) {
            let stored = self.application.read(&self.name(key)).await;
            results.push((
                write.must_survive,
                stored.context("reading the keys back")? == Some(key),
            ));
        }
        Ok(results)
    }
}

impl FailoverReport {
    /// Reads all keys back through the router and compares.
    pub(super) async fn verify(writers: &mut [Writer], killed: String, load: &Load) -> anyhow::Result<Self> {
        let results = try_join_all(writers.iter_mut().map(Writer::read_back)).await?;
        let gaps = writers
            .iter()
            .map(|it| load.gap(it.ledger.iter().map(|write| write.acknowledged_at)));
        Ok(Self {
            killed,
            write_gap_ms: gaps.max().unwrap_or_default().as_millis(),
            errors: writers.iter().map(|it| it.errors).sum(),
            ..Self::count(&results.concat())
        })
    }

    fn count(results: &[(bool, bool)]) -> Self {
        let count = |kind| results.iter().filter(|result| **result == kind).count();
        let (lost, unconfirmed_lost) = (count((true, false)), count((false, false)));
        Self {
            acknowledged: count((true, true)) + lost,
            lost,
            unconfirmed: count((false, true)) + unconfirmed_lost,
            unconfirmed_lost,
            ..Self::default()
        }
    }

    /// The report as a row of the summary, which counts the tail too.
    pub(super) fn row(&self, killed: String) -> Row {
        Row {
            engine: "Redis",
            killed,
            write_gap_ms: self.write_gap_ms,
            acknowledged: self.acknowledged + self.unconfirmed,
            lost: self.lost + self.unconfirmed_lost,
            has_passed: self.lost == 0,
            note: Some(format!(
                "Redis replicates asynchronously: {} writes were at risk (no WAIT yet), {} of them lost",
                self.unconfirmed, self.unconfirmed_lost
            )),
            others: vec![(self.errors, "returned an error")],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_tail_is_shown_and_only_another_loss_fails_the_demo() {
        let row = FailoverReport::count(&[(true, true), (false, true), (false, false)]).row(String::new());
        assert_eq!((row.acknowledged, row.lost, row.has_passed), (3, 1, true));
        assert!(
            row.note
                .unwrap()
                .contains("2 writes were at risk (no WAIT yet), 1 of them lost")
        );
        let row = FailoverReport::count(&[(true, false), (false, true)]).row(String::new());
        assert_eq!((row.acknowledged, row.lost, row.has_passed), (2, 1, false));
    }
}
