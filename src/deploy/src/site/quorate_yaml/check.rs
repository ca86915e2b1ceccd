//! Rejects settings that parse but cannot work.

use quorate_output::Problem;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::validation::{RESERVED_NAMES, wrong};
use super::{CertManager, Values};

/// The minimum leaves memory beside the buffer pool for connections, a rebuild's copy and the agent.
const MEMORY_MIN_MIB: u32 = 384;
/// No Redis or SeaweedFS pod starts with less; such a number was meant as GiB.
const POD_MEMORY_MIN_MIB: u32 = 16;
/// The values of Redis's `maxmemory-policy`. Only recent versions have the last two.
const EVICTION_POLICIES: [&str; 10] = [
    "noeviction",
    "allkeys-lru",
    "allkeys-lfu",
    "allkeys-random",
    "volatile-lru",
    "volatile-lfu",
    "volatile-random",
    "volatile-ttl",
    "allkeys-lrm",
    "volatile-lrm",
];

impl Values {
    /// Checks the constraints that the types cannot express.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        self.check_composition()?;
        self.check_combinations()?;
        self.check_disks()?;
        self.check_pods()?;
        self.check_addons()?;
        self.check_tuning()?;
        self.check_accounts()?;
        if let Some(problem) = self.notify.as_ref().and_then(|it| it.check().err()) {
            return wrong(problem, "see docs/availability.md");
        }
        self.backup.iter().try_for_each(|backup| backup.check(self))?;
        let label = |text: &str| {
            let letters = text.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'));
            letters && text.starts_with(|first: char| first.is_ascii_lowercase()) && text.len() <= 40
        };
        for name in self.clusters.keys().chain([&self.namespace]) {
            if !label(name) || (self.clusters.contains_key(name) && RESERVED_NAMES.contains(&name.as_str())) {
                return wrong(
                    format!("`{name}` is not a valid name"),
                    &format!(
                        "use up to 40 of a-z, 0-9 and hyphens, and none of {}",
                        RESERVED_NAMES.join(", ")
                    ),
                );
            }
        }
        for (name, database) in &self.clusters {
            if !(1..=9).contains(&database.nodes) {
                return wrong(
                    format!("clusters.{name}.nodes is {}", database.nodes),
                    "use 1 to 9; 3 is usual",
                );
            }
            if database.memory_mib < MEMORY_MIN_MIB {
                return wrong(
                    format!("clusters.{name}.memory_mib is {}", database.memory_mib),
                    "use at least 384, or the server cannot start",
                );
            }
        }
        for (path, redis) in self.redis.with_paths("redis") {
            let size = redis.shard_size();
            if !(2..=3).contains(&size) {
                return wrong(format!("{path}.replicas is {}", size - 1), "use 1 or 2");
            }
            if !(3 * size..=90).contains(&redis.nodes) || !redis.nodes.is_multiple_of(size) {
                return wrong(
                    format!("{path}.nodes is {}", redis.nodes),
                    "use an even number from 6 to 90: at least three masters, each with a replica. With `replicas: 2`, use a multiple of three from 9",
                );
            }
            if !EVICTION_POLICIES.contains(&redis.maxmemory_policy.as_str()) {
                return wrong(
                    format!("{path}.maxmemory_policy is `{}`", redis.maxmemory_policy),
                    &format!("use one of {}", EVICTION_POLICIES.join(", ")),
                );
            }
        }
        let mut stores = self.seaweedfs.with_paths("seaweedfs");
        if let Some((path, seaweedfs)) = stores.find(|(_, it)| !(3..=100).contains(&it.volumes)) {
            return wrong(
                format!("{path}.volumes is {}", seaweedfs.volumes),
                "use 3 to 100: with two, writes stop when one is lost",
            );
        }
        match self.applications.iter().find(|it| !it.contains('/')) {
            Some(bad) => wrong(
                format!("applications has `{bad}`"),
                "write NAMESPACE/SERVICE_ACCOUNT, or NAMESPACE/* for all of a namespace",
            ),
            None => Ok(()),
        }
    }

    /// Checks the add-ons against the tier's settings.
    fn check_addons(&self) -> Result<(), Problem> {
        let Some(addons) = self.platform.as_ref().map(|it| &it.addons) else {
            return Ok(());
        };
        if addons.nfs.is_some() && self.backup.as_ref().is_none_or(|it| it.claim.is_none()) {
            return wrong(
                "platform.addons.nfs is set without backup.claim",
                "add `backup: {claim: backups}`",
            );
        }
        addons
            .coredns
            .iter()
            .try_for_each(|it| it.check_zones(&self.cluster_domain))
    }

    fn check_pods(&self) -> Result<(), Problem> {
        let redis = self.redis.with_paths("redis").map(|(path, it)| (path, it.memory_mib));
        let mut memory = redis.chain(
            self.seaweedfs
                .with_paths("seaweedfs")
                .map(|(path, it)| (path, it.memory_mib)),
        );
        if let Some((section, mib)) = memory.find(|(_, mib)| *mib < POD_MEMORY_MIN_MIB) {
            return wrong(
                format!("{section}.memory_mib is {mib}, too little to start"),
                "the unit is MiB: write 1024 or `1Gi`",
            );
        }
        match self
            .images()
            .into_iter()
            .find(|image| image.is_empty() || image.contains(char::is_whitespace))
        {
            Some(image) => wrong(format!("image `{image}` is not an image name"), "write REPOSITORY:TAG"),
            None => Ok(()),
        }
    }

    fn check_disks(&self) -> Result<(), Problem> {
        let mut disks = vec![("supervisor_disk".to_owned(), &self.supervisor_disk)];
        disks.extend(
            self.clusters
                .iter()
                .map(|(name, it)| (format!("clusters.{name}.disk"), &it.disk)),
        );
        disks.extend(
            self.redis
                .with_paths("redis")
                .map(|(path, it)| (format!("{path}.disk"), &it.disk)),
        );
        disks.extend(
            self.seaweedfs
                .with_paths("seaweedfs")
                .map(|(path, it)| (format!("{path}.disk"), &it.disk)),
        );
        disks.extend(self.backup.iter().map(|it| ("backup.scratch".to_owned(), &it.scratch)));
        let number = |size: &str| {
            size.trim_end_matches('i')
                .strip_suffix(['M', 'G', 'T', 'P'])?
                .parse::<f64>()
                .ok()
        };
        match disks
            .into_iter()
            .find(|(_, disk)| !disk.size.is_empty() && !number(&disk.size).is_some_and(|it| it > 0.0))
        {
            Some((field, disk)) => wrong(
                format!("{field}.size is `{}`", disk.size),
                "write it as Kubernetes does: 500Mi, 200Gi, 2Ti",
            ),
            None => Ok(()),
        }
    }

    /// Checks settings that depend on each other.
    fn check_combinations(&self) -> Result<(), Problem> {
        let mut stores = self.seaweedfs.with_paths("seaweedfs");
        if let Some((path, _)) = stores.find(|(_, store)| store.encrypt_content && !store.tls) {
            return wrong(
                format!("{path}.encrypt_content is set without {path}.tls"),
                "set `tls: true` as well",
            );
        }
        let Some(CertManager { issuer, ca }) = &self.cert_manager else {
            return Ok(());
        };
        if self.renew_certificates {
            return wrong(
                "renew_certificates conflicts with cert_manager",
                "leave it out: cert-manager renews them",
            );
        }
        if !matches!(issuer.split_once('/'), Some(("Issuer" | "ClusterIssuer", name)) if !name.is_empty()) {
            return wrong(
                format!("cert_manager.issuer is `{issuer}`"),
                "write Issuer/NAME or ClusterIssuer/NAME",
            );
        }
        if ca.contains("PRIVATE KEY") || CertificateDer::from_pem_slice(ca.as_bytes()).is_err() {
            return wrong(
                "cert_manager.ca is not a certificate",
                "write `ca: |` and below it the issuer's root as PEM, without its key",
            );
        }
        Ok(())
    }
}
