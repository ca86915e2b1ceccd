//! A receiver that dies takes along the keys that its replica did not have yet. Their copies go into a file (decision 0065).
//!
//! They are not restored unasked: a key that a client has deleted since is missing in the same way.

use std::io::{self, Write as _};
use std::path::PathBuf;

use quorate_redis::{Backup, Client};

use crate::output::{Console, Problem};

/// The only folder that can be written in a supervisor's pod.
const POD_DIR: &str = "/var/lib/quorate";

/// Saves those of these keys that the cluster is not known to have, and fails if some are known to be gone.
pub(super) async fn account_for(
    console: Console,
    client: &Client,
    seeds: &[String],
    at_risk: &[Backup],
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
    match save(&unconfirmed) {
        Ok((path, saved)) => console.remark(format_args!(
            "warning: {what}; {saved} of them are saved with their values from just before the move. Once the cluster is whole, this restores \
             the missing ones, including any deleted since: redis-cli -c -h HOST -p PORT < {}",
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
fn save(backups: &[&Backup]) -> io::Result<(PathBuf, usize)> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("quorate-keys-").suffix(".redis");
    let file = builder.tempfile().or_else(|_| builder.tempfile_in("."));
    let mut file = file.or_else(|_| builder.tempfile_in(POD_DIR))?;
    let mut saved = 0;
    // A key may have been on its way twice, and the first `RESTORE` of it counts.
    for command in backups.iter().rev().filter_map(|backup| backup.restore_command()) {
        writeln!(file, "{command}")?;
        saved += 1;
    }
    file.as_file().sync_all()?;
    Ok((file.keep()?.1, saved))
}
