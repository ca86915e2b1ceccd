//! What `status` and `doctor` show is true, and what they cannot know is not shown as it was.

use std::fs;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::lab::{Lab, is_healthy, signal};
use crate::{run, text};

/// A server that hung read `healthy, replicating` with a lag of 141 ms, and two frozen supervisors read `follower` under a
/// forecast that named a successor.
#[test]
fn an_unresponsive_component_is_not_shown_with_stale_state() {
    let lab = Lab::new();
    let (code, _, err) = lab.lab(&["up", "--detach", "--timeout", "180"]);
    assert_eq!(code, 0, "{err}");
    let before = lab.wait("a healthy tier", is_whole);
    let replica = before["ack_set"][0].as_str().unwrap();
    every_component_shows_its_build(&lab);
    a_server_that_hangs(&lab, replica);
    a_heartbeat_that_is_locked(&lab, replica);
    a_router_that_misses_an_epoch(&lab);
    a_router_that_is_there_twice(&lab);
    // The words of the README, without a reason.
    for verb in [&["pause"][..], &["resume"], &["switchover"]] {
        let (code, out, err) = ask(&lab, verb);
        assert_eq!(code, 0, "{verb:?}: {out}{err}");
        if verb == ["pause"] {
            let (code, out, _) = ask(&lab, &["status"]);
            assert_eq!(code, 5, "nobody would take over now: {out}");
        }
    }
    let (_, events, _) = ask(&lab, &["events"]);
    assert!(events.contains("no reason given, by "), "{events}");
    a_supervisor_that_is_alone(&lab);
}

fn every_component_shows_its_build(lab: &Lab) {
    let commit = option_env!("QUORATE_COMMIT").filter(|commit| !commit.is_empty());
    let build = json!({"version": env!("CARGO_PKG_VERSION"), "commit": commit});
    lab.wait("the build of all seven components", |cluster| {
        let lists = ["supervisors", "nodes", "routers"].map(|list| cluster[list].as_array());
        let components = lists.into_iter().flatten().flatten();
        components.filter(|it| it["build"] == build).count() == 7
    });
    let (_, version, _) = run(&["--version"]);
    let (_, out, _) = ask(lab, &["status"]);
    let version = version.trim().trim_start_matches("quorate ");
    assert_eq!(out.matches(version).count(), 7, "{out}");
}

fn is_whole(cluster: &Value) -> bool {
    is_healthy(cluster) && cluster["ack_set"].as_array().is_some_and(|set| set.len() == 2)
}

fn ask(lab: &Lab, args: &[&str]) -> (i32, String, String) {
    let path = lab.path();
    let mut all = vec!["--lab", text(&path)];
    all.extend_from_slice(args);
    run(&all)
}

/// A field of the node, supervisor or process with this id.
fn state<'a>(cluster: &'a Value, list: &str, id: &str, field: &str) -> &'a Value {
    let found = cluster[list]
        .as_array()
        .and_then(|all| all.iter().find(|it| it["id"] == id));
    found.map_or(&Value::Null, |it| &it[field])
}

fn a_server_that_hangs(lab: &Lab, replica: &str) {
    let inventory = lab.inventory();
    signal(&inventory, "mariadb", replica, "-STOP");
    let stuck = lab.wait("a stuck replica outside of the ack set", |cluster| {
        let left = cluster["ack_set"].as_array().is_some_and(|set| set.len() == 1);
        left && state(cluster, "nodes", replica, "state") == "stuck"
    });
    assert_eq!(state(&stuck, "nodes", replica, "lag_ms"), &Value::Null, "{stuck:#}");
    let (code, out, _) = ask(lab, &["doctor"]);
    assert!(code == 5 && out.contains("node.stuck"), "{code}: {out}");
    signal(&inventory, "mariadb", replica, "-CONT");
    lab.wait("both replicas in the ack set", is_whole);
}

/// DDL that waits for a long read blocks all access to the table, including the lag query. Nothing is applied
/// meanwhile, so the reported lag must grow instead of staying at its last reading.
fn a_heartbeat_that_is_locked(lab: &Lab, replica: &str) {
    let inventory = lab.inventory();
    let password = inventory["accounts"]["admin"]["password"].as_str().unwrap();
    let sql = |node: &str, statements: &str| {
        let socket = state(&inventory, "mariadb", node, "socket").as_str().unwrap();
        let mut client = Command::new("mariadb");
        client
            .args(["-S", socket, "-u", "admin", "-e", statements])
            .env("MYSQL_PWD", password)
            .stdout(Stdio::null());
        client
    };
    let read = "BEGIN; SELECT * FROM quorate.heartbeat; SELECT SLEEP(20)";
    let mut reader = sql(replica, read).spawn().unwrap();
    std::thread::sleep(std::time::Duration::from_secs(1));
    let primary = lab.status()["clusters"][0]["primary"].as_str().unwrap().to_owned();
    let change = "ALTER TABLE quorate.heartbeat COMMENT = 'test'";
    assert!(sql(&primary, change).status().unwrap().success());
    lab.wait("a lag that grows", |cluster| {
        let lag = state(cluster, "nodes", replica, "lag_ms").as_u64();
        lag.is_some_and(|lag| lag > 3_000)
    });
    assert!(reader.wait().unwrap().success());
    lab.wait("a replica that has caught up", is_whole);
}

/// `status` ended with 0 while the router's clients could do nothing.
fn a_router_that_misses_an_epoch(lab: &Lab) {
    let inventory = lab.inventory();
    signal(&inventory, "routers", "r1", "-STOP");
    lab.wait("an alarm that none is left", |cluster| {
        cluster["alarms"].to_string().contains("no router has reported")
    });
    assert_eq!(ask(lab, &["switchover"]).0, 0);
    lab.wait("an alarm about r1", |cluster| {
        cluster["alarms"].to_string().contains("may have missed epoch")
    });
    signal(&inventory, "routers", "r1", "-CONT");
    lab.wait("its end", |cluster| is_whole(cluster) && cluster["alarms"][0].is_null());
}

/// A router's configuration was copied to another host.
fn a_router_that_is_there_twice(lab: &Lab) {
    let config = fs::read_to_string(lab.path().join("conf/r1.yaml")).unwrap();
    let ports = ["rw", "ro", "tunnel", "admin"];
    let copied = config.lines().map(|line| match line.split_once(": 127.0.0.1:") {
        Some((name, _)) if ports.contains(&name.trim()) => format!("{name}: 127.0.0.1:0\n"),
        _ => line.replace("routes.json", "copy.json") + "\n",
    });
    let copy = lab.path().join("conf/copy.yaml");
    fs::write(&copy, copied.collect::<String>()).unwrap();
    let mut second = Command::new(crate::program())
        .args(["route", "--config", text(&copy)])
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    lab.wait("an alarm about the second r1", |cluster| {
        cluster["alarms"].to_string().contains("two processes run as r1.")
    });
    let (code, out, _) = ask(lab, &["doctor"]);
    assert!(code == 5 && out.contains("peer.twice"), "{code}: {out}");
    second.kill().unwrap();
    second.wait().unwrap();
}

fn a_supervisor_that_is_alone(lab: &Lab) {
    let inventory = lab.inventory();
    for id in ["s2", "s3"] {
        signal(&inventory, "supervisors", id, "-STOP");
    }
    // They are missed one after the other.
    let alone = lab.wait("a supervisor that knows that it is alone", |cluster| {
        let missed = |id| state(cluster, "supervisors", id, "role") == "unreachable";
        cluster["quorum"] == false && missed("s2") && missed("s3")
    });
    assert_eq!(alone["forecast"]["successor"], Value::Null);
    let (code, out, _) = ask(lab, &["status"]);
    assert_eq!(code, 6, "{out}");
    let out = out.replace("\n  ", " ");
    let (headline, rest) = out.split_once('\n').unwrap();
    assert!(
        headline.starts_with("CRITICAL: the supervisors have no quorum"),
        "{out}"
    );
    assert!(rest.starts_with("ALARM: no failover is possible"), "{out}");
    let (code, out, err) = ask(lab, &["doctor"]);
    assert!(code == 6 && out.contains("supervisors.no_quorum"), "{code}: {out}{err}");
    a_primary_that_nobody_can_replace(lab, &alone);
    for id in ["s2", "s3"] {
        signal(&inventory, "supervisors", id, "-CONT");
    }
    lab.wait("a quorum", |cluster| cluster["quorum"] == true);
}

/// Regression test: one alarm reported that writes continue, and the next that no write is acknowledged.
fn a_primary_that_nobody_can_replace(lab: &Lab, alone: &Value) {
    let (inventory, primary) = (lab.inventory(), alone["primary"].as_str().unwrap());
    signal(&inventory, "mariadb", primary, "-STOP");
    let blocked = lab.wait("an alarm about the writes", |cluster| {
        cluster["alarms"].to_string().contains("no write is acknowledged")
    });
    signal(&inventory, "mariadb", primary, "-CONT");
    let alarms = blocked["alarms"].to_string();
    assert!(
        !alarms.contains("writes go on") && !alarms.contains("held back"),
        "{alarms}"
    );
}
