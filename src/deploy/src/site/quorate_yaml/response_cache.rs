//! The Redis cluster for Triton's response cache.
//!
//! Triton stores entries without a TTL. In a shared cluster they would fill the memory, or evict other applications' keys.

use quorate_output::Problem;
use quorate_supervisor::config::RedisPolicy;

use super::validation::wrong;
use super::{Redis, Values};

pub(super) const NAME: &str = "triton-cache";
const PORT: u16 = 6391;

impl Values {
    /// The cache cluster, if the tier has one.
    pub(crate) fn response_cache(&self) -> Option<&Redis> {
        self.redis.iter().find(|it| it.name == NAME)
    }

    /// Adds the cache cluster, unless `redis` lists it. It takes its image, nodes and storage class from the first Redis cluster.
    pub(super) fn add_response_cache(&mut self) -> Result<(), Problem> {
        if let Some(listed) = self.response_cache() {
            if listed.evicts() {
                return Ok(());
            }
            return wrong(
                format!(
                    "Redis cluster `{NAME}` has maxmemory_policy `{}`, which never evicts Triton's entries",
                    listed.maxmemory_policy
                ),
                "set `maxmemory_policy: allkeys-lru` and `policy: cache`",
            );
        }
        let mut cache = Redis {
            name: NAME.to_owned(),
            port: PORT,
            policy: RedisPolicy::Cache,
            maxmemory_policy: "allkeys-lru".to_owned(),
            modules: false,
            ..Redis::default()
        };
        if let Some(first) = self.redis.first() {
            cache.image.clone_from(&first.image);
            cache.disk.storage_class.clone_from(&first.disk.storage_class);
            cache.pod.node_selector.clone_from(&first.pod.node_selector);
            cache.pod.tolerations.clone_from(&first.pod.tolerations);
        }
        self.redis.push(cache);
        if let Some(backup) = &mut self.backup {
            backup.schedule.exclude.insert(NAME.to_owned());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_is_a_separate_evicting_cluster_that_is_not_backed_up() {
        let mut values: Values = serde_saphyr::from_str("{redis: {image: 'redis:7.0'}, backup: {claim: nfs}}").unwrap();
        values.add_response_cache().unwrap();
        values.add_response_cache().unwrap();
        values.check().unwrap();
        let clusters = Vec::from_iter(values.redis.iter().map(|it| (it.evicts(), it.image.as_str())));
        assert_eq!(clusters, [(false, "redis:7.0"), (true, "redis:7.0")]);
        assert!(values.backup.unwrap().schedule.exclude.contains(NAME));

        let mut listed: Values = serde_saphyr::from_str("redis: {name: triton-cache}").unwrap();
        assert!(
            listed
                .add_response_cache()
                .unwrap_err()
                .to_string()
                .contains("never evicts")
        );
    }
}
