//! `lab.json`: the lab's processes with their addresses and pids. Only the runner writes it.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use anyhow::Context as _;
use quorate_deploy::credentials::replace_private;
use quorate_output::Problem;
use serde::{Deserialize, Serialize};

use super::addresses::Listener;
use super::dir::LabDir;
use super::process;
use super::spec::REGISTRY;

/// Version of the file's layout.
const VERSION: u32 = 1;

/// The contents of `lab.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// Layout version.
    pub version: u32,
    /// The cluster's id.
    pub cluster: String,
    /// The runner's pid.
    pub(crate) runner_pid: u32,
    /// The file with the admin bearer token.
    pub token_file: PathBuf,
    /// Root certificate of the supervisors' API.
    pub ca: PathBuf,
    /// The MariaDB accounts.
    pub accounts: Accounts,
    /// The supervisors.
    pub supervisors: Vec<SupervisorEntry>,
    /// The MariaDB nodes.
    pub mariadb: Vec<NodeEntry>,
    /// The routers.
    pub routers: Vec<RouterEntry>,
    /// The Redis servers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub redis: Vec<ServerEntry>,
    /// SeaweedFS, if the lab has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seaweedfs: Option<SeaweedEntry>,
    /// The backup worker, if the lab has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<WorkerEntry>,
    /// The model registry, the Triton servers and their syncers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub platform: Vec<PlatformEntry>,
}

/// A process of the inference platform.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlatformEntry {
    pub(crate) id: String,
    /// Its host; none if the runner is of a release before hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host: Option<String>,
    pub(crate) pid: Option<u32>,
    /// Its base URL.
    pub(crate) url: String,
    /// `host:port` of Triton's gRPC API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) grpc: Option<String>,
    /// URL of its metrics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) metrics: Option<String>,
}

impl PlatformEntry {
    pub(crate) const fn is_triton(&self) -> bool {
        self.grpc.is_some()
    }
}

/// The backup worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerEntry {
    /// Its id.
    pub(crate) id: String,
    /// Its host; none if the runner is of a release before hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host: Option<String>,
    /// Its process, while it runs.
    pub(crate) pid: Option<u32>,
    /// The repository's location.
    pub(crate) repository: String,
    /// URL of its metrics.
    pub(crate) metrics: String,
}

/// SeaweedFS's servers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeaweedEntry {
    /// The masters.
    pub(crate) masters: Vec<ServerEntry>,
    /// The volume servers.
    pub(crate) volumes: Vec<ServerEntry>,
    /// The filers.
    pub(crate) filers: Vec<ServerEntry>,
    /// The S3 gateways.
    pub(crate) gateways: Vec<ServerEntry>,
}

impl SeaweedEntry {
    fn all(&self) -> impl Iterator<Item = &ServerEntry> {
        let (masters, volumes) = (self.masters.iter(), self.volumes.iter());
        masters.chain(volumes).chain(&self.filers).chain(&self.gateways)
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut ServerEntry> {
        let (masters, volumes) = (self.masters.iter_mut(), self.volumes.iter_mut());
        masters.chain(volumes).chain(&mut self.filers).chain(&mut self.gateways)
    }
}

/// The lab's MariaDB accounts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accounts {
    /// May create and use database `app`.
    pub(crate) app: AccountEntry,
    /// The administrator's account.
    pub admin: AccountEntry,
}

/// One account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountEntry {
    /// User name.
    pub(crate) user: String,
    /// Its password, in plain text: the file is private, and a lab is not for production.
    pub password: String,
}

/// One supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SupervisorEntry {
    /// Its id.
    pub(crate) id: String,
    /// Its host; none if the runner is of a release before hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host: Option<String>,
    /// Its process, while it runs.
    pub(crate) pid: Option<u32>,
    /// URL of its REST API.
    pub(crate) api: String,
    /// Where agents and routers connect.
    pub(crate) link: String,
    /// Where the other voters connect.
    pub(crate) raft: String,
}

/// One MariaDB node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry {
    /// Its id.
    pub(crate) id: String,
    /// Its host; none if the runner is of a release before hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host: Option<String>,
    /// Its cluster, where the lab has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<String>,
    /// `mariadbd`, while it runs.
    pub(crate) pid: Option<u32>,
    /// Its agent, while it runs.
    pub(crate) agent_pid: Option<u32>,
    /// The agent's proxy port.
    pub(crate) door: String,
    /// Where plain MySQL clients reach the server without a router, while it is primary. This is the proxy port, which
    /// in a lab treats a peer that sends nothing first as a plain client.
    pub(crate) direct: String,
    /// The server's unix socket.
    pub(crate) socket: PathBuf,
    /// The server's data directory.
    pub(crate) datadir: PathBuf,
    /// URL of the agent's metrics.
    #[serde(default)]
    pub(crate) metrics: String,
}

/// One router.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouterEntry {
    /// Its id.
    pub(crate) id: String,
    /// Its host; none if the runner is of a release before hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host: Option<String>,
    /// Its cluster, where the lab has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Its process, while it runs.
    pub(crate) pid: Option<u32>,
    /// Address for writes. This and the next two are empty without MariaDB.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) rw: String,
    /// Address for reads.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) ro: String,
    /// Address for unparsed connections to the primary.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tunnel: String,
    /// URL of its metrics.
    #[serde(default)]
    pub(crate) metrics: String,
    /// Address for Redis clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) redis: Option<String>,
    /// Address for clients that use Redis as a cache.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cache: Option<String>,
    /// Address for S3 clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) s3: Option<String>,
    /// Address for Redis clients with `durability: replicated`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replicated: Option<String>,
    /// Address of the inference route for HTTP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) inference_http: Option<String>,
    /// The same for gRPC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) inference_grpc: Option<String>,
    /// The listeners of all Redis and SeaweedFS clusters; the fields above have those of the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) listeners: Vec<Listener>,
}

/// A server of Redis or SeaweedFS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerEntry {
    /// Its id.
    pub(crate) id: String,
    /// Its host; none if the runner is of a release before hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host: Option<String>,
    /// Its process, while it runs.
    pub(crate) pid: Option<u32>,
    /// Its agent, while it runs.
    #[serde(default)]
    pub(crate) agent_pid: Option<u32>,
    /// For clients.
    pub(crate) address: String,
    /// Its cluster, where the lab has several of its engine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<String>,
    /// URL of its agent's metrics.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) metrics: String,
}

/// What the entries of all kinds have in common.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Process<'a> {
    pub(crate) id: &'a str,
    pub(crate) host: Option<&'a str>,
    /// For a server under an agent, the server's.
    pub(crate) pid: Option<u32>,
    pub(crate) agent_pid: Option<u32>,
}

impl Inventory {
    /// The current layout version.
    pub const fn version() -> u32 {
        VERSION
    }

    /// Reads a lab's inventory; none if the lab is not up.
    pub fn load(dir: &LabDir) -> anyhow::Result<Option<Self>> {
        let path = dir.inventory();
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                return Err(
                    Problem::new(format!("cannot read `{}`", path.display()), "check its permissions")
                        .because(error)
                        .into(),
                );
            }
        };
        let inventory = serde_json::from_slice(&bytes).map_err(|error| {
            Problem::new(
                format!("`{}` is damaged", path.display()),
                "run `quorate lab down`, then `quorate lab up`",
            )
            .because(error)
        })?;
        Ok(Some(inventory))
    }

    /// Reads the inventory of a lab that must be up.
    pub fn require(dir: &LabDir) -> anyhow::Result<Self> {
        Self::load(dir)?.ok_or_else(|| {
            Problem::usage(
                format!("there is no running lab in `{}`", dir.path().display()),
                "start one with `quorate lab up --dir DIR --detach`, or name another with --lab DIR or QUORATE_LAB",
            )
            .into()
        })
    }

    /// Base URLs of the supervisors' REST API.
    pub fn apis(&self) -> Vec<String> {
        self.supervisors.iter().map(|it| it.api.clone()).collect()
    }

    /// The model registry, if the lab has one.
    pub fn registry(&self) -> Option<&PlatformEntry> {
        self.platform.iter().find(|it| it.id == REGISTRY)
    }

    /// The registry's URLs, and the file with a token for it.
    pub fn registry_access(&self) -> Option<(Vec<String>, PathBuf)> {
        Some((vec![self.registry()?.url.clone()], self.token_file.clone()))
    }

    /// The ids of the processes that are not running. For a MariaDB node, only its agent counts.
    pub(crate) fn missing(&self) -> Vec<&str> {
        let supervisors = self.supervisors.iter().map(|it| (&it.id, it.pid));
        let agents = self.mariadb.iter().map(|it| (&it.id, it.agent_pid));
        let routers = self.routers.iter().map(|it| (&it.id, it.pid));
        let servers = self.servers().map(|it| (&it.id, it.pid));
        let all = supervisors.chain(agents).chain(routers).chain(servers);
        all.filter(|(_, pid)| pid.is_none())
            .map(|(id, _)| id.as_str())
            .collect()
    }

    /// Every process.
    pub(crate) fn processes(&self) -> impl Iterator<Item = Process<'_>> {
        let supervisors = self.supervisors.iter().map(|it| (&it.id, &it.host, it.pid, None));
        supervisors
            .chain(self.mariadb.iter().map(|it| (&it.id, &it.host, it.pid, it.agent_pid)))
            .chain(self.routers.iter().map(|it| (&it.id, &it.host, it.pid, None)))
            .chain(self.servers().map(|it| (&it.id, &it.host, it.pid, it.agent_pid)))
            .chain(self.backup.iter().map(|it| (&it.id, &it.host, it.pid, None)))
            .chain(self.platform.iter().map(|it| (&it.id, &it.host, it.pid, None)))
            .map(|(id, host, pid, agent_pid)| Process {
                id,
                host: host.as_deref(),
                pid,
                agent_pid,
            })
    }

    /// The processes of each host.
    pub(crate) fn hosts(&self) -> BTreeMap<&str, Vec<Process<'_>>> {
        let mut hosts = BTreeMap::<_, Vec<_>>::new();
        for (host, process) in self.processes().filter_map(|it| Some((it.host?, it))) {
            hosts.entry(host).or_default().push(process);
        }
        hosts
    }

    /// The servers of Redis and SeaweedFS.
    pub fn servers(&self) -> impl Iterator<Item = &ServerEntry> {
        self.redis
            .iter()
            .chain(self.seaweedfs.iter().flat_map(SeaweedEntry::all))
    }

    /// The servers of Redis and SeaweedFS, mutably.
    pub(crate) fn servers_mut(&mut self) -> impl Iterator<Item = &mut ServerEntry> {
        let seaweedfs = self.seaweedfs.iter_mut().flat_map(SeaweedEntry::all_mut);
        self.redis.iter_mut().chain(seaweedfs)
    }

    /// Whether its runner is alive.
    pub(crate) fn is_live(&self, dir: &LabDir) -> bool {
        process::is_runner(self.runner_pid, dir)
    }

    /// Replaces the file atomically.
    pub(crate) fn save(&self, dir: &LabDir) -> anyhow::Result<()> {
        let text = serde_json::to_vec_pretty(self).context("encoding lab.json")?;
        replace_private(&dir.inventory(), &text)
    }
}
