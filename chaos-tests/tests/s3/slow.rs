//! Uploads and copies that take long, or are overtaken by a newer write.

use std::io;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use futures_util::future::{join_all, try_join_all};
use futures_util::{StreamExt as _, stream};
use quorate_chaos::s3::Client;
use reqwest::{Body, Method, RequestBuilder};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::Case;
use crate::world::{Hanging, WAIT_MAX, World, hang, until, whole};

pub(crate) const CASES: &[Case] = &[
    ("an_overtaken_upload_is_never_stored_in_part", overtaken),
    ("a_copy_may_take_longer_than_other_requests", slow_copy),
    ("an_upload_that_is_not_spooled_does_not_wait_for_ever", unspooled),
    ("a_spare_attempt_brings_back_no_deleted_object", spare_attempt),
    ("a_failed_upload_brings_back_no_deleted_object", failed_upload),
    ("a_late_copy_fails", late_copy),
    ("a_late_upload_fails_after_any_other_write", same_second),
    ("an_object_is_written_through_several_routers_at_once", hot_object),
    ("an_upload_does_not_fail_the_condition_of_its_repetition", own_object),
    ("a_delete_is_not_sent_to_a_gateway_that_hangs", late_delete),
    ("a_late_upload_fails_although_a_gateway_has_never_answered", late_upload),
];

const MIB: usize = 1 << 20;
/// Conditions count in seconds: what is so far apart is in different ones.
const LATER: Duration = Duration::from_secs(2);

/// Regression: the router resent only the spooled part, which was stored as the whole object.
///
/// Scenario: An upload of unknown length outgrows the router's spool, and another client writes the object meanwhile.
/// No part of the upload is stored.
fn overtaken(world: &World) -> Result<()> {
    let (router, client) = world.own_router("plain", |side| side.spool_mb = 1)?;
    let other = world.direct()?;
    let rest = stream::once(async move {
        sleep(LATER).await;
        other.put("overtaken", vec![2; 9]).await.map_err(io::Error::other)?;
        io::Result::Ok(vec![1; MIB])
    });
    let body = Body::wrap_stream(stream::iter([Ok(vec![1; 2 * MIB])]).chain(rest));
    world.run(async {
        let status = client.upload("overtaken", Vec::new()).body(body).send().await?.status();
        let stored = client.get("overtaken").await?.len();
        let expected = if status.is_success() { 3 * MIB } else { 9 };
        ensure!(stored == expected, "{status}, and the object has {stored} bytes");
        ensure!(router.metric("s3_unspooled_total")? == 1, "it was not counted");
        Ok(())
    })
}

/// Scenario: A copy within SeaweedFS takes longer than the router's `wait_ms`. It succeeds, as it does without a router.
fn slow_copy(world: &World) -> Result<()> {
    let (_router, client) = world.own_router("plain", |side| side.wait_ms = 500)?;
    let plain = world.plain()?;
    world.run(async {
        plain.put("slow/from", vec![3; MIB]).await?;
        let hanging = hang(&world.servers()?.filers);
        let (copied, ()) = tokio::join!(client.copy("slow/from", "slow/to").send(), async {
            sleep(LATER).await;
            drop(hanging);
        });
        copied?.error_for_status()?;
        ensure!(plain.get("slow/to").await? == vec![3; MIB]);
        Ok(())
    })?;
    whole(world)
}

/// Scenario: All S3 gateways hang while an upload passes that is too large for the router's spool. It fails, and does not hang.
fn unspooled(world: &World) -> Result<()> {
    let (_router, client) = world.own_router("plain", |side| (side.spool_mb, side.wait_ms) = (1, 500))?;
    let hanging = hang(&world.servers()?.gateways);
    world.run(async {
        ensure!(
            timeout(WAIT_MAX, client.put("unspooled", vec![4; 64 * MIB]))
                .await?
                .is_err()
        );
        Ok(())
    })?;
    drop(hanging);
    whole(world)
}

/// The first gateway hangs with `request`, whose client gives up. The object gets newer content, and the gateway goes on.
fn comes_late(world: &World, key: &str, request: impl FnOnce(&Client) -> RequestBuilder) -> Result<()> {
    let (_router, client) = world.own_router("plain", |side| side.gateways[1] = "127.0.0.1:1".to_owned())?;
    let other = world.at_gateways("plain")?.swap_remove(1);
    world.run(async {
        let hanging = hang(&world.servers()?.gateways[..1]);
        ensure!(request(&client).timeout(LATER).send().await.is_err());
        sleep(LATER).await;
        other.put(key, b"newer".to_vec()).await?;
        drop(hanging);
        until("the gateway", async || {
            Ok(client.send(Method::HEAD, key).await?.status().is_success())
        })
        .await?;
        // What was given up is executed now, or never.
        sleep(LATER).await;
        ensure!(other.get(key).await? == b"newer", "the older write came last");
        Ok(())
    })?;
    whole(world)
}

/// Scenario: A client gives up a copy at an S3 gateway that hangs, and writes something newer. That stays.
fn late_copy(world: &World) -> Result<()> {
    world.run(world.plain()?.put("late/from", vec![5; 9000]))?;
    // A gateway that hangs beforehand gets no copy. This one seems to hang from the moment it has the request.
    let gateway = world.servers()?.gateways.swap_remove(0).address;
    let (relay, (hold, mut held)) = (
        world.run(async { Ok(TcpListener::bind("127.0.0.1:0").await?) })?,
        mpsc::channel(1),
    );
    let (address, mut tasks) = (relay.local_addr()?.to_string(), JoinSet::new());
    world.run(async { Ok(tasks.spawn(hold_puts(relay, gateway.clone(), hold))) })?;
    let (_router, client) = world.own_router("plain", |side| side.gateways = vec![address])?;
    let direct = world.direct()?;
    world.run(async {
        let request = tokio::select! {
            answer = client.copy("late/from", "late/copy").send() => bail!("not held: {answer:?}"),
            request = held.recv() => request.context("no relay")?,
        };
        // Its condition names a second of the fastest clock that the gateway may have.
        sleep(2 * LATER).await;
        direct.put("late/copy", b"newer".to_vec()).await?;
        let (mut late, mut status) = (TcpStream::connect(&gateway).await?, [0; 12]);
        late.write_all(&request).await?;
        late.read_exact(&mut status).await?;
        ensure!(&status == b"HTTP/1.1 412", "{}", status.escape_ascii());
        ensure!(direct.get("late/copy").await? == b"newer");
        Ok(())
    })
}

/// Regression: its condition named the second in which it was sent, so it overwrote a write that another router
/// confirmed in that second.
///
/// Scenario: A small upload hangs at an S3 gateway, and another client immediately writes the object. The later write
/// stays.
fn same_second(world: &World) -> Result<()> {
    let gateway = world.servers()?.gateways.swap_remove(0).address;
    let relay = world.run(async { Ok(TcpListener::bind("127.0.0.1:0").await?) })?;
    let (address, mut tasks, (hold, mut held)) = (relay.local_addr()?.to_string(), JoinSet::new(), mpsc::channel(1));
    world.run(async { Ok(tasks.spawn(hold_puts(relay, gateway.clone(), hold))) })?;
    let (_router, client) = world.own_router("plain", |side| side.gateways = vec![address])?;
    let direct = world.direct()?;
    world.run(async {
        for key in (0..3).map(|nth| format!("late/second{nth}")) {
            let request = tokio::select! {
                answer = client.put(&key, Vec::new()) => bail!("not held: {answer:?}"),
                request = async {
                    // A busy machine lets the router repeat the upload before.
                    while let Some(request) = held.recv().await {
                        if String::from_utf8_lossy(&request).contains(&key) {
                            return Some(request);
                        }
                    }
                    None
                } => request.context("no relay")?,
            };
            direct.put(&key, b"newer".to_vec()).await?;
            let (mut late, mut status) = (TcpStream::connect(&gateway).await?, [0; 12]);
            late.write_all(&request).await?;
            late.read_exact(&mut status).await?;
            ensure!(direct.get(&key).await? == b"newer", "{}", status.escape_ascii());
        }
        Ok(())
    })
}

/// Scenario: Clients of two routers overwrite one object in turn, as fast as they can. Each upload succeeds, and is what is read next.
fn hot_object(world: &World) -> Result<()> {
    let (_router, own) = world.own_router("plain", |_| {})?;
    let clients = [own, world.plain()?];
    world.run(async {
        for (turn, client) in (0..40).zip(clients.iter().cycle()) {
            client.put("hot", vec![turn; 9000]).await?;
            ensure!(client.get("hot").await? == [turn; 9000]);
        }
        Ok(())
    })
}

/// Relays requests without a body to a gateway. A `PUT` goes to `hold` instead.
async fn hold_puts(relay: TcpListener, gateway: String, hold: mpsc::Sender<Vec<u8>>) -> Result<()> {
    let mut connections: JoinSet<Result<()>> = JoinSet::new();
    loop {
        let (mut from_router, mut to_router) = relay.accept().await?.0.into_split();
        let (mut from_gateway, mut to_gateway) = TcpStream::connect(&gateway).await?.into_split();
        connections.spawn(async move { Ok(tokio::io::copy(&mut from_gateway, &mut to_router).await.map(drop)?) });
        let (hold, mut request) = (hold.clone(), Vec::with_capacity(MIB));
        connections.spawn(async move {
            while from_router.read_buf(&mut request).await? > 0 {
                if request.starts_with(b"PUT ") {
                    hold.send(request.clone()).await?;
                } else {
                    to_gateway.write_all(&request).await?;
                }
                request.clear();
            }
            Ok(())
        });
    }
}

/// Scenario: The same with an upload, through a router that was started while another gateway was down.
fn late_upload(world: &World) -> Result<()> {
    comes_late(world, "late/upload", |client| {
        client.upload("late/upload", vec![6; 9000])
    })
}

/// Scenario: A client abandons a `DELETE` while an S3 gateway hangs, and writes the object again. The new object stays.
fn late_delete(world: &World) -> Result<()> {
    comes_late(world, "late/delete", |client| {
        client.request(Method::DELETE, "late/delete")
    })
}

/// Scenario: Uploads succeed at the second S3 gateway while the first hangs with them, and the objects are deleted. They stay deleted when it wakes.
fn spare_attempt(world: &World) -> Result<()> {
    let (_router, client) = world.own_router("plain", |_| {})?;
    let keys: Vec<String> = (0..8).map(|nth| format!("spare/{nth}")).collect();
    world.run(async {
        let hanging = hang(&world.servers()?.gateways[..1]);
        try_join_all(keys.iter().map(|key| client.put(key, vec![7; 9000]))).await?;
        stay_deleted(&client, &keys, hanging).await
    })?;
    whole(world)
}

/// Scenario: Uploads fail because both S3 gateways hang. One wakes, and the objects are deleted. They stay deleted when the other wakes.
fn failed_upload(world: &World) -> Result<()> {
    let (_router, client) = world.own_router("plain", |side| side.wait_ms = 2000)?;
    let keys: Vec<String> = (0..8).map(|nth| format!("failed/{nth}")).collect();
    let gateways = world.servers()?.gateways;
    world.run(async {
        let (first, second) = (hang(&gateways[..1]), hang(&gateways[1..]));
        let uploads = join_all(keys.iter().map(|key| client.put(key, vec![7; 9000]))).await;
        ensure!(uploads.iter().all(Result::is_err));
        drop(second);
        stay_deleted(&client, &keys, first).await
    })?;
    whole(world)
}

/// Deletes `keys`, and wakes a gateway that has uploads of them in its sockets.
async fn stay_deleted(client: &Client, keys: &[String], hanging: Hanging) -> Result<()> {
    let call = |method: Method| try_join_all(keys.iter().map(move |key| client.send(method.clone(), key)));
    let (deleted, ()) = tokio::join!(call(Method::DELETE), async {
        sleep(Duration::from_millis(700)).await;
        drop(hanging);
    });
    ensure!(deleted?.iter().all(|answer| answer.status().is_success()));
    // What was left behind is executed now, or never.
    sleep(LATER).await;
    for answer in call(Method::HEAD).await? {
        ensure!(answer.status() == 404, "{} is back", answer.url().path());
    }
    Ok(())
}

/// Regression: a client that had acquired a lock this way got the reply that another client held it.
///
/// Scenario: An upload with `If-None-Match: *` is stored, and its gateway returns 500. The client gets an unknown
/// outcome, not 412.
fn own_object(world: &World) -> Result<()> {
    let gateway = world.servers()?.gateways.swap_remove(0).address;
    let relay = world.run(async { Ok(TcpListener::bind("127.0.0.1:0").await?) })?;
    let (address, mut tasks) = (relay.local_addr()?.to_string(), JoinSet::new());
    world.run(async { Ok(tasks.spawn(deny_success(relay, gateway))) })?;
    let (_router, client) = world.own_router("plain", |side| side.gateways = vec![address])?;
    world.run(async {
        let only_new = client.upload("own/lock", vec![8]).header("if-none-match", "*");
        let body_text = only_new.send().await?.text().await?;
        ensure!(body_text.contains("is unknown"), "{body_text}");
        ensure!(world.direct()?.get("own/lock").await? == [8]);
        Ok(())
    })
}

/// Relays to a gateway, and makes a 500 of each 200 about an object: as if its filer had died before it could confirm.
async fn deny_success(relay: TcpListener, gateway: String) -> Result<()> {
    let mut connections: JoinSet<Result<()>> = JoinSet::new();
    loop {
        let (mut from_router, mut to_router) = relay.accept().await?.0.into_split();
        let (mut from_gateway, mut to_gateway) = TcpStream::connect(&gateway).await?.into_split();
        connections.spawn(async move { Ok(tokio::io::copy(&mut from_router, &mut to_gateway).await.map(drop)?) });
        connections.spawn(async move {
            let mut answer = Vec::with_capacity(MIB);
            while from_gateway.read_buf(&mut answer).await? > 0 {
                let has_etag = answer.windows(5).any(|it| it.eq_ignore_ascii_case(b"etag:"));
                if has_etag && answer.starts_with(b"HTTP/1.1 200") {
                    answer["HTTP/1.1 ".len()] = b'5';
                }
                to_router.write_all(&answer).await?;
                answer.clear();
            }
            Ok(())
        });
    }
}
