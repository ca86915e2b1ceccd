//! A flipped bit in a volume reaches neither clients nor the cache where the `ETag` can show it, and never outlasts the repair.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::s3::Client;
use quorate_chaos::seaweedfs::version_is;
use quorate_router::S3Verify;
use reqwest::Method;

use crate::Case;
use crate::reply::{Reply, content};
use crate::world::{World, hang, until, whole};

pub(crate) const CASES: &[Case] = &[
    ("corrupt_content_is_neither_delivered_nor_cached", verified),
    ("corrupt_multipart_content_is_evicted_by_the_repair", unverifiable),
];

/// Volume servers of 4.18 check only smaller chunks before they send them. Those of 4.53 check all.
const SIZE: usize = 1_200_000;

/// Flips a bit in one of the copies of an object, in place.
async fn corrupt(world: &World, key: &str, object: &[u8]) -> Result<()> {
    let (holders, volume) = (world.holders(key).await?, world.volume_of(key).await?);
    let path = world.dir().join(format!("data/{}/plain_{volume}.dat", holders[0].id));
    let at = fs::read(&path)?.windows(32).rposition(|it| it == &object[..32]);
    let at = at.with_context(|| format!("{key} is not in {}", path.display()))?;
    Ok(OpenOptions::new()
        .write(true)
        .open(path)?
        .write_all_at(&[object[0] ^ 1], at as u64)?)
}

fn clear(cache: &Path) -> Result<()> {
    Ok(fs::read_dir(cache)?.try_for_each(|file| fs::remove_file(file?.path()))?)
}

/// Where volume servers check every chunk, no download fails or differs, whichever copy the gateway tries first.
async fn always_intact(client: &Client, cache: &Path, key: &str, object: &[u8]) -> Result<()> {
    for _ in 0..30 {
        clear(cache)?;
        ensure!(client.get(key).await? == object, "wrong bytes with status 200");
    }
    Ok(())
}

/// Runs `work` while holding the masters' admin lock, which every repair needs.
async fn without_repairs(world: &World, work: impl Future<Output = Result<()>>) -> Result<()> {
    let (admin, mut lock) = (world.admin()?, None);
    until("the admin lock", async || {
        lock = Some(admin.lock("test").await?);
        Ok(true)
    })
    .await?;
    let mut lock = lock.context("no admin lock")?;
    let renewing = async {
        loop {
            tokio::time::sleep(Duration::from_secs(2)).await;
            if let Err(error) = lock.renew().await {
                return error;
            }
        }
    };
    let result = tokio::select! {
        result = work => result,
        error = renewing => Err(error).context("renewing the admin lock"),
    };
    lock.release().await;
    result
}

/// Scenario: A bit flips in one copy of a model. Downloads from that copy are aborted, and the cache takes only the intact one.
fn verified(world: &World) -> Result<()> {
    let (dir, object) = (tempfile::tempdir()?, content(11, SIZE));
    let (router, cached) = world.caching_router(dir.path(), |_| {})?;
    let (_router, uncached) = world.own_router("plain", |side| side.verify = S3Verify::All)?;
    world.run(cached.put("flipped", object.clone()))?;
    let reads = Box::pin(async {
        corrupt(world, "flipped", &object).await?;
        if !version_is("4.18")? {
            always_intact(&cached, dir.path(), "flipped", &object).await?;
            return cached.send(Method::DELETE, "flipped").await.map(drop);
        }
        // Gateways choose a copy at random.
        let mut last = None;
        until("a read of the corrupt copy", async || {
            clear(dir.path())?;
            last = cached.get("flipped").await.ok();
            Ok(last.as_ref() != Some(&object))
        })
        .await?;
        ensure!(last.is_none(), "wrong bytes with status 200");
        ensure!(router.metric("s3_checksum_mismatches_total")? == 1);
        ensure!(fs::read_dir(dir.path())?.count() == 0, "corrupt content was cached");

        let range = |range| Reply::to(cached.request(Method::GET, "flipped").header("range", range));
        until("corrupt ranges", async || {
            clear(dir.path())?;
            range("bytes=1000-").await?;
            Ok(range("bytes=0-999").await.is_err())
        })
        .await?;
        ensure!(fs::read_dir(dir.path())?.count() == 0, "corrupt ranges were cached");

        until("the intact copy", async || Ok(cached.get("flipped").await? == object)).await?;
        for _ in 0..10 {
            ensure!(cached.get("flipped").await? == object);
        }
        until("an aborted download", async || {
            Ok(uncached.get("flipped").await.is_err())
        })
        .await?;
        cached.send(Method::DELETE, "flipped").await.map(drop)
    });
    world.run(without_repairs(world, reads))
}

/// Scenario: The cache has taken a corrupt multipart object, whose `ETag` proves nothing. The repair evicts it, and keeps the rest.
fn unverifiable(world: &World) -> Result<()> {
    let (dir, object) = (tempfile::tempdir()?, content(12, SIZE));
    let (_router, client) = world.caching_router(dir.path(), |_| {})?;
    let files = || fs::read_dir(dir.path());
    world.run(async {
        client.put_multipart("flipped-parts", object.clone()).await?;
        let reads = Box::pin(async {
            corrupt(world, "flipped-parts", &object).await?;
            if !version_is("4.18")? {
                return always_intact(&client, dir.path(), "flipped-parts", &object).await;
            }
            until("a read of the corrupt copy", async || {
                clear(dir.path())?;
                Ok(client.get("flipped-parts").await? != object)
            })
            .await
        });
        without_repairs(world, reads).await?;
        let verified = client.get("first").await?;
        // The supervisors may hold the lock, or repair it first.
        until("the eviction", async || {
            world.output(&["storage", "repair", "--scrub"])?;
            Ok(files()?.count() == 2)
        })
        .await?;
        ensure!(client.get("flipped-parts").await? == object);
        let _hanging = hang(&world.servers()?.gateways);
        ensure!(client.get("first").await? == verified && client.get("flipped-parts").await? == object);
        Ok(())
    })?;
    whole(world)
}
