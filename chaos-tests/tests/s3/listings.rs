//! Listings through the router are complete and in byte order, whatever a gateway answers.

mod access;
mod history;
mod model;
mod pages;

use std::io::Write as _;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_chaos::s3::Client;
use quorate_chaos::standalone::Router;
use reqwest::{Method, StatusCode};
use rustix::process::Signal;

use self::history::{Counts, History};
use self::pages::{Operation, Request};
use crate::Case;
use crate::world::{World, hang, is_made, signal, until, whole};

pub(crate) const QUIET: &[Case] = &[
    ("listings_are_in_byte_order", byte_order),
    ("listings_of_a_partial_folder_name_are_complete", partial_prefix),
    ("listings_show_keys_below_reserved_names", reserved_names),
    ("listings_show_a_key_two_levels_below_an_object", below_an_object),
    ("listings_find_live_keys_behind_delete_markers", delete_markers),
    ("listings_omit_an_object_whose_last_version_was_deleted", dangling),
    ("listings_reveal_nothing_that_a_gateway_denies", access::reveals_nothing),
    ("listings_match_a_sorted_map_in_a_few_histories", |world| {
        histories(world, 0..3)
    }),
    ("listings_match_in_histories_0_to_49", |world| histories(world, 0..50)),
    ("listings_match_in_histories_50_to_99", |world| {
        histories(world, 50..100)
    }),
    ("listings_match_in_histories_100_to_149", |world| {
        histories(world, 100..150)
    }),
    ("listings_match_in_histories_150_to_199", |world| {
        histories(world, 150..200)
    }),
    ("listings_come_from_a_gateway_without_usable_filers", without_filers),
];
pub(crate) const FAULTS: &[Case] = &[
    ("listings_stay_complete_while_servers_fail", during_faults),
    ("doctor_reports_a_router_without_filers", doctor),
];

/// A history mostly waits for disks.
const CONCURRENT_HISTORIES: usize = 6;

pub(crate) async fn new_bucket(world: &World, name: &str) -> Result<Client> {
    let client = world.through_router(name)?;
    ensure!(is_made(client.create_bucket().await?));
    Ok(client)
}

/// Frees the bucket's volumes for later tests.
pub(crate) async fn delete_bucket(client: &Client) -> Result<()> {
    let response = client.call(Method::DELETE, "", &[], &[])?.send().await?;
    Ok(response.error_for_status().map(drop)?)
}

pub(crate) async fn set_versioning(client: &Client, state: &str) -> Result<()> {
    let body = format!("<VersioningConfiguration><Status>{state}</Status></VersioningConfiguration>");
    let request = client.call(Method::PUT, "", &[("versioning", "")], &[])?;
    Ok(request.body(body).send().await?.error_for_status().map(drop)?)
}

/// Stores empty objects, which need no volume.
async fn put_all(client: &Client, keys: &[String]) -> Result<()> {
    let uploads = stream::iter(keys).map(|key| client.put(key, Vec::new()));
    uploads.buffer_unordered(4).try_collect().await
}

/// Every operation returns exactly these keys for the prefix, in pages of the given size.
async fn lists(client: &Client, prefix: &str, max_keys: usize, keys: &[String]) -> Result<()> {
    let mut expected = keys.to_vec();
    expected.sort();
    for operation in [Operation::V1, Operation::V2, Operation::Versions] {
        let request = Request {
            operation,
            prefix: prefix.to_owned(),
            max_keys: Some(max_keys),
            ..Request::default()
        };
        let found = request.names(client).await?;
        ensure!(found == expected, "{operation:?}: {found:?}");
    }
    Ok(())
}

fn ordering_keys(prefix: &str) -> [String; 5] {
    ["net/w", "net-large/w", "net.json", "net 2/w", "net0"].map(|key| format!("{prefix}{key}"))
}

/// Scenario: A folder has `net/` and `net-large/`. Listings are in byte order, on which `aws s3 sync --delete` relies.
fn byte_order(world: &World) -> Result<()> {
    let keys = ordering_keys("order/");
    world.run(async {
        for client in [world.plain()?, world.kept()?] {
            put_all(&client, &keys).await?;
            lists(&client, "order/", 1000, &keys).await?;
            lists(&client, "order/", 1, &keys).await?;
        }
        Ok(())
    })
}

/// Scenario: The prefix `day=1` covers `day=1/` and `day=10/` to `day=12/`. Its pages name every key once.
fn partial_prefix(world: &World) -> Result<()> {
    let keys = (1..=12).flat_map(|day| (0..3).map(move |part| format!("day={day}/{part}")));
    let (client, mut keys) = (world.plain()?, Vec::from_iter(keys));
    world.run(put_all(&client, &keys))?;
    keys.retain(|key| key.starts_with("day=1"));
    world.run(lists(&client, "day=1", 2, &keys))
}

fn reserved_names(world: &World) -> Result<()> {
    let keys = ["x", "x.versions/a", "x.versions/b/c", "y/.uploads/d"].map(|key| format!("reserved/{key}"));
    world.run(async {
        for client in [world.plain()?, world.through_router(crate::world::VERSIONED)?] {
            put_all(&client, &keys).await?;
            lists(&client, "reserved/", 3, &keys).await?;
        }
        Ok(())
    })
}

/// SeaweedFS 4.53 stores such a key, and turns the object into a directory afterwards. For 4.18, the router refuses it.
fn below_an_object(world: &World) -> Result<()> {
    let (client, keys) = (world.plain()?, ["below/a", "below/a/b/c"].map(str::to_owned));
    world.run(async {
        client.put(&keys[0], vec![1]).await?;
        let status = client.upload(&keys[1], vec![2]).send().await?.status();
        ensure!(matches!(status, StatusCode::OK | StatusCode::CONFLICT), "{status}");
        let stored = if status == StatusCode::OK {
            &keys[..]
        } else {
            &keys[..1]
        };
        lists(&client, "below/", 1000, stored).await
    })
}

/// Scenario: The oldest 1,005 keys of a versioned bucket are deleted. The ten live keys after them are listed.
fn delete_markers(world: &World) -> Result<()> {
    let live = Vec::from_iter((1005..1015).map(|nth| format!("log/{nth:04}")));
    world.run(async {
        let client = new_bucket(world, "mostly-deleted").await?;
        set_versioning(&client, "Enabled").await?;
        let deletes = stream::iter(0..1005).map(|nth| client.request(Method::DELETE, &format!("log/{nth:04}")).send());
        let deletes = deletes
            .buffer_unordered(4)
            .map(|response| response?.error_for_status().map(drop));
        deletes.try_collect::<()>().await?;
        let mut request = Request::default();
        request.delimiter.push('/');
        ensure!(request.names(&client).await?.is_empty(), "a prefix without live keys");
        put_all(&client, &live).await?;
        ensure!(request.names(&client).await? == ["log/"]);
        let found = Request::default().names(&client).await?;
        ensure!(found == live, "{found:?}");
        delete_bucket(&client).await
    })
}

/// SeaweedFS 4.18 keeps the pointer to such a version.
fn dangling(world: &World) -> Result<()> {
    let client = world.through_router(crate::world::VERSIONED)?;
    world.run(async {
        client.send(Method::DELETE, "dangling").await?.error_for_status()?;
        let id = world.add_version(crate::world::VERSIONED, "dangling", &[1]).await?;
        client.delete_version("dangling", &id).await?;
        let (_, list) = client.query("", ("prefix", "dangling")).await?;
        ensure!(!list.contains("<Key>"), "{list}");
        ensure!(client.send(Method::GET, "dangling").await?.status() == StatusCode::NOT_FOUND);
        Ok(())
    })
}

/// Scenario: Seeded histories of uploads, copies, deletes and versioning changes. Every read and listing matches a
/// sorted map.
fn histories(world: &World, seeds: Range<u64>) -> Result<()> {
    let first: u64 = std::env::var("QUORATE_SEED").map_or(Ok(0), |seed| seed.parse())?;
    let run = async |nth: u64| {
        let seed = first.wrapping_add(nth);
        let client = new_bucket(world, &format!("history-{seed}")).await?;
        let result = History::run(&client, seed).await;
        // At once, because the run is long.
        let _ = match &result {
            Ok(counts) => writeln!(std::io::stderr(), "seed {seed}: {counts:?}"),
            Err(failure) => writeln!(std::io::stderr(), "{failure:#}\n"),
        };
        delete_bucket(&client).await.map(|()| result.map_err(|_| seed))
    };
    let runs = stream::iter(seeds).map(run).buffer_unordered(CONCURRENT_HISTORIES);
    let (mut total, mut failed) = (Counts::default(), Vec::new());
    for result in world.run(runs.try_collect::<Vec<_>>())? {
        match result {
            Ok(counts) => (total.made, total.refused) = (total.made + counts.made, total.refused + counts.refused),
            Err(seed) => failed.push(seed),
        }
    }
    ensure!(failed.is_empty(), "the histories of these seeds failed: {failed:?}");
    ensure!(total.refused * 3 < total.made, "too many refusals: {total:?}");
    Ok(())
}

fn without_filers(world: &World) -> Result<()> {
    let (keys, gateway) = (ordering_keys("unchecked/"), world.direct()?);
    world.run(put_all(&gateway, &keys))?;
    let unreachable = format!("127.0.0.1:{}", quorate_chaos::free_port()?);
    for filers in [Vec::new(), vec![unreachable]] {
        let (_router, client): (Router, _) = world.own_router("plain", |side| side.filers = filers)?;
        let query = ("prefix", "unchecked/");
        let (found, expected) =
            world.run(async { tokio::try_join!(client.query("", query), gateway.query("", query)) })?;
        ensure!(found == expected && found.1.contains("net-large"), "{found:?}");
    }
    Ok(())
}

/// Scenario: A client lists a bucket again and again, while a filer hangs, all filers die, and their database fails
/// over. Every listing is complete.
fn during_faults(world: &World) -> Result<()> {
    let keys = Vec::from_iter((0..150).map(|nth| format!("steady/{}/{nth}", nth % 3)));
    let client = world.plain()?;
    world.run(put_all(&client, &keys))?;
    let during = |fault: &(dyn Fn() -> Result<()> + Sync)| {
        std::thread::scope(|scope| {
            let fault = scope.spawn(fault);
            while !fault.is_finished() {
                world.run(lists(&client, "steady/", 70, &keys))?;
            }
            fault.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    };
    for filer in world.servers()?.filers {
        during(&|| {
            let _hanging = hang(std::slice::from_ref(&filer));
            std::thread::sleep(Duration::from_secs(3));
            Ok(())
        })?;
    }
    during(&|| {
        let filers = world.servers()?.filers;
        filers.iter().try_for_each(|filer| signal(filer, Signal::KILL))?;
        whole(world)
    })?;
    during(&|| {
        let status: serde_json::Value = serde_json::from_str(&world.output(&["--json", "status"])?)?;
        world.must(&[
            "lab",
            "kill",
            status["clusters"][0]["primary"].as_str().unwrap_or_default(),
        ])?;
        world.run(until("a healthy tier", async || Ok(world.must(&["status"]).is_ok())))
    })
}

fn doctor(world: &World) -> Result<()> {
    let file = world.dir().join("conf/r1.yaml");
    let original = std::fs::read_to_string(&file)?;
    let mut config: quorate_router::Config = serde_saphyr::from_str(&original)?;
    (config.s3[0].filers, config.s3[0].filers_paired) = (Vec::new(), false);
    let is_reported = || Ok::<_, anyhow::Error>(world.output(&["--json", "doctor"])?.contains("router.listings"));
    ensure!(!is_reported()?);
    for (text, expected) in [(serde_json::to_string(&config)?, true), (original, false)] {
        std::fs::write(&file, text)?;
        world.must(&["lab", "restart", "r1"])?;
        world.run(until("the finding changes", async || Ok(is_reported()? == expected)))?;
    }
    whole(world)
}
