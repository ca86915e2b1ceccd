//! Submits a Redis or SeaweedFS operation to the supervisors, or decides that the command acts on the servers directly.

use std::net::{SocketAddr, ToSocketAddrs as _};

use quorate_api::client::{Client, ClientError};
use quorate_api::rest::{CallerView, EngineView, ErrorCode, OperationReply, ServerView, StatusView};
use quorate_output::api::problem;
use quorate_output::default_reason;
use quorate_output::job;
use quorate_output::{Console, Exit, Problem};
use serde::Serialize;

use super::connect::client;
use super::global::Global;

/// Options of commands that use the supervisors' API if one is configured.
#[derive(Debug, Clone, Default, clap::Args)]
pub(super) struct ApiOptions {
    /// The cluster's name; required if the supervisors have several of this engine
    #[arg(long, value_name = "NAME")]
    pub(super) cluster: Option<String>,
    /// The reason, for the audit event [default: the user and host that ran the command]
    #[arg(long, value_name = "TEXT")]
    why: Option<String>,
    /// Bypass the supervisors and connect to the servers. There is no audit event and no job
    #[arg(long)]
    direct: bool,
    /// Return once the supervisors have started the job
    #[arg(long, conflicts_with = "direct")]
    no_wait: bool,
}

/// A cluster that the supervisors manage.
#[derive(Debug)]
pub(super) struct Supervised {
    /// A client for this cluster only.
    pub(super) client: Client,
    /// `ENGINE/NAME`.
    cluster: String,
    console: Console,
    pub(super) wait: bool,
}

impl ApiOptions {
    pub(super) fn why(&self) -> String {
        self.why.clone().unwrap_or_else(default_reason)
    }

    /// Finds the cluster, by `--cluster` and by the server `addresses` that the user gave. None means: act directly.
    pub(super) async fn connect(
        &self,
        console: Console,
        global: &Global,
        engine: EngineView,
        addresses: &[String],
    ) -> anyhow::Result<Option<Supervised>> {
        if self.direct || (global.api.is_empty() && global.lab.is_none()) {
            return Ok(None);
        }
        let client = client(global)?;
        // With a server's address, the commands work during an outage of the supervisors. Nothing was submitted yet.
        let status = match client.status().await {
            Err(ClientError::Unreachable { .. }) if !addresses.is_empty() => {
                return Ok(go_direct(console, "no supervisor is reachable"));
            }
            Ok(status) if !status.has_quorum() && !addresses.is_empty() => {
                return Ok(go_direct(console, "the supervisors have no quorum"));
            }
            other => other.map_err(failure)?,
        };
        let Some(overview) = &status.overview else {
            return Ok(go_direct(console, "the supervisors are older than 0.2.0"));
        };
        let mut names: Vec<&str> = (overview.clusters.iter())
            .filter(|it| it.engine == engine)
            .map(|it| it.name.as_str())
            .filter(|name| self.cluster.as_ref().is_none_or(|wanted| engine.selects(name, wanted)))
            .collect();
        let all_observed = names.iter().all(|name| !members(&status, engine, name).is_empty());
        if !addresses.is_empty() {
            names.retain(|name| {
                let members = members(&status, engine, name);
                // A Redis command examines every given node, and a job would ignore one that is not a member.
                let has_each = || addresses.chunks(1).all(|one| has_any(members, one));
                has_any(members, addresses) && (engine != EngineView::Redis || has_each())
            });
        }
        if names.is_empty() && !addresses.is_empty() && self.cluster.is_none() && all_observed {
            // The servers may belong to a cluster that a restricted token cannot see.
            let caller: CallerView = client.read("/v1/whoami").await.map_err(failure)?;
            if caller.clusters.is_none() {
                return Ok(go_direct(console, "no supervised cluster has these addresses"));
            }
        }
        let cluster = format!("{}/{}", engine.key(), self.only(engine, &names, addresses)?);
        Ok(Some(Supervised {
            client: client.with_cluster(cluster.clone()),
            cluster,
            console,
            wait: !self.no_wait,
        }))
    }

    fn only<'a>(&self, engine: EngineView, names: &[&'a str], addresses: &[String]) -> Result<&'a str, Problem> {
        match names {
            [name] => Ok(name),
            [] => {
                let named = self.cluster.as_ref().map(|name| format!(" `{name}`"));
                let at = (!addresses.is_empty()).then(|| format!(" at {}", addresses.join(", ")));
                let (named, at) = (named.unwrap_or_default(), at.unwrap_or_default());
                Err(Problem::usage(
                    format!("the supervisors list no {engine} cluster{named}{at} for this token"),
                    "see `quorate cluster list`, or give a server's address with --direct",
                ))
            }
            several => Err(Problem::usage(
                format!("there are several {engine} clusters: {}", several.join(", ")),
                "select one with --cluster NAME",
            )),
        }
    }
}

impl Supervised {
    /// Submits the operation and follows its job. None means that the supervisors do not support it yet and did nothing.
    pub(super) async fn submit(&self, path: &str, body: &impl Serialize) -> anyhow::Result<Option<OperationReply>> {
        let mut body = serde_json::to_value(body)?;
        body["cluster"] = self.cluster.as_str().into();
        let mut reply = match self.client.operate(path, &body).await {
            Ok(reply) => reply,
            Err(error) if matches!(error.code(), Some(ErrorCode::NotFound | ErrorCode::FormatPending)) => {
                return Ok(go_direct(self.console, "the supervisors' upgrade is not final yet"));
            }
            Err(error) => return Err(failure(error)),
        };
        if let Some(started) = reply.job.take_if(|_| self.wait) {
            reply.job = Some(job::follow(self.console, &self.client, started).await?);
        }
        Ok(Some(reply))
    }
}

/// Fails if the operation's job failed or was cancelled.
pub(super) fn succeeded(reply: &OperationReply) -> anyhow::Result<()> {
    reply.job.as_ref().map_or(Ok(()), job::succeeded)
}

/// Prints the plan and the state of the job, and fails if the job did.
pub(super) fn print(console: Console, reply: &OperationReply) -> anyhow::Result<Exit> {
    if console.json {
        console.document(reply)?;
    } else {
        reply.plan.iter().for_each(|step| console.line(step));
        match &reply.job {
            _ if !reply.committed => console.line("nothing was changed"),
            Some(job) if !job.state.is_unsuccessful() => {
                console.line(job::describe(job));
            }
            _ => {}
        }
    }
    succeeded(reply).map(|()| Exit::Ok)
}

fn go_direct<T>(console: Console, because: &str) -> Option<T> {
    if !console.json {
        console.remark(format_args!("note: {because}; connecting to the servers directly"));
    }
    None
}

fn failure(error: ClientError) -> anyhow::Error {
    let no_leader = matches!(error, ClientError::Unreachable { .. })
        || matches!(error.code(), Some(ErrorCode::NoQuorum | ErrorCode::NotLeader));
    let mut error = problem(error);
    if no_leader && let Some(problem) = error.downcast_mut::<Problem>() {
        problem
            .remedy
            .push_str(". To act without the supervisors, add --direct");
    }
    error
}

fn members<'a>(status: &'a StatusView, engine: EngineView, name: &str) -> &'a [ServerView] {
    let found = match engine {
        EngineView::Mariadb | EngineView::Backup => None,
        EngineView::Redis => status.redis.iter().find(|it| it.name == name).map(|it| &it.members),
        EngineView::Seaweedfs => status.seaweedfs.iter().find(|it| it.name == name).map(|it| &it.members),
    };
    found.map(Vec::as_slice).unwrap_or_default()
}

fn has_any(members: &[ServerView], addresses: &[String]) -> bool {
    // Compare the text first, so that the usual case needs no DNS.
    members.iter().any(|it| addresses.contains(&it.address)) || {
        let given: Vec<SocketAddr> = addresses.iter().flat_map(|it| resolve(it)).collect();
        let mut known = members.iter().flat_map(|it| resolve(&it.address));
        known.any(|address| given.contains(&address))
    }
}

/// Accepts `host:port`, and SeaweedFS's `host:port.grpcport`.
fn resolve(address: &str) -> Vec<SocketAddr> {
    let resolved = address.rsplit_once(':').and_then(|(host, ports)| {
        let port: u16 = ports.split('.').next()?.parse().ok()?;
        (host.trim_matches(['[', ']']), port).to_socket_addrs().ok()
    });
    resolved.into_iter().flatten().collect()
}
