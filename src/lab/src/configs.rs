//! Builds the typed configurations of a lab's processes.

use std::collections::BTreeMap;

use anyhow::Context as _;
use quorate_agent as agent;
use quorate_api::pki::CA_KEY;
use quorate_api::tls::TlsFiles;
use quorate_router::{Durability, OneOrMany, RedisSide, S3Side};
use quorate_supervisor::config::{
    ClusterConfig, Engine, ListenConfig, NodeConfig, PeerConfig, PolicyConfig, ROLLBACK_WINDOW_S, RedisConfig,
    RedisGrace, RenewalConfig, RepairConfig,
};

use super::dir::{LabDir, TOKENS};
use super::redis;
use super::seaweedfs;
use super::spec::{LabSpec, ListenerKind, RouterPorts, WeedPorts, WeedRole};

/// `server_id` of m1; the others follow.
const FIRST_SERVER_ID: u32 = 11;
/// The connection limit of the agents' proxies and the routers: enough for a benchmark's ten thousand idle sessions.
const CONNECTIONS_MAX: u16 = 16_384;

/// Makes configurations for one lab.
#[derive(Debug)]
pub(super) struct Configs<'a> {
    dir: &'a LabDir,
    spec: &'a LabSpec,
}

impl<'a> Configs<'a> {
    pub(super) const fn new(dir: &'a LabDir, spec: &'a LabSpec) -> Self {
        Self { dir, spec }
    }

    /// A supervisor's configuration.
    pub(super) fn supervisor(&self, id: &str, tls: TlsFiles) -> anyhow::Result<quorate_supervisor::Config> {
        let all = self.spec.supervisor_ports();
        let own = all.iter().find(|it| it.id == id).context("an unknown supervisor")?;
        let listen = ListenConfig {
            raft: own.raft.parse()?,
            link: own.link.parse()?,
            api: own.api.parse()?,
        };
        let peers = all.iter().map(|it| PeerConfig {
            id: it.id.clone(),
            raft: it.raft.clone(),
            link: it.link.clone(),
            api: format!("https://{}", it.api),
        });
        let nodes = self.spec.node_ports();
        let clusters = self.spec.clusters().into_iter().map(|cluster| {
            let own = nodes.iter().filter(|node| node.cluster == cluster).map(|node| {
                let door = node.door.clone();
                (node.id.clone(), NodeConfig { door, priority: 100 })
            });
            let config = ClusterConfig {
                engine: Engine::Mariadb,
                id: Some(cluster.id.clone()),
                nodes: own.collect(),
                routers: None,
                policy: PolicyConfig::default(),
            };
            (cluster.name, config)
        });
        let redis = self.spec.redis_clusters().into_iter().map(|cluster| {
            let config = RedisConfig {
                nodes: self.spec.redis_addresses(&cluster.name),
                tls: self.spec.redis_tls.then(|| redis::tls(self.dir, id)),
                user: None,
                password_file: None,
                repair: RepairConfig::Automatic,
                policy: cluster.policy,
                grace: RedisGrace::default(),
            };
            (cluster.name, config)
        });
        let seaweedfs = self.spec.seaweedfs_clusters().into_iter().map(|name| {
            let config = seaweedfs::config(self.dir, self.spec, &name, id);
            (name, config)
        });
        Ok(quorate_supervisor::Config {
            id: id.to_owned(),
            tier: nodes.is_empty().then(|| self.spec.cluster.clone()),
            clusters: clusters.filter(|_| !nodes.is_empty()).collect(),
            redis: redis.collect(),
            seaweedfs: seaweedfs.collect(),
            peers: peers.collect(),
            listen,
            data_dir: self.dir.data(id),
            renewal: Some(RenewalConfig {
                ca_key: tls.ca.with_file_name(CA_KEY),
            }),
            tls,
            tokens_file: self.dir.secret(TOKENS),
            raft_profile: self.spec.raft_profile,
            upgrade_patience_s: ROLLBACK_WINDOW_S,
            cluster: None,
            kubernetes: None,
            backup: self.spec.backup.as_ref().map(super::backup::schedule),
        })
    }

    /// A MariaDB agent's configuration.
    pub(super) fn agent(&self, id: &str, tls: TlsFiles) -> anyhow::Result<agent::Config> {
        let ports = self.spec.node_ports();
        let (nth, own) = ports
            .iter()
            .enumerate()
            .find(|(_, it)| it.id == id)
            .context("an unknown node")?;
        let supervisors = self.links().into_values().map(|address| agent::Supervisor { address });
        Ok(agent::Config {
            node: id.to_owned(),
            cluster: own.cluster.id.clone(),
            supervisors: supervisors.collect(),
            door: agent::Door {
                listen: own.door.parse()?,
                direct_clients: true,
                allow_unlogged_writes: false,
                routers: None,
                connections_max: CONNECTIONS_MAX.into(),
            },
            relay: agent::Relay {
                listen: own.relay.parse()?,
            },
            server: agent::Server {
                home: self.dir.data(id),
                socket: Some(self.dir.socket(id)),
                server_id: FIRST_SERVER_ID + u32::try_from(nth)?,
                mariadbd: None,
                install_db: None,
                run_as: None,
                include: None,
                template: Some(self.dir.template()),
                sizes: agent::Sizes::default(),
            },
            tls,
            secrets_dir: self.dir.secrets(),
            metrics: Some(agent::Metrics {
                listen: own.metrics.parse()?,
            }),
            timing: agent::Timing::default(),
            rebuild: agent::Rebuild::default(),
        })
    }

    /// A router's configuration.
    pub(super) fn router(&self, id: &str, tls: &TlsFiles) -> anyhow::Result<quorate_router::Config> {
        let ports = self.spec.router_ports();
        let own = ports.iter().find(|it| it.id == id).context("an unknown router")?;
        let mariadb = self.spec.mariadb > 0;
        Ok(quorate_router::Config {
            mariadb,
            router: id.into(),
            cluster: own.cluster.id.as_str().into(),
            supervisors: self
                .links()
                .into_iter()
                .map(|(id, link)| (id.as_str().into(), link))
                .collect(),
            listen: quorate_router::Listen {
                rw: own.rw.parse()?,
                ro: own.ro.parse()?,
                tunnel: Some(own.tunnel.parse()?),
                admin: Some(own.admin.parse()?),
                proxy_from: Vec::new(),
            },
            tls: tls.clone(),
            state_file: self.dir.data(id).join("routes.json"),
            threads: 1,
            limits: quorate_router::Limits {
                max_connections: CONNECTIONS_MAX.into(),
                ..quorate_router::Limits::default()
            },
            reads: quorate_router::Reads::default(),
            pool: quorate_router::Pooling::default(),
            service: mariadb.then(|| quorate_router::ServiceAccount::with_defaults(self.dir.secret("router"))),
            credentials_file: None,
            client_tls: self.spec.redis_tls.then(|| quorate_router::ClientTls {
                cert: tls.cert.clone(),
                key: tls.key.clone(),
                ca: None,
                required: false,
            }),
            server: quorate_router::ServerSide::default(),
            local_infile: true,
            self_signed_tls: true,
            enrolment: None,
            redis: self.redis_sides(own)?,
            s3: self.s3_sides(own)?,
            inference: crate::platform::route(self.spec, own)?,
        })
    }

    fn redis_sides(&self, router: &RouterPorts) -> anyhow::Result<OneOrMany<RedisSide>> {
        let mut sides = OneOrMany::default();
        for listener in &router.listeners {
            let cluster = listener.cluster.as_str();
            let (durability, cache) = match listener.kind {
                ListenerKind::Redis => (
                    Durability::default(),
                    router.listener(ListenerKind::Cache, Some(cluster)),
                ),
                ListenerKind::Replicated => (Durability::Replicated, None),
                ListenerKind::Cache | ListenerKind::S3 => continue,
            };
            sides.push(RedisSide {
                cluster: Some(cluster.to_owned()),
                cache: cache.map(str::parse).transpose()?,
                durability,
                // Generous, for a busy machine. Redis's own failover takes longer than this.
                wait_ms: 5000,
                tls: self.spec.redis_tls.then(|| redis::tls(self.dir, &router.id)),
                ..RedisSide::with_defaults(self.spec.redis_addresses(cluster), listener.address.parse()?)
            });
        }
        Ok(sides)
    }

    fn s3_sides(&self, router: &RouterPorts) -> anyhow::Result<OneOrMany<S3Side>> {
        let listeners = router.listeners.iter().filter(|it| it.kind == ListenerKind::S3);
        listeners
            .map(|it| self.s3_side(&router.id, &it.cluster, &it.address))
            .collect()
    }

    fn s3_side(&self, id: &str, cluster: &str, listen: &str) -> anyhow::Result<S3Side> {
        let of = |role| {
            self.spec
                .weed_servers(cluster, role)
                .iter()
                .map(WeedPorts::address)
                .collect()
        };
        let cache = match self.spec.seaweedfs_clusters().len() {
            1 => "s3".to_owned(),
            _ => format!("s3-{cluster}"),
        };
        Ok(S3Side {
            filers: of(WeedRole::Filer),
            filers_paired: true,
            filers_tls: self.spec.seaweedfs_tls,
            gateways_tls: self.spec.encrypt_content,
            refuse_sse: self.spec.encrypt_content,
            // Generous, for a busy machine.
            wait_ms: 60_000,
            cache: Some(quorate_router::S3Cache {
                buckets: vec![seaweedfs::CACHED_BUCKET.to_owned()],
                dir: self.dir.data(id).join(cache),
                size_mb: 1024,
            }),
            ..S3Side::with_defaults(of(WeedRole::Gateway), listen.parse()?)
        })
    }

    fn links(&self) -> BTreeMap<String, String> {
        self.spec
            .supervisor_ports()
            .into_iter()
            .map(|it| (it.id, it.link))
            .collect()
    }
}
