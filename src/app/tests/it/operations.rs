//! One API for all engines, on a real lab: pause, maintenance, jobs, the audit trail and the overall state.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::rest::{EventPage, EventView, JobList, JobStateView, OperationReply, ServerRole, StatusView};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::lab::Lab;
use crate::{run, text};

/// A healthy lab with all engines, in which killed processes stay dead.
pub(crate) fn full_lab() -> Lab {
    let lab = Lab::new();
    cli_ok(
        &lab,
        "lab up --detach --timeout 180 --redis 6 --seaweedfs 3 --restart-delay never",
    );
    until("a healthy tier with both filers and gateways", || {
        cli(&lab, "status").0 == 0 && parsed::<StatusView>(&lab, "status").seaweedfs[0].members.len() == 10
    });
    lab
}

pub(crate) fn cli(lab: &Lab, command: &str) -> (i32, String, String) {
    let path = lab.path();
    run(&["--lab", text(&path)]
        .into_iter()
        .chain(command.split(' '))
        .collect::<Vec<_>>())
}

fn cli_ok(lab: &Lab, command: &str) -> String {
    let (code, out, err) = cli(lab, command);
    assert_eq!(code, 0, "{command}: {out}{err}");
    out
}

fn parsed<T: DeserializeOwned>(lab: &Lab, command: &str) -> T {
    let (_, out, err) = cli(lab, &format!("--json {command}"));
    serde_json::from_str(&out).unwrap_or_else(|error| panic!("{command}: {error}: {out}{err}"))
}

#[track_caller]
pub(crate) fn until(what: &str, reached: impl Fn() -> bool) {
    for _ in 0..200 {
        if reached() {
            return;
        }
        sleep(Duration::from_millis(200));
    }
    panic!("timed out waiting for {what}");
}

/// One cluster's part of the list of all events.
pub(crate) fn events(lab: &Lab, cluster: &str) -> Vec<EventView> {
    let mut events = parsed::<EventPage>(lab, "events --limit 1000").events;
    assert!(events.is_sorted_by_key(|event| event.index));
    events.retain(|event| event.cluster.as_deref() == Some(cluster));
    events
}

pub(crate) fn first_master(lab: &Lab) -> String {
    let members = parsed::<StatusView>(lab, "status").redis.remove(0).members;
    members
        .into_iter()
        .find(|it| it.role == ServerRole::Master)
        .unwrap()
        .name
}

/// Kills one Redis shard and all S3 gateways.
pub(crate) fn break_redis_and_s3(lab: &Lab) {
    let inventory = lab.inventory();
    let shard = parsed::<StatusView>(lab, "status").redis.remove(0).shards.remove(0);
    let servers = inventory["redis"].as_array().unwrap();
    let shard = shard.replicas.iter().chain(&shard.master);
    let shard = shard.map(|address| servers.iter().find(|it| it["address"] == **address).unwrap());
    for server in shard.chain(inventory["seaweedfs"]["gateways"].as_array().unwrap()) {
        cli_ok(lab, &format!("lab kill --all {}", server["id"].as_str().unwrap()));
    }
}

#[test]
fn every_engine_is_operated_audited_and_summarized_through_the_api() {
    let lab = full_lab();
    each_cluster_has_its_own_pause(&lab);
    cli_ok(&lab, "storage policy models --copies 3 --minimum 2 --why ticket-7");
    until("the policy's event", || {
        events(&lab, "store")
            .iter()
            .any(|it| it.by == "lab" && it.what.contains("ticket-7"))
    });
    maintenance_returns_after_the_handover(&lab);
    outages_come_first_and_are_events(&lab);
}

#[test]
fn jobs_are_authorized_idempotent_and_cancellable_without_mariadb() {
    let lab = Lab::new();
    cli_ok(&lab, "lab up --detach --timeout 180 --mariadb 0 --redis 6");
    until("a healthy tier", || cli(&lab, "status").0 == 0);
    a_refused_command_does_not_go_direct(&lab);
    a_retry_on_the_next_leader_starts_no_second_job(&lab);
}

/// `pause --cluster` cli_ok accept the clusters of every engine.
fn each_cluster_has_its_own_pause(lab: &Lab) {
    let paused = || -> Vec<&str> {
        let clusters = parsed::<StatusView>(lab, "status").summarize().clusters;
        let paused = clusters.iter().filter(|it| it.paused.is_some());
        paused.map(|it| it.engine.key()).collect()
    };
    for (selector, engine) in [
        (" --cluster cache", "redis"),
        (" --cluster store", "seaweedfs"),
        ("", "mariadb"),
    ] {
        cli_ok(lab, &format!("pause{selector}"));
        cli_ok(lab, &format!("resume --dry-run{selector}"));
        assert_eq!(paused(), [engine]);
        assert_eq!(cli(lab, "status").0, 5);
        cli_ok(lab, &format!("resume{selector}"));
    }
}

/// The lab's Redis servers need no password, so the direct path would succeed.
fn a_refused_command_does_not_go_direct(lab: &Lab) {
    let inventory = lab.inventory();
    let token = inventory["token_file"].as_str().unwrap();
    let address = inventory["redis"][0]["address"].as_str().unwrap();
    let (code, out, err) = cli(lab, &format!("--token-file {token}-viewer redis rebalance {address}"));
    assert!(code == 4 && err.contains("role viewer"), "{code}: {out}{err}");
}

fn a_retry_on_the_next_leader_starts_no_second_job(lab: &Lab) {
    let (inventory, status) = (lab.inventory(), parsed::<StatusView>(lab, "status"));
    let read = |file: &str| fs::read_to_string(inventory[file].as_str().unwrap()).unwrap();
    let apis = status.supervisors().iter().map(|it| it.api.clone()).collect();
    let client = Client::new(apis, read("token_file").trim(), read("ca").as_bytes()).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let master = first_master(lab);
    let reshard = |key: &str, slots: u16| {
        let body = json!({"to": master, "slots": slots, "why": "hot shard"});
        let keyed = client.clone().with_key(key.to_owned());
        runtime
            .block_on(keyed.operate("/v1/redis/reshard", &body))
            .unwrap()
            .job
            .unwrap()
            .id
    };
    let job = reshard("first", 20);
    let follower = status.supervisors().iter().find(|it| it.id != status.answered_by);
    let transfer = serde_json::from_value(json!({"to": follower.unwrap().id, "why": "test"})).unwrap();
    runtime.block_on(client.transfer(&transfer)).unwrap();
    assert_eq!(reshard("first", 20), job);
    cli_ok(lab, &format!("job wait {job} --timeout 60s"));
    assert_eq!(reshard("first", 20), job);
    assert!(events(lab, "cache").iter().any(|it| it.index == job && it.by == "lab"));

    let long = reshard("second", 10_000);
    assert!(parsed::<OperationReply>(lab, &format!("job cancel {long}")).committed);
    assert_eq!(cli(lab, &format!("job wait {long} --timeout 60s")).0, 1);
    let states: Vec<_> = parsed::<JobList>(lab, "job list")
        .jobs
        .iter()
        .map(|it| it.state)
        .collect();
    assert_eq!(states, [JobStateView::Succeeded, JobStateView::Cancelled]);
}

fn maintenance_returns_after_the_handover(lab: &Lab) {
    let primary = || parsed::<StatusView>(lab, "status").clusters.remove(0).primary.unwrap();
    let leaders: [&dyn Fn() -> String; 2] = [&|| first_master(lab), &primary];
    for leader in leaders {
        until("a healthy tier", || cli(lab, "status").0 == 0);
        let node = leader();
        assert!(cli_ok(lab, &format!("maintenance start {node}")).contains("is now in maintenance mode"));
        assert_ne!(leader(), node);
        assert!(cli(lab, "status").1.contains(&format!("{node} in MAINTENANCE")));
        assert!(cli_ok(lab, &format!("maintenance end {node}")).contains("has left maintenance mode"));
    }
}

/// An outage of Redis or S3 cli_ok appear in the first line of `status` and in `/v1/events`.
fn outages_come_first_and_are_events(lab: &Lab) {
    until("a healthy tier", || cli(lab, "status").1.starts_with("HEALTHY"));
    let before = parsed::<EventPage>(lab, "events").next;
    break_redis_and_s3(lab);
    until("both outages in the first line", || {
        let (code, out, _) = cli(lab, "status");
        assert!(out.lines().all(|line| line.chars().count() <= 100), "{out}");
        let out = out.replace("\n  ", " ");
        let line = out.lines().next().unwrap_or_default();
        code == 5 && line.starts_with("UNAVAILABLE: Redis cache") && line.contains("SeaweedFS store")
    });
    for (cluster, word) in [("cache", "slots"), ("store", "gateway")] {
        until(&format!("an event about the {word}"), || {
            events(lab, cluster)
                .iter()
                .any(|it| it.index > before && it.what.contains(word))
        });
    }
    let (code, doctor, _) = cli(lab, "doctor");
    assert!(code == 5 && doctor.starts_with("critical"), "{doctor}");
    assert!(doctor.lines().all(|line| line.chars().count() <= 100), "{doctor}");
}
