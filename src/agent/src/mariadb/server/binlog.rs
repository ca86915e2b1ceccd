//! Watches the error log for a server that has disabled its binlog or skipped transactions.
//!
//! A server that cannot open its next binlog file continues without one, and confirms commits that no replica receives.
//! It logs an error before the first of them. Rule: the proxy checks the log before it forwards any data of a primary,
//! which is usually just an `fstat`. Once the error appears, nothing is forwarded, the data is marked as diverged, and
//! the server is killed. Invariant: no client sees OK for such a commit (I6 in docs/protocol.md).

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use quorate_model::legacy::DataMark;
use rustix::fs::fstat;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::ServerContext;
use super::kill::Kill;
use super::start::has_data;
use quorate_api::chain;

/// The text before and after the file name in the server's error. A statement quoted in a warning has a different
/// prefix.
const BINLOG_DISABLED: [&str; 2] = ["[ERROR] Could not use ", " for logging"];
/// Logged when `sql_slave_skip_counter` takes effect. No replication position shows such a skip.
const SKIPPED: &str = "[Note] 'SQL_SLAVE_SKIP_COUNTER=";
/// The reason recorded for rebuilding such a server.
const SKIPPED_REASON: &str = "skipped transactions: an administrator set sql_slave_skip_counter";
/// Interval of the background check, which covers the times when no client traffic triggers one.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// Each read overlaps the previous one by this much, so that a line split between reads is found.
const LINE_MAX: u64 = 4096;

/// Follows the running server's error log.
#[derive(Debug, Default)]
pub(crate) struct BinlogWatch {
    log: RwLock<Option<Log>>,
    is_disabled: AtomicBool,
    has_skipped: AtomicBool,
    found: Notify,
}

#[derive(Debug)]
struct Log {
    file: File,
    /// The offset at which this boot's messages start.
    from: u64,
    /// The prefix of the binlog file names. The server uses the same message for its other logs.
    binlog: String,
    /// The file's length at the last read.
    seen: AtomicU64,
}

impl BinlogWatch {
    /// Starts following the log of a new boot at offset `from`.
    pub(super) fn follow(&self, path: &Path, from: u64, index: &Path) -> io::Result<()> {
        let log = Log {
            file: File::open(path)?,
            from,
            binlog: format!("{}.", index.file_stem().unwrap_or_default().to_string_lossy()),
            seen: AtomicU64::new(from),
        };
        *self.log.write().unwrap_or_else(PoisonError::into_inner) = Some(log);
        self.is_disabled.store(false, Ordering::Release);
        self.has_skipped.store(false, Ordering::Release);
        Ok(())
    }

    /// Whether the server still writes its binlog, according to its error log.
    pub(crate) fn is_enabled(&self) -> bool {
        if self.is_disabled.load(Ordering::Acquire) {
            return false;
        }
        let log = self.log.read().unwrap_or_else(PoisonError::into_inner);
        let Some(log) = &*log else { return true };
        let len = fstat(&log.file).map_or(0, |found| u64::try_from(found.st_size).unwrap_or_default());
        let seen = log.seen.load(Ordering::Acquire);
        if len == seen {
            return true;
        }
        // Concurrent callers may read the same range, which is harmless.
        let from = seen.saturating_sub(LINE_MAX).max(log.from);
        let read_range = log.read_range(from, len);
        let is_disabled = String::from_utf8_lossy(&read_range)
            .lines()
            .any(|line| log.is_disable_message(line));
        if is_disabled {
            self.is_disabled.store(true, Ordering::Release);
        }
        // Count only new skip messages: a term as primary may have cleared the mark for an earlier one.
        let known = usize::try_from(seen.saturating_sub(from)).unwrap_or_default();
        let mut places = read_range.windows(SKIPPED.len());
        let last = places.rposition(|place| place == SKIPPED.as_bytes());
        let has_skipped = last.is_some_and(|at| at + SKIPPED.len() > known);
        if has_skipped {
            self.has_skipped.store(true, Ordering::Release);
        }
        if is_disabled || has_skipped {
            self.found.notify_one();
        }
        log.seen.store(len, Ordering::Release);
        !is_disabled
    }
}

impl Log {
    /// Reads a range of the log. Returns no bytes if it is unreadable or was truncated.
    fn read_range(&self, from: u64, to: u64) -> Vec<u8> {
        let mut bytes = vec![0; usize::try_from(to.saturating_sub(from)).unwrap_or_default()];
        match self.file.read_exact_at(&mut bytes, from) {
            Ok(()) => bytes,
            Err(_) => Vec::new(),
        }
    }

    fn is_disable_message(&self, line: &str) -> bool {
        let [before, after] = BINLOG_DISABLED;
        let name = line.split_once(before).and_then(|(_, rest)| rest.split_once(after));
        name.is_some_and(|(name, _)| {
            name.rsplit('/')
                .next()
                .is_some_and(|name| name.starts_with(&self.binlog))
        })
    }
}

/// Kills a server that has disabled its binlog, or whose data files were deleted while it has them open. Marks the data
/// as diverged if the applier skipped transactions.
pub(super) async fn work(context: Arc<ServerContext>, kill: Kill) {
    let mut missing = 0;
    let why = loop {
        let _early = timeout(POLL_EVERY, context.binlog.found.notified()).await;
        if !context.binlog.is_enabled() {
            tracing::error!("the server disabled its binlog; killing it");
            let marked = context
                .connector
                .local_log()
                .mark_diverged(DataMark::UnloggedCommits.encode())
                .await;
            if let Err(error) = marked {
                tracing::error!(error = %chain(&error), "cannot mark the data as diverged");
            }
            break "it had given up its binlog";
        }
        if context.binlog.has_skipped.swap(false, Ordering::AcqRel) {
            tracing::error!("the applier skipped transactions: the data has diverged");
            if let Err(error) = context.connector.local_log().mark_diverged(SKIPPED_REASON).await {
                tracing::error!(error = %chain(&error), "cannot mark the data as diverged");
                context.binlog.has_skipped.store(true, Ordering::Release);
            }
        }
        let datadir = context.config.layout.datadir();
        let gone = matches!(has_data(&datadir), Ok(false));
        missing = if gone { missing + 1 } else { 0 };
        if missing >= 2 {
            tracing::error!(datadir = %datadir.display(), "the data files were deleted under the server: it is killed");
            break "its data files were deleted";
        }
    };
    kill.order(why);
    sleep(Duration::MAX).await;
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    /// As MariaDB 10.11 and 11.8 write it.
    const WORDS: &str = "2026-12-23 14:05:37 12 [ERROR] Could not use ./binlog.000003 for logging (error 13). Turning logging off for the whole \
                         duration of the MariaDB server process. To turn it on again: fix the cause, shutdown the MariaDB server and restart it.\n";

    #[test]
    fn a_server_that_gives_up_its_binlog_is_heard_at_once_and_nobody_else() {
        let folder = tempfile::TempDir::new().unwrap();
        let path = folder.path().join("error.log");
        std::fs::write(&path, WORDS).unwrap();
        let watch = BinlogWatch::default();
        assert!(watch.is_enabled(), "no server runs");
        let index = Path::new("/data/binlog.index");
        watch.follow(&path, u64::try_from(WORDS.len()).unwrap(), index).unwrap();
        let mut log = std::fs::OpenOptions::new().append(true).open(&path).unwrap();
        log.write_all(b"12 [Warning] Unsafe statement: INSERT INTO t VALUES ('Could not use x for logging')\n")
            .unwrap();
        log.write_all(WORDS.replace("binlog.000003", "slow.log").as_bytes())
            .unwrap();
        assert!(watch.is_enabled());
        let (half, rest) = WORDS.split_at(50);
        log.write_all(half.as_bytes()).unwrap();
        assert!(watch.is_enabled());
        log.write_all(rest.as_bytes()).unwrap();
        assert!(!watch.is_enabled());
        assert!(!watch.is_enabled());
        watch
            .follow(&path, std::fs::metadata(&path).unwrap().len(), index)
            .unwrap();
        assert!(watch.is_enabled(), "another server");
        assert!(!watch.has_skipped.load(Ordering::Acquire));
        log.write_all(
            b"2026-12-24 12:13:43 39 [Note] 'SQL_SLAVE_SKIP_COUNTER=3' executed at relay_log_file='./relay.000002'\n",
        )
        .unwrap();
        assert!(watch.is_enabled(), "it still writes its binlog");
        assert!(watch.has_skipped.load(Ordering::Acquire));
        watch.has_skipped.store(false, Ordering::Release);
        log.write_all(b"2026-12-24 12:13:44 40 [Note] something else\n")
            .unwrap();
        assert!(watch.is_enabled());
        assert!(!watch.has_skipped.load(Ordering::Acquire), "the same words count once");
    }
}
