//! The shared routes in a tier without MariaDB, whose Redis and SeaweedFS servers are all down.

use quorate_api::rest::{ErrorCode, Health, PauseRequest, ReasonRequest};
use quorate_testkit::free_port;
use serde_json::{from_value, json};
use tokio::time::{Duration, sleep, timeout};

use crate::group::{Group, TIMEOUT};

/// Supervises the Redis cluster `billing` and the SeaweedFS cluster `store`.
async fn start() -> Group {
    let mut group = Group::new(3);
    let down = [format!("127.0.0.1:{}", free_port().unwrap())];
    let masters = [format!("{}.{}", down[0], free_port().unwrap())];
    for config in group.configs.values_mut() {
        config.clusters.clear();
        config.tier = Some("test".to_owned());
        config.redis = from_value(json!({"billing": {"nodes": down}})).unwrap();
        config.seaweedfs = from_value(json!({"store": {"masters": masters}})).unwrap();
    }
    group.start();
    let client = group.client("viewer");
    let declared = async {
        while !client.events(None, None).await.is_ok_and(|it| it.clusters.len() == 2) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, declared).await.unwrap();
    group
        .until("both outages", |it| it.redis.len() + it.seaweedfs.len() == 2)
        .await;
    group
}

fn pause(cluster: Option<&str>) -> PauseRequest {
    from_value(json!({"cluster": cluster, "why": "rack move"})).unwrap()
}

/// Such a token must also be accepted by `doctor` and `explain`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_for_one_redis_cluster_reads_and_changes_only_that_one() {
    let group = start().await;
    let (limited, operator) = (group.client("billing"), group.client("operator"));
    let refused = async |token, cluster| group.client(token).pause(&pause(cluster)).await.unwrap_err().code();
    assert_eq!(refused("billing", Some("store")).await, Some(ErrorCode::Unknown));
    assert_eq!(refused("viewer", Some("store")).await, Some(ErrorCode::Forbidden));
    assert_eq!(refused("operator", None).await, Some(ErrorCode::Invalid));
    let store = operator.pause(&pause(Some("seaweedfs/store"))).await.unwrap().index;
    let billing = limited.pause(&pause(None)).await.unwrap().index;

    let overview = limited.status().await.unwrap().overview.unwrap();
    assert_eq!((overview.state, overview.supervisors.len()), (Health::Unavailable, 3));
    assert!(overview.clusters.len() == 1 && overview.clusters[0].paused.is_some());
    let findings = limited.doctor().await.unwrap().cluster;
    assert!(findings.iter().any(|it| it.code.as_str() == "paused"), "{findings:?}");
    assert!(
        !findings.iter().any(|it| it.problem.contains("SeaweedFS")),
        "{findings:?}"
    );
    let explained = limited.explain().await.unwrap();
    assert_eq!((explained.redis.len(), explained.seaweedfs.len()), (1, 0));
    let transfer = from_value(json!({"why": "test", "to": "s2"})).unwrap();
    assert_eq!(
        limited.transfer(&transfer).await.unwrap_err().code(),
        Some(ErrorCode::Forbidden)
    );

    for (client, expected) in [(operator, vec![store, billing]), (limited, vec![billing])] {
        let (mut stream, mut pauses) = (client.watch_events(Some(0)).await.unwrap(), Vec::new());
        while pauses.last() != Some(&billing) {
            let event = timeout(TIMEOUT, stream.next()).await.unwrap().unwrap().unwrap();
            pauses.extend((event.kind == "paused").then_some(Some(event.index)));
        }
        assert_eq!(pauses, expected);
    }
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_and_idempotency_keys_survive_a_restart_and_removal_is_audited() {
    let mut group = start().await;
    let keyed = |group: &Group| group.client("operator").with_key("k1".to_owned());
    let first = keyed(&group).pause(&pause(Some("store"))).await.unwrap().index;
    let remove = |dry_run| ReasonRequest {
        cluster: Some("billing".to_owned()),
        why: "retired".to_owned(),
        dry_run,
    };
    let configured = group.client("admin").remove_cluster(&remove(true)).await.unwrap_err();
    assert_eq!(configured.code(), Some(ErrorCode::Unfit));

    group.configs.values_mut().for_each(|config| config.redis.clear());
    group.restart().await;
    group
        .until("the pause", |it| it.summarize().clusters[0].paused.is_some())
        .await;
    assert_eq!(keyed(&group).pause(&pause(Some("store"))).await.unwrap().index, first);
    let different = PauseRequest {
        for_ms: Some(60_000),
        ..pause(Some("store"))
    };
    let reused = keyed(&group).pause(&different).await.unwrap_err();
    assert_eq!(reused.code(), Some(ErrorCode::Invalid), "{reused}");
    let admin = group.client("admin");
    assert!(!admin.remove_cluster(&remove(true)).await.unwrap().committed);
    let removed = admin.remove_cluster(&remove(false)).await.unwrap().index;
    let (mut stream, mut audited) = (admin.watch_events(Some(0)).await.unwrap(), Vec::new());
    while audited.last() != Some(&removed) {
        let event = timeout(TIMEOUT, stream.next()).await.unwrap().unwrap().unwrap();
        audited.extend((event.by != "planner").then_some(Some(event.index)));
    }
    assert_eq!(audited, [first, removed]);
    group.stop().await;
}
