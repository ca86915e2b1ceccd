//! Detects, repairs and quarantines files with which the server cannot or should not start.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_planner::redis::{is_expendable, is_shard_reassigned, successor_of};
use quorate_redis::{AofEnd, Client, DataDir};
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::host::error::ServeError;
use crate::host::ticks::next_tick;

/// The longest that the backup of `nodes.conf` may be out of date.
const BACK_UP_EVERY: Duration = Duration::from_millis(250);
/// The interval at which the AOF's end is recorded, and the age of the recorded position. Redis syncs its AOF once a
/// second.
const RECORD_AOF_END_EVERY: Duration = Duration::from_secs(3);
/// The timeout for checking the whole AOF.
const CHECK_MAX: Duration = Duration::from_secs(600);

/// Restores `nodes.conf` before the start. Without it the server would start as a new node, and with a partial file it
/// would exit.
pub(super) fn restore_nodes_conf(data_dir: &DataDir) {
    match data_dir.restore_nodes_conf() {
        Ok(true) => tracing::warn!("`nodes.conf` was damaged or missing, and is restored from its copy"),
        Ok(false) => {}
        Err(error) => tracing::warn!("`nodes.conf` is damaged, and cannot be restored: {error}"),
    }
}

/// Removes a partially written command from the end of the AOF. This must precede the start and any decision that
/// depends on the AOF's length.
pub(super) fn truncate_partial_write(data_dir: &DataDir) {
    match data_dir.cut_torn_tail() {
        Ok(copies) => {
            for copy in copies {
                tracing::warn!(
                    "the AOF ended in an interrupted write, which was moved to {}",
                    copy.display()
                );
            }
        }
        Err(error) => tracing::warn!("cannot check the end of the AOF: {error}"),
    }
}

/// Quarantines data that the start would delete, because the slots went to other shards or to a replica that lacked
/// some of the keys. `is_ahead` is whether the server was ahead of its replicas when it exited.
pub(super) async fn quarantine_unique_data(
    client: &Client,
    data_dir: &DataDir,
    is_ahead: bool,
) -> Result<(), ServeError> {
    let (Some(known), Some((own, others)), true) = (data_dir.nodes(), data_dir.membership(), data_dir.has_data())
    else {
        return Ok(());
    };
    let observations = client.poll(&others).await;
    let why = if is_shard_reassigned(&known, &observations) {
        "other shards serve its slots now"
    } else if is_ahead && successor_of(&own, &observations).is_some() {
        "a replica that may lack some of its writes was promoted"
    } else {
        return Ok(());
    };
    let quarantine_path = data_dir
        .quarantine_data(Clock.unix())
        .map_err(|source| ServeError::Quarantine { why, source })?;
    tracing::warn!(
        "{why}; the server starts empty, and its data is quarantined in {}",
        quarantine_path.display()
    );
    Ok(())
}

/// Keeps the backup of `nodes.conf` current while the server runs.
pub(super) async fn back_up_nodes_conf(data_dir: &DataDir) -> ! {
    let mut worked = true;
    loop {
        next_tick(BACK_UP_EVERY).await;
        let failure = blocking_io(data_dir, |data_dir| data_dir.back_up_nodes_conf().err()).await;
        if let Some(error) = failure.as_ref().filter(|_| worked) {
            tracing::warn!("cannot back up `nodes.conf`: {error}");
        }
        worked = failure.is_none();
    }
}

/// Records the AOF's end while the server runs, so that the next start can detect an AOF that is truncated or has
/// missed writes.
pub(super) async fn record_aof_end(client: &Client, data_dir: &DataDir) -> ! {
    let (mut recorded, mut previous_end) = (None, None);
    loop {
        sleep(RECORD_AOF_END_EVERY).await;
        // Read the end first: if a rewrite finishes in between, the recorded end must not demand another one. An AOF is
        // superseded if it predates the last full synchronization.
        let (end, is_superseded) =
            blocking_io(data_dir, |data_dir| (data_dir.aof_end(), data_dir.is_aof_superseded())).await;
        let is_off = async { client.peer(&data_dir.address).await?.is_aof_off().await };
        let is_not_logging = is_superseded || is_off.await.unwrap_or(false);
        let to_record = if is_not_logging {
            // The lowest end that the next rewrite can leave, so that the current AOF counts as truncated.
            end.map(AofEnd::rewritten)
        } else {
            previous_end
        };
        // If the disk is full, the previously recorded end remains and is still valid.
        if let Some(to_record) = to_record.filter(|_| to_record > recorded)
            && blocking_io(data_dir, move |data_dir| data_dir.record_aof_end(to_record).is_ok()).await
        {
            recorded = Some(to_record);
        }
        previous_end = end;
    }
}

/// Runs file I/O on a blocking thread, so that a slow disk cannot keep the agent from noticing the server's exit.
pub(super) async fn blocking_io<T: Default + Send + 'static>(
    data_dir: &DataDir,
    work: impl FnOnce(&DataDir) -> T + Send + 'static,
) -> T {
    let data_dir = data_dir.clone();
    tokio::task::spawn_blocking(move || work(&data_dir))
        .await
        .unwrap_or_default()
}

/// Quarantines the AOF after the server has exited with an error, if the AOF is damaged and a master has the data.
pub(super) async fn quarantine_aof(client: &Client, data_dir: &DataDir, program: &str) {
    let (Some(manifest), Some((own, mut addresses))) = (data_dir.aof_manifest(), data_dir.membership()) else {
        return;
    };
    // The checker is the server's own binary under another name. A wrapper cannot act as the checker, so nothing is
    // concluded.
    if !program.ends_with("redis-server") && !program.ends_with("valkey-server") {
        return;
    }
    let Some(damaged) = find_damage(data_dir, program, manifest).await else {
        return;
    };
    addresses.push(data_dir.address.clone());
    // The data is expendable if the server would fully resynchronize from a serving master.
    if !is_expendable(&own, &client.poll(&addresses).await) {
        return tracing::warn!(
            "the AOF is damaged, and no master is known to have its data. Start the shard's other nodes. If only a replica has \
             keys, promote it: `redis-cli -h HOST -p PORT cluster failover takeover`. Only if no node has any, copy the directory and run \
             `redis-check-aof --fix {}`, which drops everything after the damage",
            damaged.display()
        );
    }
    match data_dir.quarantine_aof(Clock.unix()) {
        Ok(quarantine_path) => tracing::warn!(
            "the AOF is damaged, and is quarantined as {}; the next start resynchronizes from the master",
            quarantine_path.display()
        ),
        Err(error) => tracing::warn!("the AOF is damaged, and cannot be quarantined: {error}"),
    }
}

/// The path to pass to `redis-check-aof --fix`, if the AOF is damaged.
async fn find_damage(data_dir: &DataDir, program: &str, manifest: PathBuf) -> Option<PathBuf> {
    if !damage_report(program, &manifest).await?.contains(".rdb format error") {
        return Some(manifest);
    }
    // The checker of Valkey 9 parses its own snapshots as commands, and so reports every AOF as damaged. It is correct
    // on single files.
    for file in data_dir.aof_paths().into_iter().filter(|file| file.exists()) {
        if damage_report(program, &file).await.is_some() {
            // Given a snapshot alone, `--fix` would empty it.
            return Some(if is_snapshot(&file) { manifest } else { file });
        }
    }
    None
}

fn is_snapshot(file: &Path) -> bool {
    file.extension().is_some_and(|it| it == "rdb")
}

/// The checker's output for a damaged file. An AOF that is only truncated does not count, because the server loads it.
async fn damage_report(program: &str, file: &Path) -> Option<String> {
    let name = if is_snapshot(file) {
        "redis-check-rdb"
    } else {
        "redis-check-aof"
    };
    let mut checker = Command::new(program);
    checker.arg0(name).arg(file).kill_on_drop(true);
    let ended = timeout(CHECK_MAX, checker.output()).await.ok()?.ok()?;
    let output = String::from_utf8_lossy(&ended.stdout).into_owned();
    let is_harmless = ["Expected to read", "Reached EOF", "Cannot open"]
        .iter()
        .any(|it| output.contains(it));
    (ended.status.code() == Some(1) && !is_harmless).then_some(output)
}
