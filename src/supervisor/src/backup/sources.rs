//! Describes the tier's clusters to the worker.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::backup::{MariadbNode, MariadbSource, Order, RedisSource, SeaweedfsSource};
use quorate_model::mariadb::{Phase, State};
use quorate_model::{ClusterId, Tier};

use super::Context;
use crate::config::Config;

/// The configured clusters. They are in every order, so that a backup cannot omit one that is not declared yet.
#[derive(Debug)]
pub(super) struct Sources {
    mariadb: BTreeMap<String, ClusterId>,
    /// The configured nodes.
    redis: BTreeMap<String, Vec<String>>,
    seaweedfs: Vec<String>,
}

impl Sources {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            mariadb: config.specs().map(|spec| (spec.name, spec.cluster)).collect(),
            redis: config
                .redis
                .iter()
                .map(|(name, it)| (name.clone(), it.nodes.clone()))
                .collect(),
            seaweedfs: config.seaweedfs.keys().cloned().collect(),
        }
    }

    /// The order, without its jobs.
    pub(super) fn order(&self, cx: &Context<'_>) -> Order {
        let (tier, state) = (cx.tier, &cx.record.state);
        let undeclared = self
            .mariadb
            .iter()
            .filter(|(_, id)| !tier.clusters.contains_key(*id) && !tier.removed.contains_key(*id));
        let undeclared = undeclared.map(|(name, id)| {
            (
                name.clone(),
                MariadbSource {
                    cluster: id.clone(),
                    ..MariadbSource::default()
                },
            )
        });
        let declared = tier.clusters.keys().filter_map(|id| mariadb(tier.mariadb(id)?));
        Order {
            index: cx.order_index,
            instance: state.worker.as_ref().map_or(0, |worker| worker.instance),
            lineage: state.lineage.clone().unwrap_or_default(),
            spec: cx.record.spec.clone(),
            mariadb: undeclared.chain(declared).collect(),
            redis: self
                .redis
                .iter()
                .map(|(name, nodes)| (name.clone(), redis(tier, name, nodes)))
                .collect(),
            seaweedfs: self
                .seaweedfs
                .iter()
                .map(|name| (name.clone(), seaweedfs(tier, name)))
                .collect(),
            jobs: Vec::new(),
        }
    }
}

/// Whether every MariaDB cluster has a primary, and every Redis cluster has formed.
pub(super) fn are_serving(tier: &Tier, order: &Order) -> bool {
    let has_slots = |name: &String| {
        let map = tier.redis_map(&ClusterId::new(name)).unwrap_or_default();
        map.members.values().any(|member| !member.slots.is_empty())
    };
    order.mariadb.values().all(|it| it.primary.is_some()) && order.redis.keys().all(has_slots)
}

fn mariadb(state: &State) -> Option<(String, MariadbSource)> {
    let spec = state.spec.as_ref()?;
    let nodes = spec.nodes.iter().map(|(id, node)| {
        let node = MariadbNode {
            door: node.door.clone(),
            in_ack_set: state.ack_set.contains_key(id),
            in_service: !state.is_out_of_service(id) && !state.rebuilds.contains_key(id),
        };
        (id.clone(), node)
    });
    let source = MariadbSource {
        cluster: spec.cluster.clone(),
        epoch: state.epoch,
        primary: state.primary.clone().filter(|_| state.phase == Phase::Open),
        timeline: state.timeline.clone(),
        nodes: nodes.collect(),
    };
    Some((spec.name.clone(), source))
}

fn redis(tier: &Tier, name: &str, configured: &[String]) -> RedisSource {
    let id = ClusterId::new(name);
    let known = tier.redis_map(&id).unwrap_or_default().published().nodes.into_keys();
    let seeds: BTreeSet<String> = known.chain(configured.iter().cloned()).collect();
    RedisSource {
        seeds: seeds.into_iter().collect(),
    }
}

fn seaweedfs(tier: &Tier, name: &str) -> SeaweedfsSource {
    let record = tier.seaweedfs_records.get(&ClusterId::new(name));
    record.map_or_else(SeaweedfsSource::default, |it| SeaweedfsSource {
        policies: (*it.state.policies).clone(),
    })
}
