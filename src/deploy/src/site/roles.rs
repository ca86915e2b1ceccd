//! One function per role turns a [`Site`] into that role's configuration.

use std::path::PathBuf;

use anyhow::Context as _;
use quorate_agent as agent;
use quorate_api::redis::RedisTls;
use quorate_api::tls::{Role, TlsFiles};
use quorate_backup::config::{MariadbAccess, Metrics, RedisAccess};
use quorate_backup::seaweedfs::GatewayConfig;
use quorate_router::{RedisSide, S3Side, ServiceAccount};
use quorate_supervisor::config::{
    ClusterConfig, Engine, NodeConfig, PolicyConfig, ROLLBACK_WINDOW_S, RedisConfig, RedisGrace, RenewalConfig,
    SeaweedfsConfig, SeaweedfsTls,
};

use super::clusters::{MariadbCluster, MariadbNode, RedisCluster};
use super::members::{Backup, Member, MissingSecret, RedisListener, Router, S3Listener, Secret, Supervisor};
use super::model::Site;

/// Every MariaDB node is an equally good candidate for promotion.
const PRIORITY: u32 = 100;
/// The connection limit of an agent's proxy.
const CONNECTIONS_MAX: u32 = 4096;

/// The configuration of a supervisor.
pub fn supervisor(site: &Site, supervisor: &Supervisor) -> anyhow::Result<quorate_supervisor::Config> {
    let member = &supervisor.member;
    let redis = site.redis.iter().map(|cluster| {
        let config = RedisConfig {
            nodes: cluster.servers.clone(),
            user: None,
            password_file: redis_password(cluster, member)?,
            tls: cluster.has_tls.then(|| redis_tls(&member.tls)),
            repair: cluster.repair,
            policy: cluster.policy,
            grace: RedisGrace::default(),
        };
        Ok((cluster.name.clone(), config))
    });
    let seaweedfs = site.seaweedfs.iter().map(|cluster| {
        let config = SeaweedfsConfig {
            tls: cluster.has_tls.then(|| seaweedfs_tls(&member.tls)),
            repair: cluster.repair,
            default_policy: cluster.default_policy,
            ..SeaweedfsConfig::with_masters(cluster.masters.clone())
        };
        (cluster.name.clone(), config)
    });
    let ca_key = member.secrets.get(&Secret::CaKey).cloned();
    Ok(quorate_supervisor::Config {
        id: member.id.clone(),
        tier: site.tier.clone(),
        clusters: site.mariadb.iter().map(|it| (it.name.clone(), declare(it))).collect(),
        cluster: None,
        redis: redis.collect::<anyhow::Result<_>>()?,
        seaweedfs: seaweedfs.collect(),
        backup: site.backup.as_ref().map(|it| it.schedule.clone()),
        notify: site.notify.clone(),
        peers: site.supervisors.iter().map(|it| it.peer.clone()).collect(),
        listen: supervisor.listen,
        data_dir: member.state_dir.clone(),
        tls: member.tls.clone(),
        renewal: ca_key.map(|ca_key| RenewalConfig { ca_key }),
        tokens_file: member.secret(Secret::Tokens)?,
        raft_profile: site.raft_profile,
        upgrade_patience_s: ROLLBACK_WINDOW_S,
        kubernetes: site.kubernetes.clone(),
    })
}

fn declare(cluster: &MariadbCluster) -> ClusterConfig {
    let nodes = cluster.nodes.iter().map(|node| {
        let config = NodeConfig {
            door: node.address.clone(),
            priority: PRIORITY,
        };
        (node.member.id.clone(), config)
    });
    ClusterConfig {
        engine: Engine::Mariadb,
        id: cluster.id.clone(),
        nodes: nodes.collect(),
        routers: None,
        policy: PolicyConfig::default(),
    }
}

/// The configuration of a MariaDB agent.
pub fn agent(site: &Site, cluster: &MariadbCluster, node: &MariadbNode) -> agent::Config {
    let supervisors = site.links().into_iter().map(|address| agent::Supervisor { address });
    agent::Config {
        node: node.member.id.clone(),
        cluster: cluster.id().to_owned(),
        supervisors: supervisors.collect(),
        door: agent::Door {
            listen: node.listen,
            direct_clients: false,
            allow_unlogged_writes: false,
            routers: None,
            connections_max: CONNECTIONS_MAX,
        },
        relay: agent::Relay { listen: node.relay },
        server: agent::Server {
            home: node.member.state_dir.clone(),
            socket: node.socket.clone(),
            server_id: node.server_id,
            mariadbd: None,
            install_db: None,
            run_as: None,
            include: cluster.include.clone(),
            template: None,
            sizes: cluster.sizes.clone(),
        },
        tls: node.member.tls.clone(),
        secrets_dir: node.passwords_dir.clone(),
        metrics: Some(agent::Metrics { listen: node.metrics }),
        timing: agent::Timing::default(),
        rebuild: agent::Rebuild::default(),
    }
}

/// The configuration of a router.
pub fn router(site: &Site, router: &Router) -> anyhow::Result<quorate_router::Config> {
    let member = &router.member;
    let has_mariadb = site.mariadb.iter().any(|it| it.id() == router.cluster);
    let password = has_mariadb.then(|| member.secret(Secret::MariadbRouter));
    let links = site.supervisors.iter().map(|it| &it.peer);
    let redis = router.redis.iter().map(|it| redis_side(site, member, it));
    let s3 = router.s3.iter().map(|it| s3_side(site, it));
    Ok(quorate_router::Config {
        router: member.id.as_str().into(),
        cluster: router.cluster.as_str().into(),
        mariadb: has_mariadb,
        supervisors: links.map(|it| (it.id.as_str().into(), it.link.clone())).collect(),
        listen: router.listen.clone(),
        tls: member.tls.clone(),
        enrolment: router.enrolment.clone(),
        state_file: member.state_dir.join("routes.json"),
        threads: 1,
        limits: quorate_router::Limits::default(),
        reads: quorate_router::Reads::default(),
        pool: quorate_router::Pooling::default(),
        service: password.transpose()?.map(ServiceAccount::with_defaults),
        credentials_file: None,
        client_tls: None,
        self_signed_tls: router.self_signed_tls,
        server: quorate_router::ServerSide::default(),
        local_infile: true,
        redis: redis.collect::<anyhow::Result<_>>()?,
        s3: s3.collect::<anyhow::Result<_>>()?,
        inference: router.inference.clone(),
    })
}

fn redis_side(site: &Site, member: &Member, listener: &RedisListener) -> anyhow::Result<RedisSide> {
    let cluster = site.redis.iter().find(|it| it.name == listener.cluster);
    let cluster = cluster.with_context(|| format!("the site has no Redis Cluster `{}`", listener.cluster))?;
    Ok(RedisSide {
        cache: listener.cache,
        durability: listener.durability,
        keyless_scripts: cluster.keyless_scripts,
        user: cluster.has_router_user.then(|| RedisCluster::ROUTER_USER.to_owned()),
        password_file: redis_password(cluster, member)?,
        tls: cluster.has_tls.then(|| redis_tls(&member.tls)),
        ..RedisSide::with_defaults(cluster.servers.clone(), listener.listen)
    })
}

fn s3_side(site: &Site, listener: &S3Listener) -> anyhow::Result<S3Side> {
    let cluster = site.seaweedfs.iter().find(|it| it.name == listener.cluster);
    let cluster = cluster.with_context(|| format!("the site has no SeaweedFS cluster `{}`", listener.cluster))?;
    Ok(S3Side {
        filers: cluster.filers.clone(),
        filers_paired: true,
        filers_tls: cluster.has_tls,
        gateways_tls: cluster.encrypts_content,
        refuse_sse: listener.refuse_sse,
        cache: listener.cache.clone(),
        spool_dir: listener.spool_dir.clone(),
        ..S3Side::with_defaults(cluster.gateways.clone(), listener.listen)
    })
}

/// The configuration of the backup worker. It covers every cluster of the site.
pub fn backup(site: &Site, backup: &Backup) -> anyhow::Result<quorate_backup::Config> {
    let (member, routers) = (&backup.member, || backup.routers.iter());
    let unreachable = |name: &str| format!("the backup worker has no router for `{name}`");
    let mariadb = site.mariadb.iter().map(|cluster| {
        let tunnel = routers()
            .filter(|it| it.cluster == cluster.id())
            .find_map(Router::tunnel);
        let access = MariadbAccess {
            router: tunnel.with_context(|| unreachable(&cluster.name))?.to_string(),
            user: "admin".to_owned(),
            password_file: member.secret(Secret::MariadbAdmin(cluster.name.clone()))?,
        };
        Ok((cluster.name.clone(), access))
    });
    let redis = site.redis.iter().map(|cluster| {
        let address = routers().find_map(|it| it.redis_address(&cluster.name));
        let access = RedisAccess {
            router: address.with_context(|| unreachable(&cluster.name))?.to_string(),
            user: None,
            password_file: redis_password(cluster, member)?,
            tls: cluster.has_tls.then(|| redis_tls(&member.tls)),
            router_tls: None,
        };
        Ok((cluster.name.clone(), access))
    });
    let seaweedfs = site.seaweedfs.iter().map(|cluster| {
        let address = routers().find_map(|it| it.s3_address(&cluster.name));
        let gateway = GatewayConfig {
            endpoint: format!("http://{}", address.with_context(|| unreachable(&cluster.name))?),
            credentials_file: Some(member.secret(Secret::S3(cluster.name.clone()))?),
            filers: cluster.filers.clone(),
            filers_tls: cluster.has_tls,
        };
        Ok((cluster.name.clone(), gateway))
    });
    Ok(quorate_backup::Config {
        id: member.id.clone(),
        tier: site.tier_id().to_owned(),
        supervisors: site.links(),
        tls: member.tls.clone(),
        repository: backup.repository.clone(),
        work_dir: member.state_dir.clone(),
        work_dir_mib: backup.scratch_mib,
        mariadb: mariadb.collect::<anyhow::Result<_>>()?,
        mariadb_include: backup.mariadb_include.clone(),
        redis: redis.collect::<anyhow::Result<_>>()?,
        redis_sidecar_dir: backup.redis_sidecar_dir.clone(),
        seaweedfs: seaweedfs.collect::<anyhow::Result<_>>()?,
        files: backup.files.clone(),
        metrics: backup.metrics.map(|listen| Metrics { listen }),
    })
}

fn redis_password(cluster: &RedisCluster, member: &Member) -> Result<Option<PathBuf>, MissingSecret> {
    let file = || member.secret(Secret::Redis(cluster.name.clone()));
    cluster.has_password.then(file).transpose()
}

/// The settings with which the holder of this certificate connects to Redis servers.
pub fn redis_tls(files: &TlsFiles) -> RedisTls {
    RedisTls {
        ca: files.ca.clone(),
        cert: Some(files.cert.clone()),
        key: Some(files.key.clone()),
        name: Some(Role::Redis.dns_suffix().to_owned()),
    }
}

/// The settings with which the holder of this certificate connects to SeaweedFS servers.
pub fn seaweedfs_tls(files: &TlsFiles) -> SeaweedfsTls {
    SeaweedfsTls {
        ca: files.ca.clone(),
        cert: files.cert.clone(),
        key: files.key.clone(),
        name: Some(Role::Seaweedfs.dns_suffix().to_owned()),
    }
}

/// The sizes of a MariaDB server with this buffer pool.
pub(crate) fn mariadb_sizes(buffer_pool_mib: u32) -> agent::Sizes {
    agent::Sizes {
        buffer_pool_mib: Some(buffer_pool_mib),
        redo_log_mib: Some((buffer_pool_mib / 4).clamp(32, 4096)),
        ..agent::Sizes::default()
    }
}
