//! What an interrupted repair leaves behind.

use std::fs;

use super::*;

/// As a server does with a copy whose caller has left: it stays in use, and ends with the process.
fn unlink(store: &Store, volume: u32, at: usize) -> Result<()> {
    let remove = |extension| fs::remove_file(store.servers[at].file(volume, extension));
    Ok(["dat", "idx", "vif"].into_iter().try_for_each(remove)?)
}

/// If it counted as a copy, every repair of its volume would fail.
///
/// Scenario: The files of a copy of a SeaweedFS volume are deleted under its server: it is replaced, unless it alone still has an object.
#[test]
fn a_copy_without_files_is_replaced() -> Result<()> {
    let (store, volume, [a, b, c]) = with_a_volume()?;
    unlink(&store, volume, a)?;
    await_output(&store, "check", "volumes.torn")?;
    store.storage("repair")?;
    store.settles(volume, &[b, c])?;
    ensure!(store.has(volume, &FIRST, &[b, c])?);

    store.put(volume, &[4], SMALL, &[b])?;
    unlink(&store, volume, b)?;
    until("the advice", || {
        let output = store.command("storage repair").output()?.stderr;
        Ok(String::from_utf8(output)?.contains("still serves 1 of its objects"))
    })?;
    ensure!(store.has(volume, &[4], &[b])?);
    Ok(())
}

/// While the mark is set, the copy cannot receive its missing objects, which stay on one server.
///
/// Scenario: A copy of a SeaweedFS volume that lacks an object still has the read-only mark of a repair that died: it is completed.
#[test]
fn the_mark_of_a_repair_that_died_is_lifted() -> Result<()> {
    let (mut store, volume, [a, b]) = with_a_volume()?;
    store.put(volume, &[4], SMALL, &[b])?;
    store.mark(volume, a)?;
    store.supervise(&json!({"grace_s": 0}))?;
    until("the object", || store.has(volume, &[4], &[a]))?;
    store.settles(volume, &[a, b])
}

/// No server is down, so waiting would only leave the volume with one copy for the whole grace period.
///
/// Scenario: A volume server dies while a SeaweedFS volume is made, and returns with its only copy: it is completed without a grace period.
#[test]
fn a_volume_that_was_half_made_is_completed() -> Result<()> {
    let mut store = up(&Layout::of(&[1, 2]))?;
    let (volume, [a, b]) = store.volume("010")?;
    store.kill(b)?;
    unlink(&store, volume, b)?;
    store.start(b)?;
    store.supervise(&json!({"grace_s": 3600}))?;
    store.settles(volume, &[a, b])
}
