//! A plain `mariadbd`, for tests of code that talks to a server but does not manage it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

use crate::prerequisite::program;
use crate::template::{copy_tree, template};

/// Keeps the data directory small. A test's own options come later and override these.
const SIZES: [&str; 2] = ["--innodb-buffer-pool-size=16M", "--innodb-log-file-size=8M"];
const POLL: Duration = Duration::from_millis(20);
/// At least a minute.
const POLLS_MAX: u32 = 3_000;

/// A server with a passwordless `root`. It is killed on drop, and when the test process ends.
#[derive(Debug)]
pub struct Mariadb {
    dir: PathBuf,
    options: Vec<String>,
    time_zone: Option<String>,
    process: Option<Process>,
}

#[derive(Debug)]
struct Process {
    child: Child,
    /// Dropping it ends the thread that spawned the child.
    _parent_thread: SyncSender<()>,
}

impl Mariadb {
    /// Copies a fresh data directory into `dir` and starts a server on it. Does not wait until the server is ready.
    pub fn start(dir: &Path, options: &[&str]) -> Result<Self> {
        Self::start_in_zone(dir, options, None)
    }

    /// Like [`Self::start`], with this value of `TZ`.
    pub fn start_in_zone(dir: &Path, options: &[&str], time_zone: Option<&str>) -> Result<Self> {
        copy_tree(&mariadb_template("plain", install)?.join("data"), &dir.join("data"))?;
        let mut server = Self {
            dir: dir.to_owned(),
            options: options.iter().map(|option| (*option).to_owned()).collect(),
            time_zone: time_zone.map(str::to_owned),
            process: None,
        };
        server.restart()?;
        Ok(server)
    }

    /// Kills the server if it runs, and starts it on the same data. Does not wait until it is ready.
    pub fn restart(&mut self) -> Result<()> {
        self.kill();
        let mut command = Command::new(program("setpriv", "util-linux")?);
        command
            .args(["--pdeathsig", "KILL"])
            .arg(server_program()?)
            .args(base_options(&self.dir))
            .arg("--bind-address=127.0.0.1")
            .arg(format!("--socket={}", self.socket().display()))
            .args(&self.options)
            .envs(self.time_zone.iter().map(|zone| ("TZ", zone)))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(self.dir.join("log"))?);
        self.process = Some(Process::spawn(command)?);
        Ok(())
    }

    /// Sends SIGKILL and waits for the exit.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Blocks until the server answers a query. The error includes the server's log.
    pub fn wait_until_ready(&mut self) -> Result<()> {
        program("mariadb", "mariadb-client")?;
        for _ in 0..POLLS_MAX {
            if self.socket().exists() && self.sql("SELECT 1").is_ok() {
                return Ok(());
            }
            let process = self.process.as_mut().context("mariadbd was killed")?;
            if let Some(status) = process.child.try_wait()? {
                bail!("mariadbd ended at start-up ({status}):\n{}", self.log());
            }
            thread::sleep(POLL);
        }
        bail!("mariadbd start-up timed out:\n{}", self.log())
    }

    /// Runs statements as `root` and returns their rows.
    pub fn sql(&self, sql: &str) -> Result<String> {
        let mut client = Command::new(program("mariadb", "mariadb-client")?);
        client
            .args(["--no-defaults", "-uroot", "-N"])
            .arg(format!("--socket={}", self.socket().display()));
        run(client.args(["-e", sql]))
    }

    /// The server's Unix socket.
    pub fn socket(&self) -> PathBuf {
        self.dir.join("sock")
    }

    /// The server's error log since its last start.
    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }
}

impl Process {
    /// The parent-death signal is sent when the spawning *thread* ends, and a test may call from a short-lived one. So each
    /// child gets a thread that outlives it.
    fn spawn(mut command: Command) -> Result<Self> {
        let (send_child, child) = sync_channel(1);
        let (parent_thread, dropped) = sync_channel(1);
        thread::spawn(move || {
            let _ = send_child.send(command.spawn());
            let _ = dropped.recv();
        });
        Ok(Self {
            child: child.recv()?.context("cannot start mariadbd")?,
            _parent_thread: parent_thread,
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A cached directory that `build` fills once per MariaDB installation and build of the calling test executable, so a changed
/// schema or option is never served from an old template. Callers copy it and must not modify it.
pub fn mariadb_template(name: &str, build: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
    let executable = std::env::current_exe()?;
    let owner = executable.file_name().context("the test executable has no name")?;
    let name = format!("{name}-{}", owner.display());
    template(&name, &[server_program()?, executable], build)
}

fn server_program() -> Result<PathBuf> {
    program("mariadbd", "mariadb-server")
}

fn install(dir: &Path) -> Result<()> {
    let mut command = Command::new(program("mariadb-install-db", "mariadb-server")?);
    command.args(base_options(dir));
    run(command.args(["--auth-root-authentication-method=normal", "--skip-test-db", "--force"])).map(drop)
}

fn base_options(dir: &Path) -> Vec<String> {
    let mut options = vec![
        "--no-defaults".to_owned(),
        format!("--datadir={}", dir.join("data").display()),
        // Not shared: a starting server deletes the temporary tables that it finds there.
        format!("--tmpdir={}", dir.display()),
    ];
    options.extend(SIZES.map(str::to_owned));
    if rustix::process::geteuid().is_root() {
        options.push("--user=root".to_owned());
    }
    options
}

fn run(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output()?;
    ensure!(output.status.success(), "{command:?} failed: {output:?}");
    Ok(String::from_utf8(output.stdout)?.trim_end().to_owned())
}
