//! Gateways report an object or bucket as missing when its lookup fails (docs/decisions/s3-retries.md).

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;
use mysql_async::prelude::Queryable as _;
use quorate_chaos::lab::Server;
use quorate_chaos::s3::Client;
use quorate_chaos::seaweedfs::{shell, version_is};
use reqwest::{Method, StatusCode};
use rustix::process::Signal;
use tokio::time::sleep;

use crate::Case;
use crate::cases::Alone;
use crate::world::{Hanging, VERSIONED, World, hang_agent, is_made, signal, until, whole};

pub(crate) const CASES: &[Case] = &[
    ("nothing_is_called_missing_while_the_filers_are_away", filers_away),
    (
        "an_object_whose_newest_version_was_taken_back_can_be_written",
        taken_back,
    ),
    ("no_gateway_forgets_that_a_bucket_keeps_versions", versions_stay),
    (
        "versioning_is_confirmed_only_when_every_gateway_has_it",
        versioning_everywhere,
    ),
    ("creating_a_bucket_again_keeps_its_versioning", created_again),
];

pub(crate) const ALONE: &[Alone] = &[("the_last_filer_and_the_last_gateway_are_reported", last_ones)];

/// Long enough for the router to receive the gateways' first responses.
const OUTAGE: Duration = Duration::from_secs(3);

/// Between buckets, so that they are spread over the seconds in which gateways connect again.
const SPREAD: Duration = Duration::from_millis(500);

/// Kills servers. They are started again when the result is dropped.
fn keep_down(servers: &[Server]) -> Result<Vec<Hanging>> {
    let agents = servers.iter().map(hang_agent).collect();
    servers.iter().try_for_each(|server| signal(server, Signal::KILL))?;
    agents
}

/// A request, and a text that a true answer has.
struct Question<'a> {
    key: &'a str,
    query: (&'a str, &'a str),
    truth: &'a str,
}

impl Question<'_> {
    /// The response, if it wrongly reports existing data as missing. A server error does not count.
    async fn denial(&self, client: &Client) -> Result<Option<String>> {
        let (status, text) = client.query(self.key, self.query).await?;
        let denies = !status.is_server_error() && !text.contains(self.truth);
        Ok(denies.then(|| format!("{:?}: {status} {text}", self.query)))
    }
}

/// Scenario: All filers die, and gateways deny that versions and uploads exist. Through the router nothing is missing.
pub(crate) fn filers_away(world: &World) -> Result<()> {
    let client = world.through_router(VERSIONED)?;
    let (version, upload) = world.run(async {
        client.put("folder/object", b"content".to_vec()).await?;
        let upload = client.begin_parts("open").await?;
        client.put_part("open", &upload, 1, vec![1; 100]).await?;
        Ok((version(&client, "folder/object").await?, upload))
    })?;
    let questions = [
        ("folder/object", ("versionId", version.as_str()), "content"),
        ("", ("versions", ""), &version),
        ("", ("uploads", ""), &upload),
        ("open", ("uploadId", &upload), "<PartNumber>1<"),
    ];
    let questions = questions.map(|(key, query, truth)| Question { key, query, truth });
    let denials = async |client: &Client| -> Result<Vec<String>> {
        let all = try_join_all(questions.iter().map(|question| question.denial(client))).await?;
        Ok(all.into_iter().flatten().collect())
    };
    let gateways = world.at_gateways(VERSIONED)?;
    world.run(async {
        for gateway in &gateways {
            ensure!(denials(gateway).await?.is_empty(), "denied while all is well");
        }
        let down = keep_down(&world.servers()?.filers)?;
        // Otherwise this test proves nothing. 4.48 answers with an error by itself.
        ensure!(
            !version_is("4.18")? || !denials(&gateways[0]).await?.is_empty(),
            "no gateway lies any more"
        );
        let back = async {
            sleep(OUTAGE).await;
            drop(down);
        };
        let (denied, copied, ()) = tokio::join!(denials(&client), client.copy("folder/object", "copy").send(), back);
        copied?.error_for_status()?;
        let denied = denied?;
        ensure!(denied.is_empty(), "{denied:#?}");
        until("a 404 that is true", async || {
            Ok(client.send(Method::GET, "none").await?.status() == StatusCode::NOT_FOUND)
        })
        .await
    })?;
    whole(world)?;
    world.run(until("no finding", async || Ok(world.findings()?.is_empty())))
}

/// The gateway then answers 500 to conditional uploads, which the router must not pass on.
///
/// Scenario: A gateway has taken back the version that it had made the newest, or the first one. An object with older versions is not called missing, and the next upload succeeds.
fn taken_back(world: &World) -> Result<()> {
    let (client, dir) = (world.through_router(VERSIONED)?, tempfile::tempdir()?);
    let shell = |command: &str| shell(&world.masters()?, dir.path(), command);
    let newest = world.run(async {
        client.put("old", b"first".to_vec()).await?;
        client.put("old", b"second".to_vec()).await?;
        version(&client, "old").await
    })?;
    shell(&format!("fs.rm /buckets/{VERSIONED}/old.versions/v_{newest}"))?;
    shell(&format!("fs.mkdir /buckets/{VERSIONED}/new.versions"))?;
    world.run(async {
        // 4.48 goes back to the older version by itself.
        let old = if version_is("4.18")? {
            StatusCode::INTERNAL_SERVER_ERROR
        } else {
            StatusCode::OK
        };
        for (key, truth) in [("old", old), ("new", StatusCode::NOT_FOUND)] {
            for method in [Method::GET, Method::HEAD] {
                let status = client.send(method, key).await?.status();
                ensure!(status == truth, "{key}: {status}");
            }
            client.put(key, b"again".to_vec()).await?;
            ensure!(client.get(key).await? == b"again");
        }
        Ok(())
    })
}

/// Regression: a gateway learned of the bucket's creation late, forgot its versioning, and then reported its objects as
/// missing.
///
/// Scenario: Versioned buckets are created just after all filers have restarted: every gateway finds their objects.
fn versions_stay(world: &World) -> Result<()> {
    // It takes a gateway that connects to its filer after a bucket was made there, which happens in every other round.
    const ROUNDS: usize = 5;
    const BUCKETS: usize = 8;
    let names: Vec<String> = (0..ROUNDS * BUCKETS).map(|nth| format!("late{nth}")).collect();
    for round in names.chunks(BUCKETS) {
        drop(keep_down(&world.servers()?.filers)?);
        for name in round {
            let client = world.through_router(name)?;
            world.run(async {
                until("a bucket", async || Ok(is_made(client.create_bucket().await?))).await?;
                client.keep_versions().await?;
                // Without content it needs no volume.
                client.put("object", Vec::new()).await?;
                sleep(SPREAD).await;
                Ok(())
            })?;
        }
        whole(world)?;
    }
    for name in &names {
        for gateway in world.at_gateways(name)? {
            world.run(until(name, async || version(&gateway, "object").await.map(|_| true)))?;
        }
    }
    world.run(until("no finding", async || Ok(world.findings()?.is_empty())))
}

/// Regression: a gateway that could not reach a filer missed the setting, and later overwrote objects.
///
/// Scenario: All filers die and one stays down. Once versioning is enabled through the router, every gateway reports it.
fn versioning_everywhere(world: &World) -> Result<()> {
    const BUCKET: &str = "confirmed";
    let (client, gateways) = (world.through_router(BUCKET)?, world.at_gateways(BUCKET)?);
    let mut down = keep_down(&world.servers()?.filers)?;
    world.run(async {
        sleep(OUTAGE).await;
        drop(down.remove(0));
        until("a bucket", async || Ok(is_made(client.create_bucket().await?))).await?;
        until("versioning", async || client.keep_versions().await.map(|()| true)).await?;
        for gateway in &gateways {
            let (status, text) = gateway.query("", ("versioning", "")).await?;
            ensure!(text.contains("Enabled"), "{status} {text}");
        }
        Ok(())
    })?;
    drop(down);
    whole(world)?;
    world.run(until("no finding", async || Ok(world.findings()?.is_empty())))
}

/// Regression: the gateway took the bucket for missing, and replaced its entry.
///
/// Scenario: An application creates its bucket again while the filers cannot read it. The bucket keeps its versioning.
fn created_again(world: &World) -> Result<()> {
    let (status, versioning) = create_while_unreadable(world, "again", &world.through_router("again")?)?;
    ensure!(
        status == StatusCode::CONFLICT && versioning.contains("Enabled"),
        "{status}, then {versioning}"
    );
    // Otherwise this test proves nothing.
    if version_is("4.18")? {
        let (status, versioning) = create_while_unreadable(world, "reset", &world.at_gateways("reset")?[0])?;
        ensure!(
            status.is_success() && !versioning.contains("Enabled"),
            "no gateway resets a bucket any more: {status}, then {versioning}"
        );
    }
    Ok(())
}

/// Creates a versioned bucket, then again with `client`. Returns that status, and the versioning afterwards.
fn create_while_unreadable(world: &World, bucket: &str, client: &Client) -> Result<(StatusCode, String)> {
    const SELECT: &str = "SELECT meta FROM filemeta WHERE directory = '/buckets' AND name = ?";
    const REPLACE: &str = "UPDATE filemeta SET meta = ? WHERE directory = '/buckets' AND name = ? AND meta = ?";
    let router = world.through_router(bucket)?;
    world.run(async {
        until("a bucket", async || Ok(is_made(router.create_bucket().await?))).await?;
        router.keep_versions().await?;
        let mut database = world.filer_store().await?;
        let intact: Vec<u8> = database.exec_first(SELECT, (bucket,)).await?.context("no entry")?;
        // Lookups of this entry fail while writes succeed, as at the end of a database failover.
        let unreadable = [intact.as_slice(), &[0xff]].concat();
        database.exec_drop(REPLACE, (&unreadable, bucket, &intact)).await?;
        ensure!(database.affected_rows() == 1, "the entry is still readable");
        let recover = async {
            sleep(OUTAGE).await;
            database.exec_drop(REPLACE, (&intact, bucket, &unreadable)).await
        };
        let (status, recovered) = tokio::join!(client.create_bucket(), recover);
        recovered?;
        Ok((status?, client.query("", ("versioning", "")).await?.1))
    })
}

async fn version(client: &Client, key: &str) -> Result<String> {
    let head = client.send(Method::HEAD, key).await?;
    let version = head.headers().get("x-amz-version-id");
    let version = version.with_context(|| format!("no version of {key}: {}", head.status()))?;
    Ok(version.to_str()?.to_owned())
}

/// Regression: the masters forget dead servers, so `doctor` found nothing.
///
/// Scenario: One of two filers dies, and one of two S3 gateways: the findings name them and warn that the next loss
/// stops S3. The events still show it afterwards.
fn last_ones() -> Result<()> {
    let world = &World::up()?;
    whole(world)?;
    world.run(until("no finding", async || Ok(world.findings()?.is_empty())))?;
    let servers = world.servers()?;
    world.run(async {
        for (code, all) in [("gateways.one", servers.gateways), ("filers.one", servers.filers)] {
            let down = keep_down(&all[1..])?;
            until(code, async || {
                Ok(world.findings()?.iter().any(|reported| reported == code))
            })
            .await?;
            drop(down);
            until("no finding", async || Ok(world.findings()?.is_empty())).await?;
            // The masters know a gateway by its machine's address and its port for gRPC, which is the next one in a lab.
            let port = all[1].address.parse::<SocketAddr>()?.port() + u16::from(code == "gateways.one");
            let expected_texts = [format!(":{port}. Only "), format!("{code} is over")];
            until("both events", async || {
                let events = world.must(&["events"])?;
                Ok(expected_texts.iter().all(|text| events.contains(text)))
            })
            .await?;
        }
        Ok(())
    })?;
    whole(world)
}
