//! The pods of a Redis Cluster.

use super::pods::pod_host;
use crate::site::quorate_yaml::{Redis, Values};

/// The port for clients and replication.
pub(crate) const PORT: u16 = 6379;
/// File with the password, for clients.
pub(crate) const PASSWORD: &str = "redis";
/// File with the password of the routers' own user.
pub(crate) const ROUTER_PASSWORD: &str = "redis-router";

/// The Service that gives each pod its DNS name. The one with the cluster's own name leads to the routers.
pub(crate) fn peers(redis: &Redis) -> String {
    format!("{}-nodes", redis.name)
}

/// The pods' names.
pub(crate) fn names(redis: &Redis) -> Vec<String> {
    (0..redis.nodes).map(|nth| format!("{}-{nth}", redis.name)).collect()
}

/// `host:port` of every pod.
pub(crate) fn addresses(values: &Values, redis: &Redis) -> Vec<String> {
    let names = names(redis).into_iter();
    names
        .map(|name| format!("{}:{PORT}", pod_host(values, &name, &peers(redis))))
        .collect()
}
