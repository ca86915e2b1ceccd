//! Volume servers whose files are not simply synchronous by inheritance.

use std::fs::{self, File};
use std::os::unix::fs::chown;
use std::path::Path;

use anyhow::Context as _;
use quorate_api::tls::Role;
use quorate_chaos::agent::LinkedAgent;
use quorate_chaos::seaweedfs::content;
use quorate_testkit::{Disk, FaultyDisk, FileSystem, enter_mount_namespace};
use reqwest::Method;
use rustix::fs::{IFlags, ioctl_getflags};

use super::*;

/// Runs a command that cannot change the attributes of another user's files.
const AS_NO_OWNER: [&str; 3] = ["setpriv", "--bounding-set=-fowner", "--inh-caps=-fowner"];
/// The `-dir` of new Kubernetes manifests, relative to the disk's root.
const IN_SUBDIRECTORY: &str = "-dir=./quorate-volumes";

/// Restarts the only volume server under a linked agent, which `wrapper` runs.
fn under_agent(store: &mut Store, wrapper: &[&str], flags: &[&str]) -> Result<LinkedAgent> {
    store.supervise(&json!({}))?;
    let agent = LinkedAgent::new(
        store.server().dir.parent().context("no folder")?,
        Role::Seaweedfs,
        "store",
        "v1",
    )?;
    store.kill(0)?;
    let (program, link) = (
        binary()?.display().to_string(),
        Vec::from_iter(agent.arguments.iter().map(String::as_str)),
    );
    let words = [wrapper, &[&program, "storage", "serve"], &link, flags, &["--"]].concat();
    store.server_mut().wrapper = words.into_iter().map(str::to_owned).collect();
    store.start(0)?;
    Ok(agent)
}

/// Restarts the only volume server under an agent without supervisors, after `prepare` has run on its directory.
fn under_lone_agent<T>(store: &mut Store, wrapper: &[&str], prepare: impl FnOnce(&Path) -> Result<T>) -> Result<T> {
    store.kill(0)?;
    let (prepared, program) = (prepare(&store.server().dir)?, binary()?.display().to_string());
    let words = [wrapper, &[&program, "storage", "serve", "--"]].concat();
    store.server_mut().wrapper = words.into_iter().map(str::to_owned).collect();
    store.start(0)?;
    Ok(prepared)
}

fn is_synchronous(path: &Path) -> Result<bool> {
    Ok(ioctl_getflags(File::open(path)?)?.contains(IFlags::SYNC))
}

fn reports(store: &Store, code: &str) -> Result<()> {
    until(code, || {
        Ok(store.status()?.findings.iter().any(|it| it.code.as_str() == code))
    })
}

/// Scenario: The agent does not own its server's directory, as on a Kubernetes volume. New volumes become synchronous all the same.
#[test]
fn new_volumes_are_synchronous_in_a_directory_of_another_owner() -> Result<()> {
    let mut store = up(&Layout::of(&[1]))?;
    chown(&store.server().dir, Some(65534), None)?;
    let _agent = under_agent(&mut store, &AS_NO_OWNER, &[])?;
    let (volume, [_]) = store.volume::<1>("000")?;
    for extension in ["dat", "idx"] {
        until(extension, || is_synchronous(&store.server().file(volume, extension)))?;
    }
    ensure!(
        !is_synchronous(&store.server().dir)?,
        "the files inherited the attribute"
    );
    Ok(())
}

/// Scenario: A volume server's file system has no synchronous files. `doctor` reports it.
#[test]
fn a_file_system_without_synchronous_files_is_reported() -> Result<()> {
    let mut store = up(&Layout::of(&[1]))?;
    let on_overlay = r#"mkdir ../layers && mount -t tmpfs none ../layers && mkdir ../layers/l ../layers/u ../layers/w &&
        mount -t overlay -o lowerdir=../layers/l,upperdir=../layers/u,workdir=../layers/w none . && cd "$(pwd -P)" && exec "$@""#;
    let _agent = under_agent(&mut store, &["unshare", "--mount", "sh", "-c", on_overlay, "sh"], &[])?;
    reports(&store, "servers.unsynced")
}

/// Scenario: A volume server with `--fsync-interval` crashes and loses an upload. The supervisors report the object
/// automatically.
#[test]
fn objects_are_checked_after_an_unclean_start() -> Result<()> {
    let mut store = up(&Layout {
        filer: true,
        master_flags: &["-defaultReplication=000"],
        ..Layout::of(&[1])
    })?;
    let _agent = under_agent(&mut store, &[], &["--fsync-interval=1"])?;
    let (volume, [_]) = store.volume::<1>("000")?;
    let files = ["dat", "idx"].map(|extension| store.server().file(volume, extension));
    let synced = files.each_ref().map(fs::read);
    let url = format!(
        "{}/data/lost?collection=b",
        store.filer.as_ref().context("no filer")?.address
    );
    until("an upload", || {
        let (status, reply) = store.request(Method::PUT, &url, content(1, SMALL))?;
        ensure!(status.is_success(), "{}", String::from_utf8_lossy(&reply));
        Ok(true)
    })?;
    ensure!(fs::metadata(&files[1])?.len() > 0, "the upload went to another volume");
    store.kill(0)?;
    for (file, bytes) in files.iter().zip(synced) {
        fs::write(file, bytes?)?;
    }
    store.start(0)?;
    reports(&store, "objects.broken")
}

/// Scenario: A volume server starts on a new Kubernetes volume. Its files are in a subdirectory, where they are synchronous from their
/// creation, and it finds them when its manifest names the root again.
#[test]
fn a_new_kubernetes_volume_gets_a_synchronous_subdirectory() -> Result<()> {
    let mut store = up(&Layout::of(&[1]))?;
    store.server_mut().arguments.push(IN_SUBDIRECTORY.to_owned());
    under_lone_agent(&mut store, &AS_NO_OWNER, |root| {
        fs::remove_dir_all(root)?;
        fs::create_dir(root)?;
        Ok(chown(root, Some(65534), None)?)
    })?;
    let (volume, servers) = store.volume::<1>("000")?;
    store.put(volume, &FIRST, SMALL, &servers)?;
    let subdirectory = store.server().dir.join("quorate-volumes");
    ensure!(is_synchronous(&subdirectory)? && is_synchronous(&subdirectory.join(format!("b_{volume}.dat")))?);
    store.server_mut().arguments.pop();
    under_lone_agent(&mut store, &AS_NO_OWNER, |_| Ok(()))?;
    ensure!(store.has(volume, &FIRST, &servers)?);
    Ok(())
}

/// Scenario: The manifests of an existing Kubernetes site are lost and generated again, now with a subdirectory. The volume server keeps
/// its volumes, in the place where earlier releases look for them.
#[test]
fn new_manifests_hide_no_existing_volume() -> Result<()> {
    let mut store = up(&Layout::of(&[1]))?;
    let (volume, servers) = store.volume::<1>("000")?;
    store.put(volume, &FIRST, SMALL, &servers)?;
    store.server_mut().arguments.push(IN_SUBDIRECTORY.to_owned());
    under_lone_agent(&mut store, &AS_NO_OWNER, |root| Ok(chown(root, Some(65534), None)?))?;
    ensure!(store.has(volume, &FIRST, &servers)? && store.server().file(volume, "dat").exists());
    ensure!(!store.server().dir.join("quorate-volumes").exists());
    Ok(())
}

/// Scenario: A volume server runs on Btrfs, where new files do not inherit the attribute. New volumes become synchronous all the same.
#[test]
fn new_volumes_are_synchronous_on_btrfs() -> Result<()> {
    enter_mount_namespace()?;
    let mut store = up(&Layout::of(&[1]))?;
    let _disk = under_lone_agent(&mut store, &[], |dir| {
        let mut disk = Disk::create(&dir.with_file_name("disk"), FileSystem::Btrfs)?;
        disk.hold(dir).map(|()| disk)
    })?;
    let (volume, [_]) = store.volume::<1>("000")?;
    for extension in ["dat", "idx"] {
        until(extension, || is_synchronous(&store.server().file(volume, extension)))?;
    }
    Ok(())
}

/// With two flushes per object, the vacuum would exceed the master's timeout on a disk that takes 3.5 ms for one.
///
/// Scenario: A volume with 150,000 small objects is vacuumed. That takes few disk flushes, and the new files are synchronous.
#[test]
fn a_vacuum_does_not_flush_the_disk_for_each_object() -> Result<()> {
    const OBJECTS: u64 = 150_000;
    enter_mount_namespace()?;
    // The master allows three minutes for volumes of this size.
    let mut store = up(&Layout {
        master_flags: &["-volumeSizeLimitMB=100"],
        ..Layout::of(&[1])
    })?;
    let (volume, servers) = store.volume::<1>("000")?;
    store.put(volume, &[1], 64, &servers)?;
    let files = ["dat", "idx"].map(|extension| store.server().file(volume, extension));
    let disk = under_lone_agent(&mut store, &[], |dir| {
        // Repeats the one object under further ids, which its checksum does not cover.
        let (mut data, mut index) = (fs::read(&files[0])?, fs::read(&files[1])?);
        let (needle, size) = (data[8..].to_vec(), index[12..].to_vec());
        for id in (2..=OBJECTS).map(u64::to_be_bytes) {
            index.extend([&id[..], &u32::try_from(data.len() / 8)?.to_be_bytes(), &size].concat());
            data.extend([&needle[..4], &id, &needle[12..]].concat());
        }
        fs::write(&files[0], data)?;
        fs::write(&files[1], index)?;
        let mut disk = FaultyDisk::create(&dir.with_file_name("disk"))?;
        disk.hold(dir).map(|()| disk)
    })?;
    store.delete(volume, 2, &servers)?;
    let before = disk.flushes();
    store.shell(&format!("volume.vacuum -garbageThreshold 0 -volumeId {volume}"))?;
    let (flushes, entries) = (disk.flushes() - before, fs::metadata(&files[1])?.len() / 16);
    ensure!(
        entries == OBJECTS - 1 && flushes < OBJECTS / 2,
        "{entries} index entries after {flushes} flushes"
    );
    files
        .iter()
        .try_for_each(|file| until("the attribute", || is_synchronous(file)))?;
    let last = store.request(
        Method::GET,
        &format!("{}/{volume},{OBJECTS:x}00000001", store.server().address),
        Vec::new(),
    )?;
    ensure!(last.1 == content(1, 64));
    Ok(())
}
