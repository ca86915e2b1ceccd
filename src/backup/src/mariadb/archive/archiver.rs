//! Keeps one cluster's binlog archive current. All its state can be read back from the repository.

use std::collections::VecDeque;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::tls::Tls;
use quorate_mariadb::archive::{GtidPosition, Reply, Request};
use quorate_model::Moment;
use quorate_model::mariadb::ServerVersion;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use super::base::{self, Details};
use super::chain::{Chain, Span, Window, merge};
use super::connection::{Connection, Dialer, PIECE_BYTES, Topology};
use super::offsets::Reading;
use super::plan::Target;
use super::point::Point;
use super::segment::spool;
use super::store::{Head, Index, Store};
use crate::repository::{Lineage, Manifest};
use crate::{Context as _, Error, ErrorKind, Progress, Result, now};

/// Half of the promised lag of 10 s. The rest is for the upload.
const SEGMENT_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How often the nodes learn which binlogs may expire.
const RETAIN_INTERVAL: Duration = Duration::from_secs(60);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
const CATCH_UP_PAUSE: Duration = Duration::from_millis(250);
/// A target further in the future is not waited for.
const CLOCK_SKEW_MS: u64 = 5000;

/// The state of an archive, for reports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArchiveState {
    /// The restorable ranges, oldest first.
    pub windows: Vec<Window>,
    /// The newest archived point.
    pub head: Option<Point>,
    /// There is no base backup, or none since a gap or a major upgrade.
    pub needs_base: bool,
    /// Why the archive is not advancing.
    pub error: Option<String>,
}

#[derive(Debug, Default)]
struct Shared {
    state: ArchiveState,
    /// The position that the nodes must keep binlogs for.
    archived: Option<GtidPosition>,
    /// The start of the last round that left nothing to archive.
    settled: Option<Moment>,
}

/// What the archiver remembers of the repository.
#[derive(Debug, Default)]
struct Tail {
    spans: Vec<Span>,
    /// Where to continue: the last segment's end, then each later base backup in case the binlogs before it are purged.
    heads: VecDeque<Head>,
    /// Time and version of the newest base backup.
    base: Option<(Point, ServerVersion)>,
    /// The primary's version, and where it was first seen.
    primary: Option<(Point, ServerVersion)>,
}

impl Tail {
    fn is_upgraded(&self) -> bool {
        self.base
            .zip(self.primary)
            .is_some_and(|((taken, old), (seen, new))| old.series() < new.series() && taken.gtid.seq < seen.gtid.seq)
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Round {
    Settled,
    Continue,
}

/// Archives one MariaDB cluster, and takes its base backups.
#[derive(Debug)]
pub struct Archiver {
    store: Store,
    dialer: Dialer,
    shared: watch::Sender<Shared>,
    /// The repository must be listed again.
    stale: AtomicBool,
    wake: Notify,
}

impl Archiver {
    /// Does nothing until [`Archiver::run`]. `spool_dir` needs room for the largest transaction.
    pub fn new(
        lineage: Lineage,
        cluster_name: &str,
        worker_id: &str,
        tls: Arc<Tls>,
        topology: watch::Receiver<Topology>,
        spool_dir: &Path,
    ) -> Self {
        Self {
            store: Store {
                lineage,
                cluster: cluster_name.to_owned(),
                spool: spool_dir.to_owned(),
            },
            dialer: Dialer {
                worker: worker_id.to_owned(),
                tls,
                topology,
            },
            shared: watch::Sender::default(),
            stale: AtomicBool::new(true),
            wake: Notify::new(),
        }
    }

    /// Archives from the first base backup on, until it is dropped.
    pub async fn run(&self) {
        self.refresh();
        tokio::join!(Box::pin(self.archive()), Box::pin(self.retain()));
    }

    /// The state after the last round.
    pub fn state(&self) -> ArchiveState {
        self.shared.borrow().state.clone()
    }

    /// Makes the archiver list the repository again.
    pub fn refresh(&self) {
        self.stale.store(true, Ordering::SeqCst);
        self.wake.notify_one();
    }

    /// Takes a base backup, from a replica if possible.
    pub async fn backup(&self, job: Option<String>, progress: &Progress) -> Result<Manifest> {
        let manifest = progress
            .run(base::take(&self.store, &self.dialer, job, progress))
            .await?;
        self.shared.send_modify(|shared| shared.state.needs_base = false);
        self.refresh();
        self.catch_up(Target::Latest).await;
        Ok(manifest)
    }

    /// Archives now if `target` is not archived yet, and waits for that for a limited time.
    pub async fn catch_up(&self, target: Target) {
        let is_archived = || {
            self.state().head.is_some_and(|head| match target {
                Target::Latest => false,
                Target::Time(time) => time <= head.time,
                Target::Gtid(gtid) => gtid.seq <= head.gtid.seq,
            })
        };
        let mut shared = self.shared.subscribe();
        let rounds = async {
            while self.dialer.topology().archive && !is_archived() {
                let asked = Some(Clock.now());
                self.wake.notify_one();
                let advances = shared
                    .wait_for(|shared| shared.settled >= asked)
                    .await
                    .is_ok_and(|shared| shared.archived.is_some());
                // The archive's time advances only with the next heartbeat.
                let is_near = matches!(target, Target::Time(time) if time.0 <= now().0 + CLOCK_SKEW_MS);
                if !advances || !is_near || is_archived() {
                    return;
                }
                sleep(CATCH_UP_PAUSE).await;
            }
        };
        let _reported_as_lag = timeout(CATCH_UP_TIMEOUT, rounds).await;
    }

    async fn archive(&self) {
        let (mut tail, mut connection) = (Tail::default(), None);
        loop {
            let started = Clock.now();
            let round = Box::pin(self.round(&mut tail, &mut connection)).await;
            self.publish(&tail, &round, started);
            let pause = match round {
                Ok(Round::Continue) => continue,
                Ok(Round::Settled) => SEGMENT_INTERVAL.saturating_sub(Clock.now().since(started)),
                // The repository failed. Each retry lists it, and reads a whole segment from the primary.
                Err(_) if self.stale.load(Ordering::SeqCst) => SEGMENT_INTERVAL,
                Err(_) => RETRY_PAUSE,
            };
            let _woken_early = timeout(pause, self.wake.notified()).await;
        }
    }

    /// Archives at most one segment.
    async fn round(&self, tail: &mut Tail, idle: &mut Option<Connection>) -> Result<Round> {
        if self.stale.swap(false, Ordering::SeqCst) {
            let loaded = Box::pin(self.load())
                .await
                .inspect_err(|_| self.stale.store(true, Ordering::SeqCst))?;
            *tail = Tail {
                primary: tail.primary,
                ..loaded
            };
        }
        let topology = self.dialer.topology();
        let reusable = idle.take().filter(|connection| connection.epoch == topology.epoch);
        let Some(head) = tail.heads.front().filter(|_| topology.archive).cloned() else {
            return Ok(Round::Settled);
        };
        let mut connection = match reusable {
            Some(connection) => connection,
            None => self.dialer.primary().await?,
        };
        let epoch = connection.epoch;
        let (reply, file, reading) = self
            .dialer
            .during(epoch, Box::pin(self.fetch(&mut connection, &head)))
            .await?;
        let connection = idle.insert(connection);
        let (cluster, gtid) = (&self.store.cluster, head.point.gtid);
        match reply {
            Reply::Binlog { complete_at, .. } => {
                // A failed upload may have been stored, and a repository that returns may have lost files.
                let appended = self
                    .store
                    .append(&head, file, reading)
                    .await
                    .inspect_err(|_| self.stale.store(true, Ordering::SeqCst))?;
                if !appended.jumps.is_empty() && tail.heads.len() > 1 {
                    // A base backup ahead of the archive may have been discarded.
                    self.refresh();
                }
                if appended.version != tail.primary.map(|(_, version)| version) {
                    tail.primary = appended.version.map(|version| (appended.head.point, version));
                }
                tail.spans.push(Span::of_segment(appended.range));
                merge(&mut tail.spans);
                tail.heads.retain(|head| head.point.gtid.seq > appended.range.last.seq);
                tail.heads.push_front(appended.head);
                Ok(complete_at.map_or(Round::Continue, |_| Round::Settled))
            }
            Reply::Current => Ok(Round::Settled),
            Reply::Behind => Err(Error::failed(format!(
                "the primary's acknowledged binlog ends before {gtid}. See `quorate status`"
            ))),
            Reply::Discarded(jump) if jump.skips(gtid) => {
                tracing::warn!(%cluster, after = %jump.after, through = %gtid, "a failover lost archived transactions; removing them from the archive");
                self.refresh();
                self.store.record_jumps(&[jump]).await?;
                Ok(Round::Continue)
            }
            Reply::Missing => {
                tracing::warn!(%cluster, after = %gtid, "the primary lacks the next binlog; the archive resumes at the next base backup");
                tail.heads.pop_front();
                Ok(Round::Continue)
            }
            other => Err(connection.unexpected(&other)),
        }
    }

    async fn fetch(&self, connection: &mut Connection, head: &Head) -> Result<(Reply, File, Option<Reading>)> {
        let asked = now();
        let reply = connection.request(&Request::Binlog(head.position.clone())).await?;
        let (answered, mut reading) = (now(), None);
        let (file, mut writer) = spool(&self.store.spool)?;
        let failed = || format!("cannot write a temporary file in {}", self.store.spool.display());
        if let Reply::Binlog { mut bytes, complete_at } = reply {
            reading = complete_at.map(|clock| Reading { clock, asked, answered });
            while bytes > 0 {
                let piece = connection.piece(bytes.min(PIECE_BYTES as u64) as usize).await?;
                writer.write_all(&piece).await.with_context(failed)?;
                bytes -= piece.len() as u64;
            }
            writer.flush().await.with_context(failed)?;
        }
        Ok((reply, file, reading))
    }

    async fn load(&self) -> Result<Tail> {
        let Store { lineage, cluster, .. } = &self.store;
        let mut chain = Chain::load(lineage, cluster).await?;
        if !chain.discarded.is_empty() {
            for (segment, jump) in &chain.discarded {
                unless_damaged(self.store.truncate(*segment, *jump).await)?;
            }
            chain = Chain::load(lineage, cluster).await?;
        }
        let mut tail = Tail {
            spans: chain.spans,
            ..Tail::default()
        };
        let last = chain.segments.last().copied();
        if let Some(last) = last
            && let Some(index) = unless_damaged(Index::read(lineage, cluster, last).await)?
        {
            tail.heads.push_back(Head {
                point: Span::of_segment(last).end,
                position: index.after,
            });
        }
        for (point, manifest) in chain.bases {
            let Details { position, version } = manifest.details()?;
            tail.base = version.map(|version| (point, version));
            if last.is_none_or(|last| point.gtid.seq > last.last.seq) {
                tail.heads.push_back(Head { point, position });
            }
        }
        Ok(tail)
    }

    fn publish(&self, tail: &Tail, round: &Result<Round>, started: Moment) {
        let enabled = self.dialer.topology().archive;
        let newest = tail.spans.last();
        let broken = newest.filter(|_| enabled && tail.heads.is_empty());
        let error = match round {
            Err(error) => Some(error.to_string()),
            Ok(_) => broken.map(|span| {
                format!(
                    "the binlog after {} is not available. Run `quorate backup create` to resume the archive",
                    span.end
                )
            }),
        };
        let lacks_base = broken.is_some() || newest.is_none_or(|span| span.base.is_none()) || tail.is_upgraded();
        self.shared.send_modify(|shared| {
            if let Some(error) = error.as_ref().filter(|_| shared.state.error.is_none()) {
                tracing::warn!(cluster = %self.store.cluster, %error, "the binlog archive is not advancing");
            }
            shared.state = ArchiveState {
                windows: tail.spans.iter().filter_map(Span::window).collect(),
                head: newest.map(|span| span.end),
                needs_base: lacks_base && !self.stale.load(Ordering::SeqCst),
                error,
            };
            shared.archived = tail.heads.front().filter(|_| enabled).map(|head| head.position.clone());
            if *round == Ok(Round::Settled) {
                shared.settled = Some(started);
            }
        });
    }

    /// Sends the end of the archive to every node, because any of them can become the primary.
    async fn retain(&self) {
        loop {
            let archived = self.shared.borrow().archived.clone();
            let Some(request) = archived.map(Request::Retain) else {
                sleep(RETRY_PAUSE).await;
                continue;
            };
            let Topology {
                primary,
                replicas,
                others,
                ..
            } = self.dialer.topology();
            for endpoint in primary.into_iter().chain(replicas).chain(others) {
                let sent = async { self.dialer.connect(&endpoint).await?.request(&request).await };
                if let Err(error) = sent.await {
                    tracing::debug!(%error, "cannot send the archived position");
                }
            }
            sleep(RETAIN_INTERVAL).await;
        }
    }
}

/// A damaged segment must not stop the archive for good. It resumes at the next base backup.
fn unless_damaged<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::Damaged => {
            tracing::warn!(%error, "skipping a damaged binlog segment");
            Ok(None)
        }
        other => other.map(Some),
    }
}
