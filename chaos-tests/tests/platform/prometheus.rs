//! Prometheus and Alertmanager beside a lab, with the configuration that `quorate manifests` generates.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use quorate_chaos::free_port;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::harness::{LIMIT, Platform, http};

/// Shortens the intervals and the history that baselines need. promtool tests the real values.
const FASTER: [(&str, &str); 4] = [
    ("interval: 15s", "interval: 2s"),
    ("interval: 1m", "interval: 2s"),
    (" offset 1h", ""),
    (">= 60", ">= 2"),
];

pub(crate) struct Server {
    process: Child,
    address: String,
    log: PathBuf,
}

impl Server {
    fn start(program: &str, dir: &Path, arguments: &[&str]) -> Self {
        let address = format!("127.0.0.1:{}", free_port().unwrap());
        let log = dir.join(format!("{program}.log"));
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "KILL", program, "--web.listen-address", &address])
            .args(arguments);
        command.current_dir(dir).stderr(File::create(&log).unwrap());
        Self {
            process: command.spawn().unwrap(),
            address,
            log,
        }
    }

    /// Repeats a request until its JSON response is accepted.
    pub(crate) async fn wait(&self, path: &str, query: (&str, &str), accept: impl Fn(&Value) -> bool) {
        let (client, deadline) = (http(), Instant::now() + LIMIT);
        loop {
            let request = client.get(format!("http://{}{path}", self.address)).query(&[query]);
            let response = async { request.send().await?.json::<Value>().await }.await;
            if response.as_ref().is_ok_and(&accept) {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "{path} {query:?}: {response:?}\n{}",
                fs::read_to_string(&self.log).unwrap()
            );
            sleep(Duration::from_millis(250)).await;
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

pub(crate) struct Monitoring {
    pub(crate) prometheus: Server,
    pub(crate) alertmanager: Server,
    /// The files of the generated ConfigMaps.
    pub(crate) dir: PathBuf,
    /// The number of processes to scrape.
    pub(crate) targets: usize,
}

impl Monitoring {
    pub(crate) fn start(platform: &Platform) -> Self {
        let dir = generate(platform);
        let arguments = [
            "--config.file=alertmanager.yaml",
            "--storage.path=alerts",
            "--cluster.listen-address=",
        ];
        let alertmanager = Server::start("prometheus-alertmanager", &dir, &arguments);
        let inventory: Value = serde_json::from_slice(&fs::read(platform.lab.dir().join("lab.json")).unwrap()).unwrap();
        let mut pods = pods(platform, &inventory);
        let targets = pods.len();
        pods.push(pod(
            "alertmanager",
            "quorate-alertmanager",
            "http",
            &alertmanager.address,
        ));
        let discover = |job: &mut Value| {
            job.as_object_mut().unwrap().remove("kubernetes_sd_configs").unwrap();
            job["static_configs"] = json!(pods);
        };
        let file = dir.join("prometheus.yaml");
        let mut config: Value = serde_saphyr::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
        discover(&mut config["alerting"]["alertmanagers"][0]);
        config["scrape_configs"]
            .as_array_mut()
            .unwrap()
            .iter_mut()
            .for_each(discover);
        config["scrape_configs"][0]["tls_config"]["ca_file"] = inventory["ca"].clone();
        fs::write(file, config.to_string()).unwrap();
        let arguments = [
            "--config.file=prometheus.yaml",
            "--storage.tsdb.path=series",
            "--rules.alert.resend-delay=2s",
        ];
        Self {
            prometheus: Server::start("prometheus", &dir, &arguments),
            alertmanager,
            dir,
            targets,
        }
    }

    /// Waits until a query returns a series.
    pub(crate) async fn wait_for_series(&self, query: &str) {
        let has_series = |response: &Value| response["data"]["result"][0].is_object();
        self.prometheus
            .wait("/api/v1/query", ("query", query), has_series)
            .await;
    }
}

fn generate(platform: &Platform) -> PathBuf {
    let dir = platform.lab.dir().with_file_name("monitoring");
    let site = dir.join("site");
    fs::create_dir_all(&site).unwrap();
    fs::write(site.join("quorate.yaml"), "seaweedfs: {}\nplatform: {monitoring: {}}\n").unwrap();
    platform.must(&["manifests", site.to_str().unwrap()]);
    let text = fs::read_to_string(site.join("platform/monitoring.yaml")).unwrap();
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
    for (name, text) in objects.iter().filter_map(|it| it["data"].as_object()).flatten() {
        let text = text.as_str().unwrap().to_owned();
        fs::write(
            dir.join(name),
            FASTER.iter().fold(text, |text, (from, to)| text.replace(from, to)),
        )
        .unwrap();
    }
    dir
}

/// The lab's processes, labelled as pod discovery would label them.
fn pods(platform: &Platform, inventory: &Value) -> Vec<Value> {
    let mut triton = pod(
        "t1",
        "triton-default",
        "metrics",
        platform.process("t1")["metrics"].as_str().unwrap(),
    );
    triton["labels"]["__meta_kubernetes_pod_label_quorate_io_pool"] = json!("default");
    let mut pods = vec![
        triton,
        pod("registry", "model-registry", "registry", &platform.url("registry")),
        pod(
            "backup",
            "backup",
            "metrics",
            inventory["backup"]["metrics"].as_str().unwrap(),
        ),
    ];
    for (list, field, app, port) in [
        (&inventory["supervisors"], "api", "supervisor", "api"),
        (&inventory["routers"], "metrics", "router", "quorate-admin"),
        (&inventory["mariadb"], "metrics", "mariadb", "metrics"),
        (&inventory["redis"], "metrics", "redis", "metrics"),
        (
            &inventory["seaweedfs"]["volumes"],
            "metrics",
            "seaweedfs-volume",
            "metrics",
        ),
    ] {
        let processes = list.as_array().unwrap().iter();
        pods.extend(processes.map(|it| pod(it["id"].as_str().unwrap(), app, port, it[field].as_str().unwrap())));
    }
    pods
}

fn pod(name: &str, app: &str, port: &str, url: &str) -> Value {
    json!({
        "targets": [url.split('/').nth(2).unwrap_or(url)],
        "labels": {
            "__meta_kubernetes_namespace": "lab",
            "__meta_kubernetes_pod_name": name,
            "__meta_kubernetes_pod_label_app_kubernetes_io_name": app,
            "__meta_kubernetes_pod_label_app_kubernetes_io_part_of": "quorate",
            "__meta_kubernetes_pod_container_port_name": port,
        },
    })
}
