//! Clusters that are added, left out or changed in the supervisors' files.

use quorate_api::pki::Authority;
use quorate_api::rest::{DoctorView, StatusView};
use quorate_api::tls::Role;
use tokio::time::{sleep, timeout};

use crate::certificates::until;
use crate::fake_agents::Agents;
use crate::group::{Group, TIMEOUT, cluster};

fn names(status: &StatusView) -> Vec<&str> {
    status.clusters.iter().map(|it| it.name.as_str()).collect()
}

fn finds(doctor: &DoctorView, code: &str) -> bool {
    doctor.cluster.iter().any(|it| it.code.as_str() == code)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_added_has_tokens_of_its_own_and_outlives_its_entry() {
    let mut group = Group::new(3);
    group.start();
    let _agents = Agents::start(&group);
    let epoch = group.until_open(1).await.clusters[0].epoch;
    let authority = Authority::load(&group.dir.path().join("pki"))
        .unwrap()
        .with_clusters(["test", "billing"]);
    for (id, config) in &mut group.configs {
        authority.issue(Role::Supervisor, id, &[]).unwrap();
        config.clusters.insert("billing".to_owned(), cluster());
        assert!(
            config.check().unwrap_err().to_string().contains("door"),
            "they are the other cluster's"
        );
        for node in config.clusters.get_mut("billing").unwrap().nodes.values_mut() {
            node.door.push('0');
        }
    }
    group.restart().await;
    let limited = || group.client("billing");
    let agreed = async {
        while !limited()
            .events(None, None)
            .await
            .is_ok_and(|page| !page.events.is_empty())
        {
            sleep(std::time::Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, agreed).await.unwrap();

    assert_eq!(names(&limited().status().await.unwrap()), ["billing"]);
    let why = || serde_json::json!({"why": "a test"});
    let (pause, other) = (
        serde_json::from_value(why()).unwrap(),
        limited().with_cluster("test".to_owned()),
    );
    limited().pause(&pause).await.unwrap();
    other.pause(&pause).await.unwrap_err();
    other.events(None, None).await.unwrap_err();
    let transfer = serde_json::from_value(serde_json::json!({"why": "a test", "to": "s2"})).unwrap();
    let refused = limited().transfer(&transfer).await.unwrap_err();
    assert!(format!("{refused:?}").contains("Forbidden"), "{refused:?}");

    for config in group.configs.values_mut() {
        config.clusters.remove("billing");
    }
    group.restart().await;
    let status = group
        .until("both clusters", |status| names(status) == ["billing", "test"])
        .await;
    assert!(status.clusters[0].paused.is_some() && status.clusters[1].paused.is_none());
    assert!(status.clusters[1].epoch >= epoch);
    group.stop().await;
}

/// A configuration that has no effect must come with an explanation.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_configuration_that_is_not_applied_is_reported() {
    let mut group = Group::new(3);
    group
        .configs
        .get_mut("s3")
        .unwrap()
        .clusters
        .get_mut("test")
        .unwrap()
        .nodes
        .get_mut("m2")
        .unwrap()
        .priority = 7;
    group.start();
    until(&group, "files that differ", |doctor| finds(doctor, "config.differs")).await;
    group.stop().await;

    let mut group = Group::new(3);
    group.start();
    let _agents = Agents::start(&group);
    let primary = group.until_open(1).await.clusters[0].primary.clone().unwrap();
    // Or a primary that is slow to dial again would be replaced, and could be left out then.
    let pause = serde_json::from_value(serde_json::json!({"why": "a test"})).unwrap();
    group.client("operator").pause(&pause).await.unwrap();
    for config in group.configs.values_mut() {
        config.clusters.get_mut("test").unwrap().nodes.remove(&primary);
    }
    group.restart().await;
    until(&group, "a refusal", |doctor| {
        finds(doctor, "config.refused") && !finds(doctor, "config.differs")
    })
    .await;
    let is_expected = |alarm: &String| alarm.contains(&format!("leaves out {primary}"));
    group
        .until("an alarm", |status| status.clusters[0].alarms.iter().any(is_expected))
        .await;
    group.stop().await;
}
