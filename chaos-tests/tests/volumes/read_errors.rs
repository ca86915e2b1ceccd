//! Disks that fail reads, after which SeaweedFS 4.18 deletes a copy, and the deletions that are intended.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::time::UNIX_EPOCH;

use anyhow::Context as _;
use quorate_chaos::seaweedfs::content;
use quorate_testkit::FaultyDisk;
use reqwest::Method;

use super::site::Site;
use super::*;

/// Larger than the kernel's units of reading, so that a bad sector affects one object.
const LARGE: usize = 1 << 20;

/// Scenario: The disks of all copies of a SeaweedFS volume fail reads for a while, and the servers drop the copies. `status` reports
/// the loss, and all objects return when the disks do.
#[test]
fn objects_return_after_all_disks_failed_reads() -> Result<()> {
    let (site, objects) = (Site::up(&[1, 2], Some(&json!({"grace_s": 5})))?, Vec::from_iter(1..=40));
    let (volume, servers) = site.bucket::<2>("data", &objects, SMALL)?;
    until("the supervisors' inventory", || {
        let listed = site.store.topology()?.volumes().len();
        Ok(site
            .store
            .status()?
            .volumes
            .is_some_and(|[all, _]| all as usize == listed))
    })?;
    let chunk = site.chunk("data", 1)?;
    site.fail_until_dropped(&servers, volume, &chunk)?;
    site.store.await_finding("volumes.lost")?;
    ensure!(operate(&site.store, "doctor")?.contains("no copy left"));
    site.disks.iter().for_each(FaultyDisk::heal);
    site.settles(volume, &servers)?;
    site.serves("data", &objects, SMALL)?;
    until("no finding", || Ok(site.volume_findings()?.is_empty()))
}

/// Scenario: After a vacuum and further uploads, the disks of all copies fail reads, and the servers restart. Without supervisors, the
/// agents restore the current files.
#[test]
fn the_files_of_the_latest_vacuum_return_after_a_restart() -> Result<()> {
    let mut site = Site::up(&[1, 2], None)?;
    let (volume, servers) = site.bucket::<2>("data", &FIRST, SMALL)?;
    let deleted = site.chunk("data", 1)?;
    site.s3(Method::DELETE, "data/1", Vec::new())?;
    until("the deletion of the chunk", || Ok(!site.reads(0, &deleted)?))?;
    until("the space of the deleted object", || {
        site.store.get_json("/vol/vacuum?garbageThreshold=0.1")?;
        let files = [site.files(0, volume)?, site.files(1, volume)?].concat();
        Ok(files
            .iter()
            .all(|it| it.metadata().is_ok_and(|it| it.size() < 3 * SMALL as u64)))
    })?;
    site.upload("data", &[4], SMALL)?;
    site.fail_until_dropped(&servers, volume, &site.chunk("data", 2)?)?;
    servers.iter().try_for_each(|nth| site.store.kill(*nth))?;
    site.disks.iter().for_each(FaultyDisk::heal);
    servers.iter().try_for_each(|nth| site.store.start(*nth))?;
    site.settles(volume, &servers)?;
    site.serves("data", &[2, 3, 4], SMALL)?;
    ensure!(!site.reads(0, &deleted)? && !site.reads(1, &deleted)?);
    Ok(())
}

/// Scenario: Each copy of a SeaweedFS volume has a bad sector in a different object. Both copies end up with all objects.
#[test]
fn bad_sectors_in_both_copies_lose_no_object() -> Result<()> {
    let (site, objects) = (Site::up(&[1, 2], Some(&json!({})))?, [1, 2, 3, 4, 5]);
    let (volume, servers) = site.bucket::<2>("data", &objects, LARGE)?;
    let chunks = objects
        .iter()
        .map(|it| site.chunk("data", *it))
        .collect::<Result<Vec<_>>>()?;
    for (server, nth) in [(0, 1), (1, 3)] {
        let file = site.store.servers[server].dir.join(format!("data_{volume}.dat"));
        site.disks[server].fail_sector(&file, (nth * LARGE + LARGE / 2) as u64)?;
        ensure!(site.reads(server, &chunks[0])?);
        // Only a read of the whole chunk makes the server delete the copy.
        site.store.run(site.store.client().check_objects(
            &site.store.topology()?,
            volume,
            &site.store.servers[server].address,
            0,
        ))?;
        ensure!(site.disks[server].failed_reads() > 0);
    }
    until("every object in both copies", || {
        for (server, chunk) in servers
            .iter()
            .flat_map(|it| chunks.iter().map(move |chunk| (*it, chunk)))
        {
            ensure!(site.reads(server, chunk)?, "server {server} cannot read {chunk}");
        }
        Ok(true)
    })?;
    site.serves("data", &objects, LARGE)
}

/// Scenario: One server deletes its copy after read errors, and misses a write and a deletion. The copy returns with both.
#[test]
fn a_restored_copy_catches_up_with_the_other() -> Result<()> {
    let site = Site::up(&[1, 2], None)?;
    let (volume, [a, b]) = site.bucket("data", &FIRST, SMALL)?;
    site.store.put(volume, &[100], SMALL, &[a, b])?;
    site.disks[a].fail_reads()?;
    let failed = site.store.servers[a].grpc_name();
    site.store
        .shell(&format!("volume.delete -node {failed} -volumeId {volume}"))?;
    site.store.put(volume, &[101], SMALL, &[b])?;
    site.store.delete(volume, 100, &[b])?;
    site.disks[a].heal();
    site.settles(volume, &[a, b])?;
    until("the missed changes", || {
        Ok(site.store.has(volume, &[101], &[a])? && !site.store.has(volume, &[100], &[a])?)
    })?;
    ensure!(site.reads(a, &site.chunk("data", 1)?)?);
    Ok(())
}

/// Scenario: Under `repair: manual`, an operator replaces the copy on a failing disk with one on another server. The old copy is never
/// mounted again, and its space is freed.
#[test]
fn a_copy_that_was_replaced_meanwhile_does_not_return() -> Result<()> {
    let site = Site::up(&[1, 2, 3], Some(&json!({"repair": "manual"})))?;
    let (volume, [a, b, c]) = site.bucket("data", &FIRST, SMALL)?;
    let chunk = site.chunk("data", 1)?;
    site.disks[a].fail_reads()?;
    let [from, to, failed] = [b, c, a].map(|nth| site.store.servers[nth].grpc_name());
    site.store.shell(&format!(
        "volume.delete -node {failed} -volumeId {volume}\nvolume.copy -source {from} -target {to} -volumeId {volume}"
    ))?;
    site.settles(volume, &[b, c])?;
    site.upload("data", &[4], SMALL)?;
    ensure!(!site.files(a, volume)?.is_empty(), "the files were not kept");
    site.disks[a].heal();
    let mut was_mounted = false;
    until("the space of the old copy", || {
        was_mounted |= site.reads(a, &chunk)?;
        Ok(site.files(a, volume)?.is_empty())
    })?;
    ensure!(!was_mounted);
    stays("no files", WATCHED, || Ok(site.files(a, volume)?.is_empty()))?;
    site.serves("data", &[1, 2, 3, 4], SMALL)
}

/// Scenario: A bucket is deleted and recreated, a volume's TTL expires, and `volume.deleteEmpty` runs. Their space is freed, nothing
/// returns, and there is no finding.
#[test]
fn intended_deletions_free_their_space_without_a_finding() -> Result<()> {
    let mut site = Site::up(&[1, 2], Some(&json!({})))?;
    let (recreated, servers) = site.bucket::<2>("data", &FIRST, SMALL)?;
    let (empty, _) = site.bucket::<2>("empty", &[], 0)?;
    let assigned = site.store.get_json("/dir/assign?collection=ttl&ttl=1m")?;
    let fid = assigned["fid"].as_str().context("no file id")?;
    let expired: u32 = fid.split(',').next().context("no volume")?.parse()?;
    let url = format!("{}/{fid}?ttl=1m", site.store.servers[0].address);
    ensure!(site.store.request(Method::PUT, &url, content(1, SMALL))?.0.is_success());
    // A server takes the time of a volume's last write from its data file.
    for nth in servers {
        site.store.kill(nth)?;
        let file = site.store.servers[nth].dir.join(format!("ttl_{expired}.dat"));
        File::open(file)?.set_modified(UNIX_EPOCH + Duration::from_secs(1))?;
        site.store.servers[nth].start()?;
        site.store.await_registration()?;
    }
    site.settles(recreated, &servers)?;
    site.store.shell("volume.deleteEmpty -quietFor=1s -force")?;
    // The volume still has its objects when it is deleted.
    site.store.shell("s3.bucket.delete -name data")?;
    until("the deletion", || Ok(site.store.holders(recreated)?.is_empty()))?;
    site.bucket::<2>("data", &[7], SMALL)?;
    let (mut findings, mut has_returned) = (Vec::new(), false);
    until("the space of the deleted volumes", || {
        findings.extend(site.volume_findings()?.into_iter().filter(|it| it == "volumes.lost"));
        has_returned |= !site.store.holders(recreated)?.is_empty();
        for (server, volume) in servers
            .iter()
            .flat_map(|it| [recreated, empty, expired].map(|id| (*it, id)))
        {
            let files = site.files(server, volume)?;
            ensure!(files.is_empty(), "{files:?}");
        }
        Ok(true)
    })?;
    ensure!(findings.is_empty() && !has_returned, "{findings:?}");
    ensure!(
        site.volume_findings()?.is_empty(),
        "{:?}",
        site.store.status()?.findings
    );
    site.serves("data", &[7], SMALL)
}

/// Scenario: The volumes of a bucket are deleted while no filer runs and the cluster is paused. The agents keep the files, and restore
/// them only after the filer has returned and the cluster is resumed.
#[test]
fn nothing_is_restored_without_a_filer_or_during_a_pause() -> Result<()> {
    let mut site = Site::up(&[1, 2], Some(&json!({})))?;
    let (volume, servers) = site.bucket::<2>("data", &FIRST, SMALL)?;
    site.store.filer.as_mut().context("no filer")?.kill();
    site.store.await_finding("filers.none")?;
    site.delete_volumes("data")?;
    let is_quarantined = |site: &Site| Ok(site.store.holders(volume)?.is_empty() && !site.files(0, volume)?.is_empty());
    until("the deletion", || is_quarantined(&site))?;
    stays("kept without a filer", 2 * WATCHED, || is_quarantined(&site))?;

    operate(&site.store, "pause --cluster store --why inspection")?;
    for server in &site.store.servers {
        let order = server.dir.join("quorate-order.json");
        until("a stored pause", || {
            Ok(fs::read_to_string(&order)?.contains("inspection"))
        })?;
    }
    site.store.filer.as_mut().context("no filer")?.start()?;
    site.store.await_finding("volumes.lost")?;
    stays("kept during the pause", WATCHED, || is_quarantined(&site))?;
    operate(&site.store, "resume --cluster store")?;
    site.settles(volume, &servers)?;
    site.serves("data", &FIRST, SMALL)
}

/// Scenario: The servers of all copies of a volume run without having loaded them, as after read errors at their start. The supervisors
/// have them loaded, but not during a pause, and not the outdated copy on a third server.
#[test]
fn the_last_holders_reload_a_lost_volume() -> Result<()> {
    let mut site = Site::up(&[1, 2, 3], None)?;
    let (volume, [a, b, c]) = site.bucket("data", &FIRST, SMALL)?;
    let [outdated, first, second] = [a, b, c].map(|nth| site.store.servers[nth].grpc_name());
    let unmount = |server: &str| format!("volume.unmount -node {server} -volumeId {volume}\n");
    let copy = format!("volume.copy -source {first} -target {second} -volumeId {volume}");
    site.store.shell(&(unmount(&outdated) + &copy))?;
    site.settles(volume, &[b, c])?;
    site.store.supervise(&json!({}))?;
    until("the filer's record", || Ok(site.store.status()?.policy_index > 0))?;
    operate(&site.store, "pause --cluster store --why inspection")?;
    site.store.shell(&(unmount(&first) + &unmount(&second)))?;
    site.store.await_finding("volumes.lost")?;
    stays("unmounted during the pause", WATCHED, || {
        Ok(site.store.holders(volume)?.is_empty())
    })?;
    operate(&site.store, "resume --cluster store")?;
    until("a copy", || Ok(!site.store.holders(volume)?.is_empty()))?;
    stays("no outdated copy", WATCHED, || {
        Ok(!site.store.holders(volume)?.contains(&a))
    })?;
    site.serves("data", &FIRST, SMALL)
}

/// Scenario: The disk of one of two volume servers fails reads for a while. Its copy returns without a restart.
#[test]
fn one_dropped_copy_returns_without_a_spare_server() -> Result<()> {
    let site = Site::up(&[1, 2], Some(&json!({"grace_s": 5})))?;
    let (volume, [a, b]) = site.bucket("data", &FIRST, SMALL)?;
    let chunk = site.chunk("data", 1)?;
    site.fail_until_dropped(&[a], volume, &chunk)?;
    site.store.await_finding("volumes.copies")?;
    site.disks[a].heal();
    site.settles(volume, &[a, b])?;
    ensure!(site.reads(a, &chunk)?);
    until("no finding", || Ok(site.volume_findings()?.is_empty()))
}
