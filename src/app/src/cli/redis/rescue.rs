//! A receiver that dies takes along the keys that its replica did not have yet. Their copies go into a file (docs/decisions/redis-slot-migration.md).
//!
//! They are not restored unasked: a key that a client has deleted since is missing in the same way.

use std::io::{self, Write as _};

use quorate_redis::{Backup, Client};
use tempfile::NamedTempFile;

use crate::output::{Console, Problem};

/// The only folder that can be written in a supervisor's pod.
const POD_DIR: &str = "/var/lib/quorate";

/// Keys that had one copy only when a node failed.
#[derive(Debug, Default)]
pub(super) struct AtRisk {
    keys: Vec<Backup>,
    /// They outlast only a command that is killed.
    files: Vec<NamedTempFile>,
}

impl AtRisk {
    /// Writes them to disk at once: it can take a minute until it is known whether they have arrived.
    pub(super) fn add(&mut self, console: Console, keys: Vec<Backup>) {
        if let Ok((file, saved @ 1..)) = save("quorate-moving-", &Vec::from_iter(&keys)) {
            console.remark(format_args!(
                "{saved} keys were on their way; should this command be killed, `redis-cli -c` restores missing ones from {}",
                file.path().display()
            ));
            self.files.push(file);
        }
        self.keys.extend(keys);
    }
}

/// Saves those of these keys that the cluster is not known to have, and fails if some are known to be gone.
pub(super) async fn account_for(
    console: Console,
    client: &Client,
    seeds: &[String],
    AtRisk { keys: at_risk, .. }: &AtRisk,
) -> anyhow::Result<()> {
    if at_risk.is_empty() {
        return Ok(());
    }
    let found = client.exist(at_risk, &client.look_patiently(seeds).await).await;
    let those = |answer: Option<bool>| {
        let all = at_risk.iter().zip(&found);
        all.filter_map(move |(backup, exists)| (*exists == answer).then_some(backup))
    };
    let unconfirmed: Vec<&Backup> = those(Some(false)).chain(those(None)).collect();
    if unconfirmed.is_empty() {
        return Ok(());
    }
    let what = format!(
        "{} keys that were on their way are not known to have arrived",
        unconfirmed.len()
    );
    let (host, port) = seeds
        .first()
        .and_then(|seed| seed.rsplit_once(':'))
        .unwrap_or(("HOST", "PORT"));
    match save("quorate-keys-", &unconfirmed).and_then(|(file, saved)| Ok((file.keep()?.1, saved))) {
        Ok((path, saved)) => console.remark(format_args!(
            "warning: {what}; {saved} of them are saved with their values from just before the move. Once the cluster is whole, this restores \
             the missing ones, including any deleted since: redis-cli -c -h {host} -p {port} < {}",
            path.display()
        )),
        Err(error) => console.remark(format_args!("warning: {what}, and cannot be saved: {error}")),
    }
    let gone: Vec<String> = those(Some(false)).map(Backup::name).collect();
    if gone.is_empty() {
        return Ok(());
    }
    let what = format!(
        "the slots have moved, but {} keys that were moving when a server failed are gone: {}",
        gone.len(),
        gone.join(" ")
    );
    Err(Problem::new(
        what,
        "unless they have expired or were deleted, restore them from the file, if one is named above, or write them again",
    )
    .into())
}

/// Writes a file that only this user can read. Says which, and how many keys are in it.
fn save(prefix: &str, backups: &[&Backup]) -> io::Result<(NamedTempFile, usize)> {
    let mut builder = tempfile::Builder::new();
    builder.prefix(prefix).suffix(".redis");
    let file = builder.tempfile().or_else(|_| builder.tempfile_in("."));
    let mut file = file.or_else(|_| builder.tempfile_in(POD_DIR))?;
    let mut saved = 0;
    // A key may have been on its way twice, and the first `RESTORE` of it counts.
    for command in backups.iter().rev().filter_map(|backup| backup.restore_command()) {
        writeln!(file, "{command}")?;
        saved += 1;
    }
    file.as_file().sync_all()?;
    Ok((file, saved))
}
