//! Disk sizes and limits that follow from the declared sizes.

use super::disk::SMALL;
use super::{FILE, Redis, Values};

/// A Redis disk holds an AOF of twice the data, its rewrite, and a quarantined AOF.
const REDIS_COPIES: u64 = 4;
const REDIS_GIB_MIN: u64 = 10;
const SCRATCH_GIB_MIN: u64 = 100;

impl Values {
    /// Fills in the sizes that are not set.
    pub(super) fn derive_sizes(&mut self) {
        let databases = self.clusters.values_mut().map(|it| &mut it.disk);
        for disk in databases
            .chain(self.seaweedfs.iter_mut().map(|it| &mut it.disk))
            .chain([&mut self.supervisor_disk])
        {
            disk.default_to(SMALL.to_owned());
        }
        for redis in self.redis.iter_mut() {
            let derived = format!("{}Gi", redis_gib(redis).max(REDIS_GIB_MIN));
            redis.disk.default_to(derived);
        }
        let scratch = self.database_gib().max(SCRATCH_GIB_MIN);
        if let Some(backup) = &mut self.backup {
            backup.scratch.default_to(format!("{scratch}Gi"));
        }
    }

    pub(super) fn size_warnings(&self) -> impl Iterator<Item = String> {
        let small = self
            .redis
            .with_paths("redis")
            .filter(|(_, it)| it.disk.mib() < redis_mib(it));
        small.map(|(path, redis)| {
            format!(
                "{FILE}: {path}.disk has {}, and AOF rewrites of a full server need {}Gi. See docs/sizing.md",
                redis.disk.size,
                redis_gib(redis)
            )
        })
    }

    fn database_gib(&self) -> u64 {
        self.clusters
            .values()
            .map(|it| it.disk.mib().div_ceil(1024))
            .max()
            .unwrap_or_default()
    }
}

fn redis_mib(redis: &Redis) -> u64 {
    u64::from(redis.maxmemory_mib()) * REDIS_COPIES
}

fn redis_gib(redis: &Redis) -> u64 {
    redis_mib(redis).div_ceil(1024)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use crate::kubernetes::write;
    use crate::site::quorate_yaml::load::warnings;

    const LARGE: &str = "clusters: {main: {disk: {size: 1500Gi}}}\nredis: {memory_mib: 13654, disk: {storage_class: local}}\n\
        seaweedfs: {}\nbackup: {claim: nfs}\nplatform: {pools: {default: {models_gib: 15}}}\n";

    fn generate(dir: &Path, settings: &str) -> impl Fn(&str, &str) -> bool + use<> {
        fs::write(dir.join(FILE), settings).unwrap();
        write(dir, &[]).unwrap();
        let dir = dir.to_owned();
        move |file, text| fs::read_to_string(dir.join(file)).unwrap().contains(text)
    }

    #[test]
    fn a_new_tier_gets_limits_and_disks_for_its_sizes() {
        let dir = tempfile::tempdir().unwrap();
        for _ in 0..2 {
            let has = generate(dir.path(), LARGE);
            for (file, text) in [
                ("config/redis.conf", "client-output-buffer-limit replica 2730mb 0 0"),
                ("redis.yaml", "storage: 32Gi"),
                ("redis.yaml", "terminationGracePeriodSeconds: 8792"),
                ("backup.yaml", "sizeLimit: 1500Gi"),
                ("config/backup.yaml", "work_dir_mib: 1536000"),
                ("seaweedfs.yaml", "-minFreeSpace=15"),
                ("platform/triton.yaml", "ephemeral-storage: 45Gi"),
            ] {
                assert!(has(file, text), "{file} lacks {text}");
            }
        }
    }

    #[test]
    fn an_existing_claim_keeps_its_size_and_gets_a_warning() {
        let dir = tempfile::tempdir().unwrap();
        let has = generate(
            dir.path(),
            "clusters: {main: {}}\nredis: {}\nseaweedfs: {settings: {volume: {minFreeSpacePercent: 1}}}\n",
        );
        assert!(has("redis.yaml", "storage: 10Gi") && warnings(dir.path()).unwrap().is_empty());
        let has = generate(dir.path(), LARGE);
        assert!(has("redis.yaml", "storage: 10Gi") && !has("seaweedfs.yaml", "minFreeSpace"));
        assert!(
            warnings(dir.path())
                .unwrap()
                .iter()
                .any(|it| it.contains("disk has 10Gi") && it.contains("32Gi"))
        );
    }
}
