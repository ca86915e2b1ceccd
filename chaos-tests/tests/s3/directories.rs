//! Uploads beside the deletion of empty directories, by clients and by SeaweedFS's empty-folder cleaner.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use mysql_async::prelude::Queryable as _;
use quorate_chaos::s3::Client;
use reqwest::{Method, StatusCode};

use crate::Case;
use crate::world::{World, until, whole};

pub(crate) const QUIET: &[Case] = &[
    (
        "uploads_survive_the_deletion_of_their_empty_directory",
        deleted_by_clients,
    ),
    ("an_emptied_prefix_leaves_listings_and_can_be_a_key", emptied),
    ("a_recursive_delete_still_removes_everything", recursive),
];
pub(crate) const FAULTS: &[Case] = &[
    ("uploads_survive_the_empty_folder_cleaner", deleted_by_the_cleaner),
    ("orphaned_objects_return_to_listings", orphans),
];

async fn delete(client: &Client, key: &str) -> Result<()> {
    Ok(client.send(Method::DELETE, key).await?.error_for_status().map(drop)?)
}

async fn is_listed(client: &Client, prefix: &str, key: &str) -> Result<bool> {
    let (status, list) = client.query("", ("prefix", prefix)).await?;
    ensure!(status.is_success(), "{list}");
    Ok(list.contains(&format!("{key}</Key>")))
}

/// Uploads, reads, lists and deletes one object in `PREFIX/d/`.
async fn cycle(client: &Client, prefix: &str, round: u32) -> Result<()> {
    let key = format!("{prefix}/d/{round}");
    client.put(&key, key.clone().into()).await?;
    ensure!(client.get(&key).await? == key.as_bytes());
    ensure!(
        is_listed(client, prefix, &format!("/d/{round}")).await?,
        "{key} is not listed"
    );
    delete(client, &key).await
}

/// Scenario: Clients delete directory markers while others upload into those directories. No object is lost or unlisted.
fn deleted_by_clients(world: &World) -> Result<()> {
    let client = world.plain()?;
    let race = async |prefix: &str| {
        for round in 0..25 {
            let remove = async {
                // Sweeps the deletion across the steps of the upload.
                tokio::time::sleep(Duration::from_millis(u64::from(round) * 2)).await;
                delete(&client, &format!("{prefix}/d/")).await?;
                delete(&client, &format!("{prefix}/")).await
            };
            tokio::try_join!(cycle(&client, prefix, round), remove)?;
        }
        Ok(())
    };
    world
        .run(try_join_all(["race-a", "race-'b", "race-한"].map(&race)))
        .map(drop)
}

/// Scenario: Twelve clients each upload, read, list and delete one object after another under their own prefix, in a bucket that
/// the first upload creates. No object is lost or unlisted.
fn deleted_by_the_cleaner(world: &World) -> Result<()> {
    let client = world.through_router("implicit")?;
    world.run(client.put("first", vec![1]))?;
    let work = async |number: u32| {
        for round in 0..100 {
            cycle(&client, &format!("client{number:02}"), round).await?;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    };
    world.run(try_join_all((0..12).map(&work))).map(drop)
}

fn emptied(world: &World) -> Result<()> {
    let client = world.plain()?;
    world.run(async {
        client.put("emptied/2/weights", vec![1]).await?;
        delete(&client, "emptied/2/weights").await?;
        delete(&client, "emptied/2/").await?;
        // The cleaner still has this path in its queue.
        client.put("emptied/2", vec![2]).await?;
        // Several, so that both filers clean some.
        for version in 3..9 {
            client.put(&format!("emptied/{version}/weights"), vec![1]).await?;
            delete(&client, &format!("emptied/{version}/weights")).await?;
        }
        until("the emptied prefixes leave the listing", async || {
            let list = client.call(Method::GET, "", &[("delimiter", "/"), ("prefix", "emptied/")], &[])?;
            Ok(!list
                .send()
                .await?
                .error_for_status()?
                .text()
                .await?
                .contains("<CommonPrefixes>"))
        })
        .await?;
        client.put("emptied/3", vec![3]).await?;
        ensure!(client.get("emptied/2").await? == [2] && client.get("emptied/3").await? == [3]);
        // This listing looks like the cleaner's count.
        let list = client.call(Method::GET, "", &[("max-keys", "999"), ("prefix", "emptied/2/")], &[])?;
        Ok(list.send().await?.error_for_status().map(drop)?)
    })
}

fn recursive(world: &World) -> Result<()> {
    let (client, filers) = (world.at_gateways("models")?.remove(0), world.servers()?.filers);
    let keys = ["tree/a", "tree/sub/b", "tree/empty/"];
    world.run(async {
        for key in keys {
            client.put(key, Vec::new()).await?;
        }
        let url = format!("http://{}/buckets/models/tree?recursive=true", filers[0].address);
        reqwest::Client::new().delete(url).send().await?.error_for_status()?;
        for key in keys {
            ensure!(
                client.send(Method::HEAD, key).await?.status() == StatusCode::NOT_FOUND,
                "{key}"
            );
        }
        // The name of a directory that went with its parent is an ordinary key again.
        client.put("tree/empty", vec![1]).await?;
        delete(&client, "tree/empty").await?;
        ensure!(client.send(Method::HEAD, "tree/empty").await?.status() == StatusCode::NOT_FOUND);
        Ok(())
    })
}

/// Scenario: An earlier release has lost the directories above an object. After a filer's restart, the object is listed again.
fn orphans(world: &World) -> Result<()> {
    let (client, key) = (world.at_gateways("models")?.remove(0), "orphan/lost/file");
    world.run(async {
        client.put(key, vec![1]).await?;
        world
            .filer_store()
            .await?
            .query_drop("DELETE FROM models WHERE name IN ('orphan', 'lost')")
            .await?;
        ensure!(!is_listed(&client, "orph", key).await?);
        Ok(())
    })?;
    world.must(&["lab", "restart", &world.servers()?.filers[1].id])?;
    world.run(until("the object is listed", async || {
        is_listed(&client, "orph", key).await
    }))?;
    whole(world)
}
