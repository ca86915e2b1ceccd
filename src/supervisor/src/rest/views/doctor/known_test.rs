//! Tests that the doctor reports every problem that the status shows.

use serde_json::{Value, json};

use super::*;

/// The status of a healthy cluster, as the API returns it.
fn healthy_status() -> Value {
    json!({
        "name": "shop", "cluster": "c1", "epoch": 7, "phase": "open", "phase_ms": 1, "primary": "m1", "quorum": true,
        "ack_set": ["m2"], "held_back": [], "alarms": [], "paused": null,
        "nodes": [
            {"id": "m1", "role": "primary", "state": "healthy", "gtid": "", "lag_ms": null, "note": "serving", "door": ""},
            {"id": "m2", "role": "replica", "state": "healthy", "gtid": "", "lag_ms": 3, "note": "replicating", "door": ""},
        ],
        "supervisors": [{"id": "s1", "role": "leader", "silent_ms": 0, "term": 1, "api": ""}],
        "routers": [{"id": "r1", "confirmed": 7, "connections": 3, "held": 0, "silent_ms": 5}],
        "forecast": {"successor": "m2", "backlog": 0, "note": "", "silence_threshold_ms": null},
    })
}

fn findings(status: Value) -> Vec<FindingView> {
    let status: ClusterStatus = serde_json::from_value(status).unwrap();
    let mut findings = of_cluster(&status);
    findings.extend(status.nodes.iter().filter_map(|node| of_node(node, None)));
    let more = unexplained_alarms(&status.alarms, &findings.iter().collect::<Vec<_>>());
    findings.extend(more);
    findings
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    assert_eq!(findings(healthy_status()), []);
}

#[test]
fn whatever_the_status_shows_is_found() {
    let bad_node = |state: &str| ("/nodes/1/state", json!(state), "m2");
    let bad_supervisor = |role: &str| ("/supervisors/0/role", json!(role), "s1");
    for (field, value, named) in [
        bad_node("joining"),
        bad_node("lagging"),
        bad_node("stuck"),
        bad_node("down"),
        bad_node("silent"),
        bad_node("diverged"),
        bad_node("rebuilding"),
        bad_node("unknown"),
        bad_supervisor("learner"),
        bad_supervisor("absent"),
        bad_supervisor("unreachable"),
        ("/phase", json!("forming"), "epoch 7"),
        ("/phase", json!("revoking"), "epoch 7"),
        ("/phase", json!("elected"), "epoch 7"),
        ("/alarms", json!(["m1: the binlog is cut off"]), "the binlog is cut off"),
        (
            "/paused",
            json!({"by": "ada", "why": "disk swap", "at_unix_ms": 1}),
            "ada: disk swap",
        ),
        (
            "/forecast",
            json!({"successor": null, "backlog": 0, "note": "m2 is too far behind"}),
            "too far behind",
        ),
        (
            "/held_back",
            json!([{"what": "m3 joins", "waiting_for": "its data"}]),
            "its data",
        ),
        ("/routers/0/silent_ms", json!(60_000), "r1"),
        ("/routers/0/silent_ms", json!(null), "r1"),
        ("/routers/0/confirmed", json!(6), "epoch 6"),
    ] {
        let mut status = healthy_status();
        *status.pointer_mut(field).unwrap() = value.clone();
        let found = findings(status);
        let is_reported = found.iter().any(|finding| finding.problem.contains(named));
        assert!(is_reported, "{field} = {value} is not found: {found:#?}");
    }
}

/// Clients briefly wait for a connection in a healthy tier too, which must not be a finding.
#[test]
fn clients_that_wait_are_reported_while_the_epoch_is_not_open() {
    let mut status = healthy_status();
    status["routers"][0]["held"] = json!(12);
    assert_eq!(findings(status.clone()), []);
    status["phase"] = json!("revoking");
    let found = findings(status);
    assert!(
        found.iter().any(|it| it.problem.contains("wait for a server: 12")),
        "{found:#?}"
    );
}

#[test]
fn an_alarm_is_reported_once() {
    let finding = new_finding(
        FindingCode::DiskFull,
        SeverityView::Critical,
        "disk full: /data".to_owned(),
        "",
        "",
    );
    let alarms = ["m1: disk full: /data; it takes no writes".to_owned()];
    assert_eq!(unexplained_alarms(&alarms, &[&finding]), []);
}

/// A silent primary must not be described as a replica, nor a deferred election as harmless.
#[test]
fn the_reported_loss_depends_on_the_role_and_the_phase() {
    let mut status = healthy_status();
    status["nodes"][0]["state"] = json!("silent");
    assert!(
        findings(status)[0]
            .lost_guarantee
            .contains("writes wait for a successor")
    );
    let mut status = healthy_status();
    status["phase"] = json!("revoking");
    status["held_back"] = json!([{"what": "election", "waiting_for": "m3"}]);
    let held = findings(status).pop().unwrap();
    assert!(
        held.lost_guarantee.starts_with("availability") && !held.remedy.contains("until when"),
        "{held:?}"
    );
}

#[test]
fn the_remedy_for_a_stuck_node_follows_its_code_and_not_its_text() {
    let remedy = |code| condition(NodeStateView::Stuck, Some(code), false).unwrap().1;
    assert!(remedy(StuckCode::SourceUnreachable).contains("network"));
    assert!(remedy(StuckCode::NotPromoted).contains("next epoch"));
    assert!(remedy(StuckCode::AccessDenied).contains("refuses the replicas' account"));
    assert!(remedy(StuckCode::Other).contains("see the server's log"));
}
