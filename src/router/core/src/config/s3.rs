//! The `s3` section of the router's configuration. Each entry is parsed into an `S3Side`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The S3 gateways of a SeaweedFS cluster, presented as one endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of a configuration file")]
pub struct S3Side {
    /// `host:port` of every gateway (`weed s3`). The router uses plain HTTP unless `gateways_tls` is set.
    pub gateways: Vec<String>,
    /// HTTP `host:port` of the gateways' filers. A gateway without a filer reports every bucket as missing;
    /// with this list the router detects that and waits. It also answers listings from the filers, because a gateway's can omit objects.
    #[serde(default)]
    pub filers: Vec<String>,
    /// Declares that each gateway's `-filer` begins with the filer at the same position in `filers`. A gateway then
    /// gets no deletes, copies and completions while that filer is down: before SeaweedFS 4.44 they would wait for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub filers_paired: bool,
    /// Call the filers with mutual TLS and the router's own certificate. Needed where they have the `security.toml` of `quorate storage security`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub filers_tls: bool,
    /// Call the gateways with mutual TLS and the router's own certificate. Needed where they run with `-cert.file`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gateways_tls: bool,
    /// Listener for applications. The `Host` header is forwarded unchanged, because signatures cover it.
    #[serde(default = "default_listen")]
    pub listen: SocketAddr,
    /// How long a request waits for a working gateway.
    #[serde(default = "default_wait_ms")]
    pub wait_ms: u64,
    /// Directory in which uploads are spooled for retries; the system's temporary directory unless set.
    #[serde(default)]
    pub spool_dir: Option<PathBuf>,
    /// Maximum spool size in MiB. Further uploads are forwarded, but cannot be retried.
    #[serde(default = "default_spool_mb")]
    pub spool_mb: u64,
    /// Local object cache, for outages of the store. None unless set.
    #[serde(default)]
    pub cache: Option<S3Cache>,
    /// In which buckets downloads are compared with their `ETag`, where that is an MD5. A mismatch aborts the download.
    #[serde(default, skip_serializing_if = "S3Verify::is_default")]
    pub verify: S3Verify,
    /// Forward the ACL, tagging and self-copy requests with which SeaweedFS before 4.41 can destroy objects, instead of refusing them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_unsafe_requests: bool,
    /// Refuse uploads with server-side encryption. SeaweedFS cannot read ranges of them from volume servers that use TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refuse_sse: bool,
}

/// The buckets whose downloads are verified.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum S3Verify {
    /// No bucket.
    None,
    /// Those in `s3.cache.buckets`.
    #[default]
    Cached,
    /// Every bucket.
    All,
}

impl S3Verify {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Whether downloads from a bucket are verified.
    pub const fn covers(self, is_cached: bool) -> bool {
        matches!((self, is_cached), (Self::All, _) | (Self::Cached, true))
    }
}

/// A local cache of some buckets' objects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct S3Cache {
    /// Buckets to cache. While the store is down, signatures are not checked: any client of `s3.listen` can read cached objects.
    pub buckets: Vec<String>,
    /// Cache directory; it should persist across restarts of the application.
    pub dir: PathBuf,
    /// Maximum cache size in MiB. The least recently used objects are evicted first.
    #[serde(default = "default_cache_mb")]
    pub size_mb: u64,
}

const fn default_listen() -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8333)
}

/// Longer than the 30 s for which a 4.18 gateway avoids a failed filer, and shorter than boto3's timeout of 60 s.
const fn default_wait_ms() -> u64 {
    50_000
}

const fn default_spool_mb() -> u64 {
    1024
}

const fn default_cache_mb() -> u64 {
    10_240
}

impl S3Side {
    /// The default settings for these gateways.
    #[must_use]
    pub const fn with_defaults(gateways: Vec<String>, listen: SocketAddr) -> Self {
        Self {
            gateways,
            filers: Vec::new(),
            filers_paired: false,
            filers_tls: false,
            gateways_tls: false,
            refuse_sse: false,
            listen,
            wait_ms: default_wait_ms(),
            spool_dir: None,
            spool_mb: default_spool_mb(),
            cache: None,
            verify: S3Verify::Cached,
            allow_unsafe_requests: false,
        }
    }

    /// How long a request may wait for a gateway.
    pub const fn wait(&self) -> Duration {
        Duration::from_millis(self.wait_ms)
    }

    /// The maximum spool size in bytes.
    pub const fn spool_max(&self) -> u64 {
        self.spool_mb.saturating_mul(MIB)
    }

    /// The first invalid field, and its problem.
    pub fn invalid_field(&self) -> Option<(&'static str, String)> {
        if self.gateways.is_empty() {
            return Some(("s3.gateways", "is empty; name `host:port` of every gateway".to_owned()));
        }
        let is_host_port = |address: &&String| {
            let (host, port) = address.rsplit_once(':').unwrap_or_default();
            !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok()
        };
        for (field, addresses) in [("s3.gateways", &self.gateways), ("s3.filers", &self.filers)] {
            if let Some(address) = addresses.iter().find(|address| !is_host_port(address)) {
                return Some((field, format!("has `{address}`, which is not `host:port`")));
            }
        }
        if self.filers_paired && self.filers.len() != self.gateways.len() {
            let how = "must name the first filer of each gateway, since `s3.filers_paired` is set; a filer may be named twice";
            return Some(("s3.filers", how.to_owned()));
        }
        let cache = self.cache.as_ref()?;
        if cache.buckets.is_empty() {
            return Some((
                "s3.cache.buckets",
                "is empty; name a bucket, or leave `s3.cache` out".to_owned(),
            ));
        }
        (!self.listen.ip().is_loopback()).then(|| {
            let problem = format!(
                "cannot be used while `s3.listen` is {}: it serves objects unchecked, so only loopback will do",
                self.listen
            );
            ("s3.cache", problem)
        })
    }
}

impl S3Cache {
    /// The maximum cache size in bytes.
    pub const fn size_max(&self) -> u64 {
        self.size_mb.saturating_mul(MIB)
    }
}

const MIB: u64 = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_settings_are_named() {
        let side = |gateways: &[&str]| {
            let gateways = gateways.iter().map(|it| (*it).to_owned()).collect();
            S3Side::with_defaults(gateways, default_listen())
        };
        assert_eq!(side(&["store1:8333"]).invalid_field(), None);
        assert_eq!(side(&[]).invalid_field().unwrap().0, "s3.gateways");
        assert_eq!(side(&["http://store1:8333"]).invalid_field().unwrap().0, "s3.gateways");
        let mut paired = side(&["store1:8333"]);
        paired.filers_paired = true;
        assert_eq!(paired.invalid_field().unwrap().0, "s3.filers");
        let mut open = side(&["store1:8333"]);
        open.cache = Some(S3Cache {
            buckets: vec!["models".to_owned()],
            dir: "/var/cache/s3".into(),
            size_mb: 1,
        });
        assert_eq!(open.invalid_field(), None);
        open.listen = "0.0.0.0:8333".parse().unwrap();
        assert_eq!(open.invalid_field().unwrap().0, "s3.cache");
    }
}
