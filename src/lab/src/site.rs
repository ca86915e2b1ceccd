//! Resolves a lab's layout to a [`Site`].

use std::path::PathBuf;

use anyhow::Context as _;
use quorate_api::pki::CA_KEY;
use quorate_backup::config::Files;
use quorate_deploy::site::{
    Backup, MariadbCluster, MariadbNode, Member, RedisCluster, RedisListener, Router, S3Listener, SeaweedfsCluster,
    Secret, Site, Supervisor,
};
use quorate_router::{Durability, InferenceServer, InferenceSide, Listen, S3Cache};
use quorate_supervisor::config::{ListenConfig, PeerConfig, RepairConfig};

use super::accounts::{ADMIN, S3_CREDENTIALS};
use super::addresses::{LabCluster, ListenerKind, RouterPorts, SupervisorPorts, WeedPorts, WeedRole};
use super::dir::{LabDir, TOKENS};
use super::hosts::Hosts;
use super::spec::{Kind, LabBackup, LabSpec, WORKER};

/// `server_id` of m1; the others follow.
const FIRST_SERVER_ID: u32 = 11;
/// The bucket that the routers cache.
const CACHED_BUCKET: &str = "models";

/// The site that the lab runs.
pub(crate) fn site(dir: &LabDir, spec: &LabSpec) -> anyhow::Result<Site> {
    let lab = Lab {
        dir,
        spec,
        hosts: Hosts::of(spec),
    };
    let supervisors = spec.supervisor_ports().into_iter().map(|it| lab.supervisor(it));
    let mariadb = spec.clusters().into_iter().filter(|_| spec.mariadb > 0);
    let redis = spec.redis_clusters().into_iter().map(|it| RedisCluster {
        servers: spec.redis_addresses(&it.name),
        name: it.name,
        policy: it.policy,
        repair: RepairConfig::Automatic,
        has_tls: spec.redis_tls,
        has_router_user: false,
        keyless_scripts: quorate_router::KeylessScripts::Allow,
        has_password: false,
    });
    let routers = spec.router_ports().into_iter().map(|it| lab.router(&it));
    let routers = routers.collect::<anyhow::Result<Vec<_>>>()?;
    Ok(Site {
        tier: (spec.mariadb == 0).then(|| spec.cluster.clone()),
        supervisors: supervisors.collect::<anyhow::Result<_>>()?,
        raft_profile: spec.raft_profile,
        kubernetes: None,
        notify: None,
        mariadb: mariadb.map(|it| lab.mariadb(it)).collect::<anyhow::Result<_>>()?,
        redis: redis.collect(),
        seaweedfs: spec
            .seaweedfs_clusters()
            .into_iter()
            .map(|it| lab.seaweedfs(it))
            .collect(),
        backup: spec.backup.as_ref().map(|it| lab.worker(it, &routers)).transpose()?,
        routers,
    })
}

struct Lab<'a> {
    dir: &'a LabDir,
    spec: &'a LabSpec,
    hosts: Hosts,
}

impl Lab<'_> {
    fn member(&self, id: &str, secrets: impl IntoIterator<Item = (Secret, PathBuf)>) -> Member {
        Member {
            id: id.to_owned(),
            host: self.hosts.name(id),
            tls: self.dir.tls(id),
            state_dir: self.dir.data(id),
            secrets: secrets.into_iter().collect(),
        }
    }

    fn supervisor(&self, ports: SupervisorPorts) -> anyhow::Result<Supervisor> {
        let secrets = [
            (Secret::Tokens, self.dir.secret(TOKENS)),
            (Secret::CaKey, self.dir.pki().join(CA_KEY)),
        ];
        Ok(Supervisor {
            member: self.member(&ports.id, secrets),
            listen: ListenConfig {
                raft: ports.raft.parse()?,
                link: ports.link.parse()?,
                api: ports.api.parse()?,
            },
            peer: PeerConfig {
                id: ports.id,
                raft: ports.raft,
                link: ports.link,
                api: format!("https://{}", ports.api),
            },
        })
    }

    fn mariadb(&self, cluster: LabCluster) -> anyhow::Result<MariadbCluster> {
        let all = (FIRST_SERVER_ID..).zip(self.spec.node_ports());
        let nodes = all.filter(|(_, it)| it.cluster == cluster).map(|(server_id, it)| {
            Ok(MariadbNode {
                member: self.member(&it.id, []),
                server_id,
                listen: it.door.parse()?,
                address: it.door,
                relay: it.relay.parse()?,
                metrics: it.metrics.parse()?,
                socket: Some(self.dir.socket(&it.id)),
                passwords_dir: self.dir.secrets(),
            })
        });
        Ok(MariadbCluster {
            nodes: nodes.collect::<anyhow::Result<_>>()?,
            name: cluster.name,
            id: Some(cluster.id),
            sizes: quorate_agent::Sizes::default(),
            include: None,
        })
    }

    fn seaweedfs(&self, name: String) -> SeaweedfsCluster {
        let addresses =
            |role, address: fn(&WeedPorts) -> String| self.spec.weed_servers(&name, role).iter().map(address).collect();
        SeaweedfsCluster {
            masters: addresses(WeedRole::Master, WeedPorts::address_with_grpc),
            filers: addresses(WeedRole::Filer, WeedPorts::address),
            gateways: addresses(WeedRole::Gateway, WeedPorts::address),
            name,
            repair: RepairConfig::Automatic,
            default_policy: !self.spec.engines.no_default_policy,
            has_tls: self.spec.seaweedfs_tls,
            encrypts_content: self.spec.encrypt_content,
        }
    }

    fn router(&self, ports: &RouterPorts) -> anyhow::Result<Router> {
        let (mut redis, mut s3) = (Vec::new(), Vec::new());
        for listener in &ports.listeners {
            let (cluster, listen) = (listener.cluster.clone(), listener.address.parse()?);
            match listener.kind {
                ListenerKind::Redis => redis.push(RedisListener {
                    cache: ports
                        .listener(ListenerKind::Cache, Some(&cluster))
                        .map(str::parse)
                        .transpose()?,
                    cluster,
                    listen,
                    durability: Durability::default(),
                }),
                ListenerKind::Replicated => redis.push(RedisListener {
                    cluster,
                    listen,
                    cache: None,
                    durability: Durability::Replicated,
                }),
                ListenerKind::Cache => {}
                ListenerKind::S3 => s3.push(S3Listener {
                    cache: Some(self.cache(&ports.id, &cluster)),
                    cluster,
                    listen,
                    spool_dir: None,
                    refuse_sse: self.spec.encrypt_content,
                }),
            }
        }
        Ok(Router {
            member: self.member(&ports.id, [(Secret::MariadbRouter, self.dir.secret("router"))]),
            cluster: ports.cluster.id.clone(),
            is_sidecar: false,
            listen: Listen {
                rw: ports.rw.parse()?,
                ro: ports.ro.parse()?,
                tunnel: Some(ports.tunnel.parse()?),
                admin: Some(ports.admin.parse()?),
                proxy_from: Vec::new(),
            },
            self_signed_tls: true,
            enrolment: None,
            redis,
            s3,
            inference: ports.inference.as_ref().map(|it| self.inference(it)).transpose()?,
        })
    }

    fn cache(&self, router: &str, cluster: &str) -> S3Cache {
        let name = match self.spec.seaweedfs_clusters().len() {
            1 => "s3".to_owned(),
            _ => format!("s3-{cluster}"),
        };
        S3Cache {
            buckets: vec![CACHED_BUCKET.to_owned()],
            dir: self.dir.data(router).join(name),
            size_mb: 1024,
        }
    }

    fn inference(&self, (http, grpc): &(String, String)) -> anyhow::Result<InferenceSide> {
        let servers = self.spec.triton_ports().into_iter().map(|it| InferenceServer {
            host: "127.0.0.1".to_owned(),
            http: it.http,
            grpc: it.grpc,
            metrics: it.metrics,
            syncer: Some(it.syncer),
        });
        Ok(InferenceSide {
            servers: servers.collect(),
            http: http.parse()?,
            grpc: grpc.parse()?,
            ..InferenceSide::default()
        })
    }

    fn worker(&self, backup: &LabBackup, routers: &[Router]) -> anyhow::Result<Backup> {
        let (dir, spec) = (self.dir, self.spec);
        let mariadb = spec.clusters().into_iter();
        let mariadb = mariadb.map(|it| (Secret::MariadbAdmin(it.name), dir.secret(ADMIN)));
        let s3 = spec.seaweedfs_clusters().into_iter();
        let s3 = s3.map(|name| (Secret::S3(name), dir.secret(S3_CREDENTIALS)));
        let processes = spec.processes().into_iter();
        let roles = processes.filter(|(_, kind)| !matches!(kind, Kind::Redis | Kind::Weed(_) | Kind::Triton));
        Ok(Backup {
            member: self.member(WORKER, mariadb.chain(s3)),
            routers: routers.to_vec(),
            schedule: backup.schedule(),
            repository: backup.repository(),
            scratch_mib: None,
            mariadb_include: None,
            redis_sidecar_dir: None,
            files: Files {
                configs: roles.map(|(id, _)| dir.conf(&id)).chain([dir.spec()]).collect(),
                secrets: vec![dir.secrets(), dir.pki()],
            },
            metrics: Some(spec.worker_metrics().context("the worker has no port")?.parse()?),
        })
    }
}
