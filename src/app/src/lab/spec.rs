//! How a lab is laid out: who there is and on which ports. Kept in `DIR/spec.json`, so that `lab up` can resume.

use std::str::FromStr;
use std::time::Duration;

use quorate_supervisor::config::RaftProfile;
use serde::{Deserialize, Serialize};

use super::addresses::loopback;
pub(crate) use super::addresses::{
    LabCluster, NodePorts, RedisPorts, RouterPorts, SupervisorPorts, WeedPorts, WeedRole,
};
use super::dir::LabDir;
use super::ports;
use crate::output::Problem;

/// Supervisors in a lab.
pub(crate) const SUPERVISORS: u16 = 3;
/// Most MariaDB nodes in a lab: more would not teach anything new.
pub(crate) const MARIADB_MAX: u16 = 9;

const PORTS_PER_SUPERVISOR: u16 = 3;
const PORTS_PER_NODE: u16 = 3;
const PORTS_PER_ROUTER: u16 = 4;
const PORTS_PER_REDIS: u16 = 2;
/// For requests, and for gRPC.
const PORTS_PER_WEED: u16 = 2;
/// Of each where there is SeaweedFS.
const WEED_MASTERS: u16 = 3;
const WEED_FILERS: u16 = 2;
const WEED_GATEWAYS: u16 = 2;
/// Further ones of each router where there is Redis.
const REDIS_PORTS_PER_ROUTER: u16 = 2;

/// When a process that died is started again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RestartDelay {
    /// After this long; longer while it keeps dying.
    After(Duration),
    /// Only on request.
    Never,
}

impl FromStr for RestartDelay {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "never" {
            return Ok(Self::Never);
        }
        let wrong = || format!("`{text}` is no delay: write for example 1s, 250ms or never");
        let (number, unit) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic()).ok_or_else(wrong)?);
        let number: u64 = number.parse().map_err(|_| wrong())?;
        match unit {
            "ms" => Ok(Self::After(Duration::from_millis(number))),
            "s" => Ok(Self::After(Duration::from_secs(number))),
            _ => Err(wrong()),
        }
    }
}

/// The layout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LabSpec {
    /// Cluster id, unique to this lab: processes of another lab are refused.
    pub(crate) cluster: String,
    /// Names of the clusters, if there are several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) clusters: Vec<String>,
    /// First port.
    pub(crate) base_port: u16,
    /// How many MariaDB nodes each cluster has.
    pub(crate) mariadb: u16,
    /// How many routers each cluster has.
    pub(crate) routers: u16,
    /// How many Redis servers the lab has.
    #[serde(default)]
    pub(crate) redis: u16,
    /// Whether they and their clients encrypt.
    #[serde(default)]
    pub(crate) redis_tls: bool,
    /// How many volume servers of SeaweedFS the lab has.
    #[serde(default)]
    pub(crate) seaweedfs: u16,
    /// Whether its servers call each other with mutual TLS.
    #[serde(default)]
    pub(crate) seaweedfs_tls: bool,
    /// Whether the content of objects has it too.
    #[serde(default)]
    pub(crate) encrypt_content: bool,
    /// When the dead are restarted.
    pub(crate) restart: RestartDelay,
    /// The supervisors' election timeouts.
    #[serde(default)]
    pub(crate) raft_profile: RaftProfile,
}

/// What a process is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// `quorate supervise`
    Supervisor,
    /// `quorate agent`
    Agent,
    /// `quorate route`
    Router,
    /// `redis-server`
    Redis,
    /// `weed`
    Weed(WeedRole),
}

impl LabSpec {
    /// How many ports a layout takes, given the nodes and routers of all its clusters.
    pub(crate) const fn port_count(mariadb: u16, routers: u16, redis: u16, seaweedfs: u16) -> u16 {
        let weed = match seaweedfs {
            0 => 0,
            volumes => (volumes + WEED_MASTERS + WEED_FILERS + WEED_GATEWAYS) * PORTS_PER_WEED + routers,
        };
        SUPERVISORS * PORTS_PER_SUPERVISOR
            + mariadb * PORTS_PER_NODE
            + routers * PORTS_PER_ROUTER
            + redis * PORTS_PER_REDIS
            + if redis > 0 { routers * REDIS_PORTS_PER_ROUTER } else { 0 }
            + weed
    }

    /// The clusters.
    pub(crate) fn clusters(&self) -> Vec<LabCluster> {
        if self.clusters.is_empty() {
            return vec![LabCluster {
                name: "lab".to_owned(),
                id: self.cluster.clone(),
            }];
        }
        let cluster = |name: &String| LabCluster {
            name: name.clone(),
            id: format!("{}-{name}", self.cluster),
        };
        self.clusters.iter().map(cluster).collect()
    }

    /// Each of so many processes a cluster, with its number and its cluster.
    fn all(&self, each: u16) -> impl Iterator<Item = (u16, LabCluster)> {
        let clusters = self.clusters().into_iter();
        (0..).zip(clusters.flat_map(move |cluster| (0..each).map(move |_| cluster.clone())))
    }

    /// Checks that all its ports are free.
    pub(crate) fn check_ports(&self) -> Result<(), Problem> {
        ports::check_block(
            self.base_port,
            Self::port_count(
                self.count(self.mariadb),
                self.count(self.routers),
                self.redis,
                self.seaweedfs,
            ),
        )
    }

    /// The routers, first in the block: theirs are the addresses that people type.
    pub(crate) fn router_ports(&self) -> Vec<RouterPorts> {
        // Those for Redis come last of all, so that nobody else's depend on them.
        let (mariadb, routers) = (self.count(self.mariadb), self.count(self.routers));
        let beyond = self.base_port + Self::port_count(mariadb, 0, self.redis, 0) + routers * PORTS_PER_ROUTER;
        let s3 = self.weed_base();
        self.all(self.routers)
            .map(|(nth, cluster)| {
                let first = self.base_port + nth * PORTS_PER_ROUTER;
                RouterPorts {
                    id: format!("r{}", nth + 1),
                    cluster,
                    rw: loopback(first),
                    ro: loopback(first + 1),
                    tunnel: loopback(first + 2),
                    admin: loopback(first + 3),
                    redis: (self.redis > 0).then(|| {
                        let first = beyond + nth * REDIS_PORTS_PER_ROUTER;
                        [first, first + 1].map(loopback)
                    }),
                    s3: (self.seaweedfs > 0).then(|| loopback(s3 + nth)),
                }
            })
            .collect()
    }

    /// The supervisors.
    pub(crate) fn supervisor_ports(&self) -> Vec<SupervisorPorts> {
        let base = self.base_port + self.count(self.routers) * PORTS_PER_ROUTER;
        (0..SUPERVISORS)
            .map(|nth| {
                let first = base + nth * PORTS_PER_SUPERVISOR;
                SupervisorPorts {
                    id: format!("s{}", nth + 1),
                    api: loopback(first),
                    link: loopback(first + 1),
                    raft: loopback(first + 2),
                }
            })
            .collect()
    }

    /// The MariaDB nodes.
    pub(crate) fn node_ports(&self) -> Vec<NodePorts> {
        let base = self.base_port + self.count(self.routers) * PORTS_PER_ROUTER + SUPERVISORS * PORTS_PER_SUPERVISOR;
        self.all(self.mariadb)
            .map(|(nth, cluster)| {
                let first = base + nth * PORTS_PER_NODE;
                NodePorts {
                    id: format!("m{}", nth + 1),
                    cluster,
                    door: loopback(first),
                    relay: loopback(first + 1),
                    metrics: loopback(first + 2),
                }
            })
            .collect()
    }

    /// The Redis servers.
    pub(crate) fn redis_ports(&self) -> Vec<RedisPorts> {
        let base = self.base_port + Self::port_count(self.count(self.mariadb), self.count(self.routers), 0, 0);
        (0..self.redis)
            .map(|nth| {
                let port = base + nth * PORTS_PER_REDIS;
                RedisPorts {
                    id: format!("c{}", nth + 1),
                    port,
                    bus: port + 1,
                }
            })
            .collect()
    }

    /// Where SeaweedFS's ports begin, after all others: first the routers', then its own.
    fn weed_base(&self) -> u16 {
        self.base_port + Self::port_count(self.count(self.mariadb), self.count(self.routers), self.redis, 0)
    }

    /// SeaweedFS's processes, in the order in which they are started.
    pub(crate) fn weed_ports(&self) -> Vec<WeedPorts> {
        if self.seaweedfs == 0 {
            return Vec::new();
        }
        let base = self.weed_base() + self.count(self.routers);
        let counts = [
            (WeedRole::Master, WEED_MASTERS),
            (WeedRole::Volume, self.seaweedfs),
            (WeedRole::Filer, WEED_FILERS),
            (WeedRole::Gateway, WEED_GATEWAYS),
        ];
        let all = counts
            .into_iter()
            .flat_map(|(role, count)| (1..=count).map(move |nth| (role, nth)));
        let ports = (base..).step_by(usize::from(PORTS_PER_WEED));
        let server = |((role, nth), port): ((WeedRole, u16), u16)| WeedPorts {
            id: format!("{}{nth}", role.letter()),
            role,
            port,
            grpc: port + 1,
        };
        all.zip(ports).map(server).collect()
    }

    /// In all clusters together.
    fn count(&self, each: u16) -> u16 {
        each * u16::try_from(self.clusters.len().max(1)).unwrap_or(1)
    }

    /// The clusters that a process belongs to: all for a supervisor.
    pub(crate) fn clusters_of(&self, id: &str) -> Vec<LabCluster> {
        let nodes = self.node_ports().into_iter().map(|it| (it.id, it.cluster));
        let routers = self.router_ports().into_iter().map(|it| (it.id, it.cluster));
        let own = nodes.chain(routers).find(|(other, _)| other == id);
        own.map_or_else(|| self.clusters(), |(_, cluster)| vec![cluster])
    }

    /// Every process, in the order in which they are started.
    pub(crate) fn processes(&self) -> Vec<(String, Kind)> {
        let supervisors = self.supervisor_ports().into_iter().map(|it| (it.id, Kind::Supervisor));
        let agents = self.node_ports().into_iter().map(|it| (it.id, Kind::Agent));
        let routers = self.router_ports().into_iter().map(|it| (it.id, Kind::Router));
        let redis = self.redis_ports().into_iter().map(|it| (it.id, Kind::Redis));
        let weed = self.weed_ports().into_iter().map(|it| (it.id, Kind::Weed(it.role)));
        supervisors
            .chain(agents)
            .chain(routers)
            .chain(redis)
            .chain(weed)
            .collect()
    }

    /// Reads the layout of an existing lab; none if there is none.
    pub(crate) fn load(dir: &LabDir) -> anyhow::Result<Option<Self>> {
        let path = dir.spec();
        match std::fs::read(&path) {
            Ok(bytes) => Ok(Some(serde_json::from_slice(&bytes).map_err(|error| {
                Problem::new(
                    format!("`{}` is damaged", path.display()),
                    "delete the lab's folder or choose another with --dir",
                )
                .because(error)
            })?)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Problem::new(
                format!("cannot read `{}`", path.display()),
                "check its permissions, or choose another folder with --dir",
            )
            .because(error)
            .into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_address_is_unique_and_within_the_block() {
        let spec = LabSpec {
            cluster: "lab".to_owned(),
            clusters: vec!["main".to_owned(), "billing".to_owned()],
            base_port: 17_000,
            mariadb: 3,
            routers: 1,
            redis: 6,
            redis_tls: false,
            seaweedfs: 4,
            seaweedfs_tls: false,
            encrypt_content: false,
            restart: RestartDelay::Never,
            raft_profile: RaftProfile::default(),
        };
        let mut all: Vec<String> = Vec::new();
        let routers = spec.router_ports().into_iter();
        all.extend(routers.flat_map(|it| {
            let mysql = [it.rw, it.ro, it.tunnel, it.admin];
            mysql.into_iter().chain(it.redis.into_iter().flatten()).chain(it.s3)
        }));
        all.extend(
            spec.supervisor_ports()
                .into_iter()
                .flat_map(|it| [it.api, it.link, it.raft]),
        );
        all.extend(
            spec.node_ports()
                .into_iter()
                .flat_map(|it| [it.door, it.relay, it.metrics]),
        );
        let redis = spec.redis_ports().into_iter();
        all.extend(redis.flat_map(|it| [loopback(it.port), loopback(it.bus)]));
        let weed = spec.weed_ports().into_iter();
        all.extend(weed.flat_map(|it| [loopback(it.port), loopback(it.grpc)]));
        let count = LabSpec::port_count(6, 2, 6, 4);
        let wanted: BTreeSet<String> = (17_000..17_000 + count).map(loopback).collect();
        assert_eq!(all.len(), wanted.len());
        assert_eq!(all.into_iter().collect::<BTreeSet<_>>(), wanted);
    }

    #[test]
    fn delays_are_read() {
        assert_eq!("1s".parse(), Ok(RestartDelay::After(Duration::from_secs(1))));
        assert_eq!("250ms".parse(), Ok(RestartDelay::After(Duration::from_millis(250))));
        assert_eq!("never".parse(), Ok(RestartDelay::Never));
        assert!("1".parse::<RestartDelay>().is_err());
        assert!("1h".parse::<RestartDelay>().is_err());
    }
}
