//! `lab.json`, as the lab's runner keeps it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;

/// The parts of `lab.json` that a harness needs.
#[derive(Debug, Clone, Deserialize)]
pub struct Info {
    /// The process that starts all others, and starts them again.
    pub runner_pid: i32,
    /// Accounts by name (`app`, `admin`).
    pub accounts: BTreeMap<String, Account>,
    /// The supervisors.
    pub supervisors: Vec<Supervisor>,
    /// The MariaDB nodes.
    pub mariadb: Vec<Node>,
    /// The routers.
    pub routers: Vec<Router>,
    /// The Redis servers.
    #[serde(default)]
    pub redis: Vec<Server>,
    /// SeaweedFS, if the lab has it.
    #[serde(default)]
    pub seaweedfs: Option<Seaweedfs>,
}

/// The servers of SeaweedFS.
#[derive(Debug, Clone, Deserialize)]
pub struct Seaweedfs {
    /// They know which volume is where.
    pub masters: Vec<Server>,
    /// They have the data.
    pub volumes: Vec<Server>,
    /// They have the names.
    pub filers: Vec<Server>,
    /// They speak S3.
    pub gateways: Vec<Server>,
}

/// A database account.
#[derive(Clone, Deserialize)]
pub struct Account {
    /// User name.
    pub user: String,
    /// Password.
    pub password: String,
}

impl std::fmt::Debug for Account {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Account")
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

/// A supervisor process.
#[derive(Debug, Clone, Deserialize)]
pub struct Supervisor {
    /// For example `s1`.
    pub id: String,
    /// Its process; none while it is down.
    pub pid: Option<i32>,
    /// URL of its REST API.
    pub api: String,
}

/// An agent with its server.
#[derive(Debug, Clone, Deserialize)]
pub struct Node {
    /// For example `m1`.
    pub id: String,
    /// Its cluster, where the lab has several.
    pub cluster: Option<String>,
    /// The `mariadbd`; none while it is down.
    pub pid: Option<i32>,
    /// The agent; none while it is down.
    pub agent_pid: Option<i32>,
    /// `host:port` of the agent's proxy.
    pub door: String,
    /// `host:port` for plain clients that go round the router; open while the node leads.
    pub direct: String,
    /// The server's unix socket.
    pub socket: PathBuf,
}

/// A router process.
#[derive(Debug, Clone, Deserialize)]
pub struct Router {
    /// For example `r1`.
    pub id: String,
    /// Its cluster, where the lab has several.
    pub cluster: Option<String>,
    /// Its process; none while it is down.
    pub pid: Option<i32>,
    /// `host:port` for writes. This and the next two are empty without MariaDB.
    #[serde(default)]
    pub rw: String,
    /// `host:port` for reads.
    #[serde(default)]
    pub ro: String,
    /// `host:port` of the connection level.
    #[serde(default)]
    pub tunnel: String,
    /// `host:port` for Redis clients.
    #[serde(default)]
    pub redis: Option<String>,
    /// `host:port` for those who use Redis as a cache.
    #[serde(default)]
    pub cache: Option<String>,
    /// `host:port` for S3 clients.
    #[serde(default)]
    pub s3: Option<String>,
    /// `host:port` for Redis clients with `durability: replicated`.
    pub replicated: Option<String>,
    /// URL of its metrics.
    #[serde(default)]
    pub metrics: String,
    #[serde(default)]
    listeners: Vec<Listener>,
}

#[derive(Debug, Clone, Deserialize)]
struct Listener {
    cluster: String,
    kind: String,
    address: String,
}

impl Router {
    /// `host:port` of a cluster's listener; `kind` is `redis`, `cache`, `replicated` or `s3`.
    ///
    /// # Errors
    /// If there is none.
    pub fn listener(&self, cluster: &str, kind: &str) -> anyhow::Result<&str> {
        let found = self
            .listeners
            .iter()
            .find(|it| it.cluster == cluster && it.kind == kind);
        found
            .map(|it| it.address.as_str())
            .ok_or_else(|| anyhow::anyhow!("no {kind} listener for `{cluster}`"))
    }
}

/// A server of Redis or SeaweedFS.
#[derive(Debug, Clone, Deserialize)]
pub struct Server {
    /// For example `c1`.
    pub id: String,
    /// Its process; none while it is down.
    pub pid: Option<i32>,
    /// Its agent; none while it is down.
    #[serde(default)]
    pub agent_pid: Option<i32>,
    /// `host:port` for clients.
    pub address: String,
    /// Its cluster, where the lab has several of its engine.
    pub cluster: Option<String>,
    /// URL of its agent's metrics.
    #[serde(default)]
    pub metrics: String,
}

/// The `host` of every entry at any depth of `lab.json`, by its `id`.
pub(super) fn hosts(part: &Value) -> BTreeMap<String, String> {
    if let (Some(id), Some(host)) = (part["id"].as_str(), part["host"].as_str()) {
        return [(id.to_owned(), host.to_owned())].into();
    }
    let fields = part.as_object().into_iter().flat_map(|fields| fields.values());
    fields
        .chain(part.as_array().into_iter().flatten())
        .flat_map(hosts)
        .collect()
}

impl Info {
    /// A node by id.
    ///
    /// # Errors
    /// If there is none.
    pub fn node(&self, id: &str) -> anyhow::Result<&Node> {
        self.mariadb
            .iter()
            .find(|node| node.id == id)
            .ok_or_else(|| anyhow::anyhow!("no node `{id}` in the lab"))
    }

    /// A supervisor by id.
    ///
    /// # Errors
    /// If there is none.
    pub fn supervisor(&self, id: &str) -> anyhow::Result<&Supervisor> {
        self.supervisors
            .iter()
            .find(|supervisor| supervisor.id == id)
            .ok_or_else(|| anyhow::anyhow!("no supervisor `{id}` in the lab"))
    }

    /// A router by id.
    ///
    /// # Errors
    /// If there is none.
    pub fn router(&self, id: &str) -> anyhow::Result<&Router> {
        self.routers
            .iter()
            .find(|router| router.id == id)
            .ok_or_else(|| anyhow::anyhow!("no router `{id}` in the lab"))
    }
}
