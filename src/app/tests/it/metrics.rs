//! The metrics of each component, checked with `promtool`.

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use quorate_api::pki::{Authority, RevocationTarget};
use quorate_api::tls::{PeerName, Role};
use serde_json::Value;

use crate::lab::{Lab, is_healthy, signal};

/// The one expected lint warning: a released name is kept beside `quorate_agent_lag_seconds`.
const DEPRECATED_UNIT: &str = "quorate_agent_lag_milliseconds use base unit \"seconds\" instead of \"milliseconds\"\n";

/// `promtool` warns of units other than seconds and bytes, missing help texts and misleading suffixes.
#[test]
fn promtool_accepts_the_metrics_of_every_component() {
    let lab = Lab::new();
    let (code, _, err) = lab.lab(&["up", "--detach", "--timeout", "180"]);
    assert_eq!(code, 0, "{err}");
    lab.wait("a healthy tier", is_healthy);
    let inventory = lab.inventory();
    let first = |list: &str, field: &str| inventory[list][0][field].as_str().unwrap().to_owned();
    let ca = std::fs::read(inventory["ca"].as_str().unwrap()).unwrap();
    for (url, words) in [
        (
            first("supervisors", "api") + "/metrics",
            vec![
                "quorate_voters_reachable 3",
                "quorate_raft_term ",
                "quorate_successor{cluster=\"lab\"} 1",
                "quorate_routers_silence_seconds{cluster=\"lab\"} ",
                "quorate_writes_blocked{cluster=\"lab\"} 0",
                "quorate_certificate_expiry_timestamp_seconds{holder=\"m1.agent.quorate\"}",
                "quorate_writable{cluster=\"lab\"} 1",
                "quorate_node_disk_free_bytes{cluster=\"lab\",node=\"m1\"}",
            ],
        ),
        (
            first("mariadb", "metrics"),
            vec!["quorate_agent_disk_free_bytes ", "quorate_agent_promised_epoch 1"],
        ),
        (
            first("routers", "metrics"),
            vec!["quorate_router_epoch 1", "quorate_router_replicas{state=\"fit\"}"],
        ),
    ] {
        // Metrics lag the state that they report by up to a second.
        let mut text = read(&url, &ca).unwrap();
        for _ in 0..50 {
            if words.iter().all(|word| text.contains(word)) {
                break;
            }
            std::thread::sleep(Duration::from_millis(200));
            text = read(&url, &ca).unwrap();
        }
        for word in words {
            assert!(text.contains(word), "{url} has no {word}:\n{text}");
        }
        assert_eq!(lint_warnings(&text).replace(DEPRECATED_UNIT, ""), "", "{url}");
    }
    assert_ne!(inventory["mariadb"][0]["metrics"], Value::Null);
    a_frozen_server_is_not_ready(&lab, &ca);
    a_router_without_supervisors_is_not_ready(&lab, &first("routers", "metrics").replace("metrics", "readyz"), &ca);
    a_revoked_router_is_not_ready(&lab, &first("routers", "metrics").replace("metrics", "readyz"), &ca);
}

fn a_frozen_server_is_not_ready(lab: &Lab, ca: &[u8]) {
    let (inventory, cluster) = (lab.inventory(), lab.wait("a healthy tier", is_healthy));
    let mut nodes = inventory["mariadb"].as_array().unwrap().iter();
    let replica = nodes.find(|node| node["id"] != cluster["primary"]).unwrap();
    let (id, url) = (
        replica["id"].as_str().unwrap(),
        replica["metrics"].as_str().unwrap().replace("metrics", "readyz"),
    );
    signal(&inventory, "mariadb", id, "-STOP");
    lab.wait("an agent that is not ready", |_| {
        read(&url, ca).is_err_and(|error| error.is_status())
    });
    signal(&inventory, "mariadb", id, "-CONT");
    lab.wait("an agent that is ready again", |_| read(&url, ca).is_ok());
}

/// Such a router can serve no client after a switchover, so it must be reported although it has no link.
fn a_router_without_supervisors_is_not_ready(lab: &Lab, url: &str, ca: &[u8]) {
    let (dir, file) = (lab.path(), lab.path().join("conf/r1.yaml"));
    let right = std::fs::read_to_string(&file).unwrap();
    let config: quorate_router::Config = serde_saphyr::from_str(&right).unwrap();
    let wrong = config
        .supervisors
        .values()
        .fold(right.clone(), |text, at| text.replace(at, &at.replace(".1:", ".2:")));
    std::fs::write(&file, wrong).unwrap();
    let wait_for_alarm = |words: &'static str| {
        lab.wait(words, move |cluster| {
            is_healthy(cluster) && cluster["alarms"].to_string().contains(words)
        })
    };
    wait_for_alarm("no router has reported");
    let switchover = crate::run(&["--lab", crate::text(&dir), "switchover"]);
    assert_eq!(switchover.0, 0, "{switchover:?}");
    wait_for_alarm("router r1 is refused repeatedly");
    let metrics = format!("{}/metrics", lab.inventory()["supervisors"][0]["api"].as_str().unwrap());
    lab.wait("a metric that reports the unreachable proxy", |_| {
        let text = read(&metrics, ca).unwrap();
        let gauge = text.lines().find(|line| line.starts_with("quorate_doors_unreachable"));
        gauge.is_some_and(|line| !line.ends_with(" 0"))
    });
    lab.wait("a router that is not ready", |_| {
        read(url, ca).is_err_and(|error| error.is_status())
    });
    std::fs::write(&file, right).unwrap();
    lab.wait("no alarm", |cluster| {
        cluster["alarms"][0].is_null() && read(url, ca).is_ok()
    });
}

fn a_revoked_router_is_not_ready(lab: &Lab, url: &str, ca: &[u8]) {
    read(url, ca).unwrap();
    let router = RevocationTarget::Name(PeerName {
        role: Role::Router,
        name: "r1".to_owned(),
    });
    Authority::load(&lab.path().join("pki"))
        .unwrap()
        .revoke(&router)
        .unwrap();
    lab.wait("a router that is not ready", |_| {
        read(url, ca).is_err_and(|error| error.is_status())
    });
}

fn read(url: &str, ca: &[u8]) -> reqwest::Result<String> {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let client = reqwest::Client::builder().tls_certs_only([reqwest::Certificate::from_pem(ca).unwrap()]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async { client.build()?.get(url).send().await?.error_for_status()?.text().await })
}

fn lint_warnings(metrics: &str) -> String {
    let mut promtool = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap_or_else(|error| panic!("promtool is missing: install the Debian package `prometheus`: {error}"));
    promtool.stdin.take().unwrap().write_all(metrics.as_bytes()).unwrap();
    let output = promtool.wait_with_output().unwrap();
    String::from_utf8_lossy(&output.stderr).into_owned() + &String::from_utf8_lossy(&output.stdout)
}
