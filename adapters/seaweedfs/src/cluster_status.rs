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
    /// The other members of its Raft group.
    #[serde(default, rename = "Peers")]
    peers: Vec<String>,
}

impl ClusterStatus {
    /// SeaweedFS refuses an even number of masters, so one member beyond the `declared` ones is not in any `-peers`.
    fn former_member(&self, asked: &str, declared: &[String]) -> Option<String> {
        let members = self.peers.iter().map(String::as_str).chain([asked]);
        let is_declared = |member: &&str| {
            declared
                .iter()
                .any(|it| grpc_address(it).ok() == grpc_address(member).ok())
        };
        let (known, others): (Vec<_>, Vec<_>) = members.partition(is_declared);
        match others[..] {
            [former] if known.len() == declared.len() && !known.len().is_multiple_of(2) => Some(former.to_owned()),
            _ => None,
        }
    }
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

    /// A replaced master that still counts towards the majority, according to the first of `masters` that answers.
    ///
    /// A master that starts with new `-peers` replays the log entry with which the former one founded the group.
    pub async fn former_master(&self, masters: &[String]) -> Option<String> {
        for master in masters {
            if let Ok(status) = self.status(master).await {
                return status.former_member(master, masters);
            }
        }
        None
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
    fn only_a_member_beyond_all_declared_masters_is_a_former_one() {
        let former = |peers: &[&str], declared: &[&str]| {
            let status: ClusterStatus = serde_json::from_value(serde_json::json!({"Peers": peers})).unwrap();
            status.former_member("a:1", &Vec::from_iter(declared.iter().map(ToString::to_string)))
        };
        let (three, four) = (["b:1.10001", "c:1.10001"], ["b:1.10001", "old:1.10001", "c:1.10001"]);
        assert_eq!(former(&four, &["a:1", "b:1", "c:1"]).as_deref(), Some("old:1.10001"));
        assert_eq!(former(&three, &["a:1", "b:1", "c:1"]), None);
        assert_eq!(
            former(&three, &["a:1", "b:1"]),
            None,
            "the supervisors need not list all"
        );
        assert_eq!(former(&three, &["a:1", "b:1", "alias:1"]), None);
    }

    #[test]
    fn masters_are_found_in_every_spelling() {
        let of = |line: &str| masters_from_args(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert_eq!(of("weed volume -mserver=a:1,b:2.3 -dir=x"), ["a:1", "b:2.3"]);
        assert_eq!(of("weed filer --master a:1 -port 8"), ["a:1"]);
        assert!(of("weed master -peers=a:1 -master.port=1").is_empty());
        assert!(of("weed filer -master").is_empty());
    }
}
