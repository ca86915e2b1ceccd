//! Builds and hosts across connections.

use serde_json::json;

use super::*;

fn process(commit: &str) -> ProcessInfo {
    ProcessInfo {
        build: BuildInfo::new(Some(commit)),
        host: format!("host-{commit}").parse().ok(),
        ..ProcessInfo::default()
    }
}

fn components() -> Arc<Components> {
    Components::new("s1".to_owned(), process("a"))
}

fn router(id: &str, commit: &str) -> Hello {
    process(commit).hello("lab".into(), Peer::Router { router: id.into() })
}

fn agent(cluster: &str, commit: &str) -> Hello {
    process(commit).hello(cluster.into(), Peer::Agent { node: "m1".into() })
}

/// The commits and the hosts of s1, s2, m1 and r1.
fn shown(components: &Components) -> ([String; 4], [String; 4]) {
    let supervisor = |id: &str| json!({"id": id, "role": "follower", "term": 1, "api": ""});
    let status = json!({"answered_by": "s1", "from_leader": false, "clusters": [{
        "name": "main", "cluster": "lab", "epoch": 1, "phase": "open", "phase_ms": 0, "ack_set": [],
        "nodes": [{"id": "m1", "role": "primary", "state": "healthy", "gtid": "", "note": "", "door": ""}],
        "supervisors": [supervisor("s1"), supervisor("s2")],
        "routers": [{"id": "r1"}],
        "forecast": {"backlog": 0, "note": ""}, "held_back": [], "alarms": [],
    }]});
    let mut status = serde_json::from_value(status).unwrap();
    components.annotate(&mut status, "lab");
    let it = &status.clusters[0];
    let (s1, s2, m1, r1) = (&it.supervisors[0], &it.supervisors[1], &it.nodes[0], &it.routers[0]);
    (
        [&s1.build, &s2.build, &m1.build, &r1.build]
            .map(|build| build.clone().and_then(|build| build.commit).unwrap_or_default()),
        [&s1.host, &s2.host, &m1.host, &r1.host].map(|host| host.clone().unwrap_or_default()),
    )
}

#[test]
fn a_build_is_shown_while_linked_and_a_host_also_afterwards() {
    let components = components();
    let supervisor = Peer::Supervisor {
        supervisor: "s2".into(),
    };
    let links = [
        components.register(1, &process("b").hello("billing".into(), supervisor)),
        components.register(2, &agent("lab", "c")),
        components.register(3, &agent("billing", "other")),
        components.register(4, &router("r1", "d")),
    ];
    let hosts = ["host-a", "host-b", "host-c", "host-d"];
    assert_eq!(shown(&components).0, ["a", "b", "c", "d"]);
    assert_eq!(shown(&components).1, hosts);
    drop(links);
    assert_eq!(shown(&components).0, ["a", "", "", ""]);
    assert_eq!(shown(&components).1, hosts);
}

#[test]
fn the_newest_connection_decides() {
    let components = components();
    let r1 = || {
        let ([.., commit], [.., host]) = shown(&components);
        [commit, host]
    };
    let first = components.register(1, &router("r1", "a"));
    let moved = components.register(2, &router("r1", "b"));
    drop(first);
    assert_eq!(r1(), ["b", "host-b"]);
    drop(moved);
    let older = Hello {
        build: None,
        host: None,
        ..router("r1", "")
    };
    let rolled_back = components.register(3, &older);
    assert_eq!(r1(), ["", ""]);
    drop(rolled_back);
    assert_eq!(r1(), ["", ""]);
    let invalid = Hello {
        host: Some("\u{1b}[2J".to_owned()),
        ..router("r1", &"c".repeat(FIELD_MAX_BYTES + 1))
    };
    let _invalid = components.register(4, &invalid);
    assert_eq!(r1(), ["", ""]);
}

#[test]
fn departed_routers_are_bounded_and_displace_no_server() {
    let components = components();
    drop(components.register(0, &agent("lab", "c")));
    for number in 1..=DEPARTED_MAX {
        drop(components.register(0, &router(&format!("r{number}"), "d")));
    }
    assert_eq!(shown(&components).1[2..], ["host-c", "host-d"]);
    drop(components.register(0, &router("another", "d")));
    assert_eq!(shown(&components).1[2..], ["host-c", ""]);
}

#[test]
fn a_redis_server_has_its_agents_host_instead_of_the_announced_one() {
    let components = components();
    let link = |cluster: &str, node: &str, process: ProcessInfo| {
        let peer = Peer::RedisAgent {
            cluster: None,
            node: node.to_owned(),
        };
        let link = components.register(0, &process.hello(cluster.into(), peer));
        components.set_redis_node(cluster, node, serde_json::from_value(json!(node.repeat(20))).unwrap());
        link
    };
    let _alive = link("cache", "c1", process("b"));
    drop(link("cache", "c2", process("c")));
    let _unnamed = link("cache", "c3", ProcessInfo::default());
    let _foreign = link("other", "c3", process("d"));
    let members = ["c1", "c2", "c3"].map(|node| {
        json!({"name": "", "id": node.repeat(20), "address": "", "host": "announced", "role": "master",
            "state": "healthy", "detail": "", "maintenance": false})
    });
    let status = json!({"name": "cache", "served": 0, "shards": [], "members": members, "troubles": [],
        "automatic": true, "repairs": [], "at_unix_ms": 0});
    let mut status = serde_json::from_value(status).unwrap();
    components.annotate_redis(&mut status);
    let hosts = Vec::from_iter(status.members.iter().map(|it| it.host.as_str()));
    assert_eq!(hosts, ["host-b", "host-c", "announced"]);
}
