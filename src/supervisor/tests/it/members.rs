//! Replaced and rewound supervisors. Each test ends with the loss of another supervisor.

use std::fs;
use std::path::Path;
use std::time::Duration;

use quorate_api::rest::{ErrorCode, Health, Overview, RemoveSupervisorRequest, StatusView};
use quorate_model::FindingCode;
use quorate_supervisor::config::RaftProfile;
use tokio::time::{Instant, sleep};

use crate::certificates::until;
use crate::group::{Group, TIMEOUT};
use crate::records::{about_cache, without_mariadb};

fn supervisors(count: usize) -> Group {
    let mut group = without_mariadb(count);
    for config in group.configs.values_mut() {
        config.raft_profile = RaftProfile::Tolerant;
    }
    group
}

/// The overall state without the clusters, whose servers do not run.
fn overview(status: &StatusView) -> Overview {
    Overview::new(status.has_quorum(), status.supervisors().to_vec(), Vec::new())
}

fn is_healthy_with(status: &StatusView, names: &[&str]) -> bool {
    overview(status).state == Health::Healthy && status.supervisors().iter().map(|it| &it.id).eq(names)
}

/// Commits a pause and its end.
async fn commit(group: &Group) {
    let client = group.client("admin").with_cluster("cache".to_owned());
    let begin = Instant::now();
    loop {
        let paused = client.pause(&about_cache()).await;
        let resumed = client.resume(&about_cache()).await;
        if resumed.as_ref().is_ok_and(|reply| reply.committed) {
            return;
        }
        assert!(begin.elapsed() < TIMEOUT, "{paused:?}, {resumed:?}");
        sleep(Duration::from_millis(100)).await;
    }
}

async fn survives_the_loss_of(mut group: Group, id: &str) {
    group.stop_one(id).await;
    group.until("another leader", |status| status.answered_by != id).await;
    commit(&group).await;
    group.stop().await;
}

/// Scenario: A supervisor that is in nobody's configuration is still a voter. An admin removes it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_undeclared_voter_is_reported_and_removed_by_one_request() {
    let mut group = supervisors(4);
    group.start();
    group
        .until("four vote", |it| is_healthy_with(it, &["s1", "s2", "s3", "s4"]))
        .await;
    group.configs.remove("s3");
    for config in group.configs.values_mut() {
        config.peers.retain(|peer| peer.id != "s3");
    }
    group.restart().await;

    let status = group.until("s3 is shown", |it| it.supervisors().len() == 4).await;
    let overview = overview(&status);
    assert_eq!(overview.state, Health::Degraded);
    assert!(overview.summary.contains("s3 is a Raft member"), "{}", overview.summary);
    until(&group, "the finding", |doctor| {
        let mut findings = doctor.cluster.iter();
        findings.any(|it| it.code == FindingCode::SupervisorUndeclared && it.remedy.contains("supervisor remove s3"))
    })
    .await;

    let remove = async |token: &str, name: &str, dry_run| {
        let request = RemoveSupervisorRequest {
            name: name.to_owned(),
            why: "its machine is gone".to_owned(),
            dry_run,
        };
        group.client(token).remove_supervisor(&request).await
    };
    for (token, name, code) in [
        ("operator", "s3", ErrorCode::Forbidden),
        ("billing", "s3", ErrorCode::Forbidden),
        ("admin", "s9", ErrorCode::Unknown),
        ("admin", "s2", ErrorCode::Refused),
    ] {
        let refused = remove(token, name, false).await.unwrap_err();
        assert_eq!(refused.code(), Some(code), "{token} removes {name}");
    }
    let begin = Instant::now();
    while let Err(error) = remove("admin", "s3", true).await {
        assert!(begin.elapsed() < TIMEOUT, "{error}");
        sleep(Duration::from_millis(200)).await;
    }
    assert_eq!(group.client("viewer").raft().await.unwrap().members.len(), 4);
    assert!(remove("admin", "s3", false).await.unwrap().committed);
    group
        .until("three vote", |it| is_healthy_with(it, &["s1", "s2", "s4"]))
        .await;
    let events = group.client("viewer").events(None, None).await.unwrap().events;
    let is_audited = |it: &_| format!("{it:?}").contains("removal of supervisor s3");
    assert!(
        events.iter().any(|it| it.by == "admin" && is_audited(it)),
        "{events:#?}"
    );
    survives_the_loss_of(group, "s1").await;
}

fn copy_files(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(file.file_name());
        if file.path().is_dir() {
            copy_files(&file.path(), &target);
        } else {
            fs::copy(file.path(), target).unwrap();
        }
    }
}

/// Scenario: A follower is restored from a VM snapshot while the other follower is down.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rewound_supervisor_is_reported_and_rejoins_by_itself() {
    const ALL: [&str; 3] = ["s1", "s2", "s3"];
    let mut group = supervisors(3);
    group.start();
    let leader = group.until("healthy", |it| is_healthy_with(it, &ALL)).await.answered_by;
    let followers: Vec<&str> = ALL.into_iter().filter(|id| *id != leader).collect();
    let (rewound, other) = (followers[0], followers[1]);
    let (data_dir, copy) = (group.configs[rewound].data_dir.clone(), group.dir.path().join("copy"));
    group.stop_and_wait(rewound).await;
    copy_files(&data_dir, &copy);
    group.start_one(rewound);

    // With the other follower down, the commit proves that this one has acknowledged the entry.
    group.stop_and_wait(other).await;
    commit(&group).await;
    group.stop_and_wait(rewound).await;
    fs::remove_dir_all(&data_dir).unwrap();
    fs::rename(&copy, &data_dir).unwrap();
    group.start_one(rewound);
    until(&group, "the finding", |doctor| {
        let mut findings = doctor.cluster.iter();
        findings.any(|it| it.code == FindingCode::SupervisorRewound && it.problem.contains(rewound))
    })
    .await;
    assert!(!data_dir.join("rewound-1").exists());

    group.start_one(other);
    let has_rejoined = |it: &StatusView| data_dir.join("rewound-1/log").exists() && is_healthy_with(it, &ALL);
    group.until("it has rejoined", has_rejoined).await;
    survives_the_loss_of(group, &leader).await;
}
