//! The reply barrier: delays a reply until the ack set has every commit that the reply can report.
//!
//! If a semi-sync wait is interrupted, MariaDB commits the whole commit group and returns OK to all of its sessions. So
//! the agent compares the end of the binlog and the server's commit position with the acknowledgements that it has
//! relayed. Invariant: a client sees OK only for a write that another node has (I6 in docs/protocol.md). See
//! docs/decisions/mariadb-fencing.md.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_mariadb::active_binlog::{ActiveBinlog, Position, committed};
use quorate_mariadb::{Connector, Layout, Session, SqlError};
use quorate_model::Moment;
use quorate_model::mariadb::Gtid;
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

/// Timeout for reading the commit position. An acknowledgement releases replies without it.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay after a failed query, and between polls for a reply that is still waiting.
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// How long a known end of the binlog serves as the start of commands. An earlier start is safe, but a read would wait
/// for a commit that was cancelled since, for as long as the replicas are down.
const KNOWN_END_VALID_FOR: Duration = Duration::from_millis(2);

/// Tracks the acknowledged part of a primary's binlog, and delays replies to clients until it includes their commits.
#[derive(Debug)]
pub(crate) struct ReplyBarrier {
    binlog: Arc<ActiveBinlog>,
    /// The last known end of the binlog, and until when it is used.
    known_end: Mutex<Option<(Position, Moment)>>,
    progress: watch::Sender<Progress>,
    /// Number of the last poll of the commit position that has started.
    polls: AtomicU64,
    poll_wanted: Notify,
}

#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    /// False on a replica, and on a primary that the supervisors allow to commit unprotected.
    enforced: bool,
    /// The ack set has every transaction before this position.
    acked: Position,
    /// Number and result of the last successful poll.
    poll: u64,
    committed: Position,
}

impl ReplyBarrier {
    pub(super) fn new(layout: &Layout) -> Self {
        Self {
            binlog: Arc::new(ActiveBinlog::new(layout)),
            known_end: Mutex::default(),
            progress: watch::Sender::default(),
            polls: AtomicU64::new(0),
            poll_wanted: Notify::new(),
        }
    }

    /// Forgets the previous server process, whose binlog may have been truncated or replaced.
    pub(crate) fn reset(&self) {
        self.binlog.close();
        self.progress.send_replace(Progress::default());
    }

    /// Sets whether replies wait for the ack set.
    pub(crate) fn enforce(&self, enforced: bool) {
        self.progress.send_modify(|progress| progress.enforced = enforced);
    }

    /// Records that the ack set has every transaction before `position`.
    pub(crate) fn acknowledge(&self, position: Position) {
        self.progress.send_if_modified(|progress| {
            let advanced = position > progress.acked;
            progress.acked = progress.acked.max(position);
            advanced
        });
    }

    /// The end of the part of a primary's binlog that a failover keeps. Without an ack set, that is all of it.
    pub(crate) fn durable_end(&self) -> Position {
        // Read first: protection may be restored in between, and later commits then need an acknowledgement.
        let end = self.binlog.end().unwrap_or(Position::START);
        let Progress { enforced, acked, .. } = *self.progress.borrow();
        if enforced { acked } else { end }
    }

    /// A position before every commit of a command that is sent now.
    pub(crate) fn start_position(&self, now: Moment) -> Position {
        if !self.progress.borrow().enforced {
            return Position::START;
        }
        let known = *self.known_end.lock().unwrap_or_else(PoisonError::into_inner);
        let known = known.filter(|(_, until)| now < *until).map(|(end, _)| end);
        known.or_else(|| self.read_end(now)).unwrap_or(Position::START)
    }

    /// Reads the end of the binlog from the file system, and keeps it for the commands that follow.
    fn read_end(&self, now: Moment) -> Option<Position> {
        let end = self.binlog.end();
        *self.known_end.lock().unwrap_or_else(PoisonError::into_inner) =
            end.map(|end| (end, now.after(KNOWN_END_VALID_FOR)));
        end
    }

    /// Waits until the ack set has every transaction after `since` that is committed by now, or has `last_gtid`, the last commit
    /// of the session. Like the semi-sync wait, it has no timeout: the end of the connection or of the epoch cancels it.
    pub(crate) async fn wait(&self, since: Position, last_gtid: Option<Gtid>) {
        let Progress { enforced, acked, .. } = *self.progress.borrow();
        if !enforced {
            return;
        }
        let mut until = self.read_end(Clock.now()).unwrap_or(Position::MAX);
        if until <= since.max(acked) || last_gtid.is_some_and(|gtid| self.binlog.precedes(gtid, acked)) {
            return;
        }
        // Usually the rest of the binlog belongs to commits that are still waiting. Only a poll that starts now can prove that.
        let started = self.polls.load(Ordering::SeqCst);
        let mut progress = self.progress.subscribe();
        let mut released = |progress: &Progress| {
            if progress.poll > started {
                until = until.min(progress.committed);
            }
            !progress.enforced || until <= since.max(progress.acked)
        };
        loop {
            self.poll_wanted.notify_one();
            if timeout(RETRY_AFTER, progress.wait_for(&mut released)).await.is_ok() {
                return;
            }
        }
    }

    /// Polls the commit position on demand. All replies that are waiting share one query.
    pub(crate) async fn run(&self, connector: &Connector) {
        let mut session = None;
        loop {
            self.poll_wanted.notified().await;
            let polled = self.poll(connector, &mut session).await;
            let Progress { acked, committed, .. } = *self.progress.borrow();
            if polled.is_err() || committed > acked {
                // Replicas do not acknowledge rotations and checkpoints.
                let binlog = self.binlog.clone();
                if let Ok(position) = spawn_blocking(move || binlog.next_transaction(acked)).await {
                    self.acknowledge(position);
                }
            }
            if let Err(error) = polled {
                tracing::debug!(%error, "cannot read the commit position; replies wait for the next acknowledgement");
                sleep(RETRY_AFTER).await;
            }
        }
    }

    async fn poll(&self, connector: &Connector, idle: &mut Option<Session>) -> Result<(), SqlError> {
        let mut session = match idle.take() {
            Some(session) => session,
            None => connector.connect(QUERY_TIMEOUT).await?,
        };
        let poll = self.polls.fetch_add(1, Ordering::SeqCst) + 1;
        let position = committed(&mut session, QUERY_TIMEOUT).await?;
        *idle = Some(session);
        self.progress
            .send_modify(|progress| (progress.poll, progress.committed) = (poll, position));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An enforced barrier, and a function that sets the length of its only binlog file.
    fn barrier(home: &std::path::Path) -> (ReplyBarrier, impl Fn(u64)) {
        let layout = Layout::below(home);
        let (index, path) = (layout.binlog_index(), layout.binlog_index().with_extension("000001"));
        std::fs::create_dir_all(index.parent().unwrap()).unwrap();
        std::fs::write(index, format!("{}\n", path.display())).unwrap();
        let file = std::fs::File::create(path).unwrap();
        let barrier = ReplyBarrier::new(&layout);
        barrier.enforce(true);
        (barrier, move |len| file.set_len(len).unwrap())
    }

    const fn at(offset: u64) -> Position {
        Position { file: 1, offset }
    }

    #[test]
    fn a_command_starts_at_the_known_end_only_while_that_is_recent() {
        let home = tempfile::tempdir().unwrap();
        let ((barrier, grow_to), now) = (barrier(home.path()), Clock.now());
        grow_to(100);
        assert_eq!(barrier.start_position(now), at(100));
        grow_to(200);
        assert_eq!(barrier.start_position(now.after(KNOWN_END_VALID_FOR / 2)), at(100));
        assert_eq!(barrier.start_position(now.after(KNOWN_END_VALID_FOR)), at(200));
    }

    #[tokio::test]
    async fn a_reply_waits_for_a_commit_after_the_known_end() {
        let home = tempfile::tempdir().unwrap();
        let (barrier, grow_to) = barrier(home.path());
        grow_to(100);
        barrier.acknowledge(at(100));
        let since = barrier.start_position(Clock.now());
        grow_to(200);
        let mut reply = std::pin::pin!(barrier.wait(since, None));
        assert!(futures_util::FutureExt::now_or_never(&mut reply).is_none());
        barrier.acknowledge(at(200));
        reply.await;
    }
}
