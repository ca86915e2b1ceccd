//! A group of supervisors on loopback.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::pki::Authority;
use quorate_api::rest::{AccessRole, PhaseView, StatusView, TokenRecord, token_hash};
use quorate_api::tls::{Role, Tls, TlsFiles};
use quorate_api::{ProcessInfo, chain};
use quorate_supervisor::config::{
    ClusterConfig, Engine, ListenConfig, NodeConfig, PeerConfig, PolicyConfig, RaftProfile,
};
use quorate_supervisor::{Config, Error};
use quorate_testkit::{free_port, scratch};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Long enough for a loaded machine; a healthy one needs a fraction of it.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Group {
    pub(crate) dir: TempDir,
    pub(crate) authority: Authority,
    pub(crate) configs: BTreeMap<String, Config>,
    stops: BTreeMap<String, CancellationToken>,
    tasks: TaskTracker,
}

impl Drop for Group {
    fn drop(&mut self) {
        for stop in self.stops.values() {
            stop.cancel();
        }
    }
}

impl Group {
    /// Prepares `count` supervisors over the nodes `m1` to `m3`; starts none.
    pub(crate) fn new(count: usize) -> Self {
        Self::with_validity(count, quorate_api::pki::DEFAULT_VALIDITY_DAYS)
    }

    /// As [`Group::new`], with certificates that are valid for so many days. With zero they have expired.
    pub(crate) fn with_validity(count: usize, days: u32) -> Self {
        let dir = scratch().unwrap();
        let authority = Authority::create(&dir.path().join("pki"), "test").unwrap();
        let authority = authority.with_cluster("test").with_days(days);
        let ports: Vec<u16> = (0..count * 3).map(|_| free_port().unwrap()).collect();
        let peers: Vec<PeerConfig> = ports
            .chunks(3)
            .zip(1..)
            .map(|(ports, number)| PeerConfig {
                id: format!("s{number}"),
                raft: format!("127.0.0.1:{}", ports[0]),
                link: format!("127.0.0.1:{}", ports[1]),
                api: format!("https://127.0.0.1:{}", ports[2]),
            })
            .collect();
        let tokens_file = dir.path().join("tokens.json");
        let token = |name: &str, role| TokenRecord {
            name: name.to_owned(),
            role,
            clusters: None,
            sha256: token_hash(name),
        };
        let tokens = [
            token("viewer", AccessRole::Viewer),
            token("operator", AccessRole::Operator),
            token("admin", AccessRole::Admin),
            TokenRecord {
                clusters: Some(["billing".to_owned()].into()),
                ..token("billing", AccessRole::Admin)
            },
        ];
        std::fs::write(&tokens_file, serde_json::to_vec(&tokens).unwrap()).unwrap();
        let configs = peers.iter().zip(ports.chunks(3)).map(|(peer, ports)| {
            let at = |port: u16| format!("127.0.0.1:{port}").parse().unwrap();
            let config = Config {
                id: peer.id.clone(),
                clusters: [("test".to_owned(), cluster())].into(),
                redis: BTreeMap::new(),
                seaweedfs: BTreeMap::new(),
                peers: peers.clone(),
                listen: ListenConfig {
                    raft: at(ports[0]),
                    link: at(ports[1]),
                    api: at(ports[2]),
                },
                data_dir: dir.path().join(&peer.id),
                tls: authority.issue(Role::Supervisor, &peer.id, &[]).unwrap(),
                tokens_file: tokens_file.clone(),
                raft_profile: RaftProfile::Balanced,
                upgrade_patience_s: 600,
                tier: None,
                backup: None,
                notify: None,
                cluster: None,
                kubernetes: None,
                renewal: None,
            };
            (peer.id.clone(), config)
        });
        let configs = configs.collect();
        Self {
            dir,
            authority,
            configs,
            stops: BTreeMap::new(),
            tasks: TaskTracker::new(),
        }
    }

    /// Starts every supervisor.
    pub(crate) fn start(&mut self) {
        for id in self.configs.keys().cloned().collect::<Vec<_>>() {
            self.start_one(&id);
        }
    }

    pub(crate) fn start_one(&mut self, id: &str) {
        // The program does this before it starts any role.
        let _already_installed = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let stop = CancellationToken::new();
        let config = self.configs[id].clone();
        self.stops.insert(id.to_owned(), stop.clone());
        self.tasks.spawn(async move {
            let id = config.id.clone();
            while let Err(error) = quorate_supervisor::run_as(config.clone(), process(&id), stop.clone()).await {
                eprintln!("supervisor {id} ended: {}", chain(&error));
                // No process ends at a restart here, so the last run's log may be open for a moment longer.
                let is_held = ["already open", "another process uses"]
                    .iter()
                    .any(|text| chain(&error).contains(text));
                if stop.is_cancelled() || !is_held {
                    break;
                }
                sleep(Duration::from_millis(100)).await;
            }
        });
    }

    pub(crate) fn client(&self, token: &str) -> Client {
        let ca = std::fs::read(&self.configs["s1"].tls.ca).unwrap();
        let bases = self
            .configs
            .values()
            .next()
            .unwrap()
            .peers
            .iter()
            .map(|peer| peer.api.clone())
            .collect();
        Client::new(bases, token, &ca).unwrap()
    }

    /// Certificates for an agent or router.
    pub(crate) fn issue(&self, role: Role, name: &str) -> Arc<Tls> {
        Tls::load(&self.authority.issue(role, name, &[]).unwrap()).unwrap()
    }

    pub(crate) fn links(&self) -> Vec<String> {
        self.configs
            .values()
            .map(|config| config.listen.link.to_string())
            .collect()
    }

    /// Waits until the leader's status satisfies `wanted`.
    pub(crate) async fn until(&self, what: &str, wanted: impl Fn(&StatusView) -> bool) -> StatusView {
        let client = self.client("viewer");
        let begin = Instant::now();
        let mut last = String::new();
        while begin.elapsed() < TIMEOUT {
            match client.status().await {
                // The first leader has no quorum, and refuses requests, until it has committed the log format.
                Ok(status) if status.from_leader && status.has_quorum() && wanted(&status) => return status,
                Ok(status) => last = format!("{status:#?}"),
                Err(error) => last = error.to_string(),
            }
            sleep(Duration::from_millis(20)).await;
        }
        panic!("not within {TIMEOUT:?}: {what}; last: {last}");
    }

    pub(crate) async fn until_open(&self, epoch: u64) -> StatusView {
        self.until("open", |status| {
            let cluster = &status.clusters[0];
            cluster.epoch >= epoch && cluster.phase == PhaseView::Open
        })
        .await
    }

    pub(crate) async fn stop_one(&mut self, id: &str) {
        self.stops.remove(id).unwrap().cancel();
        sleep(Duration::from_millis(100)).await;
    }

    /// Stops a supervisor, and waits until it has released its data directory.
    pub(crate) async fn stop_and_wait(&mut self, id: &str) {
        let running = self.tasks.len();
        self.stop_one(id).await;
        let begin = Instant::now();
        while self.tasks.len() >= running {
            assert!(begin.elapsed() < TIMEOUT, "{id} does not end");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Stops all supervisors, and starts them with what their configurations are now.
    pub(crate) async fn restart(&mut self) {
        std::mem::take(&mut self.stops)
            .values()
            .for_each(CancellationToken::cancel);
        self.tasks.close();
        timeout(TIMEOUT, self.tasks.wait()).await.unwrap();
        self.tasks.reopen();
        self.start();
    }

    /// Stops everything; fails if something does not end.
    pub(crate) async fn stop(mut self) {
        for stop in std::mem::take(&mut self.stops).into_values() {
            stop.cancel();
        }
        self.tasks.close();
        timeout(TIMEOUT, self.tasks.wait()).await.unwrap();
    }
}

/// Every supervisor and fake peer runs on `host-of-NAME`.
pub(crate) fn process(name: &str) -> ProcessInfo {
    ProcessInfo {
        host: format!("host-of-{name}").parse().ok(),
        ..ProcessInfo::default()
    }
}

pub(crate) fn cluster() -> ClusterConfig {
    let node = |address: &str| NodeConfig {
        door: address.to_owned(),
        priority: 100,
    };
    ClusterConfig {
        engine: Engine::Mariadb,
        id: None,
        nodes: [
            ("m1".to_owned(), node("127.0.0.1:1")),
            ("m2".to_owned(), node("127.0.0.1:2")),
            ("m3".to_owned(), node("127.0.0.1:3")),
        ]
        .into(),
        routers: None,
        policy: PolicyConfig::default(),
    }
}

/// Runs a supervisor that must not start.
pub(crate) async fn refused(config: Config) -> Error {
    let run = quorate_supervisor::run(config, CancellationToken::new());
    timeout(TIMEOUT, run).await.unwrap().unwrap_err()
}

pub(crate) fn missing(files: &TlsFiles) -> PathBuf {
    files.cert.with_extension("gone")
}
