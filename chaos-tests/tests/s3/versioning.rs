//! Writes that SeaweedFS gets wrong in a bucket with versioning.

use anyhow::{Result, bail, ensure};
use quorate_chaos::s3::Client;
use quorate_chaos::seaweedfs::version_is;
use reqwest::{Method, StatusCode};

use crate::Case;
use crate::hazards::refused;
use crate::listings::{delete_bucket, new_bucket, set_versioning};
use crate::world::World;

pub(crate) const CASES: &[Case] = &[
    ("a_key_that_ends_in_versions_never_damages_another", collisions),
    (
        "a_null_version_stays_readable_beside_a_colliding_key",
        null_beside_collision,
    ),
    ("a_multipart_upload_replaces_a_version_or_is_refused", multipart),
    (
        "an_upload_over_a_null_delete_marker_is_readable_or_refused",
        null_marker,
    ),
];

async fn conflicts(client: &Client, key: &str) -> Result<()> {
    let status = client.upload(key, Vec::new()).send().await?.status();
    ensure!(status == StatusCode::CONFLICT, "{key}: {status}");
    Ok(())
}

fn collisions(world: &World) -> Result<()> {
    world.run(async {
        let client = new_bucket(world, "collisions").await?;
        client.put("lock.versions", b"null version".to_vec()).await?;
        set_versioning(&client, "Enabled").await?;
        client.put("x", b"current".to_vec()).await?;
        conflicts(&client, "lock").await?;
        let delete = client.call(Method::POST, "", &[("delete", "")], &[])?;
        let delete = delete.body("<Delete><Object><Key>lock</Key></Object></Delete>");
        ensure!(delete.send().await?.status() == StatusCode::CONFLICT);
        conflicts(&client, "x.versions/").await?;
        client.put("x.versions/y", b"nested".to_vec()).await?;
        set_versioning(&client, "Suspended").await?;
        conflicts(&client, "x.versions/z").await?;
        for (key, content) in [
            ("lock.versions", "null version"),
            ("x", "current"),
            ("x.versions/y", "nested"),
        ] {
            ensure!(client.get(key).await? == content.as_bytes(), "{key}");
        }
        delete_bucket(&client).await
    })
}

/// SeaweedFS 4.18 returns to the null version only if it can remove the directory of versions.
fn null_beside_collision(world: &World) -> Result<()> {
    world.run(async {
        let client = new_bucket(world, "null-collision").await?;
        client.put("x", b"null version".to_vec()).await?;
        set_versioning(&client, "Enabled").await?;
        let id = world.add_version("null-collision", "x", b"newer").await?;
        client.put("x.versions/y", Vec::new()).await?;
        let delete = client.call(Method::DELETE, "x", &[("versionId", &id)], &[])?;
        let expected = match delete.send().await?.status() {
            StatusCode::NO_CONTENT => "null version",
            StatusCode::CONFLICT => "newer",
            status => bail!("{status}"),
        };
        ensure!(client.get("x").await? == expected.as_bytes());
        delete_bucket(&client).await
    })
}

fn multipart(world: &World) -> Result<()> {
    world.run(async {
        let client = new_bucket(world, "suspended").await?;
        set_versioning(&client, "Enabled").await?;
        client.put("model", b"old".to_vec()).await?;
        set_versioning(&client, "Suspended").await?;
        let mut keys = vec!["other"];
        if version_is("4.18")? {
            refused(client.call(Method::POST, "model", &[("uploads", "")], &[])?, "4.41").await?;
        } else {
            keys.push("model");
        }
        for key in keys {
            client.put_multipart(key, b"new".to_vec()).await?;
            ensure!(client.get(key).await? == b"new");
        }
        delete_bucket(&client).await
    })
}

fn null_marker(world: &World) -> Result<()> {
    world.run(async {
        let client = new_bucket(world, "null-marker").await?;
        set_versioning(&client, "Suspended").await?;
        client.send(Method::DELETE, "key").await?.error_for_status()?;
        set_versioning(&client, "Enabled").await?;
        if !version_is("4.18")? {
            refused(client.upload("key", b"new".to_vec()), "suspend versioning").await?;
            set_versioning(&client, "Suspended").await?;
            client.put("key", b"null version".to_vec()).await?;
            set_versioning(&client, "Enabled").await?;
        }
        client.put("key", b"new".to_vec()).await?;
        ensure!(client.get("key").await? == b"new");
        delete_bucket(&client).await
    })
}
