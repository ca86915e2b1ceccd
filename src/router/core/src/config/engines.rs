//! Rules that span the `redis`, `s3` and `inference` sections of one router.

use std::collections::BTreeMap;

use super::{Config, RedisSide};

/// A field's path and its problem.
type InvalidField = (String, String);

impl Config {
    /// Maximum number of entries under each of `redis` and `s3`. A takeover passes all listening sockets in one
    /// message.
    pub const ENTRIES_MAX: usize = 16;

    /// The `redis` entries as they are served: they share the default buffer limit, which derives from the process's memory.
    pub fn redis_entries(&self) -> impl Iterator<Item = RedisSide> {
        self.redis.iter().map(|section| {
            let share = (section.buffer_limits().1 / self.redis.len()).max(section.client_buffer_mib.unwrap_or(1));
            RedisSide {
                total_buffer_mib: Some(section.total_buffer_mib.unwrap_or(share)),
                ..section.clone()
            }
        })
    }

    /// Whether it serves MariaDB, Redis or S3.
    pub const fn serves_data(&self) -> bool {
        self.mariadb || !self.redis.is_empty() || !self.s3.is_empty()
    }

    pub(super) fn invalid_engine_field(&self) -> Option<InvalidField> {
        if !self.serves_data() && self.inference.is_none() {
            let problem = "is false, so this router would serve nothing; add `redis`, `s3` or `inference`";
            return Some(("mariadb".to_owned(), problem.to_owned()));
        }
        for (key, count) in [("redis", self.redis.len()), ("s3", self.s3.len())] {
            if count > Self::ENTRIES_MAX {
                let problem = format!(
                    "has {count} entries, and the limit is {}; run a second router",
                    Self::ENTRIES_MAX
                );
                return Some((key.to_owned(), problem));
            }
        }
        let redis = self
            .redis
            .with_paths("redis")
            .map(|(path, section)| (path, section.invalid_field()));
        let s3 = self
            .s3
            .with_paths("s3")
            .map(|(path, section)| (path, section.invalid_field()));
        let in_entry = redis.chain(s3).find_map(|(path, invalid_field)| {
            let (field, problem) = invalid_field?;
            let (_, key) = field.split_once('.').unwrap_or(("", field));
            Some((format!("{path}.{key}"), problem))
        });
        in_entry
            .or_else(|| self.inference.as_ref()?.invalid_field())
            .or_else(|| self.duplicate_address())
            .or_else(|| self.duplicate_cache_dir())
    }

    fn duplicate_address(&self) -> Option<InvalidField> {
        let mut all = vec![("listen.admin".to_owned(), self.listen.admin)];
        if self.mariadb {
            let mysql = [
                ("rw", Some(self.listen.rw)),
                ("ro", Some(self.listen.ro)),
                ("tunnel", self.listen.tunnel),
            ];
            all.extend(mysql.map(|(key, address)| (format!("listen.{key}"), address)));
        }
        for (path, section) in self.redis.with_paths("redis") {
            all.extend([
                (format!("{path}.listen"), Some(section.listen)),
                (format!("{path}.cache"), section.cache),
            ]);
        }
        all.extend(
            self.s3
                .with_paths("s3")
                .map(|(path, section)| (format!("{path}.listen"), Some(section.listen))),
        );
        if let Some(section) = &self.inference {
            all.extend(section.listeners().map(|(field, address)| (field.to_owned(), address)));
        }
        let mut seen = BTreeMap::new();
        all.into_iter().find_map(|(field, address)| {
            let address = address.filter(|address| address.port() != 0)?;
            let earlier = seen.insert(address, field.clone())?;
            Some((field, format!("{address} is `{earlier}` too; give each a port")))
        })
    }

    /// Cached objects are keyed by bucket and name only, so a shared directory would serve one cluster's objects as another's.
    fn duplicate_cache_dir(&self) -> Option<InvalidField> {
        let mut seen = BTreeMap::new();
        self.s3.with_paths("s3").find_map(|(path, section)| {
            let dir = &section.cache.as_ref()?.dir;
            let field = format!("{path}.cache.dir");
            let earlier = seen.insert(dir.canonicalize().unwrap_or_else(|_| dir.clone()), field.clone())?;
            Some((
                field,
                format!("is the same as `{earlier}`; give each cache its own directory"),
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use quorate_testkit::minimal_router_config;

    fn with(key: &str, value: Value) -> Config {
        let mut config = minimal_router_config();
        config[key] = value;
        serde_json::from_value(config).unwrap()
    }

    #[test]
    fn a_mistake_names_its_entry() {
        let redis = json!({"nodes": ["a:1"]});
        let s3 =
            |listen: &str| json!({"gateways": ["a:1"], "listen": listen, "cache": {"buckets": ["b"], "dir": "/c"}});
        for (key, value, field) in [
            ("mariadb", json!(false), "mariadb"),
            ("redis", json!({"nodes": []}), "redis.nodes"),
            ("redis", json!([redis, {"nodes": []}]), "redis[1].nodes"),
            ("redis", json!([redis, redis]), "redis[1].listen"),
            ("redis", json!(vec![&redis; 17]), "redis"),
            ("inference", json!({}), "inference.servers"),
            (
                "inference",
                json!({"servers": [{"host": "a:8000"}]}),
                "inference.servers[0]",
            ),
            (
                "inference",
                json!({"servers": [{"host": "a"}], "grpc": "127.0.0.1:8400"}),
                "inference.grpc",
            ),
            ("s3", s3("127.0.0.1:3306"), "s3.listen"),
            ("s3", json!([s3("127.0.0.1:1"), s3("127.0.0.1:2")]), "s3[1].cache.dir"),
        ] {
            assert_eq!(with(key, value).invalid_engine_field().unwrap().0, field);
        }
    }

    #[test]
    fn entries_share_the_default_buffer_limit() {
        let config = with("redis", json!([{"nodes": []}, {"nodes": [], "total_buffer_mib": 7}]));
        let totals = Vec::from_iter(config.redis_entries().map(|section| section.buffer_limits().1));
        assert_eq!(totals, [config.redis.first().unwrap().buffer_limits().1 / 2, 7]);
    }
}
