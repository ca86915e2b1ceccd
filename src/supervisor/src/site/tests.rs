//! The reference site, healthy and with each kind of weakness.

use quorate_api::rest::{Health, HostState, Outcome, Service};
use serde_json::{Value, json};

use super::*;

/// Three data hosts, of which db1 has the leader and the primary, and one application host.
pub(crate) fn healthy() -> Value {
    let each = |build: &dyn Fn(usize, String) -> Value| Vec::from_iter((1..=3).map(|n| build(n, format!("db{n}"))));
    let member = |name: String, n: usize, port: usize, role: &str| {
        json!({"name": name, "address": format!("10.0.0.{n}:{port}"), "host": format!("db{n}"), "role": role,
            "state": "healthy", "detail": "", "maintenance": false})
    };
    let supervisors = each(&|n, host| {
        json!({"id": format!("s{n}"), "host": host, "role": if n == 1 { "leader" } else { "follower" }, "term": 1,
            "api": format!("https://10.0.0.{n}:7003")})
    });
    let nodes = each(&|n, host| {
        json!({"id": format!("m{n}"), "host": host, "role": if n == 1 { "primary" } else { "replica" },
            "state": "healthy", "gtid": "", "note": "", "door": format!("10.0.0.{n}:3306")})
    });
    let shards = each(&|n, _| {
        let replica = format!("10.0.0.{}:2", n % 3 + 1);
        json!({"master": format!("10.0.0.{n}:1"), "serves": true, "slots": n.to_string(), "replicas": [replica],
            "successor": replica})
    });
    let redis =
        [(1, "master"), (2, "replica")].map(|(port, role)| each(&|n, _| member(format!("c{n}{port}"), n, port, role)));
    let roles = [(3, "master"), (4, "volume"), (5, "filer"), (6, "gateway")];
    let weed = roles.map(|(port, role)| each(&|n, _| member(format!("{role}{n}"), n, port, role)));
    let volume_servers = each(&|n, _| {
        json!({"address": format!("10.0.0.{n}:4"), "rack": "", "answers": true, "volumes": 1, "only_copies": 0, "free": 1,
            "without_host": {"unreadable": 0, "unreplicated": 0, "unwritable": 0, "lacks_servers": false}})
    });
    json!({
        "answered_by": "s1", "from_leader": true,
        "clusters": [{
            "name": "main", "cluster": "main", "epoch": 1, "phase": "open", "phase_ms": 1, "primary": "m1", "quorum": true,
            "nodes": nodes, "ack_set": ["m2", "m3"], "supervisors": supervisors, "held_back": [], "alarms": [],
            "routers": [{"id": "r1", "host": "app1", "silent_ms": 1}], "forecast": {"successor": "m2", "backlog": 0, "note": ""},
        }],
        "redis": [{"name": "cache", "served": 16384, "shards": shards, "members": redis.concat(), "troubles": [],
            "automatic": true, "repairs": [], "at_unix_ms": 1}],
        "seaweedfs": [{"name": "store", "servers": 3, "volumes": [1, 1], "members": weed.concat(), "troubles": [],
            "volume_servers": volume_servers, "automatic": true, "repairs": [], "at_unix_ms": 1}],
    })
}

/// Makes every server on a host stop responding.
pub(crate) fn without(mut status: Value, host: &str) -> Value {
    for (list, field, value) in [
        ("/clusters/0/supervisors", "role", "unreachable"),
        ("/clusters/0/nodes", "state", "silent"),
        ("/redis/0/members", "state", "down"),
        ("/seaweedfs/0/members", "state", "down"),
    ] {
        let servers = status.pointer_mut(list).unwrap().as_array_mut().unwrap();
        (servers.iter_mut().filter(|it| it["host"] == host)).for_each(|it| it[field] = json!(value));
    }
    status
}

pub(crate) fn with(mut status: Value, field: &str, value: Value) -> Value {
    *status.pointer_mut(field).unwrap() = value;
    status
}

/// The status with its site. The MariaDB planner would promote m2.
pub(crate) fn described(status: Value) -> StatusView {
    let mut status: StatusView = serde_json::from_value(status).unwrap();
    status.overview = Some(status.summarize());
    let hosts = hosts(&status);
    let outlooks = hosts.iter().map(|it| {
        let outlook = match it.name.as_str() {
            "db1" => Outlook::FailsOver("m2".into()),
            _ => Outlook::Unaffected,
        };
        (("main".to_owned(), it.name.clone()), outlook)
    });
    let outlooks = outlooks.collect();
    add(&mut status, hosts, &outlooks);
    status
}

fn stopped(status: &StatusView, host: &str) -> Vec<Service> {
    let forecast = status.site.as_ref().unwrap().host(host).unwrap().forecast.iter();
    forecast
        .filter(|it| it.outcome == Outcome::Stops)
        .map(|it| it.service)
        .collect()
}

#[test]
fn the_only_application_host_is_a_notice() {
    let status = described(healthy());
    assert_eq!(status.summarize().state, Health::Healthy);
    let site = status.site.unwrap();
    assert_eq!(
        site.survival,
        "survives the loss of any one host, apart from its single points"
    );
    assert_eq!(
        site.single_points,
        ["app1 is a single point of failure for applications"]
    );
    let successors = site.host("db1").unwrap().forecast.iter().flat_map(|it| &it.successors);
    assert_eq!(Vec::from_iter(successors), ["m2", "c22"]);
}

#[test]
fn a_site_whose_servers_all_answer_is_degraded_if_it_cannot_lose_a_host() {
    for (field, value, host, services) in [
        (
            "/clusters/0/supervisors/1/host",
            json!("db3"),
            "db3",
            &[Service::Supervision][..],
        ),
        (
            "/clusters/0/supervisors/1/host",
            json!("db1"),
            "db1",
            &[Service::Supervision, Service::Sql, Service::S3],
        ),
        ("/redis/0/members/4/host", json!("db1"), "db1", &[Service::Redis]),
        ("/redis/0/shards/1/successor", Value::Null, "db2", &[Service::Redis]),
        ("/seaweedfs/0/members/0/host", json!("db2"), "db2", &[Service::S3]),
        (
            "/seaweedfs/0/volume_servers/2/without_host/unreadable",
            json!(2),
            "db3",
            &[Service::S3],
        ),
        (
            "/seaweedfs/0/volume_servers/2/without_host/unwritable",
            json!(1),
            "db3",
            &[Service::S3],
        ),
    ] {
        let status = described(with(healthy(), field, value));
        assert_eq!(stopped(&status, host), services, "{field}");
        let overview = status.summarize();
        assert_eq!(overview.state, Health::Degraded, "{field}");
        assert!(
            overview.summary.starts_with(&format!("the site cannot lose {host}:")),
            "{overview:?}"
        );
    }
}

#[test]
fn a_volume_with_one_copy_by_choice_changes_no_state() {
    let loss = json!({"unreadable": 2, "unreplicated": 2, "unwritable": 0, "lacks_servers": false});
    let status = described(with(healthy(), "/seaweedfs/0/volume_servers/0/without_host", loss));
    assert_eq!(status.summarize().state, Health::Healthy);
    assert_eq!(
        status.site.unwrap().single_points[1],
        "db1 is a single point of failure for S3"
    );
}

#[test]
fn the_second_lost_host_risks_the_keys_whose_replica_was_on_the_first() {
    let site = described(without(healthy(), "db2")).site.unwrap();
    let mut forecast = site.host("db1").unwrap().forecast.iter();
    let redis = forecast.find(|it| it.service == Service::Redis).unwrap();
    assert_eq!(redis.outcome, Outcome::Stops);
    assert_eq!(
        redis.at_risk.as_deref(),
        Some("the keys of slots 1, unless its disk survives")
    );
}

#[test]
fn a_volume_server_is_no_single_point_just_because_the_others_are_down() {
    let unreadable = json!({"unreadable": 6, "unreplicated": 0, "unwritable": 0, "lacks_servers": false});
    let unwritable = json!({"unreadable": 0, "unreplicated": 0, "unwritable": 1, "lacks_servers": true});
    for loss in [unreadable, unwritable] {
        let mut status = with(healthy(), "/seaweedfs/0/volume_servers/0/without_host", loss);
        let cluster = &mut status["seaweedfs"][0];
        cluster["volume_servers"].as_array_mut().unwrap().truncate(1);
        for member in cluster["members"].as_array_mut().unwrap() {
            if member["role"] == "volume" && member["host"] != "db1" {
                member["state"] = json!("down");
            }
        }
        assert_eq!(stopped(&described(status), "db1"), [Service::S3]);
    }
}

#[test]
fn no_volume_server_can_be_spared_until_a_returned_copy_is_compared() {
    let continues = |status: Value| {
        let site = described(status).site.unwrap();
        let mut forecast = site.host("db2").unwrap().forecast.iter();
        forecast.any(|it| it.service == Service::S3 && it.outcome == Outcome::Continues)
    };
    let finding = json!([{"code": "volumes.differ", "severity": "warning", "problem": "", "repair": ""}]);
    assert!(continues(healthy()));
    assert!(!continues(with(healthy(), "/seaweedfs/0/troubles", finding)));
}

#[test]
fn a_dead_host_is_the_headline_even_if_its_name_is_not_known() {
    // This supervisor has started since.
    let dead = with(without(healthy(), "db3"), "/clusters/0/nodes/2/host", Value::Null);
    let status = described(dead.clone());
    assert_eq!(status.summarize().summary, "db3 is down; all services continue");
    let states = status.site.as_ref().unwrap().hosts.iter().map(|it| it.state);
    assert!(states.eq([
        HostState::Healthy,
        HostState::Healthy,
        HostState::Healthy,
        HostState::Down
    ]));
    assert_eq!(
        stopped(&status, "db2"),
        [Service::Supervision, Service::Redis, Service::S3]
    );

    let worse = with(
        with(dead, "/redis/0/served", json!(9)),
        "/seaweedfs/0/members/6/state",
        json!("down"),
    );
    assert_eq!(
        described(worse).summarize().summary,
        "Redis requests fail or wait, because db3 is down; db1 has a problem with S3"
    );
}

#[test]
fn without_a_quorum_only_the_hosts_that_need_a_failover_cannot_be_lost() {
    let status = described(with(healthy(), "/clusters/0/quorum", json!(false)));
    assert_eq!(stopped(&status, "db1"), [Service::Sql, Service::S3]);
    assert_eq!(stopped(&status, "app1"), []);
}

#[test]
fn a_host_whose_redis_answers_with_an_error_is_not_down() {
    let state = |field: &str| {
        let status = described(with(without(healthy(), "db2"), field, json!("stuck")));
        status.site.unwrap().host("db2").unwrap().state
    };
    assert_eq!(state("/redis/0/members/1/state"), HostState::Degraded);
    assert_eq!(state("/seaweedfs/0/members/4/state"), HostState::Down);
}

#[test]
fn a_triton_is_spared_only_while_its_whole_host_is_in_maintenance() {
    let mut site = described(healthy());
    let hosts = &mut site.site.as_mut().unwrap().hosts;
    for host in hosts.iter_mut().filter(|it| it.name != "db3") {
        host.servers[0].service = Service::Inference;
    }
    for host in hosts.iter_mut().filter(|it| ["db2", "db3"].contains(&it.name.as_str())) {
        host.state = HostState::Maintenance;
    }
    assert_eq!(tritons_in_maintenance(&site), ["db2".to_owned()].into());
}
