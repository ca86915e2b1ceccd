//! A server hangs together with its agent, for longer than clients wait. Each test has a lab of its own, since repairs
//! begin.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use quorate_model::seaweedfs::{Volume, VolumeId};
use reqwest::Method;
use rustix::process::Signal;
use tokio::time::sleep;

use crate::cases::Alone;
use crate::load::Load;
use crate::world::{World, hang, hang_agent, signal, until, whole};

pub(crate) const ALONE: &[Alone] = &[
    ("no_request_fails_while_a_filer_hangs", filer),
    ("a_gateway_that_wakes_deletes_no_newer_object", late_delete),
    ("new_objects_are_written_when_the_filers_die_in_turn", filers_in_turn),
    (
        "a_gateway_returns_to_its_own_filer_when_the_other_is_lost",
        stuck_gateway,
    ),
    ("volumes_are_made_while_a_volume_server_hangs", growth),
    ("a_bucket_gets_a_volume_beside_the_server_that_hangs", allocation),
];

/// By itself, the other filer forwards lock requests to the hung one for 80 s.
///
/// Scenario: A SeaweedFS filer hangs with its agent while applications write and read, with mutual TLS: no request
/// fails, nor when it wakes.
fn filer() -> Result<()> {
    let world = World::up_with(&["--seaweedfs-tls"])?;
    world.run(async {
        let load = Load::start(&world.plain()?);
        load.goes_on().await?;
        let hanging = hang(&world.servers()?.filers[1..]);
        load.goes_on().await?;
        drop(hanging);
        until("both filers", async || Ok(world.findings()?.is_empty())).await?;
        load.goes_on().await?;
        load.end().await
    })
}

/// By itself, the master tries to create three of four volumes on that server, one after the other, for 20 s each.
///
/// Scenario: Buckets with three copies get their first objects while one of four SeaweedFS volume servers hangs: no upload fails.
fn growth() -> Result<()> {
    let world = World::up()?;
    world.run(async {
        let mut buckets = Vec::new();
        for name in ["one", "two", "three", "four"] {
            let bucket = world.through_router(name)?;
            bucket.create_bucket().await?;
            world.must(&["storage", "policy", name, "--copies", "3", "--minimum", "3"])?;
            buckets.push(bucket);
        }
        let write = |key| try_join_all(buckets.iter().map(move |bucket| bucket.put(key, vec![5; 9000])));
        let hanging = hang(&world.servers()?.volumes[..1]);
        write("during").await?;
        drop(hanging);
        until("its return", async || Ok(world.volumes()?[0] == 4)).await?;
        write("after").await?;
        for bucket in &buckets {
            ensure!(bucket.get("during").await? == [5; 9000]);
        }
        Ok(())
    })
}

/// Uploads must not wait until the masters drop the server. The masters' agents are stopped, or that would be a race.
///
/// Scenario: All volumes of a bucket have a copy on a SeaweedFS server that hangs: it gets one on the others, with all copies after the return.
fn allocation() -> Result<()> {
    let world = World::up()?;
    let (bucket, servers) = (world.through_router("four")?, world.servers()?);
    let copies = async || {
        let topology = world.topology().await?;
        let own = |id: &VolumeId| {
            topology
                .volume(*id)
                .is_some_and(|it| it.collection == "four" && it.size > 9000)
        };
        let with_data = topology.volumes().into_iter().filter(own);
        anyhow::Ok(with_data.map(|id| topology.holders(id).len()).collect::<Vec<_>>())
    };
    world.run(async {
        bucket.create_bucket().await?;
        world.must(&["storage", "policy", "four", "--copies", "4", "--minimum", "3"])?;
        bucket.put("before", vec![5; 9000]).await?;
        until("the first object", async || Ok(copies().await? == [4])).await?;
        let agents = servers.masters.iter().map(hang_agent).collect::<Result<Vec<_>>>()?;
        let hanging = hang(&servers.volumes[..1]);
        until("the volume", async || {
            Ok(world
                .must(&["events"])?
                .contains("no other volume of `four` took writes: add a volume (020)"))
        })
        .await?;
        let (events, silent) = (world.must(&["events"])?, &servers.volumes[0].address);
        ensure!(
            events.contains(&format!("volume server {silent}: fence it")),
            "{events}"
        );
        let lowered = |it: &Volume| it.collection == "four" && it.placement.copies() == 3;
        // The masters learn of the volume from its servers' heartbeats, which can come after the event.
        until("the masters to list the volume", async || {
            let topology = world.topology().await?;
            let is_listed = |id| topology.volume(id).is_some_and(lowered) && topology.takes_writes(id);
            Ok(topology.volumes().into_iter().any(is_listed))
        })
        .await?;
        bucket.put("during", vec![6; 9000]).await?;
        until("the second object", async || Ok(copies().await?.len() == 2)).await?;
        let of_four = world.topology().await?;
        let made = of_four
            .volumes()
            .into_iter()
            .filter(|id| of_four.volume(*id).is_some_and(lowered));
        ensure!(made.count() == 1, "the masters had to make volumes too: {of_four:?}");
        drop((hanging, agents));
        until("all copies", async || Ok(copies().await? == [4, 4])).await?;
        ensure!(bucket.get("before").await? == [5; 9000] && bucket.get("during").await? == [6; 9000]);
        Ok(())
    })
}

/// The agent resumes first here. Which one wins when both wake at once is a matter of timing, which no test asserts.
///
/// Scenario: A SeaweedFS gateway is paused with a `DELETE` in its socket, and the object is written again meanwhile: the new one stays.
fn late_delete() -> Result<()> {
    let world = World::up()?;
    let (direct, client, gateway) = (
        world.direct()?,
        world.plain()?,
        world.servers()?.gateways.swap_remove(0),
    );
    world.run(async {
        let hanging = hang(std::slice::from_ref(&gateway));
        let (deleted, written) = tokio::join!(direct.send(Method::DELETE, "first"), async {
            sleep(Duration::from_secs(6)).await;
            client.put("first", vec![2; 9000]).await?;
            drop(hang_agent(&gateway)?);
            let log = world.dir().join(format!("log/{}.log", gateway.id));
            until("the restart", async || {
                Ok(std::fs::read_to_string(&log)?.contains("was suspended"))
            })
            .await?;
            drop(hanging);
            anyhow::Ok(())
        });
        ensure!(deleted.is_err(), "it was carried out: {deleted:?}");
        written
    })?;
    whole(&world)?;
    ensure!(world.run(client.get("first"))? == [2; 9000]);
    Ok(())
}

/// By themselves, both gateways stay with the dead filer for as long as only new objects are written.
///
/// Scenario: A SeaweedFS filer dies and returns, then the other one dies permanently: uploads of new objects succeed.
fn filers_in_turn() -> Result<()> {
    let world = World::up()?;
    let (client, filers, gateways) = (world.plain()?, world.servers()?.filers, world.at_gateways("plain")?);
    let write = async |round: &str| {
        let put = async |nth| client.put(&format!("{round}/{nth}"), vec![4; 9000]).await;
        try_join_all((0..8).map(put)).await
    };
    let down = hang_agent(&filers[1])?;
    signal(&filers[1], Signal::KILL)?;
    world.run(until("both at the first filer", async || {
        try_join_all(gateways.iter().map(|it| it.get("first")))
            .await
            .map(|_| true)
    }))?;
    drop(down);
    whole(&world)?;
    world.run(write("before"))?;
    let _down = hang_agent(&filers[0])?;
    signal(&filers[0], Signal::KILL)?;
    world.run(write("after")).map(drop)
}

/// Each retry of its own filer is the lookup of a new key, which the gateway counts as a further failure.
///
/// Scenario: An S3 gateway has moved to the other SeaweedFS filer, which then dies permanently: conditional uploads of
/// new objects succeed.
fn stuck_gateway() -> Result<()> {
    let world = World::up_with(&["--seaweedfs-tls"])?;
    let (filers, gateway) = (world.servers()?.filers, world.at_gateways("plain")?.swap_remove(1));
    let down = hang_agent(&filers[1])?;
    signal(&filers[1], Signal::KILL)?;
    world.run(until("the move to the other filer", async || {
        gateway.get("first").await.map(|_| true)
    }))?;
    drop(down);
    whole(&world)?;
    world.run(async {
        // After three missing entries it skips its own filer.
        for _ in 0..3 {
            gateway.send(Method::HEAD, "missing").await?;
        }
        let _down = hang_agent(&filers[0])?;
        signal(&filers[0], Signal::KILL)?;
        let mut nth = 0_u32;
        until("a conditional upload", async || {
            nth += 1;
            let upload = gateway.upload_signing(&format!("new{nth}"), vec![4; 9000], ("if-none-match", "*"));
            upload.send().await?.error_for_status()?;
            Ok(true)
        })
        .await?;
        ensure!(gateway.get(&format!("new{nth}")).await? == [4; 9000]);
        ensure!(gateway.get("first").await? == [1; 10_000]);
        Ok(())
    })
}
