//! Shared test fixtures: certificates, a router and timeouts.

use std::future::Future;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::pki::Authority;
use quorate_api::tls::{Role, Tls, TlsFiles};
use quorate_model::Epoch;
use quorate_model::mariadb::{Endpoint, RouteTable};
use quorate_router::{Config, Limits, Listen, Router, ServerSide};
use tempfile::TempDir;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::proxy::FakeProxy;
use crate::supervisor::Supervisor;

pub(crate) const CLUSTER: &str = "lab";

/// Far beyond anything that a passing test waits for.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) async fn with_timeout<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_TIMEOUT, future)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for: {what}"))
}

/// A temporary directory with a certificate authority.
pub(crate) struct Fixture {
    dir: TempDir,
    authority: Authority,
}

/// A running router.
pub(crate) struct RunningRouter {
    pub(crate) rw: SocketAddr,
    pub(crate) ro: SocketAddr,
    pub(crate) admin: Option<SocketAddr>,
    shutdown: CancellationToken,
    tasks: TaskTracker,
}

impl Fixture {
    pub(crate) fn new() -> Self {
        let dir = quorate_testkit::scratch().unwrap();
        let authority = Authority::create(&dir.path().join("pki"), "test")
            .unwrap()
            .with_cluster(CLUSTER);
        Self { dir, authority }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn files(&self, role: Role, name: &str) -> TlsFiles {
        self.authority.issue(role, name, &[]).unwrap()
    }

    /// Router `r1` of another cluster under the same authority.
    pub(crate) fn foreign(&self, supervisors: &[&Supervisor]) -> Config {
        let mut config = self.config(supervisors);
        let authority = Authority::load(&self.path("pki")).unwrap().with_cluster("other");
        config.tls = authority.issue(Role::Router, "r1", &[]).unwrap();
        config.cluster = "other".into();
        config
    }

    pub(crate) fn tls(&self, role: Role, name: &str) -> Arc<Tls> {
        Tls::load(&self.files(role, name)).unwrap()
    }

    /// Router `r1` with short limits, free ports and these supervisors.
    pub(crate) fn config(&self, supervisors: &[&Supervisor]) -> Config {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let mut links: std::collections::BTreeMap<_, _> = supervisors
            .iter()
            .map(|supervisor| (supervisor.id.clone(), supervisor.address.to_string()))
            .collect();
        if links.is_empty() {
            // The discard port, on which no process listens.
            links.insert("s1".into(), "127.0.0.1:9".to_owned());
        }
        Config {
            router: "r1".into(),
            cluster: CLUSTER.into(),
            supervisors: links,
            listen: Listen {
                rw: any,
                ro: any,
                tunnel: None,
                admin: Some(any),
                proxy_from: Vec::new(),
            },
            tls: self.files(Role::Router, "r1"),
            state_file: self.path("state/r1.routes"),
            threads: 1,
            limits: Limits {
                hold_wait_ms: 60_000,
                drain_ms: 0,
                ..Limits::default()
            },
            reads: quorate_router::Reads::default(),
            pool: quorate_router::Pooling::default(),
            service: None,
            credentials_file: None,
            client_tls: None,
            server: ServerSide::default(),
            local_infile: true,
            self_signed_tls: true,
            inference: None,
            mariadb: true,
            redis: quorate_router::OneOrMany::default(),
            s3: quorate_router::OneOrMany::default(),
            enrolment: None,
        }
    }

    pub(crate) async fn router(&self, supervisors: &[&Supervisor]) -> RunningRouter {
        RunningRouter::start(self.config(supervisors)).await
    }
}

impl RunningRouter {
    pub(crate) async fn start(config: Config) -> Self {
        Self::of(Router::bind(config).await.unwrap())
    }

    pub(crate) fn of(router: Router) -> Self {
        let (_same, changes) = tokio::sync::watch::channel(router.config().clone());
        Self::changing(router, changes)
    }

    /// A running router whose configuration is reloaded from `changes`.
    pub(crate) fn changing(router: Router, changes: tokio::sync::watch::Receiver<Config>) -> Self {
        let (rw, ro) = router.addresses().unwrap();
        let admin = router.admin_address();
        let (shutdown, tasks) = (CancellationToken::new(), TaskTracker::new());
        tasks.spawn(router.run_with_reload(changes, shutdown.clone()));
        tasks.close();
        Self {
            rw,
            ro,
            admin,
            shutdown,
            tasks,
        }
    }

    /// Requests the router to shut down.
    pub(crate) fn request_stop(&self) {
        self.shutdown.cancel();
    }

    pub(crate) async fn stopped(&self) {
        with_timeout("the router stops", self.tasks.wait()).await;
    }

    pub(crate) async fn stop(self) {
        self.request_stop();
        self.stopped().await;
    }
}

impl Drop for RunningRouter {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

/// A table of the test cluster.
pub(crate) fn table(epoch: u64, index: u64, writable: Option<&FakeProxy>, readable: &[&FakeProxy]) -> RouteTable {
    RouteTable {
        cluster: CLUSTER.into(),
        epoch: Epoch(epoch),
        index,
        revision: 0,
        writable: writable.map(FakeProxy::endpoint),
        elected: None,
        standby: Vec::new(),
        lazy_confirmation: false,
        readable: readable.iter().map(|proxy| proxy.endpoint()).collect(),
    }
}

pub(crate) fn endpoint(node: &str, address: SocketAddr) -> Endpoint {
    Endpoint {
        node: node.into(),
        door: address.to_string(),
    }
}

pub(crate) async fn connect(address: SocketAddr) -> TcpStream {
    TcpStream::connect(address).await.unwrap()
}

/// Reads a fake proxy's greeting, which names its node.
pub(crate) async fn greeting(client: &mut TcpStream) -> String {
    let mut packet = [0; 6];
    with_timeout("a greeting", client.read_exact(&mut packet))
        .await
        .unwrap();
    String::from_utf8(packet[4..].to_vec()).unwrap()
}

/// Everything until the connection is closed in order; a reset fails the test.
pub(crate) async fn rest(client: &mut TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    with_timeout("the end of the connection", client.read_to_end(&mut bytes))
        .await
        .unwrap();
    bytes
}

/// Code and text of an ERR packet in place of a greeting.
pub(crate) async fn refusal(client: &mut TcpStream) -> (u16, String) {
    let packet = rest(client).await;
    assert_eq!(packet.get(3..5), Some(&[0, 0xff][..]), "{packet:?}");
    (
        u16::from_le_bytes([packet[5], packet[6]]),
        String::from_utf8(packet[7..].to_vec()).unwrap(),
    )
}

pub(crate) fn write_file(path: &Path, text: &str) {
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, text).unwrap();
}
