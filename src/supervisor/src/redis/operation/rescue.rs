//! Saves backups of migrated keys to a file, because a target that dies loses those that its replica did not have yet
//! (docs/decisions/redis-slot-migration.md).
//!
//! They are not restored automatically, since a lost key cannot be distinguished from one that a client has deleted.

use std::io::{self, Write as _};
use std::path::PathBuf;

use quorate_redis::Backup;

use super::{OperationError, Session};

/// The only writable directory in a supervisor's pod.
const POD_DIR: &str = "/var/lib/quorate";

/// Keys that had only one copy when a node failed.
#[derive(Debug, Default)]
pub(super) struct AtRiskKeys {
    keys: Vec<Backup>,
    /// Deleted once the keys are accounted for, so they outlast an operation that is killed or abandoned.
    files: Vec<PathBuf>,
}

impl AtRiskKeys {
    /// Adds keys and writes them to disk immediately, since it can take a minute to learn whether they have arrived.
    pub(super) fn add(&mut self, session: &Session<'_>, keys: Vec<Backup>) {
        if !keys.is_empty()
            && let Ok((file, saved)) = save(session, "quorate-moving-", &Vec::from_iter(&keys))
        {
            session.host.warn(format!(
                "{saved} keys were being migrated; if this command is killed, `redis-cli -c` restores missing ones from {}",
                file.display()
            ));
            self.files.push(file);
        }
        self.keys.extend(keys);
    }
}

/// Saves those of these keys that the cluster is not known to have, and fails if some are known to be gone.
pub(super) async fn verify_arrival(session: &Session<'_>, at_risk: AtRiskKeys) -> Result<(), OperationError> {
    if at_risk.keys.is_empty() {
        return Ok(());
    }
    let observations = Box::pin(session.client.poll_with_retries(&session.addresses())).await;
    let existence = Box::pin(session.client.keys_exist(&at_risk.keys, &observations)).await;
    report(session, &at_risk, &existence)
}

fn report(
    session: &Session<'_>,
    AtRiskKeys { keys: at_risk, files }: &AtRiskKeys,
    existence: &[Option<bool>],
) -> Result<(), OperationError> {
    let remove_files = || files.iter().for_each(|file| drop(std::fs::remove_file(file)));
    let keys_with_state = |answer: Option<bool>| {
        let all = at_risk.iter().zip(existence);
        all.filter_map(move |(backup, exists)| (*exists == answer).then_some(backup))
    };
    let unconfirmed: Vec<&Backup> = keys_with_state(Some(false)).chain(keys_with_state(None)).collect();
    if unconfirmed.is_empty() {
        remove_files();
        return Ok(());
    }
    let what = format!("{} migrating keys are not known to have arrived", unconfirmed.len());
    let (host, port) = session
        .seeds
        .first()
        .and_then(|seed| seed.rsplit_once(':'))
        .unwrap_or(("HOST", "PORT"));
    match save(session, "quorate-keys-", &unconfirmed).inspect(|_| remove_files()) {
        Ok((path, saved)) => session.host.warn(format!(
            "warning: {what}; {saved} of them are saved with their values from just before the move. Once the cluster is whole, this restores \
             the missing ones, including any deleted since: redis-cli -c -h {host} -p {port} < {}",
            path.display()
        )),
        Err(error) => session.host.warn(format!("warning: {what}, and cannot be saved: {error}")),
    }
    let gone: Vec<String> = keys_with_state(Some(false)).map(Backup::name).collect();
    if gone.is_empty() {
        return Ok(());
    }
    // Key names may be secret, and the result of a job goes into the Raft log.
    let names = if session.supervision.is_some() {
        "see the saved file on the leading supervisor".to_owned()
    } else {
        gone.join(" ")
    };
    let what = format!(
        "the slots have moved, but {} keys that were moving when a server failed are gone: {names}",
        gone.len()
    );
    Err(OperationError::failed(
        what,
        "unless they have expired or were deleted, restore them from the file, or write them again",
    ))
}

/// Writes a file that only this user can read. Returns its path and the number of keys in it.
fn save(session: &Session<'_>, prefix: &str, backups: &[&Backup]) -> io::Result<(PathBuf, usize)> {
    let mut builder = tempfile::Builder::new();
    builder.prefix(prefix).suffix(".redis");
    let dir = session.supervision.as_ref().and_then(|it| it.key_backup_dir.clone());
    let file = builder
        .tempfile_in(dir.unwrap_or_else(std::env::temp_dir))
        .or_else(|_| builder.tempfile_in("."));
    let mut file = file.or_else(|_| builder.tempfile_in(POD_DIR))?;
    let mut saved = 0;
    // A key may have been migrated twice. The first `RESTORE` wins, so write the newest backup first.
    for command in backups.iter().rev().filter_map(|backup| backup.restore_command()) {
        writeln!(file, "{command}")?;
        saved += 1;
    }
    file.as_file().sync_all()?;
    Ok((file.keep()?.1, saved))
}
