//! Rollouts on two real Tritons, with faulty versions and faults of the platform.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::harness::{LIMIT, Platform, http};
use crate::inference::{Load, Responses, infer, wait_for_factor};

const MODEL: &str = "scale";
const PODS: [&str; 2] = ["t1", "t2"];
const ENSEMBLE: &str = r#"name: "pipeline"
platform: "ensemble"
input [{name: "IN" data_type: TYPE_FP32 dims: [4]}]
output [{name: "OUT" data_type: TYPE_FP32 dims: [4]}]
ensemble_scheduling { step [{
  model_name: "scale" model_version: -1 input_map {key: "IN" value: "IN"} output_map {key: "OUT" value: "OUT"}
}] }
"#;

/// Scenario: two Tritons under load get a good version, then versions that do not load, return wrong values, fail clients' requests
/// and crash Triton. Each is rolled back before it reaches the second pod. A further rollout completes through a MariaDB failover and
/// a killed syncer. A damaged file is downloaded again, and a pod restarts while the registry and the whole data tier are down.
#[tokio::test(flavor = "multi_thread")]
async fn two_tritons_survive_bad_versions_a_failover_and_the_loss_of_the_tier() {
    let platform = Platform::up(&["--triton", "2"], &[]);
    deploy(&platform, MODEL, &push(&platform, "x * 2", "", Some(2)));
    rejected_versions_reach_no_client(&platform).await;
    failing_requests_reach_one_pod(&platform).await;
    a_crash_takes_one_pod(&platform).await;
    let version = a_rollout_outlasts_a_failover_and_its_syncer(&platform).await;
    let hanging = cancel_a_hanging_sample(&platform).await;
    an_ensemble_is_added_and_removed(&platform).await;
    fs::remove_file(hanging).unwrap();
    a_damaged_file_is_repaired(&platform, &version).await;
    a_pod_restarts_without_the_tier(&platform).await;
}

async fn rejected_versions_reach_no_client(platform: &Platform) {
    let loads = start_loads(platform).await;
    deploy(platform, MODEL, &push(platform, "x * 3", "", Some(3)));
    reject(platform, &push(platform, "x", "raise ValueError()", None), "load");
    reject(platform, &push(platform, "x * 5", "", Some(4)), "sample");
    for (pod, responses) in finish(loads).await {
        assert!(responses.failures.is_empty(), "{pod}: {responses:?}");
        assert_eq!(responses.factors, [2, 3], "{pod}");
        assert!(is_ready(platform, pod).await, "{pod}");
        // Every request has the same input, so the change of factor also shows that the cache is per version.
        let url = format!("{}/v2/models/{MODEL}/stats", platform.url(pod));
        let stats: Value = http().get(url).send().await.unwrap().json().await.unwrap();
        assert!(
            stats["model_stats"][0]["inference_stats"]["cache_hit"]["count"].as_u64() > Some(0),
            "{stats}"
        );
    }
}

async fn failing_requests_reach_one_pod(platform: &Platform) {
    let loads = start_loads(platform).await;
    let affected = reject(platform, &push(platform, "1 // 0", "", None), "error_rate");
    wait_for_factor(&platform.url(&affected), MODEL, 3).await;
    for (pod, responses) in finish(loads).await {
        assert_eq!(responses.failures.is_empty(), pod != affected, "{pod}: {responses:?}");
    }
}

async fn a_crash_takes_one_pod(platform: &Platform) {
    let loads = start_loads(platform).await;
    // The model runs in a child process of Triton.
    let crashed = reject(
        platform,
        &push(platform, "os.kill(os.getppid(), 9) or os._exit(1)", "", Some(1)),
        "crash",
    );
    assert!(!is_ready(platform, &crashed).await);
    platform.must(&["lab", "restart", &crashed]);
    eventually("the crashed pod is ready", async || is_ready(platform, &crashed).await).await;
    for (pod, responses) in finish(loads).await {
        assert_eq!(responses.failures.is_empty(), pod != crashed, "{pod}: {responses:?}");
        assert_eq!(responses.factors, [3], "{pod}");
    }
}

async fn a_rollout_outlasts_a_failover_and_its_syncer(platform: &Platform) -> String {
    let [loading, proceed] = ["loading", "proceed"].map(|name| platform.lab.dir().with_file_name(name));
    let pause =
        format!("import time\nopen({loading:?}, 'w').close()\nwhile not os.path.exists({proceed:?}): time.sleep(0.1)");
    let version = push(platform, "x * 7", &pause, Some(7));
    let loads = start_loads(platform).await;
    platform.must(&["model", "deploy", MODEL, &version, "--no-wait"]);
    eventually("a pod loads the version", async || loading.exists()).await;

    let syncer = syncer_of(status(platform)["events"][0]["pod"].as_str().unwrap());
    let primary = platform.lab.wait_healthy(LIMIT).unwrap().primary.unwrap();
    platform.must(&["lab", "kill", &syncer]);
    platform.must(&["lab", "kill", "--all", &primary]);
    platform.must(&["lab", "restart", &syncer]);
    fs::write(proceed, "").unwrap();
    eventually("the rollout ends", async || {
        status(platform)["deployments"][0]["settled"] == true
    })
    .await;
    for (pod, responses) in finish(loads).await {
        assert!(responses.failures.is_empty(), "{pod}: {responses:?}");
        assert_eq!(responses.factors, [3, 7], "{pod}: {}", status(platform));
        let repository = platform.lab.dir().join(format!("data/{pod}/models"));
        eventually("only the current and the previous version remain", async || {
            names(&repository) == [".quorate", MODEL]
                && names(&repository.join(".quorate/versions/scale")) == ["2", version.as_str()]
        })
        .await;
    }
    version
}

/// The sample hangs until the returned file is deleted, so the following rollouts show that it does not hold the pool's turn.
async fn cancel_a_hanging_sample(platform: &Platform) -> PathBuf {
    let marker = platform.lab.dir().join("hanging");
    let hang = format!(
        "import time\ndef hang():\n  open({marker:?}, 'w').close()\n  while os.path.exists({marker:?}): time.sleep(0.5)"
    );
    let version = push(platform, "hang()", &hang, Some(1));
    platform.must(&["model", "deploy", MODEL, &version, "--no-wait"]);
    eventually("the sample hangs", async || marker.exists()).await;
    platform.must(&["model", "rollback", MODEL, "--timeout", "90"]);
    marker
}

async fn an_ensemble_is_added_and_removed(platform: &Platform) {
    let dir = platform.lab.dir().with_file_name("pipeline");
    fs::create_dir_all(dir.join("1")).unwrap();
    fs::write(
        dir.join("config.pbtxt"),
        format!("{ENSEMBLE}response_cache {{ enable: true }}"),
    )
    .unwrap();
    let refusal = platform.fails(&["model", "push", "pipeline", dir.to_str().unwrap()]);
    assert!(refusal.contains("response_cache"), "{refusal}");
    fs::write(dir.join("config.pbtxt"), ENSEMBLE).unwrap();
    add_sample(&dir, 7);
    platform.push("pipeline", &dir);
    let loads = start_loads(platform).await;
    deploy(platform, "pipeline", "1");
    assert_eq!(infer(&http(), &platform.url("t2"), "pipeline").await.unwrap(), 7);
    let refusal = platform.fails(&["model", "undeploy", MODEL]);
    assert!(refusal.contains("pipeline"), "{refusal}");
    a_member_that_breaks_its_ensemble_is_rolled_back(platform).await;
    platform.must(&["model", "undeploy", "pipeline"]);
    for (pod, responses) in finish(loads).await {
        assert!(responses.failures.is_empty(), "{pod}: {responses:?}");
        infer(&http(), &platform.url(pod), "pipeline").await.unwrap_err();
    }
}

async fn a_member_that_breaks_its_ensemble_is_rolled_back(platform: &Platform) {
    let dir = platform.model("renamed", "x * 7");
    for file in ["config.pbtxt", "1/model.py"].map(|file| dir.join(file)) {
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("OUT", "RENAMED")).unwrap();
    }
    let pod = reject(platform, &push_directory(platform, &dir), "dependent");
    wait_for_factor(&platform.url(&pod), "pipeline", 7).await;
    eventually("the pod is ready again", async || is_ready(platform, &pod).await).await;
}

async fn a_damaged_file_is_repaired(platform: &Platform, version: &str) {
    let file = platform
        .lab
        .dir()
        .join(format!("data/t2/models/{MODEL}/{version}/model.py"));
    let original = fs::read_to_string(&file).unwrap();
    fs::write(&file, original.replace("x * 7", "x * 9")).unwrap();
    platform.must(&["lab", "restart", "t2"]);
    wait_for_factor(&platform.url("t2"), MODEL, 7).await;
    assert_eq!(fs::read_to_string(&file).unwrap(), original);
}

async fn a_pod_restarts_without_the_tier(platform: &Platform) {
    let (info, other) = (
        platform.lab.info().unwrap(),
        Load::start(&platform.url("t2"), MODEL).await,
    );
    let store = info.seaweedfs.unwrap();
    let servers = [store.gateways, store.filers, store.volumes, store.masters].concat();
    let databases = info
        .mariadb
        .iter()
        .filter(|node| node.agent_pid.is_some())
        .map(|node| &node.id);
    for id in servers.iter().map(|server| &server.id).chain(databases) {
        platform.must(&["lab", "kill", "--all", id]);
    }
    for id in ["s1", "s2", "s3", "r1", "registry", "sync1", "t1"] {
        platform.must(&["lab", "kill", id]);
    }
    platform.must(&["lab", "restart", "sync1"]);
    assert!(!is_ready(platform, "t1").await);
    platform.must(&["lab", "restart", "t1"]);
    eventually("the pod is ready", async || is_ready(platform, "t1").await).await;
    assert_eq!(infer(&http(), &platform.url("t1"), MODEL).await.unwrap(), 7);
    assert!(is_ready(platform, "t2").await);
    let responses = other.finish().await;
    assert!(responses.failures.is_empty(), "{responses:?}");
}

/// Pushes a version and returns its number. `at_load` is Python that runs when Triton loads it.
fn push(platform: &Platform, expression: &str, at_load: &str, sample_factor: Option<i64>) -> String {
    let dir = platform.model("upload", expression);
    // Triton caches a failed request as an empty response, so versions that only the error rate can reject run without the cache.
    let cache = format!("response_cache {{ enable: {} }}", sample_factor.is_some());
    for (file, addition) in [("1/model.py", at_load), ("config.pbtxt", cache.as_str())] {
        let text = fs::read_to_string(dir.join(file)).unwrap();
        fs::write(dir.join(file), format!("{text}\n{addition}\n")).unwrap();
    }
    if let Some(factor) = sample_factor {
        add_sample(&dir, factor);
    }
    push_directory(platform, &dir)
}

fn push_directory(platform: &Platform, dir: &Path) -> String {
    let pushed = platform.must(&["--json", "model", "push", MODEL, dir.to_str().unwrap()]);
    fs::remove_dir_all(dir).unwrap();
    serde_json::from_str::<Value>(&pushed).unwrap()["version"].to_string()
}

fn add_sample(dir: &Path, factor: i64) {
    let sample = json!({
        "inputs": [{"name": "IN", "datatype": "FP32", "shape": [4], "data": [1, 0, 0, -1]}],
        "outputs": [{"name": "OUT", "datatype": "FP32", "shape": [4], "data": [factor, 0, 0, -factor]}],
    });
    fs::write(dir.join("samples.json"), sample.to_string()).unwrap();
}

#[track_caller]
fn deploy(platform: &Platform, model: &str, version: &str) {
    platform.must(&["model", "deploy", model, version, "--timeout", "90"]);
}

/// Deploys a version that must be rolled back for this cause, and returns the pod that tried it.
#[track_caller]
fn reject(platform: &Platform, version: &str, cause: &str) -> String {
    let output = platform.fails(&["model", "deploy", MODEL, version, "--timeout", "90"]);
    let status = status(platform);
    let failed = &status["deployments"][0]["failed"];
    assert_eq!(failed["failure"]["cause"], cause, "{output}\n{status}");
    failed["pod"].as_str().unwrap().to_owned()
}

fn status(platform: &Platform) -> Value {
    serde_json::from_slice(&platform.lab.run(&["--json", "model", "status", MODEL]).unwrap().stdout).unwrap()
}

fn syncer_of(pod: &str) -> String {
    pod.replace('t', "sync")
}

async fn is_ready(platform: &Platform, pod: &str) -> bool {
    let response = http()
        .get(format!("{}/readyz", platform.url(&syncer_of(pod))))
        .send()
        .await;
    response.is_ok_and(|response| response.status().is_success())
}

async fn start_loads(platform: &Platform) -> Vec<Load> {
    let mut loads = Vec::new();
    for pod in PODS {
        loads.push(Load::start(&platform.url(pod), MODEL).await);
    }
    loads
}

async fn finish(loads: Vec<Load>) -> Vec<(&'static str, Responses)> {
    let mut responses = Vec::new();
    for (pod, load) in PODS.into_iter().zip(loads) {
        responses.push((pod, load.finish().await));
    }
    responses
}

async fn eventually(what: &str, holds: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + LIMIT;
    while !holds().await {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        sleep(Duration::from_millis(500)).await;
    }
}

fn names(dir: &Path) -> Vec<String> {
    let mut names = Vec::from_iter(
        fs::read_dir(dir)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap()),
    );
    names.sort();
    names
}
