//! `status` and `doctor` show the current state, and never a stale value in place of an unknown one.

use std::fs;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::lab::{Lab, is_healthy, signal};
use crate::{run, text};

/// A hung server must not be shown as `healthy, replicating` with its last lag, nor frozen supervisors as `follower`
/// under a forecast that names a successor.
#[test]
fn an_unresponsive_component_is_not_shown_with_stale_state() {
    let lab = Lab::new();
    let (code, _, err) = lab.lab(&["up", "--detach", "--timeout", "180"]);
    assert_eq!(code, 0, "{err}");
    let before = lab.wait("a healthy tier", has_full_ack_set);
    let replica = before["ack_set"][0].as_str().unwrap();
    every_component_shows_its_build(&lab);
    a_server_that_hangs(&lab, replica);
    a_heartbeat_that_is_locked(&lab, replica);
    a_router_that_misses_an_epoch(&lab);
    a_duplicate_router(&lab);
    // The README's commands, without `--why`.
    for verb in [&["pause"][..], &["resume"], &["switchover"]] {
        let (code, out, err) = cli(&lab, verb);
        assert_eq!(code, 0, "{verb:?}: {out}{err}");
        if verb == ["pause"] {
            let (code, out, _) = cli(&lab, &["status", "--verbose"]);
            assert_eq!(code, 5, "no failover is possible during a pause: {out}");
        }
    }
    let (_, events, _) = cli(&lab, &["events"]);
    assert!(events.contains("no reason given, by "), "{events}");
    a_supervisor_without_a_quorum(&lab);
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
    let (_, out, _) = cli(lab, &["status", "--verbose"]);
    let version = version.trim().trim_start_matches("quorate ");
    assert_eq!(out.matches(version).count(), 7, "{out}");
}

fn has_full_ack_set(cluster: &Value) -> bool {
    is_healthy(cluster) && cluster["ack_set"].as_array().is_some_and(|set| set.len() == 2)
}

fn cli(lab: &Lab, args: &[&str]) -> (i32, String, String) {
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
    let (code, out, _) = cli(lab, &["doctor"]);
    assert!(code == 5 && out.contains("node.stuck"), "{code}: {out}");
    signal(&inventory, "mariadb", replica, "-CONT");
    lab.wait("both replicas in the ack set", has_full_ack_set);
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
    lab.wait("a replica that has caught up", has_full_ack_set);
}

/// The router's clients cannot be served, so the status must have an alarm.
fn a_router_that_misses_an_epoch(lab: &Lab) {
    let inventory = lab.inventory();
    signal(&inventory, "routers", "r1", "-STOP");
    lab.wait("an alarm that no router reports", |cluster| {
        cluster["alarms"].to_string().contains("no router has reported")
    });
    assert_eq!(cli(lab, &["switchover"]).0, 0);
    lab.wait("an alarm about r1", |cluster| {
        cluster["alarms"].to_string().contains("may have missed epoch")
    });
    signal(&inventory, "routers", "r1", "-CONT");
    lab.wait("the end of the alarm", |cluster| {
        has_full_ack_set(cluster) && cluster["alarms"][0].is_null()
    });
}

/// A router's configuration was copied to another host.
fn a_duplicate_router(lab: &Lab) {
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
    let (code, out, _) = cli(lab, &["doctor"]);
    assert!(code == 5 && out.contains("peer.twice"), "{code}: {out}");
    second.kill().unwrap();
    second.wait().unwrap();
}

fn a_supervisor_without_a_quorum(lab: &Lab) {
    let inventory = lab.inventory();
    for id in ["s2", "s3"] {
        signal(&inventory, "supervisors", id, "-STOP");
    }
    // They become unreachable one after the other.
    let alone = lab.wait("a supervisor that reports both peers as unreachable", |cluster| {
        let is_unreachable = |id| state(cluster, "supervisors", id, "role") == "unreachable";
        cluster["quorum"] == false && is_unreachable("s2") && is_unreachable("s3")
    });
    assert_eq!(alone["forecast"]["successor"], Value::Null);
    let (code, out, _) = cli(lab, &["status", "--verbose"]);
    assert_eq!(code, 6, "{out}");
    let out = out.replace("\n  ", " ");
    let (headline, rest) = out.split_once('\n').unwrap();
    assert!(
        headline.starts_with("CRITICAL: the supervisors have no quorum"),
        "{out}"
    );
    assert!(rest.starts_with("ALARM: no failover is possible"), "{out}");
    let (code, out, err) = cli(lab, &["doctor"]);
    assert!(code == 6 && out.contains("supervisors.no_quorum"), "{code}: {out}{err}");
    a_hung_primary_without_a_quorum(lab, &alone);
    for id in ["s2", "s3"] {
        signal(&inventory, "supervisors", id, "-CONT");
    }
    lab.wait("a quorum", |cluster| cluster["quorum"] == true);
}

/// No alarm may report that writes continue while another reports that no write is acknowledged.
fn a_hung_primary_without_a_quorum(lab: &Lab, alone: &Value) {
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
