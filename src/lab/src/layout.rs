//! Lists a lab's processes and assigns their ports.
//!
//! The order is fixed, and additions go last: commands derive the addresses of a lab that an earlier release started from its `spec.json`.

use quorate_output::Problem;

use super::addresses::{
    LabCluster, Listener, ListenerKind, NodePorts, RedisPorts, RouterPorts, SupervisorPorts, TritonPorts, WeedPorts,
    WeedRole, loopback,
};
use super::ports;
use super::spec::{Kind, LabSpec, REGISTRY, WORKER};

const SUPERVISORS: u16 = 3;
/// In each SeaweedFS cluster.
const WEED_MASTERS: u16 = 3;
const WEED_FILERS: u16 = 2;
const WEED_GATEWAYS: u16 = 2;

/// The addresses of every process.
#[derive(Debug)]
struct Layout {
    routers: Vec<RouterPorts>,
    supervisors: Vec<SupervisorPorts>,
    nodes: Vec<NodePorts>,
    redis: Vec<RedisPorts>,
    weed: Vec<WeedPorts>,
    worker_metrics: Option<String>,
    registry: Option<String>,
    tritons: Vec<TritonPorts>,
    port_count: u16,
}

impl LabSpec {
    /// How many ports it takes.
    pub(crate) fn port_count(&self) -> u16 {
        Layout::of(self).port_count
    }

    /// The address of the backup worker's metrics.
    pub(crate) fn worker_metrics(&self) -> Option<String> {
        Layout::of(self).worker_metrics
    }

    /// `host:port` of the model registry.
    pub(crate) fn registry_address(&self) -> Option<String> {
        Layout::of(self).registry
    }

    /// The Triton servers and their syncers.
    pub(crate) fn triton_ports(&self) -> Vec<TritonPorts> {
        Layout::of(self).tritons
    }

    /// The routers.
    pub(crate) fn router_ports(&self) -> Vec<RouterPorts> {
        Layout::of(self).routers
    }

    /// The supervisors.
    pub(crate) fn supervisor_ports(&self) -> Vec<SupervisorPorts> {
        Layout::of(self).supervisors
    }

    /// The MariaDB nodes.
    pub(crate) fn node_ports(&self) -> Vec<NodePorts> {
        Layout::of(self).nodes
    }

    /// The servers of all Redis Clusters.
    pub(crate) fn redis_ports(&self) -> Vec<RedisPorts> {
        Layout::of(self).redis
    }

    /// The processes of all SeaweedFS clusters, in the order in which they are started.
    pub(crate) fn weed_ports(&self) -> Vec<WeedPorts> {
        Layout::of(self).weed
    }

    /// Checks that all its ports are free.
    pub(crate) fn check_ports(&self) -> Result<(), Problem> {
        ports::check_block(self.base_port, self.port_count())
    }

    /// `host:port` of the servers of one Redis Cluster.
    pub(crate) fn redis_addresses(&self, cluster: &str) -> Vec<String> {
        self.redis_ports()
            .iter()
            .filter(|it| it.cluster == cluster)
            .map(RedisPorts::address)
            .collect()
    }

    /// The processes of one SeaweedFS cluster that have this role.
    pub(crate) fn weed_servers(&self, cluster: &str, role: WeedRole) -> Vec<WeedPorts> {
        self.weed_ports()
            .into_iter()
            .filter(|it| it.cluster == cluster && it.role == role)
            .collect()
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
        let tritons = self.triton_ports().into_iter();
        supervisors
            .chain(agents)
            .chain(routers)
            .chain(redis)
            .chain(weed)
            .chain(self.backup.iter().map(|_| (WORKER.to_owned(), Kind::Backup)))
            .chain(self.registry.then(|| (REGISTRY.to_owned(), Kind::Registry)))
            .chain(tritons.flat_map(|it| [(it.id, Kind::Triton), (it.syncer_id, Kind::Syncer)]))
            .collect()
    }
}

/// The next free port. It wraps, so that a block past the last port can be counted and then refused.
struct Allocator(u16);

impl Allocator {
    const fn port(&mut self) -> u16 {
        let port = self.0;
        self.0 = port.wrapping_add(1);
        port
    }

    fn address(&mut self) -> String {
        loopback(self.port())
    }

    fn add_listeners(&mut self, routers: &mut [RouterPorts], clusters: &[String], kinds: &[ListenerKind]) {
        for router in routers {
            for cluster in clusters {
                router.listeners.extend(kinds.iter().map(|kind| Listener {
                    cluster: cluster.clone(),
                    kind: *kind,
                    address: self.address(),
                }));
            }
        }
    }
}

impl Layout {
    fn of(spec: &LabSpec) -> Self {
        let mut next = Allocator(spec.base_port);
        let (clusters, stores) = (spec.clusters(), spec.seaweedfs_clusters());
        let redis_names = Vec::from_iter(spec.redis_clusters().into_iter().map(|it| it.name));
        let mut routers = Vec::from_iter(members('r', &clusters, spec.routers).map(|(id, cluster)| RouterPorts {
            id,
            cluster,
            rw: next.address(),
            ro: next.address(),
            tunnel: next.address(),
            admin: next.address(),
            listeners: Vec::new(),
            inference: None,
        }));
        let supervisors = Vec::from_iter((1..=SUPERVISORS).map(|number| SupervisorPorts {
            id: format!("s{number}"),
            api: next.address(),
            link: next.address(),
            raft: next.address(),
        }));
        let nodes = Vec::from_iter(members('m', &clusters, spec.mariadb).map(|(id, cluster)| NodePorts {
            id,
            cluster,
            door: next.address(),
            relay: next.address(),
            metrics: next.address(),
        }));
        let mut redis = Vec::from_iter(members('c', &redis_names, spec.redis).map(|(id, cluster)| RedisPorts {
            id,
            cluster,
            port: next.port(),
            bus: next.port(),
            metrics: String::new(),
        }));
        next.add_listeners(&mut routers, &redis_names, &[ListenerKind::Redis, ListenerKind::Cache]);
        next.add_listeners(&mut routers, &stores, &[ListenerKind::S3]);
        let mut weed = weed_servers(&stores, spec.seaweedfs, &mut next);
        redis.iter_mut().for_each(|server| server.metrics = next.address());
        weed.iter_mut().for_each(|server| server.metrics = next.address());
        if spec.engines.redis_replicated {
            next.add_listeners(&mut routers, &redis_names, &[ListenerKind::Replicated]);
        }
        Self {
            supervisors,
            nodes,
            redis,
            weed,
            worker_metrics: spec.backup.as_ref().map(|_| next.address()),
            registry: spec.registry.then(|| next.address()),
            tritons: Vec::from_iter((1..=spec.triton).map(|number| TritonPorts {
                id: format!("t{number}"),
                syncer_id: format!("sync{number}"),
                http: next.port(),
                grpc: next.port(),
                metrics: next.port(),
                syncer: next.port(),
            })),
            routers: Vec::from_iter(routers.into_iter().map(|router| RouterPorts {
                inference: (spec.triton > 0).then(|| (next.address(), next.address())),
                ..router
            })),
            port_count: next.0.wrapping_sub(spec.base_port),
        }
    }
}

fn weed_servers(clusters: &[String], volumes: u16, next: &mut Allocator) -> Vec<WeedPorts> {
    let mut servers = Vec::new();
    for (role, count) in [
        (WeedRole::Master, WEED_MASTERS),
        (WeedRole::Volume, volumes),
        (WeedRole::Filer, WEED_FILERS),
        (WeedRole::Gateway, WEED_GATEWAYS),
    ] {
        servers.extend(members(role.letter(), clusters, count).map(|(id, cluster)| WeedPorts {
            id,
            cluster,
            role,
            port: next.port(),
            grpc: next.port(),
            metrics: String::new(),
        }));
    }
    servers
}

/// `each` ids per cluster, numbered across all clusters.
fn members<C: Clone>(letter: char, clusters: &[C], each: u16) -> impl Iterator<Item = (String, C)> {
    let owners = clusters
        .iter()
        .flat_map(move |cluster| vec![cluster.clone(); each.into()]);
    (1..).map(move |number| format!("{letter}{number}")).zip(owners)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn every_address_is_unique_and_within_the_block() {
        let spec = json!({
            "cluster": "lab", "clusters": ["main", "billing"], "base_port": 17_000, "mariadb": 3, "routers": 2, "redis": 6,
            "seaweedfs": 4, "restart": "Never", "redis_replicated": true, "seaweedfs_clusters": ["a", "b"],
            "redis_clusters": [{"name": "a", "policy": "store"}, {"name": "b", "policy": "cache"}],
            "registry": true, "triton": 2,
        });
        let layout = Layout::of(&serde_json::from_value(spec).unwrap());
        assert_eq!((layout.redis.len(), layout.weed.len()), (12, 22));
        let mut all = Vec::new();
        for it in layout.routers {
            assert_eq!(it.listeners.len(), 8);
            let (http, grpc) = it.inference.unwrap();
            all.extend([it.rw, it.ro, it.tunnel, it.admin, http, grpc]);
            all.extend(it.listeners.into_iter().map(|listener| listener.address));
        }
        all.extend(layout.supervisors.into_iter().flat_map(|it| [it.api, it.link, it.raft]));
        all.extend(layout.nodes.into_iter().flat_map(|it| [it.door, it.relay, it.metrics]));
        all.extend(
            layout
                .redis
                .into_iter()
                .flat_map(|it| [it.address(), loopback(it.bus), it.metrics]),
        );
        all.extend(
            layout
                .weed
                .into_iter()
                .flat_map(|it| [it.address(), loopback(it.grpc), it.metrics]),
        );
        all.extend(layout.registry);
        for it in layout.tritons {
            all.extend([it.http, it.grpc, it.metrics, it.syncer].map(loopback));
        }
        all.sort();
        assert_eq!(all, Vec::from_iter((17_000..17_000 + layout.port_count).map(loopback)));
    }

    #[test]
    fn a_lab_of_the_last_release_keeps_its_addresses() {
        let spec = serde_json::from_str(include_str!("../../app/tests/releases/419b4bb8/spec.json")).unwrap();
        let recorded: Value = serde_json::from_str(include_str!("../../app/tests/releases/419b4bb8/lab.json")).unwrap();
        let layout = Layout::of(&spec);
        assert_eq!(layout.nodes[2].door, recorded["mariadb"][2]["door"]);
        assert_eq!(layout.redis[5].address(), recorded["redis"][5]["address"]);
        assert_eq!(
            layout.weed.last().unwrap().address(),
            recorded["seaweedfs"]["gateways"][1]["address"]
        );
        for listener in &layout.routers[0].listeners {
            assert_eq!(listener.address, recorded["routers"][0][listener.kind.name()]);
        }
    }
}
