//! Repairs of many objects, and the disk space of unmounted copies.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::time::UNIX_EPOCH;

use super::*;

/// Scenario: Three copies of a SeaweedFS volume differ in more objects than fit on one page of a comparison. Two copies
/// remain, with all objects.
#[test]
fn differences_of_several_pages_are_merged() -> Result<()> {
    let (mut store, volume, servers @ [a, b, c]) = with_a_volume()?;
    store.kill(a)?;
    store.storage("repair")?;
    store.settles(volume, &[b, c])?;
    store.start(a)?;
    let objects = Vec::from_iter(10..4500);
    for (object, server) in objects.iter().zip(servers.iter().cycle()) {
        store.put(volume, &[*object], 64, &[*server])?;
    }
    store.storage("repair")?;
    until("two copies", || Ok(store.holders(volume)?.len() == 2))?;
    ensure!(store.has(volume, &objects, &store.holders(volume)?)?);
    Ok(())
}

/// Scenario: A copy of a SeaweedFS volume has been unmounted for a day. Its agent keeps it while it alone has an object, and while a
/// mounted copy is corrupt. Then it deletes the files.
#[test]
fn an_unmounted_copy_is_deleted_only_once_it_is_redundant() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.put(volume, &[7], SMALL, &[a])?;
    store.kill(a)?;
    store.storage("repair")?;
    store.settles(volume, &[b, c])?;
    let metrics = format!("--metrics-listen={}", quorate_testkit::free_address()?);
    store.servers[a].wrapper = [&binary()?.display().to_string(), "storage", "serve", &metrics, "--"]
        .map(str::to_owned)
        .into();
    store.start(a)?;
    let server = &store.servers[a];
    store.shell(&format!(
        "volume.unmount -node {} -volumeId {volume}",
        server.grpc_name()
    ))?;
    store.settles(volume, &[b, c])?;
    let stays_after_a_day = || -> Result<bool> {
        let marker = server.file(volume, "quorate-unmounted");
        File::create(&marker)?.set_modified(UNIX_EPOCH)?;
        until("the agent's check", || {
            Ok(!marker.exists() || marker.metadata()?.modified()? > UNIX_EPOCH)
        })?;
        Ok(server.file(volume, "dat").exists())
    };
    ensure!(stays_after_a_day()?, "the only copy of object 7 was deleted");

    store.put(volume, &[7, 8], SMALL, &[b, c])?;
    store.delete(volume, 2, &[b, c])?;
    let path = store.servers[b].file(volume, "dat");
    let (byte, data) = (fs::read(&path)?[60], File::options().write(true).open(path)?);
    data.write_all_at(&[!byte], 60)?;
    ensure!(stays_after_a_day()?, "it was deleted beside a corrupt copy");

    data.write_all_at(&[byte], 60)?;
    ensure!(
        !stays_after_a_day()?,
        "{}",
        fs::read_to_string(server.dir.with_extension("log"))?
    );
    ensure!(store.has(volume, &[1, 3, 7, 8], &[b, c])? && !server.file(volume, "idx").exists());
    Ok(())
}
