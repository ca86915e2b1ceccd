//! One of three volume servers keeps answering, while its disk hangs, is slow or refuses writes.

use anyhow::Context as _;
use quorate_chaos::seaweedfs::content;
use quorate_testkit::FaultyDisk;
use reqwest::Method;

use super::site::Site;
use super::*;

/// Injects a fault under a copy of a volume, and checks the finding and the uploads. Returns the volume and the servers,
/// the faulty one first.
fn uploads_avoid(fault: impl Fn(&FaultyDisk), code: &str) -> Result<(Site, u32, [usize; 3])> {
    let site = Site::up(&[1, 2, 3], Some(&json!({"grace_s": 5})))?;
    let (volume, servers) = site.bucket::<3>("data", &FIRST, SMALL)?;
    until("the supervisors' inventory", || {
        let listed = site.store.topology()?.volumes().len();
        let counted = site.store.status()?.volumes;
        Ok(counted.is_some_and(|[all, _]| all as usize == listed))
    })?;
    let server = &site.store.servers[servers[0]];
    fault(&site.disks[servers[0]]);
    until("assignments without the bad disk", || {
        for _ in 0..20 {
            let assigned = site.store.get_json("/dir/assign?collection=data")?;
            let fid = assigned["fid"].as_str().context("no file id")?;
            let holders = site.store.holders(fid.split(',').next().unwrap_or_default().parse()?)?;
            ensure!(!holders.contains(&servers[0]), "{fid} is at {holders:?}");
        }
        Ok(true)
    })?;
    for object in 10..30 {
        site.s3(Method::PUT, &format!("data/{object}"), content(object, SMALL))?;
    }
    site.store.await_finding(code)?;
    let findings = site.store.status()?.findings;
    let named = format!("(host host-of-v{}, `{}`)", servers[0], server.dir.display());
    let names_disk = findings
        .iter()
        .any(|it| it.code.as_str() == code && it.problem.ends_with(&named));
    ensure!(names_disk, "{findings:#?}");
    Ok((site, volume, servers))
}

/// Scenario: The disk of a volume server hangs. Uploads go to the other servers, `status` names the host and the directory, and its
/// copies are replaced. The server returns to service after its disk does.
#[test]
fn uploads_avoid_a_hung_disk_until_it_recovers() -> Result<()> {
    let (site, volume, [a, b, c]) = uploads_avoid(FaultyDisk::hang, "disk.stalled")?;
    until("a replaced copy", || Ok(site.store.holders(volume)?.contains(&c)))?;
    ensure!(site.store.holders(volume)?.contains(&b));
    site.disks[a].heal();
    until("the end of the finding", || {
        let findings = site.store.status()?.findings;
        Ok(findings.iter().all(|it| it.code.as_str() != "disk.stalled"))
    })?;
    site.serves("data", &Vec::from_iter(FIRST.into_iter().chain(10..30)), SMALL)
}

/// Scenario: The disk of a volume server takes 5 s for each flush. Uploads go to the other servers.
#[test]
fn uploads_avoid_a_slow_disk() -> Result<()> {
    uploads_avoid(|disk| disk.delay_flushes(Duration::from_secs(5)), "disk.stalled").map(drop)
}

/// Scenario: The disk of a volume server fails writes, and its file system turns read-only. Uploads go to the other servers.
#[test]
fn uploads_avoid_a_read_only_disk() -> Result<()> {
    uploads_avoid(FaultyDisk::fail_writes, "disk.refuses").map(drop)
}
