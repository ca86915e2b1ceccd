//! The configuration of `quorate model sync`.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use http::uri::Authority;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::client::check_url;
use crate::manifest::check_name;

/// One day.
const SECONDS_MAX: u64 = 86_400;

/// A syncer, which manages the models of one Triton.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Base URLs of the registry's replicas.
    pub registry: Vec<String>,
    /// A file with a token of the role `syncer`. It is read again when the registry refuses the token.
    pub token_file: PathBuf,
    /// The CA certificate of a registry that serves HTTPS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// The pool whose models this Triton serves.
    #[serde(default = "pool")]
    pub pool: String,
    /// A name that is unique in the pool. Defaults to the host name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    /// The machine that it runs on, from `--host`.
    #[serde(skip)]
    pub host: Option<String>,
    /// Triton's `--model-repository`. The syncer owns it, and it must be empty at first.
    pub directory: PathBuf,
    /// Triton's gRPC port, as `host:port`.
    #[serde(default = "triton")]
    pub triton: String,
    /// The address of `/healthz`, `/readyz` and the inference route's polls.
    #[serde(default = "listen")]
    pub listen: SocketAddr,
    /// Seconds for which a rollout watches a new version's error rate before the next pod starts.
    #[serde(default = "watch_s")]
    pub watch_s: u64,
    /// Seconds allowed for one load, and for one sample request.
    #[serde(default = "load_timeout_s")]
    pub load_timeout_s: u64,
    /// Seconds for which a download may make no progress, as during an outage of the registry.
    #[serde(default = "download_timeout_s")]
    pub download_timeout_s: u64,
    /// Seconds for which a drain waits for open sequences and streams, and then again for calls in flight.
    #[serde(default = "drain_s")]
    pub drain_s: u64,
    /// A download is refused if it would leave less of the disk free.
    #[serde(default)]
    pub min_free_percent: u8,
    /// Whether the syncer ends a Triton that a reload has not repaired. Turn it off if nothing would start Triton again.
    #[serde(default = "restart_triton")]
    pub restart_triton: bool,
}

impl Config {
    /// Describes each invalid setting.
    #[must_use]
    pub fn complaints(&self) -> Vec<String> {
        let mut complaints = Vec::from_iter(check_name("pool", &self.pool).err());
        complaints.extend(self.pod.as_ref().and_then(|pod| check_name("pod", pod).err()));
        if self.registry.is_empty() {
            complaints.push("`registry` is empty: list at least one URL".to_owned());
        }
        for error in self.registry.iter().filter_map(|url| check_url(url).err()) {
            complaints.push(format!("`registry`: {error}; {}", error.hint));
        }
        if !self
            .triton
            .parse::<Authority>()
            .is_ok_and(|address| address.port_u16().is_some())
        {
            complaints.push(format!(
                "`triton` is {:?}: use host:port of Triton's gRPC port",
                self.triton
            ));
        }
        for (key, seconds, least) in [
            ("watch_s", self.watch_s, 0),
            ("drain_s", self.drain_s, 1),
            ("load_timeout_s", self.load_timeout_s, 1),
            ("download_timeout_s", self.download_timeout_s, 1),
        ] {
            if !(least..=SECONDS_MAX).contains(&seconds) {
                complaints.push(format!("`{key}` is {seconds}: use {least} to {SECONDS_MAX}"));
            }
        }
        if self.min_free_percent >= 100 {
            complaints.push(format!("`min_free_percent` is {}: use 0 to 99", self.min_free_percent));
        }
        complaints
    }
}

fn pool() -> String {
    "default".to_owned()
}

fn triton() -> String {
    "127.0.0.1:8001".to_owned()
}

fn listen() -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, 8003).into()
}

const fn restart_triton() -> bool {
    true
}

const fn watch_s() -> u64 {
    10
}

const fn drain_s() -> u64 {
    30
}

const fn load_timeout_s() -> u64 {
    600
}

const fn download_timeout_s() -> u64 {
    3600
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_invalid_setting_is_named() {
        for (key, value) in [
            ("registry", json!([])),
            ("registry", json!(["registry:7020"])),
            ("triton", json!("http://localhost:8001")),
            ("triton", json!("localhost")),
            ("pool", json!("a/b")),
            ("load_timeout_s", json!(0)),
        ] {
            let mut config = json!({"registry": ["http://registry:7020"], "token_file": "t", "directory": "d"});
            config[key] = value;
            let complaints = serde_json::from_value::<Config>(config).unwrap().complaints();
            assert!(
                complaints.len() == 1 && complaints[0].contains(key),
                "{key}: {complaints:?}"
            );
        }
    }
}
