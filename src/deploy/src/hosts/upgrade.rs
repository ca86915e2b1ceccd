//! `quorate upgrade` on hosts: installs every host's files over SSH, then restarts the outdated units one at a time.
//!
//! The processes themselves report that they are outdated, so an interrupted run resumes when it is repeated.

mod plan;
mod remote;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::join_all;
use quorate_api::client::Client;
use quorate_api::rest::{ServerRole, StatusView, StorageDrainRequest};
use quorate_api::restart::CHECK_INTERVAL;
use quorate_output::api::problem;
use quorate_output::{Console, Exit, Problem, Progress, timeout};
use tokio::time::{Instant, sleep};

use self::plan::{Restart, Units};
use self::remote::Remote;
use super::{Generated, generate};
use crate::site::hosts_yaml::{self, Settings, ports};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A state must be seen this often in a row, because the status lags behind a change.
const SETTLED: usize = 6;
/// A SeaweedFS master removes a former peer only at its second start with the new `-peers`.
const REGROUPINGS_MAX: usize = 2;

/// The options of `quorate upgrade` that apply to hosts.
pub(crate) struct Options<'a> {
    pub(crate) dir: &'a Path,
    pub(crate) ssh_user: &'a str,
    pub(crate) patience: Duration,
    pub(crate) force: bool,
}

struct Upgrade<'a> {
    console: Console,
    options: &'a Options<'a>,
    settings: &'a Settings,
    units: &'a Units,
    client: Client,
}

pub(crate) async fn run(console: Console, options: &Options<'_>) -> anyhow::Result<Exit> {
    let generated = generate(options.dir, &[])?;
    let upgrade = Upgrade {
        console,
        options,
        settings: &hosts_yaml::read(options.dir, &[])?.settings,
        units: &generated.hosts,
        client: client(&generated)?,
    };
    upgrade.install().await?;
    let (mut restarted, mut retired) = (Vec::new(), BTreeSet::new());
    let (mut had_former_master, mut regroupings) = (false, 0);
    loop {
        let must_regroup = |status: &StatusView| {
            let is_due = !plan::next(status, upgrade.units).is_some_and(|it| it.precedes_seaweedfs());
            is_due && regroupings < REGROUPINGS_MAX && (had_former_master || upgrade.lists_former_master(status))
        };
        let obstacle = |status: &StatusView| {
            let next = plan::next(status, upgrade.units).filter(|_| !options.force && !must_regroup(status));
            plan::blind_spot(status).or_else(|| plan::obstacle(status, upgrade.units, &next?))
        };
        let status = upgrade.wait(obstacle).await?;
        upgrade.retire_volume_servers(&status, &mut retired).await;
        if must_regroup(&status) {
            upgrade.regroup_masters(&status).await?;
            (had_former_master, regroupings) = (false, regroupings + 1);
            continue;
        }
        had_former_master |= upgrade.lists_former_master(&status);
        let Some(next) = plan::next(&status, upgrade.units) else {
            break;
        };
        if restarted.contains(&next) {
            let what = format!("{next} still needs a restart after it was restarted");
            return Err(Problem::new(what, "check whether something else rewrites its files").into());
        }
        upgrade.restart(&status, &next).await?;
        restarted.push(next);
    }
    if console.json {
        console.document(&restarted)?;
    } else {
        let count = restarted.len();
        console.line(format_args!("all hosts run their new files; units restarted: {count}"));
    }
    Ok(Exit::Ok)
}

fn client(generated: &Generated) -> anyhow::Result<Client> {
    let read = |path: &Path| fs::read_to_string(path).with_context(|| format!("reading `{}`", path.display()));
    let (token, ca) = (read(&generated.token_file)?, read(&generated.ca)?);
    Client::new(generated.api.clone(), token.trim(), ca.as_bytes()).map_err(problem)
}

impl Upgrade<'_> {
    fn remote<'a>(&'a self, host: &'a str) -> Remote<'a> {
        Remote {
            host,
            address: self.settings.address(host),
            user: self.options.ssh_user,
            limit: self.options.patience,
        }
    }

    /// No host gets new files unless all can be reached.
    async fn install(&self) -> anyhow::Result<()> {
        for host in self.units.keys() {
            self.remote(host).check().await?;
        }
        for host in self.units.keys() {
            let files = self.options.dir.join("hosts").join(host);
            self.remote(host).install(&files).await?;
            self.console.remark(format_args!("{host}: installed"));
        }
        sleep(CHECK_INTERVAL).await;
        Ok(())
    }

    async fn restart(&self, before: &StatusView, next: &Restart) -> anyhow::Result<()> {
        self.console.remark(format_args!("restarting {next}"));
        self.remote(&next.host).systemctl("restart", &next.unit).await?;
        self.wait(|status| plan::not_back(before, status, &next.host)).await?;
        Ok(())
    }

    fn masters(&self) -> &[String] {
        self.settings.seaweedfs.as_ref().map_or(&[], |it| it.masters())
    }

    fn lists_former_master(&self, status: &StatusView) -> bool {
        let declared = self.settings.endpoints(self.masters(), ports::MASTER);
        !declared.is_empty() && !plan::removed_servers(status, ServerRole::Master, &declared).is_empty()
    }

    /// Restarts all SeaweedFS masters together. While a replaced one is a voter, each single restart would cost an election.
    async fn regroup_masters(&self, before: &StatusView) -> anyhow::Result<()> {
        self.console
            .remark("restarting all SeaweedFS masters together, so that they forget the removed one");
        let remotes = Vec::from_iter(self.masters().iter().map(|host| self.remote(host)));
        let on_all = |verb| join_all(remotes.iter().map(move |it| it.systemctl(verb, plan::MASTER)));
        // All are started again even if one could not be stopped.
        let results = [on_all("stop").await, on_all("restart").await];
        results.into_iter().flatten().collect::<anyhow::Result<()>>()?;
        let missing = |now: &StatusView| self.masters().iter().find_map(|host| plan::not_back(before, now, host));
        self.wait(missing).await.map(drop)
    }

    /// Drains the volume servers of removed hosts, so that their copies are replaced now and they are not awaited.
    async fn retire_volume_servers(&self, status: &StatusView, retired: &mut BTreeSet<String>) {
        let hosts = self.settings.seaweedfs.iter().flat_map(|it| &it.hosts);
        let declared = hosts.map(|host| self.settings.endpoint(host, ports::VOLUME));
        let declared = Vec::from_iter(declared.chain(retired.iter().cloned()));
        for server in plan::removed_servers(status, ServerRole::Volume, &declared) {
            let request = StorageDrainRequest {
                cluster: None,
                server: server.to_owned(),
                undo: false,
                rate_mib: None,
                why: "it is down, and no longer in hosts.yaml".to_owned(),
                dry_run: false,
            };
            // A refusal, such as for want of a quorum, is retried before the next restart.
            if self.client.operate("/v1/storage/drain", &request).await.is_ok() {
                self.console.remark(format_args!("retiring the volume server {server}"));
                retired.insert(server.to_owned());
            }
        }
    }

    /// Polls until `pending` names nothing, and returns that status.
    async fn wait(&self, pending: impl Fn(&StatusView) -> Option<String>) -> anyhow::Result<StatusView> {
        let (deadline, mut progress, mut streak) =
            (Instant::now() + self.options.patience, Progress::new(self.console), 0);
        loop {
            let status = self.client.status().await.map_err(problem);
            let awaited = status.as_ref().map_or_else(|error| Some(error.to_string()), &pending);
            streak = if awaited.is_none() { streak + 1 } else { 0 };
            if let Some(status) = status.ok().filter(|_| streak >= SETTLED) {
                progress.done();
                return Ok(status);
            }
            if let Some(awaited) = awaited {
                if Instant::now() >= deadline {
                    progress.done();
                    let what = format!("stopped after {}: {awaited}", timeout::describe(self.options.patience));
                    let remedy =
                        "see `quorate status`, and repeat the command. `--force` restarts a unit that a service needs";
                    return Err(Problem::new(what, remedy).exiting(Exit::Refused).into());
                }
                progress.stage(format_args!("waiting: {awaited}"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
