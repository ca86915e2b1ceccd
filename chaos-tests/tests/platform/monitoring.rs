//! Metrics, dashboards, alerts and traces of a live platform.

use std::fs;

use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use serde_json::Value;

use crate::collector::Collector;
use crate::harness::{LIMIT, Platform};
use crate::inference::Load;
use crate::prometheus::Monitoring;

/// Scenario: Prometheus scrapes all three engines, backups, the registry and Triton, and every dashboard panel has data. A broken
/// rollout raises an alert in Alertmanager. Rollouts, a backup job and a failover of each engine arrive as OTLP traces.
#[tokio::test(flavor = "multi_thread")]
async fn a_live_platform_feeds_dashboards_alerts_and_traces() {
    let collector = Collector::start().await;
    let backups = tempfile::tempdir().unwrap();
    let mut arguments =
        Vec::from_iter("--triton 1 --redis 6 --restart-delay never --drill-interval 0 --backup".split(' '));
    arguments.push(backups.path().to_str().unwrap());
    let platform = Platform::up(&arguments, &[("QUORATE_OTLP_ENDPOINT", collector.url.as_str())]);
    let monitoring = Monitoring::start(&platform);

    let model = platform.model("good", "x * 2");
    let config = fs::read_to_string(model.join("config.pbtxt")).unwrap();
    fs::write(model.join("config.pbtxt"), config + "response_cache { enable: true }\n").unwrap();
    platform.push("double", &model);
    platform.must(&["model", "deploy", "double", "1"]);
    let load = Load::start(&platform.route(), "double").await;
    monitoring
        .wait_for_series(&format!("count(up) == sum(up) == {}", monitoring.targets))
        .await;
    monitoring
        .wait_for_series("count(quorate:signal:threshold) == count(quorate:signal:margin)")
        .await;
    monitoring
        .wait_for_series("count(count by (job) (quorate:disk_free:ratio_in_1d)) == 2")
        .await;
    check_dashboards(&monitoring).await;
    load.finish().await;

    platform.push("double", &platform.model("broken", "not valid Python"));
    platform.fails(&["model", "deploy", "double", "2"]);
    let filter = ("filter", "alertname=\"QuorateRolloutFailed\"");
    monitoring
        .alertmanager
        .wait("/api/v2/alerts", filter, |alerts| {
            alerts[0]["labels"]["model"] == "double"
        })
        .await;
    let failed_rules = |response: &Value| response.to_string().contains("lastError");
    monitoring
        .prometheus
        .wait("/api/v1/rules", ("type", ""), |it| {
            it["status"] == "success" && !failed_rules(it)
        })
        .await;
    drop(monitoring);

    for (version, status) in [("1", StatusCode::Unset), ("2", StatusCode::Error)] {
        let rollout = collector.span("rollout", &[("model", "double"), ("version", version)]);
        assert_eq!(rollout.status.unwrap_or_default().code(), status, "{version}");
    }
    let pod = collector.span("pod", &[("pod", "t1")]);
    assert_eq!(pod.parent_span_id, collector.span("rollout", &[]).span_id);
    let job = collector.span("job", &[("engine", "backup")]);
    assert!(job.start_time_unix_nano < job.end_time_unix_nano);
    check_failovers(&platform, &collector);
}

async fn check_dashboards(monitoring: &Monitoring) {
    for file in ["quorate.json", "platform.json"] {
        let dashboard: Value = serde_json::from_slice(&fs::read(monitoring.dir.join(file)).unwrap()).unwrap();
        let panels = dashboard["panels"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|panel| panel["type"] != "row");
        for target in panels.flat_map(|panel| panel["targets"].as_array().unwrap()) {
            let query = target["expr"].as_str().unwrap();
            // Without a GPU these can only be parsed.
            let fallback = if query.contains("nv_gpu_") { " or vector(0)" } else { "" };
            monitoring.wait_for_series(&format!("{query}{fallback}")).await;
        }
    }
}

fn check_failovers(platform: &Platform, collector: &Collector) {
    let primary = platform.lab.wait_healthy(LIMIT).unwrap().primary.unwrap();
    let status: Value = serde_json::from_slice(&platform.lab.run(&["status", "--json"]).unwrap().stdout).unwrap();
    let (shard, info) = (&status["redis"][0]["shards"][0], platform.lab.info().unwrap());
    let master = info.redis.iter().find(|it| shard["master"] == it.address).unwrap();
    let volume = &info.seaweedfs.as_ref().unwrap().volumes[0];
    for id in [&primary, &master.id, &volume.id] {
        platform.must(&["lab", "kill", "--all", id]);
    }

    let failover = collector.span("failover", &[("engine", "mariadb"), ("from", &primary)]);
    let epoch = platform.lab.status().unwrap().epoch.to_string();
    let [revoke, promote] = ["revoke", "promote"].map(|phase| collector.span(phase, &[("id", &epoch)]));
    for phase in [&revoke, &promote] {
        assert_eq!(
            (&phase.trace_id, &phase.parent_span_id),
            (&failover.trace_id, &failover.span_id)
        );
    }
    assert_eq!(revoke.end_time_unix_nano, promote.start_time_unix_nano);
    assert_eq!(promote.end_time_unix_nano, failover.end_time_unix_nano);

    let successor = shard["replicas"][0].as_str().unwrap();
    let redis = collector.span(
        "failover",
        &[("engine", "redis"), ("from", &master.address), ("to", successor)],
    );
    let seaweedfs = collector.span("failover", &[("engine", "seaweedfs"), ("from", &volume.id)]);
    for span in [failover, redis, seaweedfs] {
        assert!(span.start_time_unix_nano < span.end_time_unix_nano, "{span:?}");
    }
}
