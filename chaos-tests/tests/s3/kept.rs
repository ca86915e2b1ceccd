//! A bucket of which the router keeps copies.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_router::S3Cache;
use reqwest::{Method, StatusCode};

use crate::Case;
use crate::world::{VERSIONED, World, hang, until, whole};

pub(crate) const CASES: &[Case] = &[
    ("models_are_read_while_the_store_is_away", away),
    ("the_cache_follows_changes_made_elsewhere", changed_elsewhere),
];

/// Scenario: All of SeaweedFS is down, and a model server fetches its models.
fn away(world: &World) -> Result<()> {
    let client = world.kept()?;
    let model: Vec<u8> = (0..3_000_000_u32).map(|nth| (nth % 241) as u8).collect();
    world.run(async {
        client.put("m/1/model", model.clone()).await?;
        client.put("m/config", b"old".to_vec()).await?;
        let read = async |there: bool| {
            ensure!(client.head_bucket().await? == StatusCode::OK);
            ensure!(
                client.get("m/1/model").await? == model,
                "the model differs (store there: {there})"
            );
            let config = client.send(Method::HEAD, "m/config").await?;
            ensure!(config.status() == StatusCode::OK);
            let missing = client.send(Method::HEAD, "m/missing").await?.status();
            ensure!(
                missing == StatusCode::NOT_FOUND,
                "{missing} for an object that is not there"
            );
            Ok(())
        };
        read(true).await?;
        let servers = world.servers()?;
        let all = [servers.masters, servers.volumes, servers.filers, servers.gateways];
        let hanging = hang(&all.concat());
        for _ in 0..3 {
            read(false).await?;
        }
        // An object that was never read is not cached, which does not mean that it is missing.
        drop(hanging);
        until("the store", async || {
            Ok(client.put("m/config", b"new".to_vec()).await.is_ok())
        })
        .await?;
        ensure!(client.get("m/config").await? == b"new", "a copy outlived a write");
        Ok(())
    })?;
    whole(world)
}

/// Scenario: A model is rolled back past the router, another one appears, and the cache's files are deleted. The router answers what is true.
fn changed_elsewhere(world: &World) -> Result<()> {
    /// An object is sent from the cache only if it was older than ten seconds when it was read.
    const SETTLED: Duration = Duration::from_secs(12);
    let (dir, other) = (tempfile::tempdir()?, world.through_router(VERSIONED)?);
    let (router, client) = world.own_router(VERSIONED, |side| {
        side.cache = Some(S3Cache {
            buckets: vec![VERSIONED.to_owned()],
            dir: dir.path().to_owned(),
            size_mb: 8,
        });
    })?;
    world.run(async {
        other.put("model", b"good".to_vec()).await?;
        let bad = world.add_version(VERSIONED, "model", b"bad").await?;
        tokio::time::sleep(SETTLED).await;
        ensure!(client.get("model").await? == b"bad" && client.get("model").await? == b"bad");
        ensure!(router.metric("s3_cached_total")? > 0, "nothing came from the cache");
        other.delete_version("model", &bad).await?;
        // While the store is slow the copy answers.
        until("the older version", async || Ok(client.get("model").await? == b"good")).await?;
        std::fs::read_dir(dir.path())?.try_for_each(|file| std::fs::remove_file(file?.path()))?;
        ensure!(client.get("model").await? == b"good");

        ensure!(client.send(Method::HEAD, "added").await?.status() == StatusCode::NOT_FOUND);
        other.put("added", b"new".to_vec()).await?;
        client.get("added").await?;
        client.send(Method::HEAD, "added/").await?;
        let _hanging = hang(&world.servers()?.gateways);
        ensure!(client.send(Method::HEAD, "added").await?.status() == StatusCode::OK);
        Ok(())
    })?;
    whole(world)
}
