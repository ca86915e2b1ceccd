//! Applies the binlog of one server, the origin, to the other, the target, exactly once.
//!
//! Consecutive transactions commit as one, together with the origin's position. DDL commits by itself, so after an
//! interruption it is looked up in the target's binlog.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_copy::{ErrorKind, LONG, Session, tolerate, zone};
use quorate_model::mariadb::{Gtid, GtidSet, LOCAL_DOMAIN};
use quorate_sql::quote::literal;
use tokio::time::Instant;

use crate::account_changes;
use crate::binlog::event::{Event, Group, STATEMENT_FORMAT};
use crate::binlog::query::{Class, Query};
use crate::binlog::stream::Stream;
use crate::binlog::{OWN_THREAD, position};
use crate::endpoint::Endpoint;
use crate::error::{Error, RESTART, Result};
use crate::migration::Migration;
use crate::scope::Scope;
use crate::state::Progress;

/// Row events are sent in pieces of this size.
const ROWS_BYTES: usize = 256 << 10;
/// A batch commits at the first transaction boundary after this many events.
const BATCH_EVENTS: usize = 2000;
/// Each round applies what the origin wrote during the previous one.
const CATCH_UP_ROUNDS: u32 = 50;
const ER_BAD_DB: u16 = 1049;
const ER_NO_SUCH_USER: u16 = 1449;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    ToTier,
    ToSource,
}

impl Direction {
    const fn origin(self) -> &'static str {
        match self {
            Self::ToTier => "source",
            Self::ToSource => "tier",
        }
    }

    /// A position of the origin, without what a tier's node logs for itself.
    pub(crate) fn shared(self, position: GtidSet) -> GtidSet {
        match self {
            Self::ToTier => position,
            Self::ToSource => position.split_local().0,
        }
    }
}

pub(crate) struct Follower<'a> {
    migration: &'a Migration,
    pub(crate) direction: Direction,
    pub(crate) scope: Scope,
    pub(crate) origin: Session,
    pub(crate) target: Session,
    /// The origin's `character_set_collations`.
    collations: String,
    /// The row events and statements that were applied.
    pub(crate) changes: u64,
    stream: Option<Stream>,
    /// As committed on the target.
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

impl<'a> Follower<'a> {
    pub(crate) async fn resume(
        migration: &'a Migration,
        direction: Direction,
        scope: Scope,
        source: Session,
        tier: Session,
    ) -> Result<Self> {
        let (mut origin, mut target, endpoint) = match direction {
            Direction::ToTier => (source, tier, &migration.tier),
            Direction::ToSource => (tier, source, &migration.source),
        };
        let progress = Progress::load(&mut target).await?;
        let executed_ddl = match &progress.ddl_after {
            Some(after) => count_ddl(endpoint, after, &position::current(&mut target).await?).await?,
            None => 0,
        };
        Ok(Self {
            migration,
            direction,
            scope,
            // Since 11.2, the default collation of a character set is configurable.
            collations: origin
                .one("SELECT CONCAT('' /*M!110200 , @@GLOBAL.character_set_collations */)")
                .await?,
            origin,
            target,
            changes: 0,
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

    /// The session in the tier, which holds the migration's locks.
    pub(crate) const fn tier(&mut self) -> &mut Session {
        match self.direction {
            Direction::ToTier => &mut self.target,
            Direction::ToSource => &mut self.origin,
        }
    }

    pub(crate) async fn open_origin(&self) -> Result<Session> {
        let endpoint = match self.direction {
            Direction::ToTier => &self.migration.source,
            Direction::ToSource => &self.migration.tier,
        };
        endpoint.open(self.direction.origin()).await
    }

    /// The origin's position. A tier's binlog runs ahead of what a failover keeps, until a later write is acknowledged.
    pub(crate) async fn committed_position(&mut self) -> Result<GtidSet> {
        let position = self.direction.shared(position::current(&mut self.origin).await?);
        if self.direction == Direction::ToSource {
            self.origin
                .run("INSERT INTO quorate_adopt.barrier VALUES (1, 0) ON DUPLICATE KEY UPDATE count = count + 1")
                .await?;
        }
        Ok(position)
    }

    /// Applies everything that the origin has committed by now.
    pub(crate) async fn reach_present(&mut self) -> Result<()> {
        let position = self.committed_position().await?;
        self.reach(&position).await
    }

    /// Returns when the rest can be applied in a fraction of the write pause.
    pub(crate) async fn catch_up(&mut self, max_pause: Duration) -> Result<()> {
        let origin = self.direction.origin();
        self.migration.progress(format!("catching up with the {origin}"));
        for _ in 0..CATCH_UP_ROUNDS {
            let started = Instant::now();
            self.reach_present().await?;
            if started.elapsed() < max_pause / 10 {
                return Ok(());
            }
        }
        Err(Error::refused(
            format!(
                "the {} stays more than a tenth of --max-pause ({max_pause:?}) behind the {origin}",
                self.target.label
            ),
            "repeat the command under less write load, or raise --max-pause",
        ))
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
                closed => {
                    let (endpoint, start) = match self.direction {
                        Direction::ToTier => (&self.migration.source, self.position.clone()),
                        Direction::ToSource => (
                            &self.migration.tier,
                            position::on_node(&self.position, &position::current(&mut self.origin).await?),
                        ),
                    };
                    let stream = Stream::open(endpoint, &start, self.scope.clone()).await?;
                    // After a failover, the stream would come from another server than the positions.
                    self.origin.run("DO 1").await?;
                    closed.insert(stream)
                }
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
            "cannot apply the {}'s binlog after GTID '{}'",
            self.direction.origin(),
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
            Event::Rows(rows) if !self.is_rolled_back() && !self.is_local() => {
                self.changes += 1;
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

    fn is_local(&self) -> bool {
        self.direction == Direction::ToSource && self.group.is_some_and(|group| group.gtid.domain == LOCAL_DOMAIN)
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
            // As on a replica: applying a row computes its indexed virtual columns.
            self.target.run("SET time_zone=DEFAULT").await?;
            self.target.run("BEGIN").await?;
        }
        Ok(())
    }

    async fn end(&mut self) -> Result<()> {
        let (skipped, is_local) = (self.is_rolled_back(), self.is_local());
        let group = self
            .group
            .take()
            .ok_or_else(|| unsupported("a transaction without a GTID"))?;
        if !is_local {
            position::advance(&mut self.position, group.gtid);
        }
        if skipped || !group.transactional {
            self.commit().await?;
        }
        Ok(())
    }

    async fn query(&mut self, query: &Query) -> Result<()> {
        let group = self.group.ok_or_else(|| unsupported("a statement without a GTID"))?;
        match query.class(&self.scope) {
            Class::Rollback if !self.is_rolled_back() => return self.roll_back(group).await,
            Class::Commit | Class::Rollback => return self.end().await,
            _ if self.is_local() => {}
            Class::Savepoint => {
                self.start_transaction().await?;
                self.send_rows().await?;
                self.target.run_within(LONG, &query.text).await?;
            }
            Class::Account if self.direction == Direction::ToTier => self.accounts_changed = true,
            Class::Account if query.thread == OWN_THREAD => {}
            Class::Account => account_changes::replay(self.migration, &mut self.target, &self.scope, query).await?,
            Class::Skipped => {}
            Class::Ddl if !group.transactional => self.ddl(query).await?,
            Class::Ddl | Class::Other => return Err(unsupported(STATEMENT_FORMAT)),
        }
        if group.standalone { self.end().await } else { Ok(()) }
    }

    /// A server logs a rolled-back transaction if it created a temporary table. Repeats the batch without it.
    async fn roll_back(&mut self, group: Group) -> Result<()> {
        self.rolled_back = Some(group.gtid);
        self.position = self.progress.applied.clone();
        self.group = None;
        self.in_transaction = false;
        self.rows.clear();
        self.disconnect();
        Ok(self.target.run_within(LONG, b"ROLLBACK").await?)
    }

    async fn ddl(&mut self, query: &Query) -> Result<()> {
        if self.executed_ddl > 0 {
            self.executed_ddl -= 1;
            return Ok(());
        }
        self.send_rows().await?;
        self.changes += 1;
        let (zone, collations) = (literal(&self.zone_of(query).await?), literal(&self.collations));
        if self.progress.ddl_after.is_none() {
            self.progress.ddl_after = Some(position::current(&mut self.target).await?);
            self.progress.save(&mut self.target).await?;
        }
        if !query.database.is_empty() {
            // For CREATE DATABASE, it does not exist yet.
            tolerate(ER_BAD_DB, self.target.enter(&query.database).await)?;
        }
        let thread: u64 = self.target.one("SELECT @@pseudo_thread_id").await?;
        self.target
            .run(format!("{}, time_zone={zone}, pseudo_thread_id={OWN_THREAD} /*M!110200 , character_set_collations={collations} */", query.settings))
            .await?;
        match tolerate(query.error, self.target.run_within(LONG, &query.text).await) {
            // The next attempt begins by copying the accounts, including the new definer.
            Err(error) if error.kind == ErrorKind::Server(ER_NO_SUCH_USER) && self.accounts_changed => {
                Err(Error::transient(error.message))
            }
            Err(error) => Err(error.into()),
            Ok(()) => {
                self.target.reset().await?;
                Ok(self.target.run(format!("SET pseudo_thread_id={thread}")).await?)
            }
        }
    }

    /// The target's name for the time zone of a statement.
    async fn zone_of(&mut self, query: &Query) -> Result<String> {
        let name = query.time_zone.as_deref().unwrap_or("+00:00");
        zone::translate(&mut self.origin, &mut self.target, name)
            .await?
            .ok_or_else(|| {
                Error::refused(
                    format!(
                        "a statement ran in time zone {name}, which has no equivalent on the {}",
                        self.target.label
                    ),
                    RESTART,
                )
            })
    }

    async fn send_rows(&mut self) -> Result<()> {
        if self.rows.is_empty() {
            return Ok(());
        }
        let encoded = BASE64_STANDARD.encode(std::mem::take(&mut self.rows));
        if encoded.len() < 4 * ROWS_BYTES {
            return Ok(self.target.run_within(LONG, format!("BINLOG '{encoded}'")).await?);
        }
        // Two fragments, the most that the server takes, double the size of row that fits max_allowed_packet.
        let (first, second) = encoded.split_at(encoded.len() / 2);
        self.target.run(format!("SET @first='{first}'")).await?;
        self.target.run(format!("SET @second='{second}'")).await?;
        Ok(self.target.run_within(LONG, b"BINLOG @first, @second").await?)
    }

    async fn commit(&mut self) -> Result<()> {
        if self.position == self.progress.applied {
            return Ok(());
        }
        self.send_rows().await?;
        // Row events set the session's clock, which would backdate the commit in the target's binlog.
        self.target.run("SET timestamp=DEFAULT, time_zone='+00:00'").await?;
        let progress = Progress {
            applied: self.position.clone(),
            ddl_after: None,
        };
        progress.save(&mut self.target).await?;
        if std::mem::take(&mut self.in_transaction) {
            self.target.run_within(LONG, b"COMMIT").await?;
        }
        self.progress = progress;
        self.executed_ddl = 0;
        Ok(())
    }
}

/// Counts the replayed DDL statements in a server's binlog between two of its positions.
async fn count_ddl(server: &Endpoint, after: &GtidSet, end: &GtidSet) -> Result<usize> {
    let mut position = position::on_node(after, end);
    let mut stream = Stream::open(server, &position, Scope::default()).await?;
    let mut count = 0;
    loop {
        match stream.next().await? {
            Event::Begin(_) | Event::Heartbeat if position.covers(end) => return Ok(count),
            Event::Begin(group) => position::advance(&mut position, group.gtid),
            Event::Query(query) if query.thread == OWN_THREAD && query.class(&Scope::default()) == Class::Ddl => {
                count += 1;
            }
            _ => {}
        }
    }
}

fn unsupported(what: &str) -> Error {
    Error::refused(format!("it contains {what}"), RESTART)
}
