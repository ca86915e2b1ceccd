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
use quorate_api::pki::CA_CERT;
use quorate_api::rest::{ServerRole, StatusView, StorageDrainRequest};
use quorate_api::restart::CHECK_INTERVAL;
use quorate_output::api::problem;
use quorate_output::{Console, Exit, Problem, Progress, timeout};
use tokio::time::{Instant, sleep};

use self::plan::{Restart, Units};
use self::remote::Remote;
use super::accounts;
use super::folder::generate;
use super::secrets::{TOKEN, catalogue};
use crate::secrets::SecretSet;
use crate::site::hosts_yaml::{self, Settings, ports, resolve};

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

/// A site whose files have been generated.
pub(crate) struct Upgrade<'a> {
    console: Console,
    options: &'a Options<'a>,
    settings: Settings,
    units: Units,
    client: Client,
}

pub(crate) async fn run(console: Console, options: &Options<'_>) -> anyhow::Result<Exit> {
    let upgrade = Upgrade::generate(console, options)?;
    upgrade.install(&[]).await?;
    let restarted = upgrade.restart_outdated().await?;
    upgrade.apply_accounts(&[]).await?;
    if console.json {
        console.document(&restarted)?;
    } else {
        let count = restarted.len();
        console.line(format_args!("all hosts run their new files; units restarted: {count}"));
    }
    Ok(Exit::Ok)
}

/// The hosts of the site as it was last generated that cannot be reached.
pub(crate) async fn unreachable(options: &Options<'_>, settings: &Settings) -> Vec<String> {
    let hosts = settings
        .hosts
        .keys()
        .filter(|host| options.dir.join("hosts").join(host).exists());
    let checks = hosts.map(async |host| {
        options
            .remote(settings, host)
            .check()
            .await
            .is_err()
            .then(|| host.clone())
    });
    join_all(checks).await.into_iter().flatten().collect()
}

impl Options<'_> {
    fn remote<'a>(&'a self, settings: &'a Settings, host: &'a str) -> Remote<'a> {
        Remote {
            host,
            address: settings.address(host),
            user: self.ssh_user,
            limit: self.patience,
        }
    }
}

/// A client of the supervisors, with the admin token.
pub(crate) fn client(dir: &Path, settings: &Settings) -> anyhow::Result<Client> {
    let read = |name: &str| {
        let path = dir.join("secrets").join(name);
        fs::read_to_string(&path).with_context(|| format!("reading `{}`", path.display()))
    };
    let (token, ca) = (read(TOKEN)?, read(&format!("pki/{CA_CERT}"))?);
    Client::new(resolve::site(settings, false).apis(), token.trim(), ca.as_bytes()).map_err(problem)
}

impl<'a> Upgrade<'a> {
    pub(crate) fn generate(console: Console, options: &'a Options<'a>) -> anyhow::Result<Self> {
        let generated = generate(options.dir, &[])?;
        let settings = hosts_yaml::read(options.dir, &[])?.settings;
        Ok(Self {
            console,
            options,
            client: client(options.dir, &settings)?,
            settings,
            units: generated.hosts,
        })
    }

    fn remote<'b>(&'b self, host: &'b str) -> Remote<'b> {
        self.options.remote(&self.settings, host)
    }

    /// No host gets new files unless all can be reached, apart from the `skipped` ones.
    pub(crate) async fn install(&self, skipped: &[String]) -> anyhow::Result<()> {
        let hosts = || self.units.keys().filter(|host| !skipped.contains(host));
        for host in hosts() {
            self.remote(host).check().await?;
        }
        for host in hosts() {
            let files = self.options.dir.join("hosts").join(host);
            self.remote(host).install(&files).await?;
            self.console.remark(format_args!("{host}: installed"));
        }
        sleep(CHECK_INTERVAL).await;
        Ok(())
    }

    /// Applies the declared accounts from a host that is not `skipped`. An application host is the last choice, because
    /// the plan contains the administrators' passwords.
    pub(crate) async fn apply_accounts(&self, skipped: &[String]) -> anyhow::Result<()> {
        let settings = &self.settings;
        if !settings.has_accounts {
            return Ok(());
        }
        let hosts = self
            .units
            .keys()
            .filter(|host| settings.has_router(host) && !skipped.contains(host));
        let host = hosts.min_by_key(|host| (settings.accounts_host() != Some(host), settings.routers.contains(host)));
        let secrets = SecretSet::open(&self.options.dir.join("secrets"), catalogue(settings))?;
        let remote = self.remote(host.context("no host with a router can be reached")?);
        remote.apply_accounts(&accounts::plan(settings, &secrets)?).await
    }

    /// Restarts the units whose files have changed, and returns them.
    pub(crate) async fn restart_outdated(&self) -> anyhow::Result<Vec<Restart>> {
        let (mut restarted, mut retired) = (Vec::new(), BTreeSet::new());
        let (mut had_former_master, mut regroupings) = (false, 0);
        loop {
            let must_regroup = |status: &StatusView| {
                let is_due = !plan::next(status, &self.units).is_some_and(|it| it.precedes_seaweedfs());
                is_due && regroupings < REGROUPINGS_MAX && (had_former_master || self.lists_former_master(status))
            };
            let obstacle = |status: &StatusView| {
                let next = plan::next(status, &self.units).filter(|_| !self.options.force && !must_regroup(status));
                plan::blind_spot(status).or_else(|| plan::obstacle(status, &self.units, &next?))
            };
            let status = self.wait(obstacle).await?;
            self.retire_volume_servers(&status, &mut retired).await;
            if must_regroup(&status) {
                self.regroup_masters(&status).await?;
                (had_former_master, regroupings) = (false, regroupings + 1);
                continue;
            }
            had_former_master |= self.lists_former_master(&status);
            let Some(next) = plan::next(&status, &self.units) else {
                return Ok(restarted);
            };
            if restarted.contains(&next) {
                let what = format!("{next} still needs a restart after it was restarted");
                return Err(Problem::new(what, "check whether something else rewrites its files").into());
            }
            self.restart(&status, &next).await?;
            restarted.push(next);
        }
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
