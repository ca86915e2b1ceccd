//! A gateway has completed a multipart upload without learning of it: their list is still there
//! (docs/decisions/s3-retries.md).

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::clock::Clock;
use quorate_chaos::s3::Client;
use quorate_chaos::seaweedfs::{shell, version_is};
use quorate_chaos::wait::{self, stays};
use quorate_model::UnixMillis;
use serde_json::Value;

use crate::Case;
use crate::during::PART;
use crate::world::{World, until, whole};

pub(crate) const CASES: &[Case] = &[
    (
        "an_upload_in_parts_that_is_completed_twice_keeps_its_data",
        completed_twice,
    ),
    ("an_upload_in_parts_that_is_aborted_too_late_keeps_its_data", aborted),
    ("a_version_that_is_completed_twice_keeps_its_data", versioned),
    ("a_part_that_is_sent_twice_is_listed_once", listed_once),
    ("old_uploads_and_change_logs_are_purged_but_no_object", purged),
];

/// A repeated completion must not delete the object's data. The name has a backslash, which filers store as a slash.
///
/// Scenario: A gateway has completed a multipart upload without learning of it; the request is repeated: the object
/// stays whole.
fn completed_twice(world: &World) -> Result<()> {
    // The key differs from its path at the filers, which a router accepts only with this setting.
    let filers = world.servers()?.filers.into_iter().map(|it| it.address).collect();
    let (_router, client) = world.own_router("plain", |side| {
        (side.filers, side.allow_unsafe_requests) = (filers, true);
    })?;
    let upload = Unfinished::make_with(world, client, "plain", r"twice\object")?;
    world.run(upload.client.end_parts(upload.key, &upload.id, &upload.tags))?;
    upload.stays_whole(world, "/buckets/plain/twice/object")
}

/// SDKs abort an upload whose completion failed. The object may have replaced the former one by then, and must keep its
/// data.
///
/// Scenario: A gateway has completed a multipart upload without learning of it; the client aborts the upload: the
/// object stays whole.
fn aborted(world: &World) -> Result<()> {
    let upload = Unfinished::make(world, "plain", "aborted/object")?;
    let aborted = world.run(async { Ok(upload.client.abort_parts(upload.key, &upload.id).await) })?;
    if version_is("4.18")? {
        aborted?;
    } else {
        // Like AWS, 4.53 answers `NoSuchUpload` for an upload that is complete.
        let status = aborted
            .err()
            .and_then(|it| it.downcast_ref::<reqwest::Error>()?.status());
        ensure!(status == Some(reqwest::StatusCode::NOT_FOUND), "{status:?}");
    }
    upload.stays_whole(world, "/buckets/plain/aborted/object")
}

/// Scenario: In a bucket with versions a gateway has made a version of its parts, and the request is repeated: the version stays whole.
fn versioned(world: &World) -> Result<()> {
    let (client, dir) = (world.through_router("completed")?, tempfile::tempdir()?);
    world.run(async {
        until("a bucket", async || Ok(client.create_bucket().await?.is_success())).await?;
        client.keep_versions().await?;
        client.put("object", vec![1; 10_000]).await
    })?;
    let upload = Unfinished::make(world, "completed", "object")?;
    world.run(client.end_parts(upload.key, &upload.id, &upload.tags))?;
    let shell = |command: &str| shell(&world.masters()?, dir.path(), command);
    let folder = "/buckets/completed/object.versions";
    let listed = shell(&format!("fs.ls {folder}"))?;
    let versions: Vec<&str> = listed
        .split_whitespace()
        .filter(|name| name.starts_with("v_"))
        .collect();
    ensure!(versions.len() == 2, "not two versions: {listed}");
    // Their names count down.
    upload.stays_whole(world, &format!("{folder}/{}", versions[0]))?;
    shell("s3.bucket.delete -name completed")?;
    whole(world)
}

/// Scenario: A part of a multipart upload reaches the gateways twice, as after a retry: `ListParts` shows it once, and not again on
/// the next page.
fn listed_once(world: &World) -> Result<()> {
    let (client, key) = (world.plain()?, "listed/object");
    world.run(async {
        let id = client.begin_parts(key).await?;
        for number in [1, 1, 2] {
            client.put_part(key, &id, number, vec![7; PART]).await?;
        }
        let (_, list) = client.query(key, ("uploadId", &id)).await?;
        let counts = |list: &str| [1, 2].map(|number| list.matches(&format!("<PartNumber>{number}<")).count());
        ensure!(
            counts(&list) == [1, 1] && list.ends_with("</ListPartsResult>"),
            "{list}"
        );
        let query = [("part-number-marker", "1"), ("uploadId", &id)];
        let page = client
            .call(reqwest::Method::GET, key, &query, &[])?
            .send()
            .await?
            .text()
            .await?;
        ensure!(counts(&page) == [0, 1], "{page}");
        client.abort_parts(key, &id).await
    })
}

/// Scenario: One multipart upload is abandoned. Another left its parts behind, and its object was renamed. Once they are old, both
/// are removed with the filers' change log, and the object stays whole.
fn purged(world: &World) -> Result<()> {
    let (mut completed, dir) = (Unfinished::make(world, "plain", "purged/object")?, tempfile::tempdir()?);
    let shell = |command: &str| shell(&world.masters()?, dir.path(), command);
    shell("fs.mv /buckets/plain/purged/object /buckets/plain/purged/renamed")?;
    completed.key = "purged/renamed";
    let (client, admin) = (&completed.client, world.admin()?);
    let id = world.run(client.begin_parts("purged/abandoned"))?;
    world.run(client.put_part("purged/abandoned", &id, 1, vec![8; PART]))?;
    let parts = metadata(world, &format!("/buckets/plain/.uploads/{id}/"))?;
    let chunk = parts["Entries"][0]["chunks"][0]["file_id"]
        .as_str()
        .context("no chunk")?;
    wait::until("a day in the change log", || {
        Ok(metadata(world, "/topics/.system/log/")?["Entries"][0].is_object())
    })?;
    let purge = |before| {
        world.run(async {
            Ok([
                admin.abort_uploads(UnixMillis(before)).await?,
                admin.purge_change_log(UnixMillis(before)).await?,
            ])
        })
    };
    ensure!(purge(Clock.unix().0 - 86_400_000)? == [0, 0] && has_chunk(world, chunk)?);
    let [uploads, days] = purge(Clock.unix().0 + 2000)?;
    let left = shell("fs.ls /buckets/plain/.uploads")?;
    ensure!(
        uploads >= 2 && days >= 1 && !left.contains(&id) && !left.contains(&completed.id),
        "{uploads}, {days}: {left}"
    );
    wait::until("the part's deletion", || Ok(!has_chunk(world, chunk)?))?;
    completed.stays_whole(world, "/buckets/plain/purged/renamed")
}

fn http() -> Result<reqwest::Client> {
    Ok(reqwest::Client::builder()
        .no_proxy()
        .timeout(Duration::from_secs(30))
        .build()?)
}

/// A filer's description of an entry, or its listing of a folder.
fn metadata(world: &World, path: &str) -> Result<Value> {
    let request = http()?.get(format!("http://{}{path}", world.servers()?.filers[0].address));
    world.run(async {
        Ok(request
            .header("accept", "application/json")
            .send()
            .await?
            .json()
            .await?)
    })
}

/// Queries the volume servers, because gateways cache chunks and `fs.verify` misses deletions.
fn has_chunk(world: &World, chunk: &str) -> Result<bool> {
    for server in world.servers()?.volumes {
        let request = http()?.head(format!("http://{}/{chunk}", server.address));
        if world.run(async { Ok(request.send().await.is_ok_and(|answer| answer.status().is_success())) })? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// An upload of one part whose object is made, and whose list of parts is still there.
struct Unfinished {
    client: Client,
    key: &'static str,
    id: String,
    tags: [String; 1],
}

impl Unfinished {
    fn make(world: &World, bucket: &str, key: &'static str) -> Result<Self> {
        Self::make_with(world, world.through_router(bucket)?, bucket, key)
    }

    fn make_with(world: &World, client: Client, bucket: &str, key: &'static str) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let id = world.run(client.begin_parts(key))?;
        let tags = [world.run(client.put_part(key, &id, 1, vec![7; PART]))?];
        let shell = |command: &str| shell(&world.masters()?, dir.path(), command);
        let parts = format!("/buckets/{bucket}/.uploads/{id}");
        shell(&format!("fs.meta.save -o parts.meta {parts}"))?;
        world.run(client.end_parts(key, &id, &tags))?;
        shell("fs.meta.load parts.meta")?;
        ensure!(
            shell(&format!("fs.ls {parts}"))?.contains(".part"),
            "the list of parts is not back"
        );
        Ok(Self { client, key, id, tags })
    }

    /// `path` is that of the object's entry at a filer.
    fn stays_whole(&self, world: &World, path: &str) -> Result<()> {
        let entry = metadata(world, &format!("{path}?metadata=true"))?;
        ensure!(entry["FileSize"] == PART, "another object: {entry}");
        let chunk = entry["chunks"][0]["file_id"].as_str().context("no chunk")?;
        // Filers delete data a second later.
        stays("the object's data", Duration::from_secs(4), || has_chunk(world, chunk))?;
        ensure!(world.run(self.client.get(self.key))? == vec![7; PART]);
        Ok(())
    }
}
