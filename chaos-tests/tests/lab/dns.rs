//! Components addressed by name, with a DNS server that fails.

use std::fs;
use std::net::Ipv4Addr;
use std::time::Duration;

use quorate_api::rest::StatusView;
use quorate_chaos::lab::{Lab, Setup};
use quorate_chaos::wait::{stays, until};
use quorate_chaos::{nemesis, s3};
use rusty_s3::Credentials;

use super::{Alone, RECOVERY};

/// Longer than the supervisors wait before they leave a primary that routers report as unreachable.
const HANDOVER: Duration = Duration::from_secs(15);

fn by_name(arguments: &[&str]) -> Alone {
    let setup = Setup {
        by_name: true,
        ..Setup::default()
    };
    Alone::start(|binary| Lab::up_as(binary, arguments, setup))
}

/// Waits until the component has saved so many names.
fn saved(lab: &Lab, file: &str, names: usize) {
    let path = lab.dir().join("data").join(file);
    let count = || {
        fs::read_to_string(&path)
            .unwrap_or_default()
            .matches(".quorate.test")
            .count()
    };
    until(file, || Ok(count() >= names)).unwrap();
}

/// Scenario: DNS stops answering. The primary and the Raft leader are lost, and a router and an agent restart. Writes continue.
#[tokio::test(flavor = "multi_thread")]
async fn failover_and_restarts_need_no_dns() {
    let alone = by_name(&[]);
    let lab = &alone.lab;
    let workload = alone.load().await;
    lab.dns().unwrap().stop();
    alone.loses_its_primary();
    workload.wait_for(50, RECOVERY).await.unwrap();

    nemesis::replace_leader(lab, RECOVERY).unwrap();
    let primary = lab.wait_healthy(RECOVERY).unwrap().primary.unwrap();
    saved(lab, "r1/routes.json.dns-cache.json", 6);
    saved(lab, &format!("{primary}/dns-cache.json"), 5);
    lab.must(&["lab", "kill", "r1"]).unwrap();
    lab.must(&["lab", "restart", &primary]).unwrap();
    lab.wait_healthy(RECOVERY).unwrap();
    alone.goes_on_without_loss(workload).await;
}

/// Scenario: DNS returns wrong addresses, so that only existing connections work. The primary stays, and the corrected addresses are found.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_commits_stays_while_routers_can_dial_no_node() {
    let alone = by_name(&[]);
    let lab = &alone.lab;
    let workload = alone.load().await;
    let epoch = lab.status().unwrap().epoch;
    let same_epoch = || Ok(lab.status()?.epoch == epoch);
    lab.dns().unwrap().answer(Ipv4Addr::new(127, 53, 1, 1));
    lab.await_output(&["explain"], "no router can connect to", RECOVERY)
        .unwrap();
    stays("the epoch", HANDOVER, same_epoch).unwrap();
    workload.wait_for(50, RECOVERY).await.unwrap();

    lab.dns().unwrap().answer(Ipv4Addr::LOCALHOST);
    until("new connections", || {
        Ok(!lab.must(&["explain"])?.contains("no router can connect to"))
    })
    .unwrap();
    assert!(same_epoch().unwrap());
    alone.goes_on_without_loss(workload).await;
}

/// Scenario: DNS stops answering, and the router and all supervisors restart. They find Redis and SeaweedFS again.
#[tokio::test(flavor = "multi_thread")]
async fn redis_and_seaweedfs_are_found_after_restarts_without_dns() {
    let alone = by_name(&["--redis", "6", "--seaweedfs", "3"]);
    let (lab, info) = (&alone.lab, alone.lab.info().unwrap());
    // Three supervisors, three MariaDB nodes, six Redis nodes, two gateways and two filers.
    saved(lab, "r1/routes.json.dns-cache.json", 16);
    lab.dns().unwrap().stop();
    for id in ["s1", "s2", "s3", "r1"] {
        lab.must(&["lab", "restart", id]).unwrap();
    }
    lab.wait_healthy(RECOVERY).unwrap();
    let observed = || {
        let status: StatusView = serde_json::from_slice(&lab.run(&["--json", "status"])?.stdout)?;
        Ok(status.redis.iter().any(|it| it.shards.len() == 3) && status.seaweedfs.iter().any(|it| it.servers == 3))
    };
    until("the supervisors observe both engines", observed).unwrap();

    let (router, app) = (&info.routers[0], &info.accounts["app"]);
    let mut redis = redis::Client::open(format!("redis://{}", router.redis.as_ref().unwrap())).unwrap();
    until("a Redis write", || {
        Ok(redis::cmd("INCR").arg("n").exec(&mut redis).is_ok())
    })
    .unwrap();
    // Fails only if another test has installed it.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let credentials = Credentials::new(&app.user, &app.password);
    let s3 = s3::Client::new(router.s3.as_ref().unwrap(), "photos", credentials).unwrap();
    assert!(s3.create_bucket().await.unwrap().is_success());
    s3.put("key", b"value".to_vec()).await.unwrap();
    assert_eq!(s3.get("key").await.unwrap(), b"value");
}

/// Scenario: DNS stops answering, and a Redis master is lost. Its replica takes over, and the router keeps serving its keys.
#[tokio::test(flavor = "multi_thread")]
async fn redis_fails_over_without_dns() {
    let alone = by_name(&["--redis", "6"]);
    let (lab, info) = (&alone.lab, alone.lab.info().unwrap());
    let client = |address: &str| redis::Client::open(format!("redis://{address}")).unwrap();
    let mut router = client(info.routers[0].redis.as_ref().unwrap());
    let set = |router: &mut redis::Client, key: &str| redis::cmd("SET").arg(key).arg(7).exec(router).is_ok();
    until("a write", || Ok(set(&mut router, "{a}before"))).unwrap();
    // All other nodes redirect.
    let master = info
        .redis
        .iter()
        .find(|it| set(&mut client(&it.address), "{a}probe"))
        .unwrap();
    let mut direct = client(&master.address).get_connection().unwrap();
    redis::cmd("DEL").arg("{a}probe").exec(&mut direct).unwrap();
    until("replication", || {
        Ok(redis::cmd("WAIT").arg(1).arg(1000).query::<u32>(&mut direct)? == 1)
    })
    .unwrap();
    saved(lab, "r1/routes.json.dns-cache.json", 12);

    lab.dns().unwrap().stop();
    // A killed master would be restarted.
    lab.must(&["lab", "freeze", &master.id]).unwrap();
    until("a write after the failover", || Ok(set(&mut router, "{a}after"))).unwrap();
    assert_eq!(redis::cmd("GET").arg("{a}before").query::<u32>(&mut router).unwrap(), 7);
    let mut others = info.redis.iter().filter(|it| it.id != master.id);
    assert!(others.any(|it| set(&mut client(&it.address), "{a}probe")));
}
