//! Tiers without MariaDB, and several clusters of one engine behind one router.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Stdio;
use std::sync::PoisonError;

use anyhow::{Context as _, Result, ensure};
use quorate_api::rest::StatusView;
use quorate_chaos::lab::{Lab, binary};
use quorate_chaos::redis::call;
use quorate_chaos::s3;
use quorate_chaos::setup::set_up_test;
use quorate_chaos::wait::until;
use quorate_testkit::free_port;
use rusty_s3::Credentials;

use super::upgrade::Sidecar;
use super::{Alone, ONE_AT_A_TIME, SUPERVISORS};

/// Unlike [`Alone::up`], this does not wait for a MariaDB cluster.
fn up(flags: &str, further: &[&str]) -> Alone {
    let turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let flags = Vec::from_iter(flags.split(' ').chain(further.iter().copied()));
    let lab = set_up_test(|| Lab::up_with(&binary()?, &flags)).unwrap();
    Alone { lab, _turn: turn }
}

fn status(lab: &Lab) -> Result<StatusView> {
    Ok(serde_json::from_slice(&lab.run(&["--json", "status"])?.stdout)?)
}

/// Gets `path` from the process whose metrics are at `url`. Fails unless the status is 200.
fn get(url: &str, path: &str) -> Result<String> {
    let mut stream = TcpStream::connect(url.split('/').nth(2).context("no host")?)?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    ensure!(response.split(' ').nth(1) == Some("200"), "{url}: {response}");
    Ok(response)
}

/// Waits until every Redis and SeaweedFS agent is ready, and has reported its host name to its own cluster.
fn wait_for_agents(lab: &Lab) -> Result<()> {
    let info = lab.info()?;
    let weed = info
        .seaweedfs
        .into_iter()
        .flat_map(|it| [it.masters, it.volumes, it.filers, it.gateways].concat());
    let servers = Vec::from_iter(weed.chain(info.redis));
    until("linked and ready agents", || {
        let status = status(lab)?;
        for server in &servers {
            get(&server.metrics, "/readyz")?;
            let redis = status.redis.iter().map(|it| (&it.name, &it.members));
            let mut all = redis.chain(status.seaweedfs.iter().map(|it| (&it.name, &it.members)));
            let own = all.find(|(name, _)| server.cluster.as_ref().is_none_or(|own| own == *name));
            let (_, members) = own.context("no such cluster")?;
            ensure!(
                members
                    .iter()
                    .any(|it| (it.name == server.id || it.address == server.address) && it.host != "127.0.0.1"),
                "no {} in {members:?}",
                server.id
            );
        }
        Ok(true)
    })
}

async fn bucket(lab: &Lab, cluster: &str) -> Result<s3::Client> {
    let _installed_before = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let info = lab.info()?;
    let (app, address) = (&info.accounts["app"], info.routers[0].listener(cluster, "s3")?);
    let client = s3::Client::new(address, "models", Credentials::new(&app.user, &app.password))?;
    ensure!(
        client.create_bucket().await?.is_success(),
        "creating the bucket in {cluster}"
    );
    Ok(client)
}

/// Scenario: A tier has an evicting Redis cache and a Redis store, and no MariaDB. The store loses a master with its agent, and the router
/// is replaced while no supervisor runs.
#[tokio::test(flavor = "multi_thread")]
async fn a_cache_and_a_store_run_without_mariadb() -> Result<()> {
    let flags = "--mariadb 0 --redis 6 --redis-cluster hot:cache --redis-cluster jobs --redis-replicated";
    let alone = up(flags, &["--restart-delay", "never"]);
    let (lab, info) = (&alone.lab, alone.lab.info()?);
    let router = &info.routers[0];
    let (hot, jobs) = (router.listener("hot", "redis")?, router.listener("jobs", "replicated")?);
    wait_for_agents(lab)?;
    assert!(call(&info.redis[0].address, "CONFIG GET maxmemory-policy")?.contains("allkeys-lru"));
    assert!(call(&info.redis[6].address, "CONFIG GET maxmemory-policy")?.contains("noeviction"));
    // One key in each shard.
    let keys = ["a", "b", "c"];
    for key in keys {
        assert_eq!(call(hot, &format!("SET {key} hot"))?, "OK");
        assert_eq!(call(jobs, &format!("SET {key} jobs"))?, "OK");
    }
    let intact = || {
        for key in keys {
            let values = [call(hot, &format!("GET {key}"))?, call(jobs, &format!("GET {key}"))?];
            ensure!(values == ["hot", "jobs"], "{key}: {values:?}");
        }
        Ok(true)
    };
    let metrics = get(&router.metrics, "/metrics")?;
    let slots = format!("quorate_router_redis_slots{{listener=\"{jobs}\"}} 16384");
    assert!(
        metrics.contains(&slots) && metrics.contains("quorate_router_links 3"),
        "{metrics}"
    );

    let master = info.redis[6..]
        .iter()
        .find(|it| call(&it.address, "INFO replication").unwrap().contains("role:master"));
    lab.must(&["lab", "kill", "--all", &master.context("no master")?.id])?;
    until("a failover", intact)?;

    for id in SUPERVISORS {
        lab.must(&["lab", "kill", id])?;
    }
    let config = lab.dir().join("conf/r1.yaml");
    let next = Sidecar::start(lab.binary(), &config);
    next.has_taken_over(&config).await;
    get(&router.metrics, "/readyz")?;
    intact().map(drop)
}

/// Scenario: Two SeaweedFS clusters share one MariaDB cluster and one router, and have different objects under the same key.
#[tokio::test(flavor = "multi_thread")]
async fn two_seaweedfs_clusters_keep_their_objects_apart() -> Result<()> {
    let alone = up(
        "--mariadb 2 --seaweedfs 3 --seaweedfs-cluster one --seaweedfs-cluster raw-data",
        &[],
    );
    let mut buckets = Vec::new();
    for cluster in ["one", "raw-data"] {
        let bucket = bucket(&alone.lab, cluster).await?;
        bucket.put("key", cluster.repeat(1000).into()).await?;
        buckets.push((cluster, bucket));
    }
    for (cluster, bucket) in buckets {
        assert_eq!(bucket.get("key").await?, cluster.repeat(1000).as_bytes());
    }
    wait_for_agents(&alone.lab)?;
    until("a default policy in each cluster", || {
        let policies = status(&alone.lab)?.seaweedfs.into_iter().flat_map(|it| it.policies);
        Ok(policies.filter(|it| it.is_default).count() == 2)
    })
}

/// Scenario: SeaweedFS runs without MariaDB, on a filer store outside the tier, and loses a filer.
#[tokio::test(flavor = "multi_thread")]
async fn seaweedfs_runs_on_an_external_filer_store() -> Result<()> {
    let (dir, port) = (tempfile::tempdir()?, free_port()?.to_string());
    let _store = tokio::process::Command::new("redis-server")
        .args(["--bind", "127.0.0.1", "--port", &port])
        .current_dir(dir.path())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    let file = dir.path().join("filer.toml");
    fs::write(
        &file,
        format!("[redis2]\nenabled = true\naddress = \"127.0.0.1:{port}\"\n"),
    )?;
    let alone = up(
        "--mariadb 0 --seaweedfs 3 --seaweedfs-tls --filer-store",
        &[file.to_str().unwrap()],
    );
    let bucket = bucket(&alone.lab, "store").await?;
    bucket.put("key", vec![7; 5000]).await?;
    assert_eq!(call(&format!("127.0.0.1:{port}"), "EXISTS /buckets/models/key")?, "1");
    wait_for_agents(&alone.lab)?;
    alone.lab.must(&["lab", "kill", "f1"])?;
    assert_eq!(bucket.get("key").await?, [7; 5000]);
    Ok(())
}
