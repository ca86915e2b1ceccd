//! Every request that loaded a model is answered from the cache during an outage.

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;
use quorate_chaos::s3::Client;
use reqwest::{Method, RequestBuilder};
use rustix::process::Signal;

use crate::Case;
use crate::reply::{Reply, content};
use crate::world::{World, hang, hang_agent, signal, until, whole};

pub(crate) const CASES: &[Case] = &[
    ("cache_serves_ranges_and_conditions_without_gateways", without_gateways),
    ("cache_serves_fresh_objects_without_volume_servers", without_volumes),
];

/// A hundred `a`s, compressed. Volume servers treat such content specially, which must not fail its verification.
const GZIP: &[u8] = b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\x4b\x4c\xa4\x3d\x00\x00\x64\x7a\x70\xaf\x64\x00\x00\x00";

/// Uploads a model, and returns the requests with which SDKs load it.
async fn upload(client: &Client) -> Result<Vec<RequestBuilder>> {
    let config = client.upload_signing("sdk/config", content(1, 9000), ("x-amz-meta-note", "größe"));
    config.send().await?.error_for_status()?;
    let encoded = client
        .upload("sdk/labels.gz", GZIP.to_vec())
        .header("content-encoding", "gzip");
    encoded.send().await?.error_for_status()?;
    client.put("sdk/empty", Vec::new()).await?;
    client.put_multipart("sdk/parts", content(2, 300_000)).await?;
    let uploaded = client.upload("sdk/weights", content(3, 700_000)).send().await?;
    let etag = uploaded.headers().get("etag").context("no ETag")?.to_str()?;
    let range = |key, range| client.call(Method::GET, key, &[], &[("range", range)]);
    Ok(vec![
        client.request(Method::GET, "sdk/config"),
        client.request(Method::GET, "sdk/labels.gz"),
        client.call(Method::HEAD, "", &[], &[])?,
        client.call(Method::GET, "", &[("list-type", "2"), ("prefix", "sdk/")], &[])?,
        client.call(Method::GET, "", &[("prefix", "sdk/"), ("versions", "")], &[])?,
        client.request(Method::HEAD, "sdk/weights"),
        range("sdk/weights", "bytes=0-299999")?.header("if-match", etag),
        range("sdk/weights", "bytes=250000-599999")?.header("if-match", etag),
        range("sdk/weights", "bytes=600000-")?.header("if-match", etag),
        range("sdk/weights", "bytes=0-9")?.header("if-match", "\"other\""),
        range("sdk/weights", "bytes=0-9")?.header("if-none-match", etag),
        range("sdk/weights", "bytes=700000-")?,
        range("sdk/empty", "bytes=0-8388607")?,
        range("sdk/parts", "bytes=-1000")?,
        client.call(Method::GET, "sdk/parts", &[("partNumber", "1")], &[])?,
    ])
}

async fn load(requests: &[RequestBuilder]) -> Result<Vec<Reply>> {
    try_join_all(requests.iter().filter_map(RequestBuilder::try_clone).map(Reply::to)).await
}

async fn reload(requests: &[RequestBuilder], expected: &[Reply]) -> Result<()> {
    for (nth, (reply, expected)) in load(requests).await?.iter().zip(expected).enumerate() {
        ensure!(
            !expected.status.is_server_error() && expected.status != 403,
            "request {nth}: {expected:?}"
        );
        ensure!(reply == expected, "request {nth}: {reply:?} instead of {expected:?}");
    }
    Ok(())
}

/// Scenario: A model is loaded in ranges right after its upload, another is uploaded, and the gateways hang. The first still loads.
fn without_gateways(world: &World) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (_router, client) = world.caching_router(dir.path(), |side| side.wait_ms = 15_000)?;
    world.run(async {
        let requests = upload(&client).await?;
        let (replies, ()) = tokio::try_join!(load(&requests), client.put("sdk2/config", Vec::new()))?;
        client.put("sdk3/config", Vec::new()).await?;
        let _hanging = hang(&world.servers()?.gateways);
        reload(&requests, &replies).await?;
        ensure!(client.get("sdk/weights").await? == content(3, 700_000));
        Ok(())
    })?;
    whole(world)
}

/// Scenario: A model is loaded right after its upload, and all volume servers die. Gateways still answer 200, and the model loads.
fn without_volumes(world: &World) -> Result<()> {
    let (dir, volumes) = (tempfile::tempdir()?, world.servers()?.volumes);
    let (_router, client) = world.caching_router(dir.path(), |side| side.wait_ms = 15_000)?;
    world.run(async {
        let requests = upload(&client).await?;
        let replies = load(&requests).await?;
        let _down = volumes.iter().map(hang_agent).collect::<Result<Vec<_>>>()?;
        volumes.iter().try_for_each(|server| signal(server, Signal::KILL))?;
        reload(&requests, &replies).await
    })?;
    whole(world)?;
    world.run(until("a write", async || {
        client.put("back", vec![1]).await.map(|()| true)
    }))
}
