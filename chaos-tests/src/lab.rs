//! A lab of real servers, driven as a user drives it: through the binary and `lab.json`.

use std::collections::BTreeMap;
use std::io::PipeWriter;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quorate_api::clock::Clock;
use quorate_api::rest::DoctorView;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::wait::TimedOut;

mod disk;
mod dns;
mod info;
mod status;

use disk::Disk;
pub use disk::{fill, free};
pub use dns::Dns;

pub use info::{Account, Info, Node, Router, Seaweedfs, Server, Supervisor};
pub use status::{ClusterStatus, ForecastStatus, NodeStatus, RebuildStatus, SupervisorStatus};

/// The poll interval. Each poll starts a process.
const POLL: Duration = Duration::from_millis(100);
/// The default of `quorate lab up --timeout`.
const START_MAX: Duration = Duration::from_secs(120);

/// A lab that is torn down when it is dropped.
#[derive(Debug)]
pub struct Lab {
    binary: PathBuf,
    dir: PathBuf,
    /// Unmounted after the lab has stopped and before its folder goes.
    disks: Vec<Disk>,
    /// Deleted with the lab; `None` if the lab was started elsewhere.
    folder: Option<TempDir>,
    /// The cluster that every command is about, where there are several.
    cluster: Option<String>,
    /// Held open by this process alone: however it ends, its lab ends with it.
    tie: Option<PipeWriter>,
    dns: Option<Dns>,
}

/// What a lab needs for certain faults. Each option requires root.
#[derive(Debug, Clone, Copy, Default)]
pub struct Setup {
    /// A small file system for the data of each node and supervisor.
    pub own_disks: bool,
    /// Components dial each other by name, through the lab's own [`Dns`].
    pub by_name: bool,
}

/// The `quorate` that `QUORATE_BINARY` names, or else the one that was built with the test or program that calls this.
///
/// # Errors
/// If it cannot be found where this one is.
pub fn binary() -> Result<PathBuf> {
    if let Some(chosen) = std::env::var_os("QUORATE_BINARY") {
        return Ok(chosen.into());
    }
    Ok(quorate_testkit::profile_dir()?.join("quorate"))
}

/// The `quorate` of an earlier release, which `make test-upgrade` builds.
///
/// # Errors
/// If `QUORATE_RELEASE` names no file.
pub fn release() -> Result<PathBuf> {
    let path = std::env::var_os("QUORATE_RELEASE").context("QUORATE_RELEASE is not set; run `make test-upgrade`")?;
    Ok(std::fs::canonicalize(path)?)
}

impl Lab {
    /// Starts a lab of three supervisors, three nodes and one router, and returns when it is open for writes.
    ///
    /// # Errors
    /// If the lab does not come up.
    pub fn up(binary: &Path) -> Result<Self> {
        Self::up_with(binary, &[])
    }

    /// As [`Lab::up`], with further arguments of `quorate lab up`.
    ///
    /// # Errors
    /// If the lab does not come up.
    pub fn up_with(binary: &Path, arguments: &[&str]) -> Result<Self> {
        Self::up_where(binary, arguments, &[])
    }

    /// As [`Lab::up_with`], with variables for the environment of every process, the servers' included.
    ///
    /// # Errors
    /// If the lab does not come up.
    pub fn up_where(binary: &Path, arguments: &[&str], environment: &[(&str, &str)]) -> Result<Self> {
        let mut lab = Self::create(binary)?;
        lab.start(arguments, environment)?;
        Ok(lab)
    }

    fn create(binary: &Path) -> Result<Self> {
        ensure!(
            binary.exists(),
            "no binary at {}: build it with `cargo build -p quorate`",
            binary.display()
        );
        let folder = tempfile::Builder::new().prefix("quorate-lab-").tempdir()?;
        let dir = folder.path().join("lab");
        Ok(Self {
            binary: binary.to_owned(),
            dir,
            disks: Vec::new(),
            folder: Some(folder),
            cluster: None,
            tie: None,
            dns: None,
        })
    }

    /// As [`Lab::up_with`], with a small file system for the data of each node and supervisor. Needs root, for mounting.
    ///
    /// # Errors
    /// If the lab does not come up or a file system cannot be made.
    pub fn up_on_own_disks(binary: &Path, arguments: &[&str]) -> Result<Self> {
        let setup = Setup {
            own_disks: true,
            ..Setup::default()
        };
        Self::up_as(binary, arguments, setup)
    }

    /// As [`Lab::up_with`], prepared for disk or DNS faults.
    ///
    /// # Errors
    /// If the lab does not come up, or `setup` needs root.
    pub fn up_as(binary: &Path, arguments: &[&str], setup: Setup) -> Result<Self> {
        let mut lab = Self::create(binary)?;
        lab.dns = setup.by_name.then(Dns::start).transpose()?;
        lab.start(arguments, &[])?;
        if setup.own_disks {
            lab.move_to_own_disks(arguments)?;
        }
        if setup.by_name {
            dns::address_by_name(&lab)?;
        }
        Ok(lab)
    }

    /// The lab's DNS server.
    ///
    /// # Errors
    /// If the lab was started without [`Setup::by_name`].
    pub fn dns(&self) -> Result<&Dns> {
        self.dns.as_ref().context("this lab has no DNS server")
    }

    /// Starts a lab with the default options again, after `lab down`.
    ///
    /// # Errors
    /// If the lab does not come up.
    pub fn up_again(&mut self) -> Result<()> {
        self.start(&[], &[])
    }

    fn move_to_own_disks(&mut self, arguments: &[&str]) -> Result<()> {
        let info = self.info()?;
        let nodes = info.mariadb.iter().map(|node| &node.id);
        self.must(&["lab", "down"])?;
        for id in nodes.chain(info.supervisors.iter().map(|supervisor| &supervisor.id)) {
            let data = self.dir.join("data");
            self.disks
                .push(Disk::under(&data.join(id), &data.join(format!("{id}.img")))?);
        }
        self.start(arguments, &[])
    }

    fn start(&mut self, arguments: &[&str], environment: &[(&str, &str)]) -> Result<()> {
        let dir = self.dir.display().to_string();
        let mut all = vec!["lab", "up", "--dir", dir.as_str(), "--detach", "--tied"];
        all.extend_from_slice(arguments);
        let (open, tie) = std::io::pipe()?;
        let begun = Clock.now();
        let mut command = self.command(&all);
        if let Some(dns) = &self.dns {
            command = dns.wrap(&command, &self.dir.with_file_name("resolv.conf"))?;
        }
        let output = command.stdin(open).envs(environment.iter().copied()).output()?;
        self.tie = Some(tie);
        if output.status.success() {
            return Ok(());
        }
        let failure = format!(
            "`quorate {}` failed ({}):\n{}",
            all.join(" "),
            output.status,
            String::from_utf8_lossy(&output.stderr)
        );
        ensure!(Clock.now().since(begun) < START_MAX, TimedOut(failure));
        bail!(failure)
    }

    /// A lab that runs already, and goes on when this is dropped.
    #[must_use]
    pub fn join(binary: &Path, dir: &Path) -> Self {
        Self {
            binary: binary.to_owned(),
            dir: dir.to_owned(),
            disks: Vec::new(),
            folder: None,
            cluster: None,
            tie: None,
            dns: None,
        }
    }

    /// One cluster of this lab: every command and every wait is about that one.
    #[must_use]
    pub fn of_cluster(&self, name: &str) -> Self {
        let mut lab = Self::join(&self.binary, &self.dir);
        lab.cluster = Some(name.to_owned());
        lab
    }

    /// The program that the lab runs.
    #[must_use]
    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// The lab's folder.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The present `lab.json`.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn info(&self) -> Result<Info> {
        let path = self.dir.join("lab.json");
        let text = std::fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
        serde_json::from_str(&text).with_context(|| format!("parsing {}", path.display()))
    }

    /// The host of each process, by its id.
    ///
    /// # Errors
    /// If `lab.json` cannot be read.
    pub fn hosts(&self) -> Result<BTreeMap<String, String>> {
        Ok(info::hosts(&serde_json::from_str(
            &self.must(&["--json", "lab", "status"])?,
        )?))
    }

    /// Runs an operator command and returns what it printed.
    ///
    /// # Errors
    /// If it cannot be run.
    pub fn run(&self, arguments: &[&str]) -> Result<Output> {
        let output = self.command(arguments).output();
        output.with_context(|| format!("running quorate {}", arguments.join(" ")))
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command.arg("--lab").arg(&self.dir).args(arguments).stdin(Stdio::null());
        command.envs(self.cluster.iter().map(|name| ("QUORATE_CLUSTER", name)));
        command
    }

    /// Runs an operator command that must succeed.
    ///
    /// # Errors
    /// If it fails; its standard error is in the text.
    pub fn must(&self, arguments: &[&str]) -> Result<String> {
        let output = self.run(arguments)?;
        if !output.status.success() {
            bail!(
                "quorate {} failed ({}): {}{}",
                arguments.join(" "),
                output.status,
                String::from_utf8_lossy(&output.stdout),
                String::from_utf8_lossy(&output.stderr)
            );
        }
        Ok(String::from_utf8(output.stdout)?)
    }

    /// The cluster's status from `quorate status --json`.
    ///
    /// # Errors
    /// If no supervisor responds.
    pub fn status(&self) -> Result<ClusterStatus> {
        let output = self.run(&["status", "--json"])?;
        status::parse(&output.stdout).with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())
    }

    /// Waits until the status satisfies `wanted`.
    ///
    /// # Errors
    /// If it does not within `limit`; the last status is in the text.
    pub fn wait(&self, what: &str, limit: Duration, wanted: impl Fn(&ClusterStatus) -> bool) -> Result<ClusterStatus> {
        let steps = limit.as_millis() / POLL.as_millis();
        let mut last = String::from("no answer");
        for _ in 0..=steps {
            match self.status() {
                Ok(status) if wanted(&status) => return Ok(status),
                Ok(status) => last = format!("{status:?}"),
                Err(error) => last = format!("{error:#}"),
            }
            std::thread::sleep(POLL);
        }
        let events = self.events();
        bail!(TimedOut(format!(
            "{what}: not within {limit:?}; last seen: {last}\n{events}"
        )))
    }

    /// The latest events, for failure messages. Empty if no supervisor responds.
    #[must_use]
    pub fn events(&self) -> String {
        const LAST: usize = 25;
        let stdout = self.run(&["events"]).map(|output| output.stdout).unwrap_or_default();
        let text = String::from_utf8_lossy(&stdout);
        let lines: Vec<&str> = text.lines().collect();
        lines.split_at(lines.len().saturating_sub(LAST)).1.join("\n")
    }

    /// Waits until an operator command prints `text`, whatever its exit code, and returns everything that it printed
    /// then.
    ///
    /// # Errors
    /// If it does not within `limit`; what it printed last is in the text.
    pub fn await_output(&self, arguments: &[&str], text: &str, limit: Duration) -> Result<String> {
        let steps = limit.as_millis() / POLL.as_millis();
        let mut last = String::new();
        for _ in 0..=steps {
            last = String::from_utf8_lossy(&self.run(arguments)?.stdout).into_owned();
            if arguments.contains(&"doctor") || arguments.contains(&"status") {
                // They wrap their lines.
                last = last.split_whitespace().collect::<Vec<_>>().join(" ");
            }
            if last.contains(text) {
                return Ok(last);
            }
            std::thread::sleep(POLL);
        }
        bail!("`{}` never printed `{text}`; last: {last}", arguments.join(" "))
    }

    /// Waits until the doctor finds nothing. How full the disk is under the lab is not the lab's affair.
    ///
    /// # Errors
    /// If it finds something still after `limit`.
    pub fn wait_sound(&self, limit: Duration) -> Result<()> {
        let steps = limit.as_millis() / POLL.as_millis();
        let mut last = Vec::new();
        for _ in 0..=steps {
            let view: DoctorView = serde_json::from_slice(&self.run(&["--json", "doctor"])?.stdout)?;
            let of_nodes = view.nodes.into_iter().flat_map(|node| node.findings);
            last = view.cluster.into_iter().chain(of_nodes).collect();
            last.retain(|finding| {
                finding.code.as_str() != "disk.filling" && finding.code.as_str() != "supervisor.disk"
            });
            if last.is_empty() {
                return Ok(());
            }
            std::thread::sleep(POLL);
        }
        bail!("the doctor finds something still: {last:?}")
    }

    /// Waits until the tier is open with every node healthy and in its place.
    ///
    /// # Errors
    /// If it is not within `limit`.
    pub fn wait_healthy(&self, limit: Duration) -> Result<ClusterStatus> {
        self.wait("every node healthy", limit, ClusterStatus::is_whole)
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // The folder is about to be deleted, so stop the remaining processes first. `drop` cannot report a failure.
        if self.folder.is_some() {
            // It would take five seconds to stop the servers in order. Without it `lab down` kills them.
            if let Some(runner) = self.info().ok().and_then(|info| Pid::from_raw(info.runner_pid)) {
                let _ = kill_process(runner, Signal::KILL);
            }
            let _ = self.run(&["lab", "down"]);
        }
    }
}
