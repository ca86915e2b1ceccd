//! Postpones the expiry of binlogs that the backup worker has not archived, as long as the disk has room.

use std::io;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::files::disk_space;
use quorate_mariadb::archive::{GtidPosition, oldest_unarchived, set_expiry};
use quorate_mariadb::{Layout, SqlError};
use quorate_model::DiskSpace;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::ServerContext;

/// The end of the archive. It is stored because the server also expires binlogs at startup.
const FILE: &str = "quorate-archived.json";
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Keeps a file until well after the next check, or through a long crash recovery.
const MARGIN: Duration = Duration::from_secs(3600);
/// Ends the extension on a tier whose backups were turned off.
const EXTENSION_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// With less free space the configured expiry applies, so that a dead repository cannot fill the disk.
const FREE_PERCENT_MIN: u64 = 25;
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Records the end of the archive.
pub(crate) fn store(layout: &Layout, archived: &GtidPosition) -> io::Result<()> {
    quorate_fs::replace(
        &layout.home().join(FILE),
        &serde_json::to_vec(archived)?,
        quorate_fs::Options::PRIVATE,
    )
}

/// The end of the archive. The error is `NotFound` on a node that is not backed up.
pub(super) fn load(layout: &Layout) -> io::Result<GtidPosition> {
    Ok(serde_json::from_slice(&std::fs::read(layout.home().join(FILE))?)?)
}

/// The binlog expiry that the server should have now. Blocks on file IO.
pub(super) fn expiry(context: &ServerContext) -> Duration {
    let configured = context.config.tuning.binlog_retention;
    let layout = &context.config.layout;
    match unarchived_age(layout).and_then(|age| Ok((age, disk_space(&layout.datadir())?))) {
        Ok((Some(age), disk)) => extend(configured, age, &disk),
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(error = %chain(&error), "cannot find the unarchived binlogs; the configured expiry applies");
            configured
        }
        _ => configured,
    }
}

fn unarchived_age(layout: &Layout) -> io::Result<Option<Duration>> {
    let modified = oldest_unarchived(&layout.binlog_index(), load(layout)?).map_err(io::Error::other)?;
    let now = UNIX_EPOCH + Duration::from_millis(Clock.unix().0);
    Ok(modified.map(|modified| now.duration_since(modified).unwrap_or_default()))
}

fn extend(configured: Duration, unarchived_age: Duration, disk: &DiskSpace) -> Duration {
    // Zero means that binlogs never expire.
    if configured.is_zero() || disk.free < disk.size / 100 * FREE_PERCENT_MIN {
        return configured;
    }
    (unarchived_age + MARGIN).clamp(configured, configured.saturating_add(EXTENSION_MAX))
}

/// Adjusts the running server. It leaves the variable alone on a node that is not backed up.
pub(super) async fn work(context: Arc<ServerContext>) {
    let configured = context.config.tuning.binlog_retention;
    let may_be_extended = context.config.layout.home().join(FILE).exists();
    let mut applied = (!may_be_extended).then_some(configured);
    loop {
        sleep(CHECK_INTERVAL).await;
        let shared = context.clone();
        let wanted = spawn_blocking(move || expiry(&shared)).await.unwrap_or(configured);
        if applied != Some(wanted) {
            match apply(&context, wanted).await {
                Ok(()) => applied = Some(wanted),
                Err(error) => tracing::warn!(error = %chain(&error), "cannot change the binlog expiry"),
            }
        }
    }
}

async fn apply(context: &ServerContext, expiry: Duration) -> Result<(), SqlError> {
    let mut session = context.connector.connect(QUERY_TIMEOUT).await?;
    set_expiry(&mut session, expiry, QUERY_TIMEOUT).await?;
    session.close(QUERY_TIMEOUT).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unarchived_binlogs_are_kept_within_the_disk_and_age_limits() {
        let days = |count: u64| Duration::from_secs(count * 24 * 3600);
        let disk = |free| DiskSpace { size: 1000, free };
        assert_eq!(extend(days(7), days(1), &disk(500)), days(7));
        assert_eq!(extend(days(7), days(9), &disk(500)), days(9) + MARGIN);
        assert_eq!(extend(days(7), days(9), &disk(249)), days(7));
        assert_eq!(extend(days(7), days(90), &disk(500)), days(37));
        assert_eq!(extend(Duration::ZERO, days(9), &disk(500)), Duration::ZERO);
    }
}
