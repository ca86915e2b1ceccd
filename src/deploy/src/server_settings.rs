//! Checks the `settings` that `quorate.yaml` and `hosts.yaml` pass on to a server.

use std::collections::BTreeMap;

use quorate_output::Problem;

pub(crate) const MANAGED: &str = "remove it: failover, routing or security depends on Quorate's value";
/// Redis directives that cannot be set, besides those that begin with `cluster-announce-`.
const REDIS_MANAGED: [&str; 27] = [
    "appendonly",
    "bind",
    "cluster-config-file",
    "cluster-enabled",
    "cluster-port",
    "cluster-require-full-coverage",
    "daemonize",
    "dir",
    "include",
    "masterauth",
    "masteruser",
    "min-replicas-max-lag",
    "min-replicas-to-write",
    "min-slaves-to-write",
    "port",
    "primaryauth",
    "rename-command",
    "replicaof",
    "requirepass",
    "slaveof",
    "tls-auth-clients",
    "tls-ca-cert-file",
    "tls-cert-file",
    "tls-cluster",
    "tls-key-file",
    "tls-port",
    "tls-replication",
];

pub(crate) fn refuse_redis(name: &str) -> Option<&'static str> {
    match name.to_ascii_lowercase().as_str() {
        name if name.contains('_') && !name.contains('.') => Some("Redis directives have hyphens, not underscores"),
        name => (REDIS_MANAGED.contains(&name) || name.starts_with("cluster-announce-")).then_some(MANAGED),
    }
}

/// `refuse` returns the remedy for a name that cannot be set.
pub(crate) fn check_settings(
    file: &str,
    path: &str,
    settings: &BTreeMap<String, String>,
    refuse: fn(&str) -> Option<&'static str>,
) -> Result<(), Problem> {
    let wrong = |what: String, remedy: &str| Err(Problem::usage(format!("{file}: {what}"), remedy));
    for (name, value) in settings {
        let is_word = name.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
        if !is_word || !name.starts_with(|it: char| it.is_ascii_alphabetic()) {
            return wrong(
                format!("{path} has the invalid name {name:?}"),
                "write `name: value`, without leading dashes",
            );
        }
        if value.contains(char::is_control) {
            return wrong(
                format!("{path}.{name} contains a line break or control character"),
                "write the value on one line",
            );
        }
        if let Some(remedy) = refuse(name) {
            return wrong(format!("{path}.{name} cannot be set"), remedy);
        }
    }
    Ok(())
}

/// Checks the value of `appendfsync` among Redis settings.
pub(crate) fn check_appendfsync(file: &str, path: &str, settings: &BTreeMap<String, String>) -> Result<(), Problem> {
    for (name, value) in settings {
        let is_policy = ["always", "everysec", "no", "false"]
            .iter()
            .any(|it| value.trim_matches(['"', '\'', ' ']).eq_ignore_ascii_case(it));
        if name.eq_ignore_ascii_case("appendfsync") && !is_policy {
            return Err(Problem::usage(
                format!("{file}: {path}.{name} is {value:?}, with which Redis does not start"),
                "use always, everysec or no",
            ));
        }
    }
    Ok(())
}

/// Seconds before a service manager kills a stopping Redis agent, which waits for as long as its replica's synchronization advances.
pub(crate) const fn redis_stop_timeout_s(maxmemory_mib: u32) -> u32 {
    maxmemory_mib.saturating_add(600)
}
