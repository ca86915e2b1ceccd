//! The result of the MariaDB failover: acknowledged writes compared with the surviving rows, and the write gap.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Opts};
use quorate_api::rest::StatusView;
use quorate_output::Console;
use serde::Serialize;
use tokio::time::timeout;

use super::load::Load;
use super::mariadb::Outcomes;
use super::summary::Row;

/// The timeout for reading all rows back.
const READ_MAX: Duration = Duration::from_secs(30);

/// The outcome of all writes.
#[derive(Debug)]
pub(super) struct FailoverReport {
    /// The node that was killed.
    pub(super) killed: String,
    /// Writes acknowledged.
    pub(super) acknowledged: usize,
    /// Ids that were acknowledged but are missing. Must be empty.
    pub(super) lost: Vec<u64>,
    /// Writes that have an unknown outcome and were committed.
    unknown_present: usize,
    /// Writes that have an unknown outcome and were not committed.
    unknown_absent: usize,
    /// Refused by a server.
    refused: usize,
    /// How often a writer had to reconnect.
    reconnects: u64,
    /// The longest that a writer waited between two acknowledgements.
    write_gap: Duration,
}

/// The JSON form of the report.
#[derive(Debug, Serialize)]
pub(super) struct Document<'a> {
    /// The host that was lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) host: Option<&'a str>,
    killed: &'a str,
    primary: Option<String>,
    epoch: Option<u64>,
    write_gap_ms: u128,
    acknowledged: usize,
    lost: &'a [u64],
    unknown_present: usize,
    unknown_absent: usize,
    refused: usize,
    reconnects: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) redis: Option<&'a super::redis::FailoverReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) seaweedfs: Option<&'a super::seaweedfs::FailoverReport>,
}

impl FailoverReport {
    /// Reads all rows back through the router and compares.
    pub(super) async fn verify(
        opts: &Opts,
        killed: String,
        load: &Load,
        outcomes: Vec<Outcomes>,
    ) -> anyhow::Result<Self> {
        let present = timeout(READ_MAX, read_back(opts))
            .await
            .context("reading everything back took too long")?
            .context("reading everything back")?;
        let mut account = Self {
            killed,
            acknowledged: 0,
            lost: Vec::new(),
            unknown_present: 0,
            unknown_absent: 0,
            refused: 0,
            reconnects: 0,
            write_gap: Duration::ZERO,
        };
        for outcome in outcomes {
            account.acknowledged += outcome.acknowledged.len();
            account.refused += outcome.refused.len();
            account.reconnects += outcome.reconnects;
            let committed = outcome.unknown.iter().filter(|id| present.contains(id)).count();
            account.unknown_present += committed;
            account.unknown_absent += outcome.unknown.len() - committed;
            let ids = outcome.acknowledged.iter().map(|(id, _)| *id);
            account.lost.extend(ids.filter(|id| !present.contains(id)));
            let gap = load.gap(outcome.acknowledged.iter().map(|(_, at)| *at));
            account.write_gap = account.write_gap.max(gap);
        }
        Ok(account)
    }

    /// The report as a row of the summary.
    pub(super) fn row(&self) -> Row {
        Row {
            engine: "MariaDB",
            killed: format!("primary {}", self.killed),
            write_gap_ms: self.write_gap.as_millis(),
            acknowledged: self.acknowledged,
            lost: self.lost.len(),
            has_passed: self.lost.is_empty(),
            note: None,
            others: vec![
                (self.refused, "refused"),
                (self.unknown_present, "committed without a result"),
                (self.unknown_absent, "interrupted and not committed"),
            ],
        }
    }

    /// Prints the report as text.
    pub(super) fn print(&self, console: Console) {
        console.line(format_args!("killed:               {} (SIGKILL)", self.killed));
        console.line(format_args!("write gap:            {} ms", self.write_gap.as_millis()));
        console.line(format_args!("writes acknowledged:  {}", self.acknowledged));
        console.line(format_args!("writes lost:          {}", self.lost.len()));
        if !self.lost.is_empty() {
            console.line(format_args!("lost ids:             {:?}", self.lost));
        }
        console.line(format_args!(
            "outcome unknown:      {} ({} of them were committed)",
            self.unknown_present + self.unknown_absent,
            self.unknown_present
        ));
        if self.refused > 0 {
            console.line(format_args!("refused:              {}", self.refused));
        }
        console.line(format_args!("reconnects:           {}", self.reconnects));
    }

    /// The report as a JSON document, with the primary of `status` and without the other engines.
    pub(super) fn document(&self, status: &StatusView) -> Document<'_> {
        let cluster = status.clusters.first();
        Document {
            host: None,
            killed: &self.killed,
            primary: cluster.and_then(|it| it.primary.clone()),
            epoch: cluster.map(|it| it.epoch),
            write_gap_ms: self.write_gap.as_millis(),
            acknowledged: self.acknowledged,
            lost: &self.lost,
            unknown_present: self.unknown_present,
            unknown_absent: self.unknown_absent,
            refused: self.refused,
            reconnects: self.reconnects,
            redis: None,
            seaweedfs: None,
        }
    }
}

async fn read_back(opts: &Opts) -> anyhow::Result<BTreeSet<u64>> {
    let mut conn = Conn::new(opts.clone()).await?;
    let ids: Vec<u64> = conn
        .query("/* quorate route to primary */ SELECT id FROM app.demo")
        .await?;
    conn.disconnect().await?;
    Ok(ids.into_iter().collect())
}
