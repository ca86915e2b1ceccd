//! Backups of buckets whose listing at a gateway is incomplete.

use std::fs;

use futures_util::{StreamExt as _, stream};
use quorate_chaos::s3;
use reqwest::Method;
use rusty_s3::Credentials;

use crate::harness::Tier;

/// A tier whose worker lists at a gateway. Returns the address of its router's S3 port too.
fn tier_without_router_listings(flags: &[&str]) -> (Tier, String) {
    let tier = Tier::up(&[&["--mariadb", "2", "--seaweedfs", "3"], flags].concat());
    let info = tier.lab.info().unwrap();
    let (router, gateway) = (
        info.routers[0].s3.clone().unwrap(),
        &info.seaweedfs.unwrap().gateways[0].address,
    );
    let path = tier.lab.dir().join("conf/b1.yaml");
    let config = fs::read_to_string(&path).unwrap();
    assert!(config.contains(&router), "{config}");
    fs::write(&path, config.replace(&router, gateway)).unwrap();
    tier.ok(&["lab", "restart", "b1"]);
    (tier, router)
}

/// Scenario: A versioned bucket's oldest 1,005 keys are deleted, and other keys are below a folder named `x.versions`. The gateway
/// lists none of the live keys, and a restore returns them all.
#[tokio::test(flavor = "multi_thread")]
async fn objects_that_a_listing_omits_are_restored() {
    let (tier, router) = tier_without_router_listings(&["--seaweedfs-tls"]);
    let password = tier.lab.info().unwrap().accounts["app"].password.clone();
    let bucket = |name: &str| s3::Client::new(&router, name, Credentials::new("app", password.clone())).unwrap();
    let (versioned, plain) = (bucket("versioned"), bucket("plain"));
    for bucket in [&versioned, &plain] {
        assert!(bucket.create_bucket().await.unwrap().is_success());
    }
    versioned.put("before", b"deleted".to_vec()).await.unwrap();
    versioned.keep_versions().await.unwrap();
    let delete = async |key: &str| assert!(versioned.send(Method::DELETE, key).await.unwrap().status().is_success());
    delete("before").await;
    let deletions = stream::iter(0..1005).map(async |number| {
        versioned.put(&format!("a{number:04}"), Vec::new()).await.unwrap();
        delete(&format!("a{number:04}")).await;
    });
    deletions.buffer_unordered(8).count().await;
    let mut live = Vec::from_iter((0..10).map(|number| ("versioned", format!("live{number}"))));
    live.extend(["x.versions/a", "deep/x.versions/b/c"].map(|key| ("plain", key.to_owned())));
    for (name, key) in &live {
        bucket(name).put(key, key.clone().into_bytes()).await.unwrap();
    }

    let created = tier.ok(&["backup", "create"]);
    assert!(!created.contains("warning"), "{created}");
    for name in ["versioned", "plain"] {
        tier.ok(&["restore", "--bucket", name, "--as", &format!("{name}-copy")]);
    }
    let mut missing = Vec::new();
    for (name, key) in &live {
        let content = bucket(&format!("{name}-copy")).get(key).await;
        if !content.is_ok_and(|content| content == key.as_bytes()) {
            missing.push(key);
        }
    }
    assert!(missing.is_empty(), "the restore lacks {missing:?}");
    for key in ["before", "a0000"] {
        let reply = bucket("versioned-copy").send(Method::HEAD, key).await.unwrap();
        assert_eq!(reply.status(), 404, "{key}");
    }
}
