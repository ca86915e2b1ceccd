//! A seeded comparison of the router with one gateway that varies sizes and pacing. `QUORATE_SEED` selects the seed.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;
use quorate_chaos::s3::Client;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use reqwest::{Method, RequestBuilder};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::Case;
use crate::reply::{Reply, content};
use crate::world::{WAIT_MAX, World};

pub(crate) const CASES: &[Case] = &[
    ("sizes_and_pacing_match_a_gateway", |world| compare(world, false)),
    ("sizes_and_pacing_match_a_gateway_with_the_cache", |world| {
        compare(world, true)
    }),
];

/// Buffer sizes of Go, hyper, the spool, the cache and the volume servers.
const BOUNDARIES: [usize; 8] = [1, 4096, 8192, 16_384, 65_536, 262_144, 417_792, 1 << 20];
/// Longer than a chunk of SeaweedFS, and than the socket buffers of a stalled client.
const LARGE: usize = (16 << 20) + 1;
const STALLED_CLIENTS: usize = 8;
/// Half of what buffering for the stalled clients would take.
const GROWTH_MAX_KIB: u64 = 48 << 10;

type Stream = BufReader<TcpStream>;

fn compare(world: &World, is_cached: bool) -> Result<()> {
    let seed = std::env::var("QUORATE_SEED").map_or(Ok(1), |seed| seed.parse())?;
    let dir = tempfile::tempdir()?;
    let (process, router) =
        world.caching_router(dir.path(), |side| side.cache = side.cache.take().filter(|_| is_cached))?;
    let peak_kib = || -> Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", process.pid()))?;
        let mut words = status.split_whitespace().skip_while(|word| *word != "VmHWM:");
        Ok(words.nth(1).context("no VmHWM")?.parse()?)
    };
    let (gateway, before) = (world.direct()?, peak_kib()?);
    let run = async {
        let (mut rng, large) = (StdRng::seed_from_u64(seed), content(seed, LARGE));
        router.put_multipart("paced/large", large.clone()).await?;
        let mut stalled = Vec::new();
        for nth in 0..STALLED_CLIENTS {
            stalled.push(router.send(Method::GET, "paced/large").await?);
            // With a cache, the remaining clients stall on its file.
            if nth == STALLED_CLIENTS / 2 {
                ensure!(router.get("paced/large").await? == large);
            }
        }
        for boundary in BOUNDARIES {
            let size = boundary + rng.random_range(0..3) - 1;
            let key = format!("paced/{is_cached}-{boundary}");
            let outcome = round([&gateway, &router], &key, size, &mut rng).await;
            outcome.with_context(|| format!("an object of {size} bytes"))?;
        }
        // Some resume, and the others disconnect.
        for response in stalled.into_iter().step_by(3) {
            ensure!(response.bytes().await? == large, "a resumed download differs");
        }
        let growth = peak_kib()?.saturating_sub(before);
        ensure!(growth < GROWTH_MAX_KIB, "the router grew by {growth} KiB");
        Ok(())
    };
    let outcome = world.run(async { timeout(WAIT_MAX, Box::pin(run)).await.context("no progress")? });
    outcome.with_context(|| format!("repeat it: make test TEST=sizes_and_pacing SEED={seed}"))
}

async fn round([gateway, router]: [&Client; 2], key: &str, size: usize, rng: &mut StdRng) -> Result<()> {
    let object = content(rng.random(), size);
    let expected = upload(gateway, &format!("{key}-direct"), &object, rng).await?;
    let reply = upload(router, key, &object, rng).await?;
    ensure!(
        reply == expected && reply.0.contains("200"),
        "PUT: {reply:?} instead of {expected:?}"
    );

    // Neither a cancelled upload nor a cancelled download may leave a trace.
    let (mut cancelled, head) = connect(router.upload(key, Vec::new())).await?;
    let head = format!("{head}Content-Length: {}\r\n\r\n", size + 1);
    cancelled
        .write_all(&[head.as_bytes(), &vec![0; rng.random_range(0..=size)]].concat())
        .await?;
    drop(cancelled);
    drop(
        router
            .request(Method::GET, key)
            .header("range", format!("bytes={}-", size / 2))
            .send()
            .await?,
    );

    for _burst in 0..2 {
        let ranges: Vec<String> = (0..5).map(|_| range(size, rng)).collect();
        try_join_all(ranges.iter().map(async |range| {
            let get = |client: &Client| Reply::to(client.request(Method::GET, key).header("range", range));
            let (expected, reply) = tokio::try_join!(get(gateway), get(router))?;
            ensure!(reply == expected, "{range}: {reply:?} instead of {expected:?}");
            Ok(())
        }))
        .await?;
    }

    let depth = rng.random_range(2..if size < 10_000 { 24 } else { 4 });
    let (mut pipeline, head) = connect(router.request(Method::GET, key)).await?;
    write_paced(&mut pipeline, format!("{head}\r\n").repeat(depth).as_bytes(), rng).await?;
    for nth in 0..depth {
        sleep(Duration::from_millis(rng.random_range(0..3))).await;
        ensure!(
            read_response(&mut pipeline).await?.1 == object,
            "pipelined response {nth} differs"
        );
    }
    for method in [Method::HEAD, Method::GET] {
        let expected = Reply::to(gateway.request(method.clone(), key)).await?;
        let reply = Reply::to(router.request(method.clone(), key)).await?;
        ensure!(reply == expected, "{method}: {reply:?} instead of {expected:?}");
    }
    Ok(())
}

fn range(size: usize, rng: &mut StdRng) -> String {
    let (first, length) = (
        rng.random_range(0..=size),
        BOUNDARIES[rng.random_range(0..BOUNDARIES.len())],
    );
    match rng.random_range(0..5) {
        0 => format!("bytes={first}-"),
        1 => format!("bytes=-{length}"),
        2 => format!("bytes=0-{first}"),
        _ => format!("bytes={first}-{}", first + length - 1),
    }
}

/// Uploads with a length or in chunked encoding.
async fn upload(client: &Client, key: &str, object: &[u8], rng: &mut StdRng) -> Result<(String, Vec<u8>)> {
    let (mut stream, head) = connect(client.upload(key, Vec::new())).await?;
    let (head, tail) = if object.is_empty() || rng.random_bool(0.7) {
        (format!("{head}Content-Length: {}\r\n\r\n", object.len()), "")
    } else {
        (
            format!("{head}Transfer-Encoding: chunked\r\n\r\n{:x}\r\n", object.len()),
            "\r\n0\r\n\r\n",
        )
    };
    write_paced(&mut stream, &[head.as_bytes(), object, tail.as_bytes()].concat(), rng).await?;
    read_response(&mut stream).await
}

/// Opens a connection, and returns the request's head without the final empty line.
async fn connect(request: RequestBuilder) -> Result<(Stream, String)> {
    let request = request.build()?;
    let (method, url) = (request.method(), request.url());
    let (host, path, query) = (url.authority(), url.path(), url.query().unwrap_or_default());
    let stream = TcpStream::connect(host).await?;
    stream.set_nodelay(true)?;
    Ok((
        BufReader::new(stream),
        format!("{method} {path}?{query} HTTP/1.1\r\nHost: {host}\r\n"),
    ))
}

async fn write_paced(stream: &mut Stream, mut bytes: &[u8], rng: &mut StdRng) -> Result<()> {
    while !bytes.is_empty() {
        let (piece, rest) = bytes.split_at(rng.random_range(1..=bytes.len()));
        stream.write_all(piece).await?;
        sleep(Duration::from_millis(rng.random_range(0..3))).await;
        bytes = rest;
    }
    Ok(())
}

/// Returns the status line with the `ETag`, and the body.
async fn read_response(stream: &mut Stream) -> Result<(String, Vec<u8>)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(stream.read_line(&mut head).await? > 0, "closed after {head:?}");
    }
    let head = head.to_lowercase();
    let field = |name| {
        head.lines()
            .find_map(|line| line.strip_prefix(name))
            .unwrap_or_default()
    };
    let mut body = vec![0; field("content-length: ").parse()?];
    stream.read_exact(&mut body).await?;
    Ok((format!("{} {}", field("http/1.1 "), field("etag: ")), body))
}
