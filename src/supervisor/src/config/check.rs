//! Validates the configuration as a whole.

use std::collections::BTreeSet;

use thiserror::Error;

use super::{ClusterConfig, Config};

/// An invalid or inconsistent configuration.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum ConfigError {
    /// This supervisor's id is not among the peers.
    #[error("id `{0}` is not among `peers`; list every supervisor there, this one included")]
    NotAPeer(String),
    /// A name or an address is used twice.
    #[error("{field}: `{value}` is used twice; each needs its own")]
    Duplicate {
        /// The configuration key.
        field: &'static str,
        /// The duplicate value.
        value: String,
    },
    /// An address is not `host:port`.
    #[error("{field}: `{value}` is not `host:port`")]
    Address {
        /// The configuration key.
        field: String,
        /// The invalid value.
        value: String,
    },
    /// A peer's `api` is not a base URL.
    #[error("peers: api `{0}` is not a base URL such as `https://10.0.0.1:7003`")]
    Url(String),
    /// A name cannot be used in a certificate.
    #[error("{field}: `{value}` is not a name; use 1 to 63 of a-z, 0-9 and `-`, starting with a letter")]
    Name {
        /// The configuration key.
        field: &'static str,
        /// The invalid value.
        value: String,
    },
    /// No cluster is configured.
    #[error("clusters is empty; declare at least one cluster under `clusters`, `redis` or `seaweedfs`")]
    NoClusters,
    /// There is no id for certificates and links.
    #[error(
        "tier: required because `clusters` is empty; set it to the id in the certificates (`quorate pki init --cluster ID`)"
    )]
    NoTier,
    /// Both `cluster` and `clusters` are set.
    #[error("cluster: cannot be combined with `clusters`; move it there")]
    BothForms,
    /// A cluster has no nodes.
    #[error("{0} is empty; name at least one node")]
    NoNodes(String),
    /// No node may become primary.
    #[error("{0}: every priority is 0, so no node can become primary; give one a higher priority")]
    NoCandidate(String),
    /// The `backup` section is wrong.
    #[error("{0}")]
    Backup(String),
    /// The `notify` section is wrong.
    #[error("{0}")]
    Notify(String),
    /// A duration is out of range.
    #[error("clusters: policy.{field} is {value}; {rule}")]
    Policy {
        /// The configuration key.
        field: &'static str,
        /// Its value in milliseconds.
        value: u64,
        /// The allowed range.
        rule: &'static str,
    },
}

impl Config {
    /// Validates the configuration as a whole.
    ///
    /// # Errors
    /// Names the invalid field and how to correct it.
    pub fn check(&self) -> Result<(), ConfigError> {
        if !self.peers.iter().any(|peer| peer.id == self.id) {
            return Err(ConfigError::NotAPeer(self.id.clone()));
        }
        let mut used = BTreeSet::new();
        for peer in &self.peers {
            check_name("peers: id", &peer.id)?;
            check_address("peers: raft", &peer.raft)?;
            check_address("peers: link", &peer.link)?;
            let host = peer.api.strip_prefix("https://").unwrap_or_default();
            check_address("peers: api", host).map_err(|_| ConfigError::Url(peer.api.clone()))?;
            for value in [&peer.id, &peer.raft, &peer.link, &peer.api] {
                if !used.insert(value.clone()) {
                    return Err(ConfigError::Duplicate {
                        field: "peers",
                        value: value.clone(),
                    });
                }
            }
        }
        if let Some(tier) = &self.tier {
            check_name("tier", tier)?;
        }
        self.check_mariadb()?;
        self.check_redis()?;
        self.check_seaweedfs()?;
        (self.notify.iter()).try_for_each(|it| it.check().map_err(ConfigError::Notify))?;
        self.check_backup().map_err(ConfigError::Backup)
    }

    fn check_backup(&self) -> Result<(), String> {
        let Some(backup) = &self.backup else { return Ok(()) };
        let exists =
            |name: &str| self.has_mariadb(name) || self.redis.contains_key(name) || self.seaweedfs.contains_key(name);
        match backup.exclude.iter().find(|name| !exists(name)) {
            Some(name) => Err(format!(
                "backup.exclude: there is no cluster `{name}`; use a key of `clusters`, `redis` or `seaweedfs`"
            )),
            None => backup.check(),
        }
    }

    fn check_mariadb(&self) -> Result<(), ConfigError> {
        match (&self.cluster, self.clusters.is_empty()) {
            (None, true) if self.redis.is_empty() && self.seaweedfs.is_empty() => return Err(ConfigError::NoClusters),
            (None, true) if self.tier.is_none() => return Err(ConfigError::NoTier),
            (Some(_), false) => return Err(ConfigError::BothForms),
            (Some(single), true) => {
                check_name("cluster.id", &single.id)?;
                return ClusterConfig::from(single).check("cluster", &mut BTreeSet::new());
            }
            (None, _) => {}
        }
        let (mut ids, mut proxy_addresses) = (BTreeSet::new(), BTreeSet::new());
        for (name, cluster) in &self.clusters {
            check_name("clusters", name)?;
            check_name("clusters: id", cluster.id(name))?;
            cluster.check(&format!("clusters.{name}"), &mut proxy_addresses)?;
            if !ids.insert(cluster.id(name)) {
                return Err(ConfigError::Duplicate {
                    field: "clusters: id",
                    value: cluster.id(name).to_owned(),
                });
            }
        }
        Ok(())
    }

    fn has_mariadb(&self, name: &str) -> bool {
        self.declared().any(|(declared, _)| declared == name)
    }

    fn check_seaweedfs(&self) -> Result<(), ConfigError> {
        for (name, cluster) in &self.seaweedfs {
            check_name("seaweedfs", name)?;
            if self.has_mariadb(name) || self.redis.contains_key(name) {
                return Err(ConfigError::Duplicate {
                    field: "seaweedfs",
                    value: name.clone(),
                });
            }
            let field = format!("seaweedfs.{name}.masters");
            if cluster.masters.is_empty() {
                return Err(ConfigError::NoNodes(field));
            }
            for master in &cluster.masters {
                // The address may end with a gRPC port.
                check_address(&field, without_grpc(master))?;
            }
        }
        Ok(())
    }

    fn check_redis(&self) -> Result<(), ConfigError> {
        for (name, cluster) in &self.redis {
            check_name("redis", name)?;
            if self.has_mariadb(name) {
                return Err(ConfigError::Duplicate {
                    field: "redis",
                    value: name.clone(),
                });
            }
            let field = format!("redis.{name}.nodes");
            if cluster.nodes.is_empty() {
                return Err(ConfigError::NoNodes(field));
            }
            for node in &cluster.nodes {
                check_address(&field, node)?;
            }
        }
        Ok(())
    }
}

/// `host:port` of `host:port.grpcport`.
fn without_grpc(master: &str) -> &str {
    match master.rsplit_once(':') {
        Some((host, ports)) => {
            let port = ports.split('.').next().unwrap_or_default();
            master.get(..host.len() + 1 + port.len()).unwrap_or(master)
        }
        None => master,
    }
}

impl ClusterConfig {
    /// `path` is the cluster's key in the file. `proxy_addresses` has the proxy addresses of the clusters checked so far.
    fn check<'a>(&'a self, path: &str, proxy_addresses: &mut BTreeSet<&'a String>) -> Result<(), ConfigError> {
        let field = |field: &str| format!("{path}.{field}");
        for (id, node) in &self.nodes {
            check_name("clusters: nodes", id)?;
            check_address(&field(&format!("nodes.{id}.door")), &node.door)?;
            if !proxy_addresses.insert(&node.door) {
                return Err(ConfigError::Duplicate {
                    field: "clusters: nodes: door",
                    value: node.door.clone(),
                });
            }
        }
        if self.nodes.is_empty() {
            return Err(ConfigError::NoNodes(field("nodes")));
        }
        if self.nodes.values().all(|node| node.priority == 0) {
            return Err(ConfigError::NoCandidate(field("nodes")));
        }
        self.policy.check()
    }
}

pub(super) fn is_name(value: &str) -> bool {
    let letters = value
        .bytes()
        .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    let begins = value.starts_with(|first: char| first.is_ascii_lowercase());
    letters && begins && value.len() <= 63
}

fn check_name(field: &'static str, value: &str) -> Result<(), ConfigError> {
    if is_name(value) {
        return Ok(());
    }
    Err(ConfigError::Name {
        field,
        value: value.to_owned(),
    })
}

fn check_address(field: &str, value: &str) -> Result<(), ConfigError> {
    let parts = value.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    match parts.and_then(|(_, port)| port.parse::<u16>().ok()) {
        Some(port) if port > 0 => Ok(()),
        _ => Err(ConfigError::Address {
            field: field.to_owned(),
            value: value.to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::NodeId;
    use quorate_model::mariadb::Policy;

    use super::*;

    fn json() -> serde_json::Value {
        let peer = |n: u16| {
            let (raft, link) = (format!("127.0.0.1:{}", 7000 + n), format!("127.0.0.1:{}", 7100 + n));
            serde_json::json!({"id": format!("s{n}"), "raft": raft, "link": link, "api": format!("https://127.0.0.1:{}", 7200 + n)})
        };
        serde_json::json!({
            "id": "s1",
            "clusters": {"main": {"id": "lab", "nodes": {"m1": {"door": "127.0.0.1:7301"}}}},
            "peers": [peer(1), peer(2), peer(3)],
            "listen": {"raft": "127.0.0.1:7001", "link": "127.0.0.1:7101", "api": "127.0.0.1:7201"},
            "data_dir": "/var/lib/quorate",
            "tls": {"ca": "ca.crt", "cert": "s1.crt", "key": "s1.key"},
            "tokens_file": "tokens.json",
            "redis": {"cache": {"nodes": ["10.0.0.1:6379"]}},
        })
    }

    #[test]
    fn defaults_are_the_models() {
        let config: Config = serde_json::from_value(json()).unwrap();
        config.check().unwrap();
        let spec = config.specs().next().unwrap();
        assert_eq!((spec.name.as_str(), spec.cluster.as_str()), ("main", "lab"));
        assert_eq!(spec.policy, Policy::default());
        assert_eq!(spec.nodes[&NodeId::from("m1")].priority, 100);
    }

    #[test]
    fn a_tier_needs_a_cluster_of_any_engine() {
        let mut config: Config = serde_json::from_value(json()).unwrap();
        config.clusters.clear();
        config.tier = Some("shop".to_owned());
        assert_eq!((config.check(), config.tier_id()), (Ok(()), "shop"));
        config.redis.clear();
        assert_eq!(config.check(), Err(ConfigError::NoClusters));
    }

    #[test]
    fn unknown_fields_are_refused() {
        let mut typo = json();
        typo["clusters"]["main"]["policy"]["leese_ttl_ms"] = 1.into();
        assert!(
            serde_json::from_value::<Config>(typo)
                .unwrap_err()
                .to_string()
                .contains("leese_ttl_ms")
        );
    }

    #[test]
    fn contradictions_are_named() {
        for (path, value, word) in [
            ("/id", serde_json::json!("s9"), "`s9` is not among"),
            ("/peers/1/id", "s1".into(), "twice"),
            ("/peers/0/link", "nowhere".into(), "peers: link"),
            ("/peers/0/api", "127.0.0.1:1".into(), "base URL"),
            ("/clusters", serde_json::json!({}), "tier: required"),
            ("/clusters/main/id", "The Lab".into(), "clusters: id"),
            (
                "/redis/cache/nodes",
                serde_json::json!([]),
                "redis.cache.nodes is empty",
            ),
            ("/redis/cache/nodes/0", "10.0.0.1".into(), "redis.cache.nodes"),
            ("/redis", serde_json::json!({"main": {"nodes": ["a:1"]}}), "twice"),
            (
                "/clusters/main/nodes",
                serde_json::json!({}),
                "clusters.main.nodes is empty",
            ),
            (
                "/clusters/main/nodes/m1",
                serde_json::json!({"door": "a:1", "priority": 0}),
                "priority",
            ),
            (
                "/clusters/main/nodes/m1/door",
                "a".into(),
                "clusters.main.nodes.m1.door",
            ),
        ] {
            let mut wrong = json();
            *wrong.pointer_mut(path).unwrap() = value;
            let config: Config = serde_json::from_value(wrong).unwrap();
            let error = config.check().unwrap_err().to_string();
            assert!(error.contains(word), "{path}: {error}");
        }
    }

    /// The same cluster in the deprecated form.
    fn single(name: &str) -> serde_json::Value {
        let mut file = json();
        let clusters = file.as_object_mut().unwrap().remove("clusters").unwrap();
        file["cluster"] = clusters["main"].clone();
        file["cluster"]["name"] = name.into();
        file
    }

    #[test]
    fn the_deprecated_cluster_section_declares_the_same_cluster() {
        let old: Config = serde_json::from_value(single("main")).unwrap();
        let new: Config = serde_json::from_value(json()).unwrap();
        old.check().unwrap();
        assert_eq!(old.specs().collect::<Vec<_>>(), new.specs().collect::<Vec<_>>());
        assert_eq!(old.cluster_ids().collect::<Vec<_>>(), ["lab"]);
        assert!(old.deprecations()[0].contains("`clusters.main`"));
        assert!(new.deprecations().is_empty());
    }

    #[test]
    fn the_deprecated_cluster_section_keeps_a_free_form_name() {
        let old: Config = serde_json::from_value(single("Shop (EU)")).unwrap();
        old.check().unwrap();
        assert_eq!(old.specs().next().unwrap().name, "Shop (EU)");
        assert!(old.deprecations()[0].contains("`clusters.lab`"));
    }

    #[test]
    fn the_deprecated_cluster_section_is_checked() {
        let check = |file| serde_json::from_value::<Config>(file).unwrap().check();
        let mut both = single("old");
        both["clusters"] = json()["clusters"].clone();
        assert_eq!(check(both), Err(ConfigError::BothForms));
        let mut empty = single("main");
        empty["cluster"]["nodes"] = serde_json::json!({});
        assert_eq!(check(empty), Err(ConfigError::NoNodes("cluster.nodes".to_owned())));
        assert!(matches!(check(single("cache")), Err(ConfigError::Duplicate { .. })));
    }
}
