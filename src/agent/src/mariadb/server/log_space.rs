//! Limits the disk space of the binlogs and the error log.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use quorate_api::chain;
use quorate_api::files::disk_space;
use quorate_mariadb::Layout;
use quorate_mariadb::archive::{first_unarchived, purge_before};
use quorate_mariadb::parse::index::log_files;
use quorate_model::DiskSpace;
use quorate_model::mariadb::space_for_binlogs;
use rustix::fs::{FallocateFlags, fallocate};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::start::ERROR_LOG_MAX;
use super::{ServerContext, retention};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// With less free space, a gap in the backup worker's binlog archive is better than a full disk.
const FREE_PERCENT_MIN: u64 = 10;
/// The share of the disk that the binlogs keep even then. A failover needs the latest ones.
const KEPT_PERCENT_MIN: u64 = 5;
/// Limited because the server holds its binlog index lock while it deletes files.
const FILES_PER_PURGE: usize = 32;
const QUERY_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn work(context: Arc<ServerContext>) {
    let mut has_failed = false;
    loop {
        sleep(CHECK_INTERVAL).await;
        let log = context.config.layout.error_log();
        let _not_on_every_file_system = spawn_blocking(move || trim_error_log(&log)).await;
        let error = purge(&context).await.err();
        if let Some(error) = error.as_ref().filter(|_| !has_failed) {
            tracing::warn!(error = %chain(error), "cannot limit the size of the binlogs");
        }
        has_failed = error.is_some();
    }
}

/// Frees the old part in place. The agent follows this file by its length, and must miss no line.
fn trim_error_log(path: &Path) -> io::Result<()> {
    let old = path.metadata()?.len().saturating_sub(ERROR_LOG_MAX);
    if old > 0 {
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        fallocate(fs::File::options().write(true).open(path)?, flags, 0, old)?;
    }
    Ok(())
}

async fn purge(context: &ServerContext) -> io::Result<()> {
    // The operator has turned the expiry off.
    if context.config.tuning.binlog_retention.is_zero() {
        return Ok(());
    }
    let layout = context.config.layout.clone();
    let Some(file) = spawn_blocking(move || first_kept(&layout)).await?? else {
        return Ok(());
    };
    let mut session = context
        .connector
        .connect(QUERY_TIMEOUT)
        .await
        .map_err(io::Error::other)?;
    tracing::info!(before = %file.display(), "purging binlogs that exceed their share of the disk");
    let purged = purge_before(&mut session, &file, QUERY_TIMEOUT).await;
    session.close(QUERY_TIMEOUT).await;
    purged.map_err(io::Error::other)
}

/// The oldest binlog file to keep, or `None` if no file is to be purged.
fn first_kept(layout: &Layout) -> io::Result<Option<PathBuf>> {
    let files = log_files(&layout.binlog_index()).map_err(io::Error::other)?;
    let sizes = Vec::from_iter(files.iter().map(|file| file.metadata().map_or(0, |it| it.len())));
    let disk = disk_space(&layout.datadir())?;
    if files_to_purge(&sizes, None, disk) == 0 {
        return Ok(None);
    }
    let unarchived = match retention::load(layout) {
        Ok(archived) => first_unarchived(&files, archived).unwrap_or(Some(0)),
        Err(error) => (error.kind() != io::ErrorKind::NotFound).then_some(0),
    };
    let count = files_to_purge(&sizes, unarchived, disk).min(FILES_PER_PURGE);
    Ok(files.into_iter().nth(count).filter(|_| count > 0))
}

/// How many of the oldest files to purge. The archive needs those from `unarchived` on.
fn files_to_purge(sizes: &[u64], unarchived: Option<usize>, disk: DiskSpace) -> usize {
    let (mut total, mut free) = (sizes.iter().sum::<u64>(), disk.free);
    let should_purge = |(index, size): &(usize, &u64)| {
        let is_surplus = total > space_for_binlogs(disk.size) && unarchived.is_none_or(|first| *index < first);
        let is_urgent = free < disk.size / 100 * FREE_PERCENT_MIN;
        (total, free) = (total - **size, free + **size);
        (is_surplus || is_urgent) && total > disk.size / 100 * KEPT_PERCENT_MIN
    };
    sizes.iter().enumerate().take_while(should_purge).count()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn unarchived_binlogs_go_only_when_the_disk_is_nearly_full() {
        let disk = |free| DiskSpace { size: 1000, free };
        assert_eq!(files_to_purge(&[10; 20], None, disk(500)), 0);
        assert_eq!(files_to_purge(&[10; 30], None, disk(500)), 10);
        assert_eq!(files_to_purge(&[10; 30], Some(3), disk(500)), 3);
        assert_eq!(files_to_purge(&[10; 30], Some(3), disk(50)), 5);
        assert_eq!(files_to_purge(&[10; 8], None, disk(0)), 2);
        assert_eq!(files_to_purge(&[900, 1], None, disk(0)), 0);
    }

    #[test]
    fn the_error_log_keeps_its_length_and_its_end() {
        let log = tempfile::NamedTempFile::new().unwrap();
        log.as_file().write_all_at(b"oldnew", 0).unwrap();
        log.as_file().set_len(ERROR_LOG_MAX + 3).unwrap();
        trim_error_log(log.path()).unwrap();
        let content = fs::read(&log).unwrap();
        assert_eq!(
            (&content[..6], content.len() as u64),
            (&b"\0\0\0new"[..], ERROR_LOG_MAX + 3)
        );
    }
}
