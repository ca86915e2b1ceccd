//! Servers die while clients write and read.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quorate_chaos::lab::{Seaweedfs, Server};
use quorate_model::seaweedfs::Topology;
use reqwest::Method;
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use crate::Case;
use crate::cases::Alone;
use crate::load::Load;
use crate::masters;
use crate::world::{World, hang, hang_agent, signal, until, whole};

pub(crate) const CASES: &[Case] = &[
    ("a_volume_server_is_killed", |world| {
        under_load(world, |all| kill(&all.volumes[0]))
    }),
    ("a_volume_server_freezes", |world| {
        under_load(world, |all| signal(&all.volumes[1], Signal::STOP))
    }),
    ("a_planned_restart_of_a_volume_server_loses_nothing", planned_restart),
    ("a_new_raft_leader_handles_a_killed_volume_server", leader_change),
    (
        "a_killed_server_is_silent_on_a_connection_from_before",
        killed_is_silent,
    ),
    ("a_gateway_is_killed_while_an_object_is_read", gateway_lost),
    ("a_filer_is_killed", |world| {
        under_load(world, |all| kill(&all.filers[0]))
    }),
    ("a_machine_with_a_volume_server_hangs", machine_hangs),
    ("gateways_or_filers_hang_and_it_is_told", doors_hang),
    ("a_bucket_goes_on_with_fewer_copies", fewer_copies),
    (
        "the_leading_master_hangs_and_no_copies_are_given_up",
        masters::keeps_copies,
    ),
    ("the_leading_master_hangs_and_no_upload_fails", masters::uploads_go_on),
    ("a_volume_server_is_lost_and_comes_back", lost_and_back),
    ("an_upload_that_was_given_up_comes_late", late),
    ("a_server_is_back_with_old_copies_when_another_is_lost", old_copies),
];

pub(crate) const ALONE: &[Alone] = &[("an_object_is_read_after_all_its_copies_have_moved", moved)];

/// A client's timeout.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(3);

fn kill(server: &Server) -> Result<()> {
    signal(server, Signal::KILL)
}

/// Scenario: A SeaweedFS volume server or filer is killed, or a volume server freezes, while applications write and read.
fn under_load(world: &World, fault: impl Fn(&Seaweedfs) -> Result<()>) -> Result<()> {
    let servers = world.servers()?;
    world.run(async {
        let load = Load::start(&world.plain()?);
        load.goes_on().await?;
        fault(&servers)?;
        load.goes_on().await?;
        load.end().await
    })?;
    whole(world)
}

/// Scenario: A SeaweedFS volume server is restarted gracefully while applications write and read: no request fails.
fn planned_restart(world: &World) -> Result<()> {
    under_load(world, |all| {
        world.must(&["lab", "restart", &all.volumes[2].id]).map(drop)
    })
}

/// Scenario: The leading supervisor crashes under load, and then a SeaweedFS volume server: no request fails, and no object is lost.
fn leader_change(world: &World) -> Result<()> {
    under_load(world, |all| {
        world.replace_leader()?;
        kill(&all.volumes[3])
    })
}

/// A broken connection is no answer. Otherwise a dead server counts as running after an election of the masters, which
/// delays its repair by a minute.
///
/// Scenario: A SeaweedFS volume server dies while the supervisors have a connection to it.
fn killed_is_silent(world: &World) -> Result<()> {
    let servers = world.servers()?;
    let lost = &servers.volumes[3];
    let client = world.admin()?;
    world.run(async {
        let mut topology = Topology::default();
        until("an answer of each", async || {
            topology = client.poll_topology().await?;
            Ok(topology.servers.len() == servers.volumes.len()
                && client.unresponsive_servers(&topology).await.is_empty())
        })
        .await?;
        let _agent = hang_agent(lost)?;
        kill(lost)?;
        until("its end", async || {
            Ok(reqwest::get(format!("http://{}", lost.address)).await.is_err())
        })
        .await?;
        for _ in 0..3 {
            let silent = client.unresponsive_servers(&topology).await;
            ensure!(
                silent.contains(&lost.address),
                "{lost:?} is dead, and counts as running"
            );
        }
        Ok(())
    })?;
    whole(world)
}

/// Scenario: The S3 gateway that sends a large object dies in the middle.
fn gateway_lost(world: &World) -> Result<()> {
    let client = world.plain()?;
    world.run(async {
        let content: Vec<u8> = (0..60_000_000_u32).map(|nth| (nth % 251) as u8).collect();
        client.put("large", content.clone()).await?;
        let mut answer = client.send(Method::GET, "large").await?;
        let mut found = Vec::new();
        let mut left = world.servers()?.gateways;
        while let Some(piece) = answer.chunk().await? {
            found.extend_from_slice(&piece);
            // First one, then the other: whichever it comes from.
            if found.len() > 10_000_000 && left.len() == 2 || found.len() > 35_000_000 && left.len() == 1 {
                let gateway = left.remove(0);
                kill(&gateway)?;
                until("its end", async || {
                    Ok(reqwest::get(format!("http://{}", gateway.address)).await.is_err())
                })
                .await?;
                until("its return", async || {
                    Ok(reqwest::get(format!("http://{}", gateway.address)).await.is_ok())
                })
                .await?;
            }
        }
        ensure!(
            found == content,
            "{} of {} bytes, or others",
            found.len(),
            content.len()
        );
        Ok(())
    })?;
    whole(world)
}

/// Without the router the old content comes back: gateways execute what their client gave up.
///
/// Scenario: A client gives up an upload that hangs, and writes something newer; then the frozen servers go on.
fn late(world: &World) -> Result<()> {
    const KEYS: usize = 20;
    let client = world.plain()?;
    world.run(async {
        let servers = world.servers()?;
        let hanging = hang(&servers.volumes[..1]);
        let mut newer = Vec::new();
        for nth in 0..KEYS {
            let key = format!("late/{nth}");
            let old = client.upload(&key, vec![b'o'; 9_000]).send();
            // Given up or answered: the next content counts either way.
            let _ = timeout(CLIENT_TIMEOUT / 10, old).await;
            let written = timeout(CLIENT_TIMEOUT, client.put(&key, vec![b'n'; 9_000])).await;
            if matches!(written, Ok(Ok(()))) {
                newer.push(key);
            }
        }
        drop(hanging);
        // What was given up is executed now, or never.
        sleep(2 * CLIENT_TIMEOUT).await;
        ensure!(!newer.is_empty(), "nothing could be written with three of four servers");
        for key in newer {
            let found = client.get(&key).await?;
            ensure!(found.first() == Some(&b'n'), "{key} has its old content again");
        }
        Ok(())
    })?;
    whole(world)
}

/// Scenario: A SeaweedFS volume server is down for longer than a restart takes, and comes back with old copies.
fn lost_and_back(world: &World) -> Result<()> {
    let client = world.plain()?;
    let lost = &world.servers()?.volumes[2];
    let load = world.run(async {
        let load = Load::start(&client);
        load.goes_on().await?;
        Ok(load)
    })?;
    let agent = hang_agent(lost)?;
    kill(lost)?;
    // How much there is to copy depends on the tests before, so the limit is for each step.
    let mut lacking = u64::MAX;
    while lacking > 0 {
        world.run(until("copies of further volumes elsewhere", async || {
            let [servers, volumes, complete] = world.volumes()?;
            let has_advanced = servers == 3 && volumes > 0 && volumes - complete < lacking;
            if has_advanced {
                lacking = volumes - complete;
            }
            Ok(has_advanced)
        }))?;
    }
    drop(agent);
    world.run(async {
        until("nothing too much", async || {
            let [servers, volumes, complete] = world.volumes()?;
            Ok(servers == 4 && complete == volumes)
        })
        .await?;
        load.goes_on().await?;
        load.end().await
    })?;
    whole(world)
}

/// Gateways cache a volume's location, and some versions never refresh it. This test has its own lab, with little to
/// copy.
///
/// Scenario: Both SeaweedFS volume servers of an object are lost, one after the other, and their volumes are copied
/// elsewhere: it can be read.
fn moved() -> Result<()> {
    let world = World::up()?;
    world.run(async {
        for gateway in world.at_gateways("plain")? {
            gateway.get("first").await?;
        }
        let mut lost = Vec::new();
        for holder in world.holders("first").await? {
            lost.push(hang_agent(&holder)?);
            kill(&holder)?;
            until("a copy elsewhere", async || {
                let now = world.holders("first").await?;
                Ok(now.len() == 2 && now.iter().all(|it| it.id != holder.id))
            })
            .await?;
        }
        ensure!(world.plain()?.get("first").await? == [1; 10_000]);
        Ok(())
    })
}

/// The addresses of all servers that have this volume.
async fn holders(master: &Server, volume: u64) -> Result<BTreeSet<String>> {
    let all = reqwest::get(format!("http://{}/vol/status", master.address)).await?;
    let all: serde_json::Value = serde_json::from_str(&all.text().await?)?;
    let parts = |of: &serde_json::Value| of.as_object().cloned().unwrap_or_default();
    let racks = parts(&all["Volumes"]["DataCenters"])
        .into_iter()
        .flat_map(|(_, center)| parts(&center));
    let servers = racks.flat_map(|(_, rack)| parts(&rack));
    let has_it = |volumes: &serde_json::Value| {
        let mut volumes = volumes.as_array().into_iter().flatten();
        volumes.any(|it| it["Id"] == volume)
    };
    Ok(servers
        .filter(|(_, volumes)| has_it(volumes))
        .map(|(address, _)| address)
        .collect())
}

/// The number of copies is then correct, so only their content shows that one lacks the recent writes.
///
/// Scenario: A SeaweedFS volume server returns with stale copies just as another one is lost: it receives the writes
/// that it missed.
fn old_copies(world: &World) -> Result<()> {
    let servers = world.servers()?;
    let holders = async |volume| holders(&servers.masters[0], volume).await;
    // A surplus copy that the test before has left would be counted as one to be made again.
    world.run(until("exactly the wanted copies", async || {
        let [servers, volumes, complete] = world.volumes()?;
        Ok(servers == 4 && complete == volumes)
    }))?;
    // Earlier tests may have moved every copy off a given server.
    let (volume, before) = world.run(async {
        for volume in 1..100 {
            let before = holders(volume).await?;
            if (2..servers.volumes.len()).contains(&before.len()) {
                return Ok((volume, before));
            }
        }
        bail!("no volume has several copies and a server for another")
    })?;
    let old = servers.volumes.iter().find(|it| before.contains(&it.address));
    let old = old.context("no server has the volume")?;
    let first = hang_agent(old)?;
    kill(old)?;
    world.run(until("another copy", async || {
        let now = holders(volume).await?;
        Ok(!now.contains(&old.address) && now.len() == before.len())
    }))?;
    let now = world.run(holders(volume))?;
    let objects: Vec<String> = (0..50)
        .map(|nth| format!("{volume},{:x}00000001", 0xabcd_0000_u32 + nth))
        .collect();
    // As servers write among themselves: by its own choice one might still write to the one that is lost.
    world.run(async {
        for (object, server) in objects
            .iter()
            .flat_map(|object| now.iter().map(move |server| (object, server)))
        {
            let write = reqwest::Client::new().put(format!("http://{server}/{object}?type=replicate"));
            write.body("new").send().await?.error_for_status()?;
        }
        Ok(())
    })?;
    let other = servers.volumes.iter().find(|it| now.contains(&it.address));
    let other = other.context("no other copy")?;
    let second = hang_agent(other)?;
    kill(other)?;
    drop(first);
    world.run(until("the old copy to be complete", async || {
        for object in &objects {
            let found = reqwest::get(format!("http://{}/{object}", old.address)).await?;
            if !found.status().is_success() || found.text().await? != "new" {
                return Ok(false);
            }
        }
        Ok(true)
    }))?;
    drop(second);
    whole(world)
}

/// Scenario: A container with a SeaweedFS volume server and its agent is paused: its connections stay open but get no
/// response.
fn machine_hangs(world: &World) -> Result<()> {
    let volumes = world.servers()?.volumes;
    world.run(async {
        let load = Load::start(&world.plain()?);
        load.goes_on().await?;
        let hanging = hang(&volumes[..1]);
        load.goes_on().await?;
        drop(hanging);
        load.goes_on().await?;
        load.end().await
    })?;
    whole(world)
}

/// Regression: the volumes were complete, so nothing was reported although no client could read.
///
/// Scenario: All S3 gateways hang, or all filers: a finding reports it.
fn doors_hang(world: &World) -> Result<()> {
    let await_finding = |code: &'static str| async move {
        until(code, async || {
            Ok(world.findings()?.iter().any(|reported| reported == code))
        })
        .await
    };
    let servers = world.servers()?;
    world.run(async {
        for (code, all) in [("gateways.hang", servers.gateways), ("filers.hang", servers.filers)] {
            let hanging = hang(&all);
            await_finding(code).await?;
            drop(hanging);
            until("no finding", async || Ok(world.findings()?.is_empty())).await?;
        }
        Ok(())
    })?;
    whole(world)
}

/// Scenario: Two of four SeaweedFS volume servers are lost, and a bucket shall have three copies: it goes on with two, and has three again in the end.
fn fewer_copies(world: &World) -> Result<()> {
    let copies = || -> Result<Vec<u64>> {
        let policies = world.must(&["--json", "storage", "policy"])?;
        let policies: serde_json::Value = serde_json::from_str(&policies)?;
        let volumes = policies[0]["copies_of_volumes"].as_array().context("no volumes")?;
        Ok(volumes.iter().filter_map(serde_json::Value::as_u64).collect())
    };
    let load = world.run(async { Ok(Load::start(&world.plain()?)) })?;
    world.must(&["storage", "policy", "plain", "--copies", "3", "--minimum", "2"])?;
    let lost = world.servers()?.volumes;
    let agents = [hang_agent(&lost[0])?, hang_agent(&lost[1])?];
    kill(&lost[0])?;
    kill(&lost[1])?;
    world.run(async {
        // From the first upload after the loss, which is sent before the bucket's rule has changed.
        for key in (0..20).map(|nth| format!("degraded{nth}")) {
            world.plain()?.put(&key, vec![2; 9000]).await?;
            let holders = world.holders(&key).await?;
            let survivors = lost[2..].iter().map(|it| &it.id);
            ensure!(
                holders.iter().map(|it| &it.id).eq(survivors),
                "{key} is not on both remaining servers: {holders:?}"
            );
        }
        load.goes_on().await?;
        // Until the supervisors' next survey, the command shows only the earlier volumes, which have lost up to two of three copies.
        until("two copies in the report", async || Ok(copies()?.contains(&2))).await
    })?;
    drop(agents);
    world.run(until("three copies of everything", async || {
        let found = copies()?;
        Ok(!found.is_empty() && found.iter().all(|copies| *copies >= 3))
    }))?;
    world.run(load.end())?;
    world.must(&["storage", "policy", "plain", "--remove"])?;
    whole(world)
}
