//! Something that takes a while is in progress when a server is lost.

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;
use reqwest::Method;
use rustix::process::Signal;

use crate::Case;
use crate::cases::Alone;
use crate::load::Load;
use crate::world::{World, hang, hang_agent, signal, until, whole};

pub(crate) const CASES: &[Case] = &[
    ("an_upload_in_parts_outlives_a_volume_server", parts),
    ("a_model_is_loaded_while_a_volume_server_hangs", model),
    ("no_upload_fails_during_a_rolling_restart", rolling),
    ("a_filer_that_was_away_follows_a_new_policy", policy),
    ("uploads_in_parts_are_completed_as_a_filer_dies", completions),
];

pub(crate) const ALONE: &[Alone] = &[
    ("no_read_of_a_thousand_fails_while_a_volume_server_hangs", many_reads),
    ("a_large_model_is_loaded_while_a_volume_server_hangs", large_model),
];

/// The least that S3 allows for a part, in bytes.
pub(crate) const PART: usize = 5 << 20;

/// Scenario: A SeaweedFS volume server hangs and another is killed between the parts of a multipart upload: the object
/// is whole, with the usual `ETag`.
fn parts(world: &World) -> Result<()> {
    let (client, volumes) = (world.plain()?, world.servers()?.volumes);
    let part = |nth: u16| vec![u8::try_from(nth).unwrap_or_default(); PART];
    let upload = async |key: &str, has_faults: bool| {
        let (id, mut tags) = (client.begin_parts(key).await?, Vec::new());
        for nth in 1..=3 {
            let _hanging = (has_faults && nth == 2).then(|| hang(&volumes[..1]));
            if has_faults && nth == 3 {
                signal(&volumes[1], Signal::KILL)?;
            }
            tags.push(client.put_part(key, &id, nth, part(nth)).await?);
        }
        client.end_parts(key, &id, &tags).await?;
        // A gateway that first reads a volume now would know of one copy only, and the next test freezes that.
        until("the killed server's return", async || {
            let is_new = !has_faults
                || world.servers()?.volumes[1]
                    .pid
                    .is_some_and(|pid| Some(pid) != volumes[1].pid);
            Ok(is_new && world.topology().await?.servers.len() == volumes.len())
        })
        .await?;
        ensure!(
            client.get(key).await? == [1, 2, 3].map(part).concat(),
            "{key} has other content"
        );
        client
            .send(Method::HEAD, key)
            .await?
            .headers()
            .get("etag")
            .cloned()
            .context("no ETag")
    };
    world.run(async {
        ensure!(upload("parts/calm", false).await? == upload("parts/faults", true).await?);
        Ok(())
    })?;
    whole(world)
}

/// Scenario: A model server loads the files of a model that the router has no copy of, while a SeaweedFS volume server hangs.
fn model(world: &World) -> Result<()> {
    let (client, volumes) = (world.plain()?, world.servers()?.volumes);
    let files = || (0..12_u8).map(|nth| (format!("model/1/{nth}"), vec![nth; 100_000]));
    world.run(async {
        for (key, content) in files() {
            client.put(&key, content).await?;
        }
        let _hanging = hang(&volumes[2..3]);
        for (key, content) in files() {
            ensure!(
                client.head_bucket().await?.is_success()
                    && client.send(Method::HEAD, &key).await?.status().is_success()
            );
            ensure!(client.get(&key).await? == content, "{key} has other content");
        }
        Ok(())
    })?;
    whole(world)
}

/// Each attempt picks one of the two servers at random. A hang this long starts repairs, so the test has its own lab.
///
/// Scenario: An object is read a thousand times while one of its two SeaweedFS volume servers hangs: no read fails.
fn many_reads() -> Result<()> {
    let world = World::up()?;
    let client = world.plain()?;
    world.run(async {
        client.put("often", vec![3; 9000]).await?;
        let _hanging = hang(&world.holders("often").await?[..1]);
        let reader = async || {
            for _ in 0..10 {
                ensure!(client.get("often").await? == [3; 9000]);
            }
            Ok(())
        };
        try_join_all((0..100).map(|_| reader())).await.map(drop)
    })
}

/// More chunks hang than a single request has attempts.
///
/// Scenario: An object of eighty chunks is read while a SeaweedFS volume server with many of them hangs: it arrives whole.
fn large_model() -> Result<()> {
    let world = World::up()?;
    let (client, filer) = (world.plain()?, world.servers()?.filers.swap_remove(0));
    let content: Vec<u8> = (0..80_u8).flat_map(|nth| vec![nth; 1 << 20]).collect();
    world.run(async {
        // As many chunks as 640 MiB have with the usual size.
        let upload = reqwest::Client::new().put(format!("http://{}/buckets/plain/weights?maxMB=1", filer.address));
        upload.body(content.clone()).send().await?.error_for_status()?;
        let _hanging = hang(&world.holders("weights").await?[..1]);
        ensure!(client.get("weights").await? == content, "it has other content");
        Ok(())
    })
}

/// Scenario: All SeaweedFS volume servers are restarted one after the other while applications write and read: no request fails.
fn rolling(world: &World) -> Result<()> {
    world.run(async {
        let load = Load::start(&world.plain()?);
        load.goes_on().await?;
        for (nth, server) in world.servers()?.volumes.iter().enumerate() {
            signal(server, Signal::KILL)?;
            until("its return", async || {
                let is_new = world.servers()?.volumes[nth]
                    .pid
                    .is_some_and(|pid| Some(pid) != server.pid);
                Ok(is_new
                    && reqwest::get(format!("http://{}/status", server.address)).await.is_ok()
                    && world.volumes()?[0] == 4)
            })
            .await?;
        }
        load.goes_on().await?;
        load.end().await
    })?;
    whole(world)
}

/// Scenario: A bucket gets a policy while one filer is down: what is written through that filer afterwards has those copies.
fn policy(world: &World) -> Result<()> {
    let away = &world.servers()?.filers[1];
    let agent = hang_agent(away)?;
    signal(away, Signal::KILL)?;
    world.must(&["storage", "policy", "later", "--copies", "3", "--minimum", "3"])?;
    drop(agent);
    world.run(until("a write through that filer", async || {
        let write = reqwest::Client::new().put(format!("http://{}/buckets/later/x", away.address));
        Ok(write.body(vec![1; 9000]).send().await?.status().is_success())
    }))?;
    let seen = world.run(world.topology())?;
    let all = seen.servers.values().flat_map(|server| server.volumes.values());
    let own: Vec<_> = all.filter(|it| it.collection == "later").collect();
    ensure!(
        !own.is_empty() && own.iter().all(|it| it.placement.copies() == 3),
        "{own:?}"
    );
    // The master goes on making volumes after the first, copy by copy.
    world.run(until("three volumes with three copies", async || {
        let policies: serde_json::Value = serde_json::from_str(&world.must(&["--json", "storage", "policy"])?)?;
        let copies = policies[0]["copies_of_volumes"].as_array().context("no policy")?;
        Ok(copies.len() >= 3 && copies.iter().all(|copies| *copies == 3))
    }))?;
    world.must(&["storage", "policy", "later", "--remove"])?;
    // Three copies would not fit into what later tests leave.
    world.run(async {
        Ok(reqwest::Client::new()
            .delete(format!("http://{}/buckets/later?recursive=true", away.address))
            .send()
            .await?
            .error_for_status()?)
    })?;
    whole(world)
}

/// On 4.48 each key has its own filer. Regression: the router passed the 500 on, because uploads of other keys
/// succeeded. On 4.18 half of them went to the gateway that takes its locks from the dead filer.
///
/// Scenario: A SeaweedFS filer dies just before multipart uploads are completed, while other uploads continue: none
/// fails, and no copy or delete either.
fn completions(world: &World) -> Result<()> {
    let (client, filer) = (world.plain()?, world.servers()?.filers.swap_remove(0));
    world.run(async {
        let mut uploads = Vec::new();
        for key in (0..8).map(|nth| format!("completed/{nth}")) {
            let id = client.begin_parts(&key).await?;
            let tags = [client.put_part(&key, &id, 1, vec![8; 9000]).await?];
            uploads.push((key, id, tags));
        }
        let _down = hang_agent(&filer)?;
        signal(&filer, Signal::KILL)?;
        let completing = try_join_all(uploads.iter().map(|(key, id, tags)| client.end_parts(key, id, tags)));
        let others = until("the completions", async || {
            client.put("completed/other", vec![9]).await.map(|()| false)
        });
        tokio::select! {
            completed = completing => drop(completed?),
            never = others => never?,
        }
        for (key, ..) in &uploads {
            ensure!(client.get(key).await? == [8; 9000], "{key} has other content");
            client.copy(key, "completed/copy").send().await?.error_for_status()?;
            client.send(Method::DELETE, key).await?.error_for_status()?;
        }
        Ok(())
    })?;
    world.run(until("another filer", async || {
        let now = world.servers()?.filers.swap_remove(0);
        Ok(now.pid.is_some() && now.pid != filer.pid && tokio::net::TcpStream::connect(&now.address).await.is_ok())
    }))
}
