//! Faults of the lab's SeaweedFS. A disk is lost only while every volume has all its copies.

use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::clock::Clock;
use quorate_api::rest::SeaweedfsStatus;

use super::api::{Api, within};
use super::process::{ServerFault, all_run};
use crate::lab::Seaweedfs;
use quorate_testkit::Rng;

/// For the masters and supervisors to learn what a restarted server has.
const HEARTBEAT_MS: u64 = 3_000;

fn status(api: &Api) -> Result<SeaweedfsStatus> {
    api.status()?.seaweedfs.pop().context("no SeaweedFS in the status")
}

/// Fails unless all servers listen, and the supervisors see all volume servers.
pub(super) fn running_servers(api: &Api) -> Result<Seaweedfs> {
    let store = api.lab.info()?.seaweedfs.context("the lab has no SeaweedFS")?;
    for servers in [&store.masters, &store.volumes, &store.filers, &store.gateways] {
        all_run(servers)?;
        for server in servers {
            TcpStream::connect(&server.address).with_context(|| format!("connecting to {}", server.id))?;
        }
    }
    let seen = status(api)?.volume_servers;
    ensure!(
        seen.iter().filter(|it| it.is_responsive).count() == store.volumes.len(),
        "volume servers: {seen:?}"
    );
    Ok(store)
}

fn await_all_copies(api: &Api, heal: Duration) -> Result<()> {
    let fresh = Clock.unix().0 + HEARTBEAT_MS;
    within(heal, || {
        let status = status(api)?;
        let is_current = status.at_unix_ms >= fresh && status.volumes.is_some();
        ensure!(is_current, "the supervisors have no current list of volumes");
        let is_about_copies = |code: &str| code.starts_with("volumes.") || code == "masters.new";
        let is_whole = !status.findings.iter().any(|it| is_about_copies(&it.code.to_string()));
        ensure!(is_whole && status.running.is_empty(), "{:?}", status.findings);
        Ok(())
    })
}

/// Injects one fault, which it announces first, and waits until the cluster has recovered.
pub(super) fn disturb(api: &Api, rng: &mut Rng, heal: Duration, announce: &mut dyn FnMut(String)) -> Result<()> {
    let role = rng.below(8);
    let fault = match ServerFault::draw(rng) {
        ServerFault::DiskLoss if role < 3 => ServerFault::PowerCut,
        fault => fault,
    };
    if fault == ServerFault::DiskLoss {
        await_all_copies(api, heal)?;
    }
    let store = within(heal, || running_servers(api))?;
    let (role, mut servers) = match role {
        0 => ("master", store.masters),
        1 => ("filer", store.filers),
        2 => ("gateway", store.gateways),
        _ => ("volume server", store.volumes),
    };
    let server = servers.swap_remove(rng.index(servers.len()));
    announce(format!("{role} {}: {fault}", server.id));
    fault.inject(&api.lab, &server)?;
    within(heal, || running_servers(api))?;
    if fault == ServerFault::DiskLoss {
        await_all_copies(api, heal)?;
    }
    Ok(())
}
