//! Applies the source's binlog to the tier, exactly once.
//!
//! Consecutive transactions commit as one, together with the source position. DDL commits by itself, so after an
//! interruption it is looked up in the tier's binlog.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_model::mariadb::{Gtid, GtidSet};

use crate::binlog::event::{Event, Group, STATEMENT_FORMAT};
use crate::binlog::position;
use crate::binlog::query::{Class, Query};
use crate::binlog::stream::Stream;
use crate::error::{Error, ErrorKind, RESTART, Result, tolerate};
use crate::migration::Migration;
use crate::session::{Endpoint, LONG, SETTINGS, Session, identifier, literal};
use crate::state::Progress;

/// Row events are sent to the tier in pieces of this size.
const ROWS_BYTES: usize = 256 << 10;
/// A batch commits at the first transaction boundary after this many events.
const BATCH_EVENTS: usize = 2000;
/// The `pseudo_thread_id` that identifies replayed DDL in the tier's binlog.
const DDL_THREAD: u32 = 0xffff_ad07;
const ER_BAD_DB: u16 = 1049;
const ER_NO_SUCH_USER: u16 = 1449;

pub(crate) struct Follower {
    pub(crate) tier: Session,
    source: Endpoint,
    stream: Option<Stream>,
    /// As committed in the tier.
    progress: Progress,
    /// The end of the last complete group, including the open batch.
    position: GtidSet,
    group: Option<Group>,
    in_transaction: bool,
    rows: Vec<u8>,
    /// Statements of the next group that an interrupted run has already executed.
    executed_ddl: usize,
    /// A group that is known to end in ROLLBACK.
    rolled_back: Option<Gtid>,
    /// Set whenever an account statement is skipped.
    pub(crate) accounts_changed: bool,
}

impl Follower {
    pub(crate) async fn resume(migration: &Migration, source: &mut Session, mut tier: Session) -> Result<Self> {
        let progress = Progress::load(&mut tier).await?;
        let executed_ddl = match &progress.ddl_after {
            Some(after) => count_ddl(&migration.tier, after, &position::current(&mut tier).await?).await?,
            None => 0,
        };
        // Since 11.2, the default collation of a character set is configurable.
        let collations: String = source
            .one("SELECT CONCAT('' /*M!110200 , @@GLOBAL.character_set_collations */)")
            .await?;
        tier.run(format!(
            "SET binlog_annotate_row_events=0 /*M!110200 , character_set_collations={} */",
            literal(&collations)
        ))
        .await?;
        Ok(Self {
            tier,
            source: migration.source.clone(),
            stream: None,
            position: progress.applied.clone(),
            progress,
            group: None,
            in_transaction: false,
            rows: Vec::new(),
            executed_ddl,
            rolled_back: None,
            accounts_changed: false,
        })
    }

    pub(crate) const fn applied(&self) -> &GtidSet {
        &self.progress.applied
    }

    /// Closes the replication connection before a long pause. The next batch reopens it.
    pub(crate) fn disconnect(&mut self) {
        self.stream = None;
    }

    /// Applies everything up to `target`, and nothing after it.
    pub(crate) async fn reach(&mut self, target: &GtidSet) -> Result<()> {
        while !self.applied().covers(target) {
            self.batch(Some(target)).await?;
        }
        Ok(())
    }

    /// Applies and commits what has arrived, or waits for a heartbeat.
    pub(crate) async fn batch(&mut self, target: Option<&GtidSet>) -> Result<()> {
        let mut events = 0;
        loop {
            let stream = match &mut self.stream {
                Some(stream) => stream,
                closed => closed.insert(Stream::open(&self.source, &self.position).await?),
            };
            let event = stream.next().await?;
            let idle = !stream.has_input();
            events += 1;
            self.apply(event).await.map_err(|error| self.locate(error))?;
            let reached = || target.is_some_and(|target| self.position.covers(target));
            if self.group.is_none() && (idle || events >= BATCH_EVENTS || reached()) {
                return self.commit().await.map_err(|error| self.locate(error));
            }
        }
    }

    fn locate(&self, error: Error) -> Error {
        error.context(&format!(
            "cannot apply the source's binlog after GTID '{}'",
            self.applied()
        ))
    }

    async fn apply(&mut self, event: Event) -> Result<()> {
        match event {
            Event::Format(_) | Event::Begin(_) if self.group.is_some() => Err(unsupported("an incomplete transaction")),
            Event::Format(format) => {
                self.commit().await?;
                self.rows = format;
                self.send_rows().await
            }
            Event::Begin(group) => self.begin(group).await,
            Event::Rows(rows) if !self.is_rolled_back() => {
                self.start_transaction().await?;
                self.rows.extend(rows);
                if self.rows.len() >= ROWS_BYTES {
                    self.send_rows().await?;
                }
                Ok(())
            }
            Event::Query(query) => self.query(&query).await,
            Event::Commit => self.end().await,
            Event::Rows(_) | Event::Heartbeat | Event::Ignored => Ok(()),
            Event::Unsupported(what) => Err(unsupported(what)),
        }
    }

    fn is_rolled_back(&self) -> bool {
        self.group.is_some_and(|group| Some(group.gtid) == self.rolled_back)
    }

    async fn begin(&mut self, group: Group) -> Result<()> {
        self.group = Some(group);
        if !group.transactional {
            // An Aria table in a batch would disable its two-phase commit with the binlog.
            self.commit().await?;
        }
        Ok(())
    }

    async fn start_transaction(&mut self) -> Result<()> {
        if !std::mem::replace(&mut self.in_transaction, true) {
            self.tier.run("BEGIN").await?;
        }
        Ok(())
    }

    async fn end(&mut self) -> Result<()> {
        let skipped = self.is_rolled_back();
        let group = self
            .group
            .take()
            .ok_or_else(|| unsupported("a transaction without a GTID"))?;
        position::advance(&mut self.position, group.gtid);
        if skipped || !group.transactional {
            self.commit().await?;
        }
        Ok(())
    }

    async fn query(&mut self, query: &Query) -> Result<()> {
        let group = self.group.ok_or_else(|| unsupported("a statement without a GTID"))?;
        match query.class() {
            Class::Rollback if !self.is_rolled_back() => return self.roll_back(group).await,
            Class::Commit | Class::Rollback => return self.end().await,
            Class::Savepoint => {
                self.start_transaction().await?;
                self.send_rows().await?;
                self.tier.run_within(LONG, &query.text).await?;
            }
            Class::Account => self.accounts_changed = true,
            Class::Skipped => {}
            Class::Ddl if !group.transactional => self.ddl(query).await?,
            Class::Ddl | Class::Other => return Err(unsupported(STATEMENT_FORMAT)),
        }
        if group.standalone { self.end().await } else { Ok(()) }
    }

    /// The source logs a rolled-back transaction if it created a temporary table. Repeats the batch without it.
    async fn roll_back(&mut self, group: Group) -> Result<()> {
        self.rolled_back = Some(group.gtid);
        self.position = self.progress.applied.clone();
        self.group = None;
        self.in_transaction = false;
        self.rows.clear();
        self.disconnect();
        self.tier.run_within(LONG, b"ROLLBACK").await
    }

    async fn ddl(&mut self, query: &Query) -> Result<()> {
        if self.executed_ddl > 0 {
            self.executed_ddl -= 1;
            return Ok(());
        }
        self.send_rows().await?;
        if self.progress.ddl_after.is_none() {
            self.progress.ddl_after = Some(position::current(&mut self.tier).await?);
            self.progress.save(&mut self.tier).await?;
        }
        if !query.database.is_empty() {
            // For CREATE DATABASE, it does not exist yet.
            tolerate(
                ER_BAD_DB,
                self.tier.run(format!("USE {}", identifier(&query.database))).await,
            )?;
        }
        let thread: u64 = self.tier.one("SELECT @@pseudo_thread_id").await?;
        self.tier
            .run(format!("{}, pseudo_thread_id={DDL_THREAD}", query.settings))
            .await?;
        match tolerate(query.error, self.tier.run_within(LONG, &query.text).await) {
            // The next attempt begins by copying the accounts, including the new definer.
            Err(error) if error.kind == ErrorKind::Server(ER_NO_SUCH_USER) && self.accounts_changed => {
                Err(Error::transient(error.problem))
            }
            Err(error) => Err(error),
            Ok(()) => self.tier.run(format!("{SETTINGS}, pseudo_thread_id={thread}")).await,
        }
    }

    async fn send_rows(&mut self) -> Result<()> {
        if self.rows.is_empty() {
            return Ok(());
        }
        let encoded = BASE64_STANDARD.encode(std::mem::take(&mut self.rows));
        if encoded.len() < 4 * ROWS_BYTES {
            return self
                .tier
                .run_within(LONG, format!("BINLOG '{encoded}'").as_bytes())
                .await;
        }
        // Two fragments, the most that the server takes, double the size of row that fits max_allowed_packet.
        let (first, second) = encoded.split_at(encoded.len() / 2);
        self.tier.run(format!("SET @first='{first}'")).await?;
        self.tier.run(format!("SET @second='{second}'")).await?;
        self.tier.run_within(LONG, b"BINLOG @first, @second").await
    }

    async fn commit(&mut self) -> Result<()> {
        if self.position == self.progress.applied {
            return Ok(());
        }
        self.send_rows().await?;
        // Row events set the session's clock, which would backdate the commit in the tier's binlog.
        self.tier.run("SET timestamp=DEFAULT").await?;
        let progress = Progress {
            applied: self.position.clone(),
            ddl_after: None,
        };
        progress.save(&mut self.tier).await?;
        if std::mem::take(&mut self.in_transaction) {
            self.tier.run_within(LONG, b"COMMIT").await?;
        }
        self.progress = progress;
        self.executed_ddl = 0;
        Ok(())
    }
}

/// Counts the replayed DDL statements in the tier's binlog between two of its positions.
async fn count_ddl(tier: &Endpoint, after: &GtidSet, end: &GtidSet) -> Result<usize> {
    // Each node has its own local domain, and the primary may have changed.
    let (history, local) = (after.clone().split_local().0, end.clone().split_local().1);
    let mut position: GtidSet = history.iter().chain(local.iter()).collect();
    let mut stream = Stream::open(tier, &position).await?;
    let mut count = 0;
    loop {
        match stream.next().await? {
            Event::Begin(_) | Event::Heartbeat if position.covers(end) => return Ok(count),
            Event::Begin(group) => position::advance(&mut position, group.gtid),
            Event::Query(query) if query.thread == DDL_THREAD && query.class() == Class::Ddl => count += 1,
            _ => {}
        }
    }
}

fn unsupported(what: &str) -> Error {
    Error::refused(format!("it contains {what}"), RESTART)
}
