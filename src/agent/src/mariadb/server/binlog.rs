//! Watches the error log for a server that has disabled its binlog or skipped transactions.
//!
//! A server that cannot open its next binlog file continues without one, and confirms commits that no replica receives.
//! It logs an error before the first of them. Rule: the proxy checks the log before it forwards any reply of a primary,
//! which is usually just an `fstat`. Once the error appears, no reply is forwarded, the data is marked as diverged, and
//! the server is killed. No reply is forwarded while the log is unreadable either, and if that lasts, it is treated like
//! the error. Invariant: no client sees OK for such a commit (I6 in docs/protocol.md).

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use quorate_model::legacy::DataMark;
use rustix::fs::fstat;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::ServerContext;
use super::kill::KillRequest;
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
/// The consecutive failed polls after which the error log counts as lost: two seconds.
const UNREADABLE_POLLS_MAX: u32 = 10;
/// The reason recorded for rebuilding such a server.
const UNREADABLE_REASON: &str = "may have commits that its binlog lacks: its error log could not be read";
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
    /// The offset at which the current server process's messages start. Its lock serialises the reads.
    from: Mutex<u64>,
    /// The prefix of the binlog file names. The server uses the same message for its other logs.
    binlog: String,
    /// The file's length at the last successful read.
    scanned_len: AtomicU64,
}

impl BinlogWatch {
    /// Starts following the log of the next server process at offset `from`. Creates the file if no server has yet.
    pub(super) fn follow(&self, path: &Path, from: u64, index: &Path) -> io::Result<()> {
        let log = Log {
            file: OpenOptions::new().read(true).append(true).create(true).open(path)?,
            from: Mutex::new(from),
            binlog: format!("{}.", index.file_stem().unwrap_or_default().to_string_lossy()),
            scanned_len: AtomicU64::new(from),
        };
        *self.log.write().unwrap_or_else(PoisonError::into_inner) = Some(log);
        self.is_disabled.store(false, Ordering::Release);
        self.has_skipped.store(false, Ordering::Release);
        Ok(())
    }

    /// Whether the server still writes its binlog, according to its error log. False while the log is unreadable.
    pub(crate) fn is_enabled(&self) -> bool {
        self.check().unwrap_or(false)
    }

    /// Reads any new messages, and returns whether the server still writes its binlog.
    fn check(&self) -> io::Result<bool> {
        let is_enabled = || !self.is_disabled.load(Ordering::Acquire);
        let log = self.log.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(log) = &*log
            && is_enabled()
            && log.length()? != log.scanned_len.load(Ordering::Acquire)
        {
            self.read_new_messages(log)?;
        }
        // Load the flag after `scanned_len`, which a concurrent caller advances only once it has set the flag.
        Ok(is_enabled())
    }

    /// Scans the log up to its end. After an error, the next call reads the same range again.
    fn read_new_messages(&self, log: &Log) -> io::Result<()> {
        let mut boot_from = log.from.lock().unwrap_or_else(PoisonError::into_inner);
        let len = log.length()?;
        if len < log.scanned_len.load(Ordering::Acquire) {
            // The file was truncated, as by logrotate's `copytruncate`, so all of it is new.
            *boot_from = 0;
            log.scanned_len.store(0, Ordering::Release);
        }
        let scanned_len = log.scanned_len.load(Ordering::Acquire);
        let from = scanned_len.saturating_sub(LINE_MAX).max(*boot_from);
        let bytes = log.read_range(from, len)?;
        let is_disabled = String::from_utf8_lossy(&bytes)
            .lines()
            .any(|line| log.is_disable_message(line));
        if is_disabled {
            self.is_disabled.store(true, Ordering::Release);
        }
        // Count only new skip messages: a term as primary may have cleared the divergence mark for an earlier one.
        let known = usize::try_from(scanned_len.saturating_sub(from)).unwrap_or_default();
        let mut windows = bytes.windows(SKIPPED.len());
        let last = windows.rposition(|window| window == SKIPPED.as_bytes());
        let has_skipped = last.is_some_and(|at| at + SKIPPED.len() > known);
        if has_skipped {
            self.has_skipped.store(true, Ordering::Release);
        }
        if is_disabled || has_skipped {
            self.found.notify_one();
        }
        log.scanned_len.store(len, Ordering::Release);
        Ok(())
    }
}

impl Log {
    fn length(&self) -> io::Result<u64> {
        u64::try_from(fstat(&self.file)?.st_size).map_err(io::Error::other)
    }

    fn read_range(&self, from: u64, to: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(to.saturating_sub(from)).map_err(io::Error::other)?];
        self.file.read_exact_at(&mut bytes, from)?;
        Ok(bytes)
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

/// Kills a server that has disabled its binlog, whose error log stays unreadable, or whose data files were deleted while
/// it has them open. Marks the data as diverged if the applier skipped transactions.
pub(super) async fn work(context: Arc<ServerContext>, kill: KillRequest) {
    let (mut missing, mut unreadable) = (0, 0);
    let why = loop {
        let _early = timeout(POLL_EVERY, context.binlog.found.notified()).await;
        match context.binlog.check() {
            Ok(true) => unreadable = 0,
            Ok(false) => {
                tracing::error!("the server disabled its binlog; killing it");
                mark_diverged(&context, DataMark::UnloggedCommits.encode()).await;
                break "it had given up its binlog";
            }
            Err(_) if unreadable < UNREADABLE_POLLS_MAX => unreadable += 1,
            Err(error) => {
                tracing::error!(%error, "cannot read the server's error log; killing the server");
                mark_diverged(&context, UNREADABLE_REASON).await;
                break "its error log could not be read";
            }
        }
        if context.binlog.has_skipped.swap(false, Ordering::AcqRel) {
            tracing::error!("the applier skipped transactions: the data has diverged");
            if !mark_diverged(&context, SKIPPED_REASON).await {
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
    kill.request(why);
    sleep(Duration::MAX).await;
}

/// Returns whether the data is now marked.
async fn mark_diverged(context: &ServerContext, why: &str) -> bool {
    let marked = context.connector.local_log().mark_diverged(why).await;
    if let Err(error) = &marked {
        tracing::error!(error = %chain(error), "cannot mark the data as diverged");
    }
    marked.is_ok()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    /// As MariaDB 10.11 and 11.8 write it.
    const WORDS: &str = "2026-12-23 14:05:37 12 [ERROR] Could not use ./binlog.000003 for logging (error 13). Turning logging off for the whole \
                         duration of the MariaDB server process. To turn it on again: fix the cause, shutdown the MariaDB server and restart it.\n";

    /// Follows a log that has `content` from an earlier boot.
    fn following(content: &str) -> (BinlogWatch, tempfile::NamedTempFile) {
        let (watch, log) = (BinlogWatch::default(), tempfile::NamedTempFile::new().unwrap());
        std::fs::write(log.path(), content).unwrap();
        let from = u64::try_from(content.len()).unwrap();
        watch.follow(log.path(), from, Path::new("/data/binlog.index")).unwrap();
        (watch, log)
    }

    #[test]
    fn a_failed_read_forwards_nothing_and_skips_no_message() {
        let (watch, mut log) = following("");
        let use_file = |file| watch.log.write().unwrap().as_mut().unwrap().file = file;
        for (line, is_enabled) in [("[Note] harmless\n", true), (WORDS, false)] {
            log.write_all(line.as_bytes()).unwrap();
            use_file(OpenOptions::new().write(true).open(log.path()).unwrap());
            assert!(!watch.is_enabled(), "{line}");
            use_file(File::open(log.path()).unwrap());
            assert_eq!(watch.check().unwrap(), is_enabled, "{line}");
        }
    }

    #[test]
    fn a_truncated_log_is_read_from_its_start() {
        let (watch, log) = following(&WORDS.repeat(3));
        std::fs::write(log.path(), "").unwrap();
        assert!(watch.is_enabled());
        std::fs::write(log.path(), WORDS).unwrap();
        assert!(!watch.is_enabled());
    }

    #[test]
    fn a_disabled_binlog_is_detected_at_once_and_only_for_the_current_server() {
        let folder = tempfile::TempDir::new().unwrap();
        let path = folder.path().join("error.log");
        std::fs::write(&path, WORDS).unwrap();
        let watch = BinlogWatch::default();
        assert!(watch.is_enabled(), "no server runs");
        let index = Path::new("/data/binlog.index");
        watch.follow(&path, u64::try_from(WORDS.len()).unwrap(), index).unwrap();
        let mut log = OpenOptions::new().append(true).open(&path).unwrap();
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
        assert!(
            !watch.has_skipped.load(Ordering::Acquire),
            "the same message counts once"
        );
    }
}
