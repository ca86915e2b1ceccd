//! A supervisor's data directory, opened by this build's Raft node and compared with what its writer reported.
//!
//! `raft-log` has a log only: the first epoch and a switchover. `raft-snapshot` continues it with the raised log format, a
//! snapshot, a purged log and, after the snapshot, a failover.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::pki::Authority;
use quorate_api::tls::{Role, Tls};
use quorate_model::mariadb::{EVENT_LOG_MAX, Phase, State};
use quorate_model::{Cause, Tier};
use quorate_raft::{COMMAND_VERSION, Config, HandshakeLimit, Member, Node, Profile, Revocations};
use serde_json::{Value, json};

use crate::{fixture, read_json};

const REPLAY_TIMEOUT: Duration = Duration::from_secs(60);
/// Event kinds of c280cad that replay reports as `routers_admitted`.
const RENAMED_EVENTS: [&str; 2] = ["router_admitted", "router_removed"];

/// Starts supervisor s1 alone. Its peers are listeners that never reply.
async fn start(dir: &Path, peers: &[TcpListener; 3]) -> Node {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let authority = Authority::create(&dir.join("pki"), "test").unwrap();
    let tls = Tls::load(&authority.issue(Role::Supervisor, "s1", &[]).unwrap()).unwrap();
    let peers = ["s1", "s2", "s3"].into_iter().zip(peers).map(|(name, peer)| Member {
        name: name.to_owned(),
        raft_addr: peer.local_addr().unwrap().to_string(),
        api_addr: peer.local_addr().unwrap().to_string(),
    });
    let config = Config {
        name: "s1".to_owned(),
        data_dir: dir.to_owned(),
        listen: "127.0.0.1:0".parse().unwrap(),
        peers: peers.collect(),
        tls_server_name: Role::Supervisor.dns_suffix().to_owned(),
        profile: Profile::default(),
        snapshot_every: u64::from(u32::MAX),
        max_command_version: COMMAND_VERSION,
    };
    let tls = quorate_raft::Tls {
        client: tls.client(),
        server: tls.server_mutual(),
        handshakes: HandshakeLimit::none(),
        revocations: Revocations::none(),
    };
    Node::start(config, tls).await.unwrap()
}

/// The state after replaying a recording, at least up to the last reported event.
async fn replay(commit: &str, recording: &str) -> Arc<Tier> {
    let dir = tempfile::tempdir().unwrap();
    let archive = fixture(commit, &format!("{recording}/data.tar.gz"));
    let mut tar = Command::new("tar");
    assert!(
        tar.arg("-xzf")
            .arg(archive)
            .current_dir(&dir)
            .status()
            .unwrap()
            .success()
    );
    assert_eq!(dir.path().join("snapshot").exists(), recording == "raft-snapshot");

    let last = read_json(commit, &format!("{recording}/events.json"))["next"].as_u64();
    assert!(last.is_some());
    let peers = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let node = start(dir.path(), &peers).await;
    assert_eq!(*node.unsupported_entry().borrow(), None);
    let mut applied = node.watch_state();
    let replayed = tokio::time::timeout(REPLAY_TIMEOUT, applied.wait_for(|applied| applied.index >= last));
    let is_replayed = replayed.await.is_ok_and(|applied| applied.is_ok());
    let tier = node.state();
    assert!(is_replayed, "replay stopped at {} of {last:?}", tier.index);
    node.shutdown().await;
    tier
}

fn assert_status(state: &State, status: &Value) {
    assert_eq!(state.phase, Phase::Open);
    assert_eq!(state.epoch.0, status["epoch"]);
    assert_eq!(json!(state.primary), status["primary"]);
    assert_eq!(json!(state.ack_set.keys().collect::<Vec<_>>()), status["ack_set"]);
    assert_eq!(state.spec.as_ref().unwrap().name, "lab");
    assert_eq!(json!(state.nodes.keys().collect::<Vec<_>>()), json!(["m1", "m2", "m3"]));
    assert_eq!(state.routers, ["r1".into()].into());
}

fn assert_epochs(state: &State, reported: &[Value]) {
    assert_eq!(state.history.len(), reported.len());
    for record in &state.history {
        let view = reported.iter().find(|view| view["epoch"] == record.epoch.0).unwrap();
        let loaded = json!({
            "by": record.by, "deposed": record.deposed, "primary": record.primary, "token": record.fencing_token,
            "required": record.required.to_string(), "began_unix_ms": record.began_at.0,
        });
        for (name, value) in loaded.as_object().unwrap() {
            assert_eq!(*value, view[name], "{name} of epoch {}", record.epoch);
        }
        assert_eq!(record.evidence.len(), view["evidence"].as_array().unwrap().len());
    }
    assert_eq!(state.history[0].cause, Cause::Bootstrap);
    let is_planned = |cause: &Cause| matches!(cause, Cause::Switchover { why, .. } if why == "planned maintenance");
    assert!(state.history.iter().any(|record| is_planned(&record.cause)));
}

/// The text of an event is not compared: replay generates it with this build's wording.
fn assert_events(state: &State, reported: &[Value]) {
    assert!(reported.len() >= 10);
    for event in reported {
        let entry = state.event_log.iter().find(|entry| event["index"] == entry.index);
        let entry = entry.unwrap_or_else(|| panic!("this event is lost: {event}"));
        let kind = event["kind"].as_str().unwrap();
        let is_renamed = RENAMED_EVENTS.contains(&kind) && entry.kind == "routers_admitted";
        let kind = if is_renamed { &entry.kind } else { kind };
        assert_eq!(
            json!([entry.at.0, entry.by, entry.key, entry.epoch, entry.kind]),
            json!([
                event["at_unix_ms"],
                event["by"],
                event["operation"],
                event["epoch"],
                kind
            ]),
        );
    }
}

/// Compares a recording with its writer's reports, and returns the state of the tier and of its MariaDB cluster.
async fn open(commit: &str, recording: &str) -> (Arc<Tier>, Arc<State>) {
    let tier = replay(commit, recording).await;
    let report = |name: &str| read_json(commit, &format!("{recording}/{name}.json"));
    let status = &report("status")["clusters"][0];
    assert_eq!(tier.clusters.len(), 1);
    let state = tier.mariadb(&status["cluster"].as_str().unwrap().into());
    let state = state.unwrap().clone();
    assert_status(&state, status);
    assert_epochs(&state, report("epochs")["epochs"].as_array().unwrap());
    assert_events(&state, report("events")["events"].as_array().unwrap());
    (tier, state)
}

/// Checks both recordings of a commit whose supervisors raise the log format to `format`.
async fn opens_whole(commit: &str, format: u32) -> Arc<Tier> {
    let (_, early) = open(commit, "raft-log").await;
    // From format 3 on, a new tier starts with the newest format.
    assert_eq!(early.format, if format < 3 { 0 } else { format });
    let (tier, state) = open(commit, "raft-snapshot").await;
    assert_eq!(state.format, format);
    assert_eq!(state.event_log.len(), EVENT_LOG_MAX);
    assert!(state.history.iter().any(|record| record.cause == Cause::PrimaryDown));
    tier
}

#[tokio::test]
async fn the_single_cluster_log_opens_whole() {
    opens_whole("c280cad", 0).await;
}

#[tokio::test]
async fn log_format_2_opens_whole() {
    assert_redis_map(&*opens_whole("419b4bb8", 2).await, "419b4bb8");
}

#[tokio::test]
async fn log_format_3_opens_whole() {
    assert_redis_map_and_policies(&*opens_whole("a4689aa4", 3).await, "a4689aa4");
}

#[tokio::test]
async fn the_log_of_0_3_opens_whole() {
    assert_redis_map_and_policies(&*opens_whole("5cbeefc5", 3).await, "5cbeefc5");
}

/// No report has the watermarks, so the expected values are copied from entry 2073 of the recorded log.
#[tokio::test]
async fn log_format_4_opens_whole() {
    let tier = opens_whole("cc39f40a", 4).await;
    assert_redis_map_and_policies(&tier, "cc39f40a");
    let cluster = read_json("cc39f40a", "lab.json")["cluster"].take();
    let state = tier.mariadb(&cluster.as_str().unwrap().into()).unwrap();
    let expected = json!({
        "m1": {"incarnation": "m1-c6f6c3dc682b11ea", "gtid": "0-11-3000000000009"},
        "m2": {"incarnation": "m2-8f616c1ae8357469", "gtid": "0-11-3000000000023"},
        "m3": {"incarnation": "m3-d1ed8c972941d7d2", "gtid": "0-11-3000000000022"},
    });
    assert_eq!(json!(state.watermarks), expected);
}

fn assert_redis_map_and_policies(tier: &Tier, commit: &str) {
    assert_redis_map(tier, commit);
    let state = json!(tier.seaweedfs_records.values().next().unwrap().state);
    let expected = json!({
        "_data_logs": {"copies": 2, "minimum": 1, "apart": "servers"},
        "photos": {"copies": 3, "minimum": 2, "apart": "racks", "grace_s": 120, "rate_mib": 16},
    });
    assert_eq!(state["policies"]["buckets"], expected);
}

fn assert_redis_map(tier: &Tier, commit: &str) {
    let map = tier.redis_map(&"cache".into()).unwrap();
    let reported = &read_json(commit, "raft-snapshot/status.json")["redis"][0];
    assert_eq!(map.generation, reported["generation"]);
    assert_eq!(map.members.len(), 6);
    let shards = reported["shards"].as_array().unwrap();
    assert_eq!(shards.len(), 3);
    for shard in shards {
        let mut members = map.members.values();
        let master = members.find(|member| json!(member.address) == shard["master"]);
        assert_eq!(master.unwrap().slots.to_string(), shard["slots"]);
    }
}
