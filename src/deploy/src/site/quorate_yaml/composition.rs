//! Checks that the clusters of a tier fit together: names, ports and filer stores.

use std::collections::BTreeMap;

use quorate_output::Problem;

use super::validation::{RESERVED_NAMES, is_label, is_object_name, wrong};
use super::{Sidecar, Values};

/// With its suffixes, a name must fit into a certificate's common name.
const NAME_MAX: usize = 32;
/// The suffixes that a cluster's objects append to its name.
const SUFFIXES: [&str; 11] = [
    "create", "database", "filer", "master", "nodes", "ro", "router", "rw", "servers", "tls", "volume",
];
/// The first words of other objects' names.
const PREFIXES: [&str; 6] = ["default", "quorate", "router", "sidecar", "supervisor", "tls"];
/// The other ports of a router, and those of a filer, which has a sidecar.
const RESERVED_PORTS: [u16; 9] = [3306, 3307, 3308, 8334, 8888, 9104, 9105, 18_334, 18_888];

impl Values {
    pub(super) fn check_composition(&self) -> Result<(), Problem> {
        if self.redis.is_empty() && self.seaweedfs.is_empty() && self.tier().is_some() {
            return if self.clusters.is_empty() {
                wrong(
                    "clusters is empty, and there is no other engine",
                    "add `redis: {}`, or a cluster such as `mariadb: {}`",
                )
            } else {
                wrong("tier is set without redis or seaweedfs", "remove it")
            };
        }
        let max = quorate_router::Config::ENTRIES_MAX;
        for (key, count) in [("redis", self.redis.len()), ("seaweedfs", self.seaweedfs.len())] {
            if count > max {
                return wrong(
                    format!("{key} has {count} clusters; the limit is {max}"),
                    "install a second tier in another namespace",
                );
            }
        }
        self.check_names()?;
        self.check_ports()?;
        self.check_stores()
    }

    fn check_names(&self) -> Result<(), Problem> {
        // The last field exempts names that earlier releases accepted from the stricter rules.
        let mut all = Vec::from_iter(
            self.clusters
                .keys()
                .map(|name| (format!("clusters.{name}"), name.as_str(), true)),
        );
        all.extend(self.tier().map(|name| ("tier".to_owned(), name, false)));
        for (path, it) in self.redis.with_paths("redis") {
            all.push((format!("{path}.name"), &it.name, it.has_default_name()));
        }
        for (path, it) in self.seaweedfs.with_paths("seaweedfs") {
            all.push((format!("{path}.name"), &it.name, it.has_default_name()));
        }
        for (index, (field, name, exempt)) in all.iter().enumerate() {
            if !exempt {
                check_name(field, name)?;
            }
            let clash = all.iter().take(index).find(|(_, other, other_exempt)| {
                name == other
                    || (!(*exempt && *other_exempt) && (derives_from(name, other) || derives_from(other, name)))
            });
            if let Some((earlier, other, _)) = clash {
                return wrong(
                    format!("{field} is `{name}`, whose objects would clash with those of {earlier} (`{other}`)"),
                    "give each cluster its own `name`",
                );
            }
        }
        Ok(())
    }

    /// Ports are never assigned by position: reordering the list would point applications at another cluster.
    fn check_ports(&self) -> Result<(), Problem> {
        let redis = self
            .redis
            .with_paths("redis")
            .map(|(path, it)| (path, it.port..=it.cache_port()));
        let s3 = self
            .seaweedfs
            .with_paths("seaweedfs")
            .map(|(path, it)| (path, it.port..=it.port));
        let mut owners = BTreeMap::from(RESERVED_PORTS.map(|port| (port, "routers or filers".to_owned())));
        for (path, ports) in redis.chain(s3) {
            let first = *ports.start();
            if !(1024..u16::MAX).contains(&first) {
                return wrong(format!("{path}.port is {first}"), "use 1024 to 65534");
            }
            for port in ports {
                if let Some(owner) = owners.insert(port, path.clone()) {
                    return wrong(
                        format!("{path}.port is {first}, but port {port} is used by {owner}"),
                        "set another `port`, such as 6381 for Redis (which also takes the next one) or 8335 for S3",
                    );
                }
            }
        }
        Ok(())
    }

    fn check_stores(&self) -> Result<(), Problem> {
        let mut secrets = BTreeMap::new();
        for (path, store) in self.seaweedfs.with_paths("seaweedfs") {
            match (&store.store_secret, self.filer_database(store)) {
                (Some(_), _) if store.database.is_some() => {
                    wrong(format!("{path} has both database and store_secret"), "keep one")
                }
                (Some(secret), _) if !is_object_name(secret) => wrong(
                    format!("{path}.store_secret is not a valid Secret name"),
                    "name a Secret in the tier's namespace that has the key filer.toml",
                ),
                (Some(secret), _) => secrets.insert(secret, path.clone()).map_or(Ok(()), |earlier| {
                    wrong(
                        format!("{path}.store_secret is the same as that of {earlier}"),
                        "give each cluster its own store",
                    )
                }),
                (None, None) => wrong(
                    format!("{path} needs a store that its filers share, and the tier has no MariaDB"),
                    "add a cluster to `clusters`, or set `store_secret` to a Secret with a filer.toml",
                ),
                (None, Some(name)) if !self.clusters.contains_key(name) => {
                    wrong(format!("{path}.database is `{name}`"), "name one of `clusters`")
                }
                (None, Some(_)) if self.sidecar == Sidecar::Classic && self.routers == 0 => wrong(
                    "routers is 0",
                    "use 1 or more: with classic sidecars SeaweedFS prepares its database through them",
                ),
                (None, Some(_)) => Ok(()),
            }?;
        }
        Ok(())
    }
}

fn check_name(field: &str, name: &str) -> Result<(), Problem> {
    if !is_label(name) || !name.starts_with(|first: char| first.is_ascii_lowercase()) || name.len() > NAME_MAX {
        let remedy = format!("use up to {NAME_MAX} of a-z, 0-9 and inner hyphens, starting with a letter");
        return wrong(format!("{field} is `{name}`"), &remedy);
    }
    if RESERVED_NAMES.contains(&name) || name.split('-').next().is_some_and(|word| PREFIXES.contains(&word)) {
        return wrong(
            format!("{field} is `{name}`, which is reserved for other objects"),
            "choose another name",
        );
    }
    Ok(())
}

/// Whether an object of the cluster `base` may be called `name`.
fn derives_from(name: &str, base: &str) -> bool {
    name.rsplit_once('-')
        .is_some_and(|(stem, suffix)| stem == base && SUFFIXES.contains(&suffix))
}
