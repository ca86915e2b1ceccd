//! `GET /cluster/status` of a master. It needs no certificate, so agents can call it too.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_dns::Freshness;
use quorate_model::seaweedfs::{MasterRole, VolumeId};
use serde::Deserialize;
use tokio::time::timeout;

use crate::Error;
use crate::address::{grpc_address, http_address};

#[derive(Debug, Deserialize)]
pub(crate) struct ClusterStatus {
    #[serde(default, rename = "IsLeader")]
    is_leader: bool,
    #[serde(default, rename = "MaxVolumeId")]
    pub(crate) highest: VolumeId,
}

/// An HTTP client for the masters' status, with persistent connections.
#[derive(Debug)]
pub struct StatusClient {
    http: reqwest::Client,
    request_timeout: Duration,
}

impl StatusClient {
    /// Creates a client. `request_timeout` is the timeout of each request.
    ///
    /// # Errors
    /// The HTTP client cannot be built.
    pub fn new(request_timeout: Duration) -> Result<Self, Error> {
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([]);
        let http = http
            .dns_resolver(Freshness::CURRENT)
            .timeout(request_timeout)
            .build()
            .map_err(Error::Status)?;
        Ok(Self { http, request_timeout })
    }

    pub(crate) async fn status(&self, master: &str) -> reqwest::Result<ClusterStatus> {
        let url = format!("http://{}/cluster/status", http_address(master));
        self.http.get(url).send().await?.error_for_status()?.json().await
    }

    /// Queries all masters concurrently. `masters`: `host:port`, or `host:port.grpcport`.
    pub async fn roles(&self, masters: &[String]) -> BTreeMap<String, MasterRole> {
        let query = async |master: &String| {
            let role = match self.status(master).await {
                Ok(status) if status.is_leader => MasterRole::Leader,
                Ok(_) => MasterRole::Follower,
                Err(error) if error.is_timeout() => MasterRole::Silent,
                Err(_) => MasterRole::Down,
            };
            (master.clone(), role)
        };
        join_all(masters.iter().map(query)).await.into_iter().collect()
    }

    /// The gRPC socket addresses of a master; empty if its name does not resolve in time.
    pub async fn resolve(&self, master: &str) -> Vec<SocketAddr> {
        let found = async {
            let address = grpc_address(master).ok()?;
            timeout(self.request_timeout, quorate_dns::resolve(&address, Freshness::CURRENT))
                .await
                .ok()?
                .ok()
        };
        found.await.unwrap_or_default()
    }
}

/// The masters that a command line of `weed` names, in any of the spellings that Go's flags allow. The last option counts.
#[must_use]
pub fn masters_from_args(command: &[String]) -> Vec<String> {
    option_values(command, &["master", "mserver"])
}

/// The peers that the command line of a master names.
#[must_use]
pub fn peers_from_args(command: &[String]) -> Vec<String> {
    option_values(command, &["peers", "master.peers"])
        .into_iter()
        .filter(|peer| peer != "none")
        .collect()
}

/// The subdirectory of a Kubernetes volume in which a new volume server keeps its files. Its agent creates it.
pub const VOLUMES_SUBDIRECTORY: &str = "quorate-volumes";

/// The data and index directories in the command line of a volume server.
#[must_use]
pub fn directories_from_args(command: &[String]) -> Vec<String> {
    [
        option_values(command, &["dir"]),
        option_values(command, &["dir.idx", "volume.dir.idx"]),
    ]
    .concat()
}

/// The first data directory in the command line of a master or volume server.
#[must_use]
pub fn data_dir_from_args(command: &[String]) -> Option<String> {
    option_values(command, &["dir", "mdir"]).into_iter().next()
}

/// The comma-separated values of the last of these options in a command line of `weed`.
#[must_use]
pub fn option_values(command: &[String], options: &[&str]) -> Vec<String> {
    let value = |(nth, argument): (usize, &String)| {
        let option = argument.strip_prefix('-')?.trim_start_matches('-');
        let (name, value) = match option.split_once('=') {
            Some(both) => both,
            None => (option, command.get(nth + 1)?.as_str()),
        };
        options
            .contains(&name)
            .then(|| value.split(',').map(str::to_owned).collect())
    };
    command.iter().enumerate().rev().find_map(value).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masters_are_found_in_every_spelling() {
        let of = |line: &str| masters_from_args(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert_eq!(of("weed volume -mserver=a:1,b:2.3 -dir=x"), ["a:1", "b:2.3"]);
        assert_eq!(of("weed filer --master a:1 -port 8"), ["a:1"]);
        assert!(of("weed master -peers=a:1 -master.port=1").is_empty());
        assert!(of("weed filer -master").is_empty());
    }
}
