//! The machine of the leading master hangs: its kernel keeps every connection open, but nothing responds.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::lab::{Seaweedfs, Server};
use tokio::time::sleep;

use crate::load::Load;
use crate::world::{World, hang, until, whole};

/// The leading master, as reported by a master other than `without`.
pub(crate) async fn leading(servers: &Seaweedfs, without: Option<&Server>) -> Result<Server> {
    let mut others = servers
        .masters
        .iter()
        .filter(|master| without.is_none_or(|away| away.id != master.id));
    let other = others.next().context("no master")?;
    let response = reqwest::get(format!("http://{}/cluster/status", other.address)).await?;
    let response: serde_json::Value = serde_json::from_str(&response.text().await?)?;
    let leader = response["Leader"].as_str().context("no leader")?;
    let port = leader.rsplit(':').next().and_then(|ports| ports.split('.').next());
    let is_it = |master: &&Server| master.address.rsplit(':').next() == port;
    let leader = servers.masters.iter().find(is_it).context("an unknown leader")?;
    ensure!(without.is_none_or(|away| away.id != leader.id), "no new leader yet");
    Ok(leader.clone())
}

/// Regression: the volume servers registered with the next leader one by one. New objects got a single copy although
/// all servers ran, and were lost with the next disk.
///
/// Scenario: The machine of SeaweedFS's leading master hangs for a while and resumes, and buckets keep their copies.
pub(crate) fn keeps_copies(world: &World) -> Result<()> {
    let servers = world.servers()?;
    world.must(&["storage", "policy", "plain", "--copies", "2", "--minimum", "1"])?;
    world.run(async {
        let leader = leading(&servers, None).await?;
        let hanging = hang(std::slice::from_ref(&leader));
        until("another leader", async || {
            leading(&servers, Some(&leader)).await.map(|_| true)
        })
        .await?;
        until("the master that hangs to be named", async || {
            Ok(world.findings()?.iter().any(|code| code == "masters.hang"))
        })
        .await?;
        // Longer than the time that all servers get to register with a new leader.
        sleep(Duration::from_secs(20)).await;
        drop(hanging);
        until("all volume servers at the new leader", async || {
            Ok(world.volumes()?[0] == 4 && world.findings()?.is_empty())
        })
        .await
    })?;
    let done = world.must(&["events"])?;
    ensure!(!done.contains("gets 1 copies"), "copies were given up: {done}");
    world.must(&["storage", "policy", "plain", "--remove"])?;
    whole(world)
}

/// By themselves, volume servers and filers stay with that master for over a minute. Empty objects need no master, and
/// their success must not make the router give up on the other uploads.
///
/// Scenario: The machine of SeaweedFS's leading master hangs permanently while applications write and read: no request
/// fails.
pub(crate) fn uploads_go_on(world: &World) -> Result<()> {
    let (servers, client) = (world.servers()?, world.plain()?);
    world.run(async {
        let load = Load::start(&client);
        load.goes_on().await?;
        let _hanging = hang(&[leading(&servers, None).await?]);
        let empty_objects = async {
            loop {
                client.put("empty", Vec::new()).await?;
                sleep(Duration::from_millis(500)).await;
            }
        };
        tokio::select! {
            written = load.goes_on() => written?,
            failed = empty_objects => return failed,
        }
        load.end().await
    })?;
    whole(world)
}
