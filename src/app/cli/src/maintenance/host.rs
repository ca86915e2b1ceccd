//! `maintenance --host`: puts all servers of a machine into maintenance mode, or takes them out of it.
//!
//! Each step is a request of its own, so an interrupted command can be repeated.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::rest::{
    HostState, HostView, MaintenanceRequest, ReasonRequest, RedisSwitchoverRequest, StatusView, TransferRequest,
};
use quorate_output::api::problem;
use quorate_output::{Console, Exit, Problem, Progress, exit_of};
use tokio::time::{Instant, sleep};

use super::{HANDOVER_MAX, plan};
use crate::site::find_host;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A state must be seen this often in a row, because the status lags behind a change.
const SETTLED: usize = 6;
/// The most switchovers that one command makes to spread the Redis masters.
const SWITCHOVERS_MAX: usize = 64;

pub(super) struct Host {
    console: Console,
    client: Client,
    name: String,
    reason: ReasonRequest,
}

impl Host {
    pub(super) const fn new(console: Console, client: Client, name: String, reason: ReasonRequest) -> Self {
        Self {
            console,
            client,
            name,
            reason,
        }
    }

    pub(super) async fn start(&self, force: bool) -> anyhow::Result<Exit> {
        let (name, status) = (&self.name, self.status().await?);
        let host = find_host(&status, name)?;
        let obstacles = plan::obstacles(&status, host);
        if !obstacles.is_empty() && !force {
            let what = format!("{name} cannot be taken out of service: {}", obstacles.join("; "));
            let remedy =
                format!("nothing was changed. See `quorate explain --without {name}`, or accept that with `--force`");
            return Err(Problem::new(what, remedy).exiting(Exit::Refused).into());
        }
        obstacles.iter().for_each(|it| self.warn(it));
        let is_down = host.state == HostState::Down;
        let all_accepted = self.set_mode(&status, true, force || is_down).await?;
        if self.reason.dry_run {
            return self
                .finish(&format!("nothing was changed; {name} can be taken out of service"))
                .await;
        }
        if !is_down {
            // What an operator has forced may never move.
            if all_accepted && obstacles.is_empty() {
                let remedy = "do not switch it off yet; `quorate explain` shows what the handover waits for";
                self.wait(HANDOVER_MAX, remedy, plan::remaining_work).await?;
            }
            self.move_leadership(force).await?;
        }
        let next = format!("run `quorate maintenance end --host {name}` when it is back");
        self.finish(&format!("{name} can be switched off; {next}")).await
    }

    pub(super) async fn end(&self, limit: Duration) -> anyhow::Result<Exit> {
        let (name, status) = (&self.name, self.status().await?);
        self.set_mode(&status, false, false).await?;
        if self.reason.dry_run {
            return self.finish("nothing was changed").await;
        }
        let remedy = "its maintenance mode has ended. See `quorate status`, and repeat this command to wait longer";
        let mut status = self.wait(limit, remedy, plan::missing_redundancy).await?;
        for _ in 0..SWITCHOVERS_MAX {
            let Some((cluster, master, replica)) = plan::next_switchover(&status) else {
                break;
            };
            self.say(&format!(
                "moving a Redis master from {} to {}",
                master.host, replica.host
            ));
            let request = RedisSwitchoverRequest {
                cluster: Some(cluster.to_owned()),
                why: self.reason.why.clone(),
                dry_run: false,
                node: master.address.clone(),
                to: Some(replica.address.clone()),
            };
            (self.client.operate("/v1/redis/switchover", &request).await).map_err(problem)?;
            let pending = |status: &StatusView, host: &HostView| {
                let shards = status.redis.iter().flat_map(|it| &it.shards);
                let has_moved = shards.into_iter().any(|it| it.master == request.to);
                let switchover = (!has_moved).then(|| format!("the switchover of {}", request.node));
                switchover.or_else(|| plan::missing_redundancy(status, host))
            };
            status = self.wait(HANDOVER_MAX, remedy, pending).await?;
        }
        let survival = status.site.map(|it| it.survival).unwrap_or_default();
        self.finish(&format!("{name} is back in service, and the site {survival}"))
            .await
    }

    /// Returns whether the supervisors have accepted the change for every server. Unless `is_lenient`, a refusal is an
    /// error.
    async fn set_mode(&self, status: &StatusView, on: bool, is_lenient: bool) -> anyhow::Result<bool> {
        let servers = plan::servers_to_change(find_host(status, &self.name)?, on);
        // One agent can run several SeaweedFS roles.
        let nodes = servers.filter_map(|it| {
            Some((
                it.service.engine()?,
                &it.cluster,
                &it.name,
                plan::stable_name(status, it),
            ))
        });
        let nodes = BTreeSet::from_iter(nodes);
        let mut all_accepted = true;
        for (engine, cluster, node, stable_name) in nodes {
            let request = MaintenanceRequest {
                cluster: Some(format!("{}/{cluster}", engine.key())),
                node: stable_name.to_owned(),
                on,
                why: self.reason.why.clone(),
                dry_run: self.reason.dry_run,
            };
            match self.client.maintenance(&request).await.map_err(problem) {
                Ok(_) => {
                    let (verb, title) = (if on { "enters" } else { "leaves" }, engine.title(cluster));
                    self.say(&format!("{title}: {node} {verb} maintenance mode"));
                }
                Err(refused) if is_lenient => {
                    self.warn(&format!("{node} stays in service: {refused}"));
                    all_accepted = false;
                }
                Err(refused) => {
                    let remedy = format!(
                        "repeat the command, or undo it with `quorate maintenance end --host {}`",
                        self.name
                    );
                    let problem = Problem::new(format!("{node} refused the change"), remedy).exiting(exit_of(&refused));
                    return Err(problem.because(refused).into());
                }
            }
        }
        Ok(all_accepted)
    }

    async fn move_leadership(&self, force: bool) -> anyhow::Result<()> {
        let status = self.status().await?;
        let Some(to) = plan::next_leader(&status, find_host(&status, &self.name)?) else {
            return Ok(());
        };
        let request = TransferRequest {
            to: to.to_owned(),
            why: self.reason.why.clone(),
        };
        if let Err(refused) = self.client.transfer(&request).await.map_err(problem) {
            // It needs an admin's token. Without it, the election after the stop takes a second or two.
            self.warn(&format!("the leading supervisor stays until it is stopped: {refused}"));
            return Ok(());
        }
        self.say(&format!("supervisor {to} takes over as the leader"));
        let pending = |status: &StatusView, host: &HostView| {
            let has_moved = status.from_leader && plan::next_leader(status, host).is_none();
            (!has_moved).then(|| "a new leader".to_owned())
        };
        let waited = self.wait(HANDOVER_MAX, "see `quorate status`", pending).await;
        waited
            .map(drop)
            .or_else(|error| if force { Ok(()) } else { Err(error) })
    }

    /// Polls until `pending` names nothing, and returns that status.
    async fn wait(
        &self,
        limit: Duration,
        remedy: &str,
        pending: impl Fn(&StatusView, &HostView) -> Option<String>,
    ) -> anyhow::Result<StatusView> {
        let (deadline, mut progress, mut streak) = (Instant::now() + limit, Progress::new(self.console), 0);
        loop {
            let status = self.client.status().await.ok().filter(|it| it.from_leader);
            let host = status
                .as_ref()
                .and_then(|it| Some((it, find_host(it, &self.name).ok()?)));
            let awaited = host.map_or_else(|| Some("the supervisors".to_owned()), |(it, host)| pending(it, host));
            streak = if awaited.is_none() { streak + 1 } else { 0 };
            if let Some(status) = status.filter(|_| streak >= SETTLED) {
                progress.done();
                return Ok(status);
            }
            if let Some(awaited) = awaited {
                if Instant::now() >= deadline {
                    progress.done();
                    let what = format!("still waiting for {awaited} after {limit:?}");
                    return Err(Problem::new(what, remedy).exiting(Exit::Refused).into());
                }
                progress.stage(format_args!("waiting for {awaited}"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn status(&self) -> anyhow::Result<StatusView> {
        self.client.status().await.map_err(problem)
    }

    async fn finish(&self, result: &str) -> anyhow::Result<Exit> {
        if self.console.json {
            self.console.document(find_host(&self.status().await?, &self.name)?)?;
        }
        self.say(result);
        Ok(Exit::Ok)
    }

    fn say(&self, line: &str) {
        if !self.console.json {
            self.console.line(line);
        }
    }

    fn warn(&self, warning: &str) {
        self.console.remark(format_args!("warning: {warning}"));
    }
}
