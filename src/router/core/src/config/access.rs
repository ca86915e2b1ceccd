//! Settings for client TLS, the service account and the PROXY protocol.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The router's service account, used to check clients' passwords, measure replication lag
/// and determine the outcome of a statement whose reply was lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceAccount {
    /// Its name.
    #[serde(default = "default_user")]
    pub user: String,
    /// File with its password on one line: the agents' secret `router`. Read at each login.
    pub password_file: PathBuf,
    /// How often the servers' accounts are read when no login needs it sooner.
    #[serde(default = "default_refresh_ms")]
    #[schemars(range(min = 500))]
    pub refresh_ms: u64,
}

/// The certificate presented to clients, and whether TLS is required.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientTls {
    /// PEM of the certificate chain.
    pub cert: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
    /// PEM of the roots that must have signed the clients' certificates. Clients need none unless this is set.
    #[serde(default)]
    pub ca: Option<PathBuf>,
    /// Whether clients without TLS are refused.
    #[serde(default)]
    pub required: bool,
}

/// Settings for connections to servers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServerSide {
    /// Whether each client's address is passed to the servers. They then see `'user'@'10.1.2.3'` in place of
    /// `'user'@'localhost'`, so accounts must exist for those hosts.
    pub proxy_protocol: ProxyProtocol,
}

/// Which PROXY header servers get.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ProxyProtocol {
    /// None.
    #[default]
    None,
    /// Version 1 (text).
    V1,
    /// Version 2 (binary).
    V2,
}

/// A network such as `10.0.0.0/8`, or one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Network {
    address: IpAddr,
    bits: u32,
}

fn default_user() -> String {
    "quorate_router".to_owned()
}

const fn default_refresh_ms() -> u64 {
    10_000
}

impl ServiceAccount {
    /// The default account, with its password in `password_file`.
    #[must_use]
    pub fn with_defaults(password_file: PathBuf) -> Self {
        Self {
            user: default_user(),
            password_file,
            refresh_ms: default_refresh_ms(),
        }
    }

    /// The interval between reads of the accounts.
    pub const fn refresh(&self) -> Duration {
        Duration::from_millis(self.refresh_ms)
    }

    /// The first invalid field, and its problem.
    pub fn invalid_field(&self) -> Option<(&'static str, String)> {
        if self.user.is_empty() {
            return Some((
                "service.user",
                "is empty; the agents create `quorate_router`".to_owned(),
            ));
        }
        (self.refresh_ms < 500).then(|| {
            let problem = format!("is {}; it must be at least 500", self.refresh_ms);
            ("service.refresh_ms", problem)
        })
    }
}

impl Network {
    /// Reads `address/bits` or `address`.
    pub fn parse(text: &str) -> Option<Self> {
        let (address, bits) = text.split_once('/').unwrap_or((text, ""));
        let address: IpAddr = address.parse().ok()?;
        let max_bits = if address.is_ipv4() { 32 } else { 128 };
        let bits = if bits.is_empty() { max_bits } else { bits.parse().ok()? };
        (bits <= max_bits).then_some(Self { address, bits })
    }

    /// Whether an address is in it.
    pub fn contains(self, address: IpAddr) -> bool {
        match (self.address, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                let differing_bits = u32::from(own) ^ u32::from(other);
                differing_bits.leading_zeros() >= self.bits
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => {
                let differing_bits = u128::from(own) ^ u128::from(other);
                differing_bits.leading_zeros() >= self.bits
            }
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_hold_their_addresses_and_no_others() {
        let holds = |network: &str, address: &str| Network::parse(network).unwrap().contains(address.parse().unwrap());
        assert!(holds("10.0.0.0/8", "10.200.1.1") && !holds("10.0.0.0/8", "11.0.0.1"));
        assert!(holds("127.0.0.1", "127.0.0.1") && !holds("127.0.0.1", "127.0.0.2"));
        assert!(holds("0.0.0.0/0", "8.8.8.8") && !holds("0.0.0.0/0", "::1"));
        assert!(holds("fd00::/8", "fd12::1") && holds("10.0.0.0/8", "::ffff:10.0.0.1"));
        for text in ["", "10.0.0.0/33", "::/129", "ten", "10.0.0.0/x"] {
            assert_eq!(Network::parse(text), None, "{text}");
        }
    }
}
