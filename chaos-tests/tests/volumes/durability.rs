//! Volume servers whose files are not simply synchronous by inheritance.

use std::fs::{self, File};
use std::os::unix::fs::chown;

use anyhow::Context as _;
use quorate_api::tls::Role;
use quorate_chaos::agent::LinkedAgent;
use quorate_chaos::seaweedfs::content;
use reqwest::Method;
use rustix::fs::{IFlags, ioctl_getflags};

use super::*;

/// Restarts the only volume server under a linked agent, which `wrapper` runs.
fn under_agent(store: &mut Store, wrapper: &[&str], flags: &[&str]) -> Result<LinkedAgent> {
    store.supervise(&json!({}))?;
    let agent = LinkedAgent::new(
        store.servers[0].dir.parent().context("no folder")?,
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
    store.servers[0].wrapper = words.into_iter().map(str::to_owned).collect();
    store.start(0)?;
    Ok(agent)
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
    chown(&store.servers[0].dir, Some(65534), None)?;
    let _agent = under_agent(
        &mut store,
        &["setpriv", "--bounding-set=-fowner", "--inh-caps=-fowner"],
        &[],
    )?;
    let (volume, [_]) = store.volume::<1>("000")?;
    let is_synchronous = |path| Ok(ioctl_getflags(File::open(path)?)?.contains(IFlags::SYNC));
    for extension in ["dat", "idx"] {
        until(extension, || is_synchronous(store.servers[0].file(volume, extension)))?;
    }
    ensure!(
        !is_synchronous(store.servers[0].dir.clone())?,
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
    let files = ["dat", "idx"].map(|extension| store.servers[0].file(volume, extension));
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
