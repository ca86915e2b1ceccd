//! Assigns a lab's processes to hosts, as a site would have them.
//!
//! ```text
//!  data1    s1 m1 c1 c6 k1 v1 f1 g1        app1     r1 b1 registry
//!  data2    s2 m2 c2 c4 k2 v2 f2 g2        triton1  t1 sync1
//!  data3    s3 m3 c3 c5 k3 v3
//! ```
//!
//! All hosts share the loopback address, so the planners see one machine and never move a Redis replica. The lab
//! therefore pairs the Redis servers itself.

use std::collections::BTreeMap;

use quorate_deploy::redis_cluster::Pair;

use super::spec::{LabSpec, REGISTRY, WORKER};

/// The host of each process.
#[derive(Debug)]
pub(crate) struct Hosts(BTreeMap<String, String>);

impl Hosts {
    pub(crate) fn of(spec: &LabSpec) -> Self {
        let supervisors = numbered(spec.supervisor_ports().into_iter().map(|it| (it.id, ())));
        let nodes = numbered(spec.node_ports().into_iter().map(|it| (it.id, it.cluster.name)));
        let redis = numbered(spec.redis_ports().into_iter().map(|it| (it.id, it.cluster)));
        let weed = numbered(spec.weed_ports().into_iter().map(|it| (it.id, (it.cluster, it.role))));
        let data = supervisors
            .chain(nodes)
            .chain(redis.map(|(id, server)| (id, redis_host(spec, server))))
            .chain(weed);
        let applications = numbered(spec.router_ports().into_iter().map(|it| (it.id, it.cluster.name)))
            .chain(spec.backup.iter().map(|_| (WORKER.to_owned(), 0)))
            .chain(spec.registry.then(|| (REGISTRY.to_owned(), 0)));
        let tritons = spec.triton_ports().into_iter().enumerate();
        let tritons = tritons.flat_map(|(index, it)| [(it.id, index), (it.syncer_id, index)]);
        let named = |kind: &'static str| move |(id, index): (String, usize)| (id, format!("{kind}{}", index + 1));
        let all = data
            .map(named("data"))
            .chain(applications.map(named("app")))
            .chain(tritons.map(named("triton")));
        Self(all.collect())
    }

    /// The name of the host of process `id`; none if the lab has no such process.
    pub(crate) fn name(&self, id: &str) -> Option<String> {
        self.0.get(id).cloned()
    }
}

/// The replicas of a new Redis Cluster. Its first servers are the masters, and the others follow them in turn.
pub(crate) fn redis_pairs(spec: &LabSpec) -> Vec<Pair> {
    let shards = usize::from(spec.redis_shards());
    let replicas = (shards..spec.redis.into()).map(|replica| Pair {
        replica,
        master: replica % shards,
    });
    replicas.collect()
}

/// Each master has a host of its own, so that a majority of them survives the loss of one. Its replicas are on the
/// following hosts.
fn redis_host(spec: &LabSpec, server: usize) -> usize {
    let shards = usize::from(spec.redis_shards());
    let hosts = shards.max(usize::from(spec.redis).div_ceil(shards));
    (server % shards + server / shards) % hosts
}

/// Numbers the members of each group from 0.
fn numbered<G: Ord>(members: impl Iterator<Item = (String, G)>) -> impl Iterator<Item = (String, usize)> {
    let mut counts = BTreeMap::<G, usize>::new();
    members.map(move |(id, group)| {
        let count = counts.entry(group).or_default();
        *count += 1;
        (id, *count - 1)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use super::*;

    fn spec(settings: &Value) -> LabSpec {
        let mut spec = json!({"cluster": "lab", "base_port": 17_000, "mariadb": 3, "routers": 1, "restart": "Never"});
        spec.as_object_mut()
            .unwrap()
            .extend(settings.as_object().cloned().unwrap());
        serde_json::from_value(spec).unwrap()
    }

    /// One line per host, with its processes.
    fn listing(spec: &LabSpec) -> Vec<String> {
        let (hosts, mut lines) = (Hosts::of(spec), BTreeMap::<_, Vec<_>>::new());
        for (id, _) in spec.processes() {
            lines.entry(hosts.name(&id).unwrap()).or_default().push(id);
        }
        Vec::from_iter(lines.iter().map(|(host, ids)| format!("{host}: {}", ids.join(" "))))
    }

    #[test]
    fn a_whole_lab_is_laid_out_like_a_site() {
        let settings = json!({"redis": 6, "seaweedfs": 3, "registry": true, "triton": 2, "backup": {"location": "/b"}});
        let expected = [
            "app1: r1 b1 registry",
            "data1: s1 m1 c1 c6 k1 v1 f1 g1",
            "data2: s2 m2 c2 c4 k2 v2 f2 g2",
            "data3: s3 m3 c3 c5 k3 v3",
            "triton1: t1 sync1",
            "triton2: t2 sync2",
        ];
        assert_eq!(listing(&spec(&settings)), expected);
    }

    #[test]
    fn clusters_share_the_hosts_and_a_larger_one_adds_hosts() {
        let settings = json!({"clusters": ["a", "b"], "mariadb": 4, "routers": 2, "seaweedfs": 5});
        let expected = [
            "app1: r1 r3",
            "app2: r2 r4",
            "data1: s1 m1 m5 k1 v1 f1 g1",
            "data2: s2 m2 m6 k2 v2 f2 g2",
            "data3: s3 m3 m7 k3 v3",
            "data4: m4 m8 v4",
            "data5: v5",
        ];
        assert_eq!(listing(&spec(&settings)), expected);
    }

    #[test]
    fn no_host_has_two_redis_masters_or_two_servers_of_a_shard() {
        let clusters = json!([{"name": "a", "policy": "store"}, {"name": "b", "policy": "cache"}]);
        for (shards, servers) in (3..=6).flat_map(|shards| (2 * shards..=12).map(move |servers| (shards, servers))) {
            let spec = spec(&json!({"redis": servers, "redis_shards": shards, "redis_clusters": clusters}));
            let (hosts, pairs) = (Hosts::of(&spec), redis_pairs(&spec));
            assert_eq!(pairs.len(), servers - shards);
            for cluster in spec.redis_ports().chunks(servers) {
                let are_apart = |group: Vec<usize>| {
                    let used = BTreeSet::from_iter(group.iter().map(|index| hosts.name(&cluster[*index].id).unwrap()));
                    used.len() == group.len()
                };
                assert!(are_apart((0..shards).collect()), "{shards} shards, {servers} servers");
                for master in 0..shards {
                    let replicas = pairs.iter().filter(|it| it.master == master).map(|it| it.replica);
                    let shard = Vec::from_iter(replicas.chain([master]));
                    assert!(
                        shard.len() > 1 && are_apart(shard),
                        "{shards} shards, {servers} servers"
                    );
                }
            }
        }
    }
}
