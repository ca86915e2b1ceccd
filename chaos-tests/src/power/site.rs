//! A lab in which each host has a disk that can lose power.
//!
//! Three hosts have the data tier, with the lossless Redis recipe. The fourth has the router, the registry and the backups.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::rest::{Health, JobList, StatusView};
use quorate_testkit::{Disk, FileSystem};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::activity::Activity;
use super::step;
use crate::lab::Lab;
use crate::standalone::Connection;
use crate::wait::until;

pub(super) const DATA_HOSTS: usize = 3;
const HOSTS: [&str; 4] = ["data1", "data2", "data3", "app1"];
const FILE_SYSTEMS: [FileSystem; 4] = [FileSystem::Ext4, FileSystem::Xfs, FileSystem::Ext4, FileSystem::Ext4];
const LAYOUT: &str =
    "--redis 9 --redis-replicated --redis-fsync always --seaweedfs 3 --restart-delay 200ms --timeout 300";
/// The lab starts each process through this script, which waits while the power is off.
const BOOT: &str = r#"#!/bin/sh
echo $$ >"$0.pid"
while [ -e "$0.off" ]; do sleep 0.3; done
exec "$(readlink "${0%/*}/quorate")" "$@"
"#;

pub(super) struct Site {
    // Unmounted before the lab removes its directory.
    disks: Vec<Disk>,
    pub(super) lab: Lab,
    /// The host of each process.
    hosts: BTreeMap<String, usize>,
    images: TempDir,
}

impl Site {
    pub(super) fn up(binary: &Path, activities: &[Activity], heal: Duration) -> Result<Self> {
        let images = tempfile::Builder::new().prefix("quorate-disks-").tempdir()?;
        let repository = images.path().join("repository").display().to_string();
        let mut arguments = Vec::from_iter(LAYOUT.split(' '));
        if activities.contains(&Activity::Backup) {
            arguments.extend(["--backup", &repository, "--drill-interval", "0"]);
        }
        arguments.extend(activities.contains(&Activity::ModelPush).then_some("--registry"));
        let lab = step("starting the lab", || Lab::up_with(binary, &arguments))?;
        let mut site = Self {
            disks: Vec::new(),
            lab,
            hosts: BTreeMap::new(),
            images,
        };
        step("waiting for a healthy tier", || site.wait_healthy(heal))?;
        site.hosts = placement(&site.lab)?;
        step("moving the data to the hosts' disks", || {
            site.move_to_disks(Path::new(&repository))
        })?;
        Ok(site)
    }

    fn programs(&self) -> PathBuf {
        self.lab.dir().join("programs")
    }

    fn move_to_disks(&mut self, repository: &Path) -> Result<()> {
        for (nth, file_system) in FILE_SYSTEMS.into_iter().enumerate() {
            self.disks.push(Disk::create(
                &self.images.path().join(format!("host{nth}")),
                file_system,
            )?);
        }
        fs::create_dir(self.programs())?;
        std::os::unix::fs::symlink(fs::canonicalize(self.lab.binary())?, self.programs().join("quorate"))?;
        let runner = self.lab.info()?.runner_pid;
        signal(runner, Signal::STOP);
        kill(&freeze(children(runner)))?;
        for (id, host) in &self.hosts {
            fs::write(self.programs().join(id), BOOT)?;
            fs::set_permissions(self.programs().join(id), fs::Permissions::from_mode(0o755))?;
            self.disks[*host].hold(&self.lab.dir().join("data").join(id))?;
        }
        self.disks[DATA_HOSTS].hold(repository)?;
        signal(runner, Signal::CONT);
        Ok(())
    }

    /// Cuts the power of one host, or of all.
    pub(super) fn power_off(&self, only: Option<usize>) -> Result<()> {
        let (runner, is_cut) = (self.lab.info()?.runner_pid, |host: usize| {
            only.is_none_or(|only| only == host)
        });
        // The runner must start nothing until the disks are mounted again.
        signal(runner, Signal::STOP);
        let (running, mut victims) = (children(runner), Vec::new());
        for (id, _) in self.hosts.iter().filter(|(_, host)| is_cut(**host)) {
            let boot = self.programs().join(id);
            fs::write(boot.with_extension("off"), "")?;
            let pid = fs::read_to_string(boot.with_extension("pid"))?.trim().parse()?;
            victims.extend(running.contains(&pid).then_some(pid));
        }
        let victims = freeze(victims);
        let disks = || {
            self.disks
                .iter()
                .enumerate()
                .filter(|(host, _)| is_cut(*host))
                .map(|(_, disk)| disk)
        };
        disks().try_for_each(Disk::cut_power)?;
        kill(&victims)?;
        disks().try_for_each(Disk::remount)?;
        signal(runner, Signal::CONT);
        Ok(())
    }

    pub(super) fn power_on(&self) -> Result<()> {
        let switches = self
            .hosts
            .keys()
            .map(|id| self.programs().join(id).with_extension("off"));
        Ok(switches.filter(|it| it.exists()).try_for_each(fs::remove_file)?)
    }

    /// Waits until `quorate status` is healthy, no job runs, and every Redis replica has its copy on disk.
    pub(super) fn wait_healthy(&self, limit: Duration) -> Result<()> {
        let begun = quorate_api::clock::Clock.now();
        loop {
            std::thread::sleep(Duration::from_secs(1));
            match self.check_health() {
                Err(_) if quorate_api::clock::Clock.now().since(begun) < limit => {}
                result => return result.context("the tier did not recover"),
            }
        }
    }

    fn check_health(&self) -> Result<()> {
        let status: StatusView = serde_json::from_slice(&self.lab.run(&["--json", "status"])?.stdout)?;
        let overview = status.summarize();
        ensure!(overview.state == Health::Healthy, "{}", overview.summary);
        let list: JobList = serde_json::from_str(&self.lab.must(&["--json", "job", "list"])?)?;
        ensure!(list.jobs.iter().all(|job| job.state.has_ended()), "{:?}", list.jobs);
        for server in self.lab.info()?.redis {
            let info = Connection::open(&server.address)?.call("INFO")?;
            let busy = [
                "master_link_status:down",
                "aof_rewrite_in_progress:1",
                "aof_rewrite_scheduled:1",
            ];
            ensure!(
                !busy.iter().any(|state| info.contains(state)),
                "{} is still syncing",
                server.id
            );
        }
        Ok(())
    }

    pub(super) fn save_logs(&self, into: &Path) -> Result<()> {
        fs::create_dir_all(into)?;
        for entry in fs::read_dir(self.lab.dir().join("log"))? {
            let entry = entry?;
            fs::copy(entry.path(), into.join(entry.file_name()))?;
        }
        for report in ["status", "doctor", "events"] {
            fs::write(into.join(format!("{report}.txt")), self.lab.run(&[report])?.stdout)?;
        }
        Ok(())
    }
}

/// The index in [`HOSTS`] of each process's host.
fn placement(lab: &Lab) -> Result<BTreeMap<String, usize>> {
    let processes = lab.hosts()?.into_iter().map(|(id, host)| {
        let index = HOSTS.iter().position(|name| *name == host);
        Ok((id, index.with_context(|| format!("host {host} has no disk"))?))
    });
    processes.collect()
}

fn signal(pid: i32, signal: Signal) {
    let _may_have_exited = Pid::from_raw(pid).map(|pid| kill_process(pid, signal));
}

fn children(pid: i32) -> Vec<i32> {
    let threads = fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let lists = String::from_iter(threads.filter_map(|it| fs::read_to_string(it.path().join("children")).ok()));
    lists.split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
}

/// Stops these processes and their descendants, parents first, and returns them all.
fn freeze(mut pids: Vec<i32>) -> Vec<i32> {
    let mut next = 0;
    while let Some(&pid) = pids.get(next) {
        signal(pid, Signal::STOP);
        pids.extend(children(pid));
        next += 1;
    }
    pids
}

/// Returns once the processes have closed their files.
fn kill(pids: &[i32]) -> Result<()> {
    pids.iter().rev().for_each(|pid| signal(*pid, Signal::KILL));
    let has_exited = |pid: &i32| {
        let status = fs::read_to_string(format!("/proc/{pid}/status"));
        status
            .ok()
            .is_none_or(|it| it.contains("State:\tZ") && it.contains("Threads:\t1\n"))
    };
    until("the processes exit", || Ok(pids.iter().all(has_exited)))
}
