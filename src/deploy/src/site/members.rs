//! Quorate's own processes at a site.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU64;
use std::path::PathBuf;

use quorate_api::enrolment::Enrolment;
use quorate_api::tls::TlsFiles;
use quorate_backup::config::Files;
use quorate_backup::repository::RepositoryConfig;
use quorate_router::{Durability, InferenceSide, Listen, S3Cache};
use quorate_supervisor::config::{BackupConfig, ListenConfig, PeerConfig};

/// What every process has. Paths are those that the process itself sees.
#[derive(Debug, Clone)]
pub struct Member {
    /// Its name in its certificate and in `quorate status`. Empty for a router that is named when it enrols.
    pub id: String,
    /// The name of its host. None on Kubernetes, where the scheduler chooses the node.
    pub host: Option<String>,
    /// Its certificate.
    pub tls: TlsFiles,
    /// The directory that it writes to.
    pub state_dir: PathBuf,
    /// The secrets that it receives, and their files.
    pub secrets: BTreeMap<Secret, PathBuf>,
}

/// The name of a secret. A site never holds its value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Secret {
    /// The hashes of the REST API's tokens.
    Tokens,
    /// The root CA's key, with which supervisors renew certificates.
    CaKey,
    /// The password of the routers' account in the router's own MariaDB cluster.
    MariadbRouter,
    /// The password of `admin` in this MariaDB cluster.
    MariadbAdmin(String),
    /// The password of this Redis Cluster.
    Redis(String),
    /// The backup worker's credentials file for this SeaweedFS cluster.
    S3(String),
}

/// A role needs a secret that its member does not receive.
#[derive(Debug, thiserror::Error)]
#[error("`{member}` has no file for the secret {secret:?}")]
pub struct MissingSecret {
    member: String,
    secret: Secret,
}

/// A Raft voter.
#[derive(Debug, Clone)]
pub struct Supervisor {
    /// The process.
    pub member: Member,
    /// Where the others reach it.
    pub peer: PeerConfig,
    /// Where it listens.
    pub listen: ListenConfig,
}

/// A router and its listeners.
#[derive(Debug, Clone)]
pub struct Router {
    /// The process.
    pub member: Member,
    /// The id of its MariaDB cluster, or else of the tier.
    pub cluster: String,
    /// Whether it runs in its client's pod.
    pub is_sidecar: bool,
    /// The listeners for MariaDB and for probes.
    pub listen: Listen,
    /// Whether it offers MySQL clients TLS with a self-signed certificate.
    pub self_signed_tls: bool,
    /// How it gets its certificate, if none is installed with it.
    pub enrolment: Option<Enrolment>,
    /// The listeners for Redis.
    pub redis: Vec<RedisListener>,
    /// The listeners for S3.
    pub s3: Vec<S3Listener>,
    /// The inference route.
    pub inference: Option<InferenceSide>,
}

/// Where a router serves a Redis Cluster.
#[derive(Debug, Clone)]
pub struct RedisListener {
    /// The cluster's name.
    pub cluster: String,
    /// The main listener.
    pub listen: SocketAddr,
    /// The cache listener.
    pub cache: Option<SocketAddr>,
    /// When the main listener acknowledges a write.
    pub durability: Durability,
}

/// Where a router serves a SeaweedFS cluster.
#[derive(Debug, Clone)]
pub struct S3Listener {
    /// The cluster's name.
    pub cluster: String,
    /// The listener.
    pub listen: SocketAddr,
    /// The object cache.
    pub cache: Option<S3Cache>,
    /// The directory for uploads in progress; the router's default if none.
    pub spool_dir: Option<PathBuf>,
    /// Whether it refuses uploads with server-side encryption.
    pub refuse_sse: bool,
}

/// The backup worker.
#[derive(Debug, Clone)]
pub struct Backup {
    /// The process.
    pub member: Member,
    /// The routers beside it. It reaches each cluster through the first that serves it.
    pub routers: Vec<Router>,
    /// The schedule and the retention.
    pub schedule: BackupConfig,
    /// Where backups are stored.
    pub repository: RepositoryConfig,
    /// The space in its state directory, if that is limited.
    pub scratch_mib: Option<NonZeroU64>,
    /// An option file for its scratch MariaDB servers.
    pub mariadb_include: Option<PathBuf>,
    /// The directory of a Redis server beside it, which loads snapshots.
    pub redis_sidecar_dir: Option<PathBuf>,
    /// The settings and secrets that it saves with the data.
    pub files: Files,
    /// Where it serves probes and metrics.
    pub metrics: Option<SocketAddr>,
}

impl Member {
    /// The file of a secret that the member cannot work without.
    pub fn secret(&self, secret: Secret) -> Result<PathBuf, MissingSecret> {
        self.secrets.get(&secret).cloned().ok_or_else(|| MissingSecret {
            member: self.id.clone(),
            secret,
        })
    }
}

impl Router {
    /// Where processes beside it reach the MariaDB primary.
    pub fn tunnel(&self) -> Option<SocketAddr> {
        self.listen.tunnel.map(reachable)
    }

    /// Where processes beside it reach a Redis Cluster.
    pub fn redis_address(&self, cluster: &str) -> Option<SocketAddr> {
        let listener = self.redis.iter().find(|it| it.cluster == cluster)?;
        Some(reachable(listener.listen))
    }

    /// Where processes beside it reach a SeaweedFS cluster.
    pub fn s3_address(&self, cluster: &str) -> Option<SocketAddr> {
        let listener = self.s3.iter().find(|it| it.cluster == cluster)?;
        Some(reachable(listener.listen))
    }
}

/// The address at which a process on the same host reaches a listener.
pub(crate) fn reachable(listener: SocketAddr) -> SocketAddr {
    if listener.ip().is_unspecified() {
        (Ipv4Addr::LOCALHOST, listener.port()).into()
    } else {
        listener
    }
}
