//! Backup jobs over real links, Raft and REST. The test acts as the worker on the link.

use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::link::{FromSupervisor, Peer, ToSupervisor, receive, send};
use quorate_api::rest::{AdoptEventRequest, ErrorCode, Health, JobStateView, JobView};
use quorate_api::tls::Role;
use quorate_model::UnixMillis;
use quorate_model::backup::{ClusterBackups, JobOutcome, JobReport, Order, Report};
use quorate_model::cluster::{EngineKind, JobState};
use quorate_supervisor::Config;
use quorate_supervisor::config::{BackupConfig, RaftProfile, SeaweedfsConfig};
use quorate_testkit::free_port;
use serde_json::{Value, from_value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::certificates::until;
use crate::fake_agents::greet;
use crate::group::{Group, TIMEOUT};

const POLL: Duration = Duration::from_millis(100);

/// A tier with one SeaweedFS cluster, whose servers are down.
fn tier(supervisors: usize) -> Group {
    let mut group = Group::new(supervisors);
    let master = format!("127.0.0.1:{}.{}", free_port().unwrap(), free_port().unwrap());
    for config in group.configs.values_mut() {
        config.clusters.clear();
        config.tier = Some("test".to_owned());
        config.raft_profile = RaftProfile::Tolerant;
        config
            .seaweedfs
            .insert("store".to_owned(), SeaweedfsConfig::with_masters(vec![master.clone()]));
        config.backup = Some(BackupConfig::default());
    }
    group.start();
    group
}

struct Worker {
    report: watch::Sender<Report>,
    order: watch::Receiver<Order>,
    _links: JoinSet<()>,
}

impl Worker {
    fn start(group: &Group, instance: u64, awaiting_restore: bool) -> Self {
        let coverage = ClusterBackups {
            engine: EngineKind::Seaweedfs,
            cluster: "store".to_owned(),
            backups: 1,
            last_backup: Some(UnixMillis(u64::MAX / 2)),
            window: None,
            archive: None,
        };
        let report = watch::Sender::new(Report {
            worker: "b1".to_owned(),
            instance,
            awaiting_restore,
            clusters: vec![coverage],
            ..Report::default()
        });
        let (orders, order) = watch::channel(Order::default());
        let (tls, mut links) = (group.issue(Role::Backup, "b1"), JoinSet::new());
        for address in group.links() {
            let (tls, report, orders) = (tls.clone(), report.subscribe(), orders.clone());
            links.spawn(async move {
                loop {
                    sleep(POLL).await;
                    let Ok((link, _)) = greet(
                        &tls,
                        &address,
                        "test",
                        Peer::Backup {
                            worker: "b1".to_owned(),
                        },
                    )
                    .await
                    else {
                        continue;
                    };
                    let (mut from, mut to) = tokio::io::split(link);
                    let frame = || ToSupervisor::Backup(Box::new(report.borrow().clone()));
                    let reporting = async {
                        while send(&mut to, &frame()).await.is_ok() {
                            sleep(POLL).await;
                        }
                    };
                    let receiving = async {
                        while let Ok(frame) = receive(&mut from).await {
                            if let FromSupervisor::BackupOrder(order) = frame
                                && order.instance == instance
                                && order.supersedes(&orders.borrow())
                            {
                                orders.send_replace(*order);
                            }
                        }
                    };
                    tokio::join!(reporting, receiving);
                }
            });
        }
        Self {
            report,
            order,
            _links: links,
        }
    }

    /// The first order whose only job is of this kind.
    async fn ordered(&mut self, kind: &str) -> Order {
        let found = self
            .order
            .wait_for(|order| matches!(&order.jobs[..], [job] if job.task.kind() == kind));
        let found = timeout(TIMEOUT, found).await.map(|order| order.unwrap().clone());
        found.unwrap_or_else(|_| panic!("no {kind} job in {:?}", *self.order.borrow()))
    }

    async fn complete(&mut self, kind: &str, state: JobState, policies: Value) -> u64 {
        let id = self.ordered(kind).await.jobs[0].id;
        let outcome = JobOutcome {
            state,
            detail: "done".to_owned(),
            output: Some("[7]".to_owned()),
        };
        let job = JobReport {
            id,
            outcome: Some(outcome),
            policies: from_value(policies).unwrap(),
            ..JobReport::default()
        };
        self.report.send_modify(|report| report.jobs = vec![job]);
        id
    }
}

async fn ended(client: &Client, id: u64) -> JobView {
    let polling = async {
        loop {
            match client.job(id).await {
                Ok(job) if job.state.has_ended() => return job,
                _ => sleep(POLL).await,
            }
        }
    };
    timeout(TIMEOUT, polling).await.unwrap()
}

async fn refusal(group: &Group, token: &str, path: &str, mut body: Value) -> Option<ErrorCode> {
    body["why"] = "a test".into();
    group.client(token).operate(path, &body).await.unwrap_err().code()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scheduled_backup_survives_the_loss_of_the_leader_and_the_worker() {
    let mut group = tier(3);
    let first = Worker::start(&group, 1, false).ordered("backup").await;
    let leader = group.until("a leader", |_| true).await.answered_by;
    group.stop_one(&leader).await;

    let mut worker = Worker::start(&group, 2, false);
    let second = worker.ordered("backup").await;
    assert_eq!((&second.jobs, &second.lineage), (&first.jobs, &first.lineage));
    assert!(!first.supersedes(&second));
    let client = group.client("viewer");
    let job = ended(&client, worker.complete("backup", JobState::Succeeded, json!({})).await).await;
    assert_eq!((job.state, job.result), (JobStateView::Succeeded, json!([7])));

    worker.complete("prune", JobState::Succeeded, json!({})).await;
    worker.complete("drill", JobState::Failed, json!({})).await;
    until(&group, "the failed drill", |doctor| {
        doctor
            .cluster
            .iter()
            .any(|it| it.code.as_str() == "backup.drill_failed")
    })
    .await;
    let status = client.clone().with_cluster("backup".to_owned()).status().await.unwrap();
    assert_eq!(status.summarize().clusters[0].state, Health::Degraded);
    assert!(status.backup.unwrap().last_backup.unwrap().succeeded);
    let jobs = client.jobs().await.unwrap().jobs;
    assert_eq!(jobs.iter().filter(|job| job.kind == "backup").count(), 1, "{jobs:?}");
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_tier_gets_its_policies_back_before_its_first_backup() {
    let group = tier(1);
    let mut worker = Worker::start(&group, 1, true);
    group
        .until("a pending restore", |it| it.backup.as_ref().unwrap().restoring)
        .await;
    assert_eq!(
        refusal(&group, "admin", "/v1/backup/prune", json!({})).await,
        Some(ErrorCode::Unfit)
    );

    let (admin, finish) = (group.client("admin"), json!({"scope": "new_tier", "why": "a test"}));
    admin.operate("/v1/restore", &finish).await.unwrap();
    assert_eq!(
        refusal(&group, "admin", "/v1/backup/create", json!({})).await,
        Some(ErrorCode::Unfit)
    );
    let policies = json!({"buckets": {"models": {"copies": 3, "minimum": 2}}, "default": {"enabled": true}});
    worker
        .complete("restore", JobState::Succeeded, json!({"store": policies}))
        .await;
    let order = worker.ordered("backup").await;
    assert_eq!(order.seaweedfs["store"].policies, from_value(policies).unwrap());
    assert!(!admin.operate("/v1/restore", &finish).await.unwrap().committed);

    let cancel = from_value(json!({"why": "a test"})).unwrap();
    admin.cancel_job(order.jobs[0].id, &cancel).await.unwrap();
    drop(
        timeout(TIMEOUT, worker.order.wait_for(|order| order.jobs[0].cancel))
            .await
            .unwrap()
            .unwrap(),
    );
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_needs_a_valid_request_the_right_role_and_a_worker() {
    use ErrorCode::{Forbidden, Invalid, Unfit};
    let group = tier(1);
    until(&group, "no worker", |doctor| {
        doctor.cluster.iter().any(|it| it.code.as_str() == "backup.worker_down")
    })
    .await;
    for (token, field, value, code) in [
        ("operator", "as_bucket", json!("copy"), Unfit),
        ("viewer", "as_bucket", json!("copy"), Forbidden),
        ("billing", "as_bucket", json!("copy"), Forbidden),
        ("operator", "overwrite", json!(true), Forbidden),
        ("admin", "as_table", json!("copy"), Invalid),
        ("admin", "as_bucket", json!(""), Invalid),
        ("admin", "to_gtid", json!("0-1-5"), Invalid),
        ("admin", "bucket", Value::Null, Invalid),
        ("admin", "cluster", json!("other"), Invalid),
    ] {
        let mut body = json!({"scope": "bucket", "bucket": "models"});
        body[field] = value;
        assert_eq!(
            refusal(&group, token, "/v1/restore", body).await,
            Some(code),
            "{token} with {field}"
        );
    }
    assert!(group.client("viewer").jobs().await.unwrap().jobs.is_empty());
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn migration_steps_are_audited_in_a_tier_without_backups() {
    let mut group = Group::new(1);
    group.start();
    let client = group.client("operator");
    let step = |what: &str| AdoptEventRequest {
        cluster: None,
        what: what.to_owned(),
        why: "a test".to_owned(),
    };
    let recording = async {
        // The cluster is declared shortly after the start.
        while client.adopt_event(&step("source fenced")).await.is_err() {
            sleep(POLL).await;
        }
    };
    timeout(TIMEOUT, recording).await.unwrap();
    let events = client.events(None, None).await.unwrap().events;
    assert!(
        events
            .iter()
            .any(|it| it.by == "operator" && it.what == "adopt: source fenced: a test"),
        "{events:?}"
    );
    assert_eq!(
        client.adopt_event(&step("two\nlines")).await.unwrap_err().code(),
        Some(ErrorCode::Invalid)
    );
    assert_eq!(
        client.backup_status().await.unwrap_err().code(),
        Some(ErrorCode::Unknown)
    );
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_archive_lag_grows_while_a_frozen_worker_is_still_connected() {
    let group = tier(1);
    until(&group, "no worker", |doctor| {
        doctor.cluster.iter().any(|it| it.code.as_str() == "backup.worker_down")
    })
    .await;
    let (tls, peer) = (
        group.issue(Role::Backup, "b1"),
        Peer::Backup {
            worker: "b1".to_owned(),
        },
    );
    let (mut link, _) = greet(&tls, &group.links()[0], "test", peer).await.unwrap();
    let cluster = json!({"engine": "mariadb", "cluster": "main", "backups": 1, "archive": {"lag_ms": 0}});
    send(&mut link, &json!({"backup": {"worker": "b1", "clusters": [cluster]}}))
        .await
        .unwrap();
    let lagging = group.until("a growing lag", |status| {
        let backup = status.backup.as_ref().unwrap();
        backup.connected && backup.clusters.iter().any(|it| it.archive_lag_ms > Some(1000))
    });
    lagging.await;
    group.stop().await;
}

#[test]
fn an_empty_backup_section_has_defaults_and_a_wrong_one_names_its_key() {
    let mut file = serde_json::to_value(&Group::new(1).configs["s1"]).unwrap();
    let mut with = |section: Value| {
        file["backup"] = section;
        from_value::<Config>(file.clone()).unwrap()
    };
    assert_eq!(with(Value::Null).backup, Some(BackupConfig::default()));
    with(json!({"at": "3:30", "interval_s": 3600, "exclude": ["test"]}))
        .check()
        .unwrap();
    for (section, key) in [
        (json!({"keep": 0}), "backup.keep"),
        (json!({"at": "24:00"}), "backup.at"),
        (json!({"at": "03:00", "interval_s": 7000}), "backup.interval_s"),
        (json!({"exclude": ["cache"]}), "backup.exclude"),
    ] {
        let error = with(section).check().unwrap_err().to_string();
        assert!(error.starts_with(key), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_workers_host_outlives_it() {
    let group = tier(1);
    let host_when = async |connected| {
        let status = group.until("the worker", |it| {
            it.backup.as_ref().is_some_and(|it| it.connected == connected)
        });
        status.await.backup.unwrap().host
    };
    assert_eq!(host_when(false).await, None);
    let worker = Worker::start(&group, 1, false);
    assert_eq!(host_when(true).await.as_deref(), Some("host-of-b1"));
    drop(worker);
    assert_eq!(host_when(false).await.as_deref(), Some("host-of-b1"));
    group.stop().await;
}
