//! Requests with which SeaweedFS 4.18 destroys objects.

use anyhow::{Result, ensure};
use quorate_chaos::s3::Client;
use quorate_chaos::seaweedfs::version_is;
use reqwest::{Method, RequestBuilder, StatusCode};

use crate::Case;
use crate::world::{VERSIONED, World, until};

pub(crate) const CASES: &[Case] = &[
    ("an_acl_never_overwrites_another_object", acl),
    ("tags_never_overwrite_another_object", tags),
    ("a_self_copy_is_refused_in_versioned_buckets", self_copy),
    ("a_key_that_is_a_directory_is_refused_without_a_long_wait", directory),
    ("an_object_never_becomes_a_directory", below_object),
    ("a_key_never_changes_the_object_of_another_key", aliases),
    ("deleting_a_key_below_an_object_keeps_the_object", delete_below),
    ("a_wrong_checksum_leaves_the_old_object", checksums),
    ("doctor_names_the_releases_that_fix_known_bugs", doctor),
];

pub(crate) async fn refused(request: RequestBuilder, text: &str) -> Result<()> {
    let response = request.send().await?;
    let (status, body) = (response.status(), response.text().await?);
    ensure!(
        status == StatusCode::NOT_IMPLEMENTED && body.contains(text),
        "not refused: {status} {body}"
    );
    Ok(())
}

/// For a request that is harmless in 4.53.
async fn refused_by_4_18(request: RequestBuilder, text: &str) -> Result<()> {
    if version_is("4.18")? {
        refused(request, text).await
    } else {
        accepted(request).await
    }
}

/// Both keys are stored and listed, and deleting the first keeps the second.
async fn coexist(client: &Client, prefix: &str, keys: [&str; 2]) -> Result<()> {
    for key in keys {
        client.put(key, key.into()).await?;
    }
    let (_, list) = client.query("", ("prefix", prefix)).await?;
    for key in keys {
        ensure!(
            client.get(key).await? == key.as_bytes() && list.contains(&format!("<Key>{key}</Key>")),
            "{key}: {list}"
        );
    }
    let marker = client.upload(&format!("{prefix}/"), Vec::new()).send().await?.status();
    ensure!(
        client.get(prefix).await? == prefix.as_bytes() && marker == StatusCode::CONFLICT,
        "{marker}"
    );
    accepted(client.request(Method::DELETE, keys[0])).await?;
    ensure!(client.send(Method::GET, keys[0]).await?.status() == StatusCode::NOT_FOUND);
    ensure!(client.get(keys[1]).await? == keys[1].as_bytes());
    Ok(())
}

pub(crate) async fn accepted(request: RequestBuilder) -> Result<()> {
    Ok(request.send().await?.error_for_status().map(drop)?)
}

async fn put_both(client: &Client) -> Result<()> {
    client.put("config", b"root".to_vec()).await?;
    client.put("m/config", b"nested".to_vec()).await
}

fn acl(world: &World) -> Result<()> {
    let (plain, versioned) = (world.plain()?, world.through_router(VERSIONED)?);
    let set = |client: &Client, key| client.call(Method::PUT, key, &[("acl", "")], &[("x-amz-acl", "private")]);
    world.run(async {
        tokio::try_join!(put_both(&plain), put_both(&versioned))?;
        let refusal = refused_by_4_18(set(&plain, "m/config")?, "4.40").await;
        accepted(set(&plain, "config")?).await?;
        accepted(set(&versioned, "m/config")?).await?;
        for client in [&plain, &versioned] {
            ensure!(client.get("config").await? == b"root", "`config` was overwritten");
        }
        refusal
    })
}

fn directory(world: &World) -> Result<()> {
    if !version_is("4.18")? {
        return world.run(coexist(&world.plain()?, "folder", ["folder/file", "folder"]));
    }
    let (plain, versioned) = (world.plain()?, world.through_router(VERSIONED)?);
    world.run(async {
        for client in [&plain, &versioned] {
            client.put("folder/file", b"nested".to_vec()).await?;
        }
        let response = plain.call(Method::PUT, "folder", &[], &[])?.body("x").send().await?;
        let (status, body) = (response.status(), response.text().await?);
        ensure!(
            status == StatusCode::CONFLICT && body.contains("ExistingObjectIsDirectory"),
            "{status} {body}"
        );
        ensure!(plain.get("folder/file").await? == b"nested");
        versioned.put("folder", b"x".to_vec()).await
    })
}

fn below_object(world: &World) -> Result<()> {
    if !version_is("4.18")? {
        return world.run(coexist(&world.plain()?, "leaf", ["leaf", "leaf/q"]));
    }
    let (plain, versioned) = (world.plain()?, world.through_router(VERSIONED)?);
    world.run(async {
        plain.put("leaf", b"content".to_vec()).await?;
        for key in ["leaf/q", "leaf/q/r", "leaf/"] {
            let response = plain.call(Method::PUT, key, &[], &[])?.body("x").send().await?;
            let (status, body) = (response.status(), response.text().await?);
            ensure!(
                status == StatusCode::CONFLICT && body.contains("ExistingObjectIsFile"),
                "{key}: {status} {body}"
            );
        }
        ensure!(plain.get("leaf").await? == b"content");
        accepted(plain.call(Method::DELETE, "leaf", &[], &[])?).await?;
        plain.put("leaf/q", b"nested".to_vec()).await?;
        let status = plain.call(Method::GET, "leaf", &[], &[])?.send().await?.status();
        ensure!(status == StatusCode::NOT_FOUND, "a deleted object: {status}");

        for (marker, key) in [("spark", "spark/part"), ("hadoop/", "hadoop/part")] {
            plain.put(marker, Vec::new()).await?;
            plain.put(key, b"rows".to_vec()).await?;
            ensure!(plain.get(marker).await?.is_empty() && plain.get(key).await? == b"rows");
        }
        versioned.put("leaf", b"content".to_vec()).await?;
        versioned.put("leaf/q", b"nested".to_vec()).await?;
        ensure!(versioned.get("leaf").await? == b"content");
        Ok(())
    })
}

fn tags(world: &World) -> Result<()> {
    const TAGS: &str = "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>";
    let client = world.through_router("tagged")?;
    let call = |method, version| client.call(method, "m/config", &[("tagging", ""), ("versionId", version)], &[]);
    world.run(async {
        put_both(&client).await?;
        accepted(call(Method::PUT, "")?.body(TAGS)).await?;
        client.keep_versions().await?;
        let refusal = refused_by_4_18(call(Method::PUT, "")?.body(TAGS), "4.40").await;
        client.put("m/config", b"newer".to_vec()).await?;
        accepted(call(Method::PUT, "")?.body(TAGS)).await?;
        ensure!(client.get("config").await? == b"root", "`config` was overwritten");
        refusal?;
        refused_by_4_18(call(Method::DELETE, "null")?, "4.40").await?;
        accepted(client.call(Method::DELETE, "", &[], &[])?).await
    })
}

fn self_copy(world: &World) -> Result<()> {
    let (plain, versioned) = (world.plain()?, world.through_router(VERSIONED)?);
    let copy = |client: &Client, source, key| {
        let headers = [("x-amz-copy-source", source), ("x-amz-metadata-directive", "REPLACE")];
        client.call(Method::PUT, key, &[], &headers)
    };
    world.run(async {
        refused_by_4_18(copy(&versioned, "/versioned/first", "first")?, "4.41").await?;
        accepted(copy(&versioned, "/versioned/first", "second")?).await?;
        accepted(copy(&plain, "plain/first", "first")?).await
    })?;
    let (_router, without_filers) = world.own_router("plain", |_| {})?;
    world.run(refused_by_4_18(
        copy(&without_filers, "plain/first", "first")?,
        "s3.filers",
    ))?;
    let (_router, permissive) = world.own_router("plain", |side| side.allow_unsafe_requests = true)?;
    world.run(accepted(copy(&permissive, "plain/first", "first")?))
}

fn doctor(world: &World) -> Result<()> {
    world.run(until("the finding", async || {
        let report = world.output(&["--json", "doctor"])?;
        let has_bugs = version_is("4.18")?;
        Ok(serde_json::from_str::<quorate_api::rest::DoctorView>(&report).is_ok()
            && ["gateways.version", "fixed in 4.40", "fixed in 4.41"]
                .iter()
                .all(|text| report.contains(text) == has_bugs))
    }))
}

fn aliases(world: &World) -> Result<()> {
    let client = world.plain()?;
    world.run(async {
        client.put("alias/y", b"kept".to_vec()).await?;
        for key in ["alias//y", "alias\\y"] {
            refused(client.upload(key, b"other".to_vec()), "another object").await?;
            refused(client.request(Method::DELETE, key), "another object").await?;
        }
        for bytes in [1, 5000] {
            refused(client.upload("alias/d/", vec![1; bytes]), "ends in a slash").await?;
        }
        refused(client.copy("alias/y", "alias/d/"), "ends in a slash").await?;
        client.put("alias/d/", Vec::new()).await?;
        client.put("alias/..y./.z", vec![1]).await?;
        ensure!(client.get("alias/y").await? == b"kept");
        Ok(())
    })
}

fn checksums(world: &World) -> Result<()> {
    let client = world.plain()?;
    // The published check values of each algorithm.
    let (digits, million) = (b"123456789".to_vec(), vec![b'a'; 1_000_000]);
    let cases = [
        ("crc32", &digits, "y/Q5Jg=="),
        ("crc32c", &digits, "4waSgw=="),
        ("crc64nvme", &digits, "rosUhgp5mIg="),
        ("sha1", &million, "NKqXPNTE2qT2Husr260nMWU0AW8="),
        ("sha256", &million, "zcduXJkU+5KBocfihNc+Z/GAmkiklyAOBG05zMcRLNA="),
    ];
    world.run(async {
        for (algorithm, body, value) in cases {
            let name = format!("x-amz-checksum-{algorithm}");
            let upload = |body| client.upload_signing(&name, body, (&name, value));
            accepted(upload(body.clone())).await?;
            let reply = upload(vec![b'b'; body.len()]).send().await?.text().await?;
            ensure!(reply.contains("BadDigest"), "{algorithm}: {reply}");
            ensure!(client.get(&name).await? == *body);
        }
        Ok(())
    })
}

/// Scenario: A client deletes the directory marker `a/` while `a` is an object. The object stays.
fn delete_below(world: &World) -> Result<()> {
    let client = world.plain()?;
    world.run(async {
        for (key, content) in [("solid&", &b"kept"[..]), ("hollow", b"")] {
            client.put(key, content.to_vec()).await?;
            accepted(client.request(Method::DELETE, &format!("{key}/"))).await?;
            let list = format!(
                "<Delete><Object><Key>{}/</Key></Object></Delete>",
                key.replace('&', "&amp;")
            );
            let response = client
                .call(Method::POST, "", &[("delete", "")], &[])?
                .body(list)
                .send()
                .await?;
            ensure!(client.get(key).await? == content);
            ensure!(response.status() == StatusCode::CONFLICT);
        }
        Ok(())
    })
}
