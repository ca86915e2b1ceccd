//! A copy has the content and metadata that the client requested, or is refused.

use anyhow::{Result, ensure};
use quorate_chaos::seaweedfs::version_is;
use reqwest::{Method, StatusCode};

use crate::Case;
use crate::hazards::{accepted, refused};
use crate::listings::{delete_bucket, new_bucket, set_versioning};
use crate::world::{VERSIONED, World};

pub(crate) const CASES: &[Case] = &[
    ("a_replacing_copy_is_right_or_refused", replacing),
    ("a_copy_of_a_deleted_object_leaves_the_destination", deleted_source),
    ("a_copy_never_reads_an_outdated_null_version", outdated_source),
];

const COMPARED: [&str; 4] = ["cache-control", "content-type", "x-amz-meta-a", "x-amz-meta-b"];

/// Scenario: A client copies an object with `MetadataDirective=REPLACE`. The copy has exactly the new metadata, or
/// does not exist.
fn replacing(world: &World) -> Result<()> {
    let (client, plain) = (world.plain()?, ("content-type", "text/plain"));
    world.run(async {
        let upload = client.call(Method::PUT, "replace/source", &[], &[plain, ("x-amz-meta-a", "1")])?;
        accepted(upload.body("content")).await?;
        let cases = [
            (&[plain, ("x-amz-meta-a", "2"), ("x-amz-meta-b", "3")][..], true),
            (&[("content-type", "text/html"), ("x-amz-meta-a", "2")], false),
            (&[("cache-control", "no-store"), plain, ("x-amz-meta-a", "2")], false),
            (&[plain, ("x-amz-meta-b", "3")], false),
        ];
        for (nth, (metadata, works_on_4_18)) in cases.into_iter().enumerate() {
            let key = format!("replace/{nth}");
            let mut headers = vec![
                ("x-amz-copy-source", "plain/replace/source"),
                ("x-amz-metadata-directive", "REPLACE"),
            ];
            headers.extend(metadata);
            headers.sort_unstable();
            let copy = client.call(Method::PUT, &key, &[], &headers)?;
            if !works_on_4_18 && version_is("4.18")? {
                refused(copy, "4.30").await?;
                ensure!(client.send(Method::HEAD, &key).await?.status() == StatusCode::NOT_FOUND);
                continue;
            }
            accepted(copy).await?;
            let head = client.send(Method::HEAD, &key).await?;
            let found = COMPARED.map(|name| Some((name, head.headers().get(name)?.to_str().ok()?)));
            ensure!(Vec::from_iter(found.into_iter().flatten()) == metadata, "{found:?}");
        }
        Ok(())
    })
}

fn deleted_source(world: &World) -> Result<()> {
    let (plain, versioned) = (world.plain()?, world.through_router(VERSIONED)?);
    world.run(async {
        plain.put("destination", b"kept".to_vec()).await?;
        versioned.put("gone", b"old".to_vec()).await?;
        accepted(versioned.request(Method::DELETE, "gone")).await?;
        let copy = plain.call(
            Method::PUT,
            "destination",
            &[],
            &[("x-amz-copy-source", "versioned/gone")],
        )?;
        let status = copy.send().await?.status();
        ensure!(plain.get("destination").await? == b"kept");
        ensure!(status == StatusCode::NOT_FOUND, "{status}");
        Ok(())
    })
}

fn outdated_source(world: &World) -> Result<()> {
    world.run(async {
        let client = new_bucket(world, "outdated").await?;
        client.put("source", b"old".to_vec()).await?;
        set_versioning(&client, "Enabled").await?;
        let upload = client.upload("source", b"new".to_vec()).send().await?;
        set_versioning(&client, "Suspended").await?;
        refused(client.copy("source", "copy"), "version's id").await?;
        let id = upload.headers()["x-amz-version-id"].to_str()?;
        accepted(client.copy(&format!("source?versionId={id}"), "copy")).await?;
        ensure!(client.get("copy").await? == b"new");
        delete_bucket(&client).await
    })
}
