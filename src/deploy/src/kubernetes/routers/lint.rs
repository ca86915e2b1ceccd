//! Warnings about workloads that get a sidecar.

use serde_json::Value;

use crate::site::quorate_yaml::layout::routers;
use crate::site::quorate_yaml::{FILE, Values};

/// Each warning continues a sentence that begins with the workload's name.
pub(super) fn warnings(values: &Values, namespace: Option<&str>, pod: &Value) -> Vec<String> {
    let both = [service_account(values, namespace, pod), response_cache(values, pod)];
    both.into_iter().flatten().collect()
}

fn service_account(values: &Values, namespace: Option<&str>, pod: &Value) -> Option<String> {
    let mut named = ["serviceAccountName", "serviceAccount"]
        .into_iter()
        .filter_map(|key| pod[key].as_str());
    let account = named.find(|it| !it.is_empty()).unwrap_or("default");
    let accounts = routers::accounts(values);
    let entries = accounts.iter().filter_map(|it| it.split_once('/'));
    let allowed = Vec::from_iter(
        entries
            .filter(|(_, name)| ["*", account].contains(name))
            .map(|(namespace, _)| namespace),
    );
    if allowed.contains(&namespace.unwrap_or("default")) {
        return None;
    }
    if namespace.is_none() && !allowed.is_empty() {
        return Some(format!(
            "has no namespace, and its router gets a certificate only in: {}. Apply it there, or extend `applications` in {FILE}",
            allowed.join(", ")
        ));
    }
    let entry = format!("{}/{account}", namespace.unwrap_or("NAMESPACE"));
    Some(format!(
        "will not start, because its router gets no certificate. Add {entry:?} to `applications` in {FILE}, then run \
         `quorate manifests` and apply the folder"
    ))
}

/// Finds a Triton whose response cache would fill a cluster that does not evict.
fn response_cache(values: &Values, pod: &Value) -> Option<String> {
    let containers = pod["containers"].as_array()?.iter();
    let lists = containers
        .flat_map(|it| [&it["command"], &it["args"]])
        .filter_map(Value::as_array);
    let words = Vec::from_iter(
        lists
            .flatten()
            .filter_map(Value::as_str)
            .flat_map(str::split_whitespace),
    );
    let option = |prefix: &str| words.iter().find_map(|word| Some(word.split_once(prefix)?.1));
    option("redis,host=").filter(|host| ["127.0.0.1", "localhost"].contains(host))?;
    let port: u16 = option("redis,port=")?.parse().ok()?;
    let redis = values
        .redis
        .iter()
        .find(|it| [it.port, it.cache_port()].contains(&port) && !it.evicts())?;
    Some(format!(
        "caches Triton's responses without a TTL in Redis cluster `{}`, which refuses all writes once it is full. Use a separate \
         cluster with `maxmemory_policy: allkeys-lru`",
        redis.name
    ))
}
