//! The router's configuration. A type whose name ends in `Side` is one section of the file: `RedisSide` is `redis`, for
//! example.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_api::enrolment::Enrolment;
use quorate_api::tls::TlsFiles;
use quorate_model::{ClusterId, RouterId, SupervisorId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Error;

mod access;
mod engines;
mod fleet;
mod inference;
mod list;
mod memory;
mod redis;
mod s3;

pub use self::access::Network;
pub use self::access::{ClientTls, ProxyProtocol, ServerSide, ServiceAccount};
pub use self::fleet::{CausalLevel, Pooling, ReadPrimary, Reads};
pub use self::inference::{InferenceServer, InferenceSide};
pub use self::list::OneOrMany;
pub use self::redis::{Durability, KeylessScripts, RedisSide, ReplicaReads};
pub use self::s3::{S3Cache, S3Side, S3Verify};

/// The current settings. A reload replaces them as a whole, so load them at each use.
pub type LiveConfig = Arc<ArcSwap<Config>>;

/// The current settings of one `redis` entry.
pub type LiveRedisConfig = Arc<ArcSwap<RedisSide>>;

/// One router's settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// This router's id; its certificate must carry it. With `enrolment` it is left out: the supervisors choose it.
    #[serde(default = "unnamed")]
    #[schemars(with = "String")]
    pub router: RouterId,
    /// The id of the MariaDB cluster, or with `mariadb: false` the supervisors' `tier`. Peers of another deployment are refused.
    #[schemars(with = "String")]
    pub cluster: ClusterId,
    /// Whether MariaDB is served. If false, `listen.rw`, `listen.ro` and `listen.tunnel` are not opened. True unless set.
    #[serde(default = "yes", skip_serializing_if = "Clone::clone")]
    pub mariadb: bool,
    /// `host:port` of every supervisor's link, by supervisor id.
    #[schemars(with = "BTreeMap<String, String>")]
    pub supervisors: BTreeMap<SupervisorId, String>,
    /// Where to listen.
    #[serde(default)]
    pub listen: Listen,
    /// Certificates.
    pub tls: TlsFiles,
    /// For routers in pods: the supervisors sign the certificate, which is written to `tls.cert` and `tls.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enrolment: Option<Enrolment>,
    /// File that keeps the last route table, to serve from while no supervisor can be reached.
    pub state_file: PathBuf,
    /// Worker threads, one per core. One handles tens of thousands of queries a second, enough for a sidecar.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = 64))]
    pub threads: usize,
    /// Limits.
    #[serde(default)]
    pub limits: Limits,
    /// Where reads go.
    #[serde(default)]
    pub reads: Reads,
    /// How connections to servers are shared.
    #[serde(default)]
    pub pool: Pooling,
    /// The router's own account at servers; without it `rw` carries connections to the primary, as `tunnel` does.
    #[serde(default)]
    pub service: Option<ServiceAccount>,
    /// JSON file `{"user": "password"}` for `ed25519` accounts. Other users must not have access. Reloaded when it changes.
    #[serde(default)]
    pub credentials_file: Option<PathBuf>,
    /// Your certificate for MySQL and Redis clients.
    #[serde(default)]
    pub client_tls: Option<ClientTls>,
    /// Without `client_tls`, offer MySQL clients TLS with a self-signed certificate. MariaDB's clients require TLS from 11.4.
    /// False unless set, because some older clients fail when they are offered a TLS version that they lack.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub self_signed_tls: bool,
    /// Settings for connections to servers.
    #[serde(default)]
    pub server: ServerSide,
    /// Whether clients are offered `LOAD DATA LOCAL INFILE`; the servers must allow it, too.
    #[serde(default = "yes")]
    pub local_infile: bool,
    /// The Redis Clusters to serve: one section, or a list. A cluster may be listed twice, for listeners with different settings.
    #[serde(default, skip_serializing_if = "OneOrMany::is_empty")]
    pub redis: OneOrMany<RedisSide>,
    /// The SeaweedFS clusters whose S3 is served: one section, or a list.
    #[serde(default, skip_serializing_if = "OneOrMany::is_empty")]
    pub s3: OneOrMany<S3Side>,
    /// The Triton servers whose inference protocol is served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inference: Option<InferenceSide>,
}

fn unnamed() -> RouterId {
    "".into()
}

const fn yes() -> bool {
    true
}

const fn one() -> usize {
    1
}

/// Listen addresses. Applications use unencrypted MySQL here, so keep them on loopback.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Listen {
    /// Read/write splitting listener: reads go to replicas, all other statements to the primary.
    pub rw: SocketAddr,
    /// Read-only listener. Each connection goes to a replica, or to the primary if none accepts it and `reads.primary` allows it.
    /// Statements are not inspected: replicas refuse writes, but the primary does not.
    pub ro: SocketAddr,
    /// Pass-through listener: all bytes go to the primary unparsed, and a connection is closed when its epoch ends.
    /// None unless set.
    pub tunnel: Option<SocketAddr>,
    /// For `/healthz`, `/readyz` and `/metrics`; none unless set.
    pub admin: Option<SocketAddr>,
    /// Networks (`10.0.0.0/8`) whose connections to `rw` and `ro` begin with a PROXY header, version 1 or 2.
    pub proxy_from: Vec<String>,
}

impl Default for Listen {
    fn default() -> Self {
        Self {
            rw: SocketAddr::from(([127, 0, 0, 1], 3306)),
            ro: SocketAddr::from(([127, 0, 0, 1], 3307)),
            tunnel: None,
            admin: None,
            proxy_from: Vec::new(),
        }
    }
}

/// Limits. Beyond them a client gets a MySQL error that names the limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Maximum number of client connections, waiting ones included.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub max_connections: usize,
    /// Maximum number of client connections that wait for a primary.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub hold_max: usize,
    /// Longest wait of a new connection for a primary.
    pub hold_wait_ms: u64,
    /// Timeout for connecting to an agent's proxy port.
    #[schemars(range(min = 1))]
    pub dial_timeout_ms: u64,
    /// Drain timeout for open connections at shutdown.
    pub drain_ms: u64,
    /// How long this process keeps its clients after another one took over. Then it shuts down normally.
    pub hand_over_ms: u64,
    /// Timeout for a client's handshake and authentication.
    #[schemars(range(min = 1))]
    pub handshake_ms: u64,
    /// Statements that take longer are listed by `SHOW QUORATE SLOW`, without their values.
    pub slow_statement_ms: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_connections: 4096,
            hold_max: 1024,
            hold_wait_ms: 10_000,
            dial_timeout_ms: 1000,
            drain_ms: 1000,
            hand_over_ms: 600_000,
            handshake_ms: 10_000,
            slow_statement_ms: 1000,
        }
    }
}

impl Limits {
    /// How long a request may wait for a server.
    pub const fn hold_wait(&self) -> Duration {
        Duration::from_millis(self.hold_wait_ms)
    }

    /// The timeout of one connection attempt.
    pub const fn dial_timeout(&self) -> Duration {
        Duration::from_millis(self.dial_timeout_ms)
    }

    /// The timeout of a client's login.
    pub const fn handshake(&self) -> Duration {
        Duration::from_millis(self.handshake_ms)
    }

    /// The duration from which a statement counts as slow.
    pub const fn slow_statement(&self) -> Duration {
        Duration::from_millis(self.slow_statement_ms)
    }

    /// How long sessions may finish at a shutdown.
    pub const fn drain(&self) -> Duration {
        Duration::from_millis(self.drain_ms)
    }

    /// How long sessions may finish after another router has taken over.
    pub const fn hand_over(&self) -> Duration {
        Duration::from_millis(self.hand_over_ms)
    }
}

/// Upper bound of `threads`, far above what a sidecar needs.
const THREADS_MAX: usize = 64;

/// Upper bound of the connection limits, far above any machine's socket capacity.
const LIMIT_MAX: usize = 1_000_000;

impl Config {
    /// Checks the constraints that the types cannot express.
    ///
    /// # Errors
    /// [`Error::Config`] with the field and the remedy.
    pub fn check(&self) -> Result<(), Error> {
        let invalid_field = |field: &str, problem: String| {
            Err(Error::Config {
                field: field.to_owned(),
                problem,
            })
        };
        if self.router.as_str().is_empty() && self.enrolment.is_none() {
            return invalid_field("router", "is empty; give this router an id such as `r1`".to_owned());
        }
        if self.cluster.as_str().is_empty() {
            return invalid_field(
                "cluster",
                "is empty; set it to the id of a MariaDB cluster, or to the supervisors' `tier`".to_owned(),
            );
        }
        if self.supervisors.is_empty() {
            return invalid_field(
                "supervisors",
                "is empty; name every supervisor and its link address".to_owned(),
            );
        }
        for (id, address) in &self.supervisors {
            if address
                .rsplit_once(':')
                .is_none_or(|(host, port)| host.is_empty() || port.parse::<u16>().is_err())
            {
                return invalid_field(&format!("supervisors.{id}"), format!("`{address}` is not `host:port`"));
            }
        }
        if let Some((field, problem)) = self.listen.invalid_field() {
            return invalid_field(&field, problem);
        }
        if !(1..=THREADS_MAX).contains(&self.threads) {
            return invalid_field("threads", format!("is {}; it must be 1 to {THREADS_MAX}", self.threads));
        }
        let limits = &self.limits;
        for (field, value) in [
            ("limits.max_connections", limits.max_connections),
            ("limits.hold_max", limits.hold_max),
        ] {
            if !(1..=LIMIT_MAX).contains(&value) {
                return invalid_field(field, format!("is {value}; it must be 1 to {LIMIT_MAX}"));
            }
        }
        if limits.dial_timeout_ms == 0 {
            return invalid_field("limits.dial_timeout_ms", "is 0; it must be at least 1".to_owned());
        }
        if limits.handshake_ms == 0 {
            return invalid_field("limits.handshake_ms", "is 0; no client could ever log in".to_owned());
        }
        let service = self.service.as_ref().and_then(ServiceAccount::invalid_field);
        let first_invalid = service
            .or_else(|| self.reads.invalid_field())
            .or_else(|| self.pool.invalid_field());
        match first_invalid {
            Some((field, problem)) => invalid_field(field, problem),
            None => self
                .invalid_engine_field()
                .map_or(Ok(()), |(field, problem)| invalid_field(&field, problem)),
        }
    }
}

impl Listen {
    /// The first invalid field, and its problem.
    fn invalid_field(&self) -> Option<(String, String)> {
        let bad = self.proxy_from.iter().find(|it| Network::parse(it).is_none())?;
        let problem = format!("has `{bad}`, which is no network such as `10.0.0.0/8`");
        Some(("listen.proxy_from".to_owned(), problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_testkit::minimal_router_config as config;

    #[test]
    fn defaults_stay_on_loopback() {
        let config: Config = serde_json::from_value(config()).unwrap();
        config.check().unwrap();
        assert!(config.listen.rw.ip().is_loopback() && config.listen.ro.ip().is_loopback());
        assert_eq!((config.listen.admin, config.listen.tunnel), (None, None));
    }

    #[test]
    fn unknown_keys_and_impossible_values_are_refused() {
        let mut typo = config();
        typo["hold_wiat_ms"] = 5.into();
        assert!(
            serde_json::from_value::<Config>(typo)
                .unwrap_err()
                .to_string()
                .contains("hold_wiat_ms")
        );

        let mut invalid_field = config();
        invalid_field["supervisors"]["s1"] = "127.0.0.1".into();
        let config: Config = serde_json::from_value(invalid_field).unwrap();
        assert!(config.check().unwrap_err().to_string().contains("supervisors.s1"));
    }

    #[test]
    fn two_listeners_on_one_address_are_named() {
        for (taken, other) in [("127.0.0.1:3306", "listen.rw"), ("127.0.0.1:3307", "listen.ro")] {
            let mut twice = config();
            twice["listen"] = serde_json::json!({ "tunnel": taken });
            let config: Config = serde_json::from_value(twice).unwrap();
            let message = config.check().unwrap_err().to_string();
            assert!(
                message.contains("listen.tunnel") && message.contains(other),
                "{message}"
            );
        }
    }
}
