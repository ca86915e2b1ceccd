//! The suite as its package installs it, and its client program, which runs one file against one address.

use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;

/// Where Debian's package `mariadb-test-data` puts it.
pub(super) const FOLDER: &str = "/usr/share/mysql/mysql-test";
/// The time zone that the suite expects of servers and clients.
pub(super) const TIME_ZONE: (&str, &str) = ("TZ", "GMT-3");
/// The test client's exit code for a file that requires a feature that this server lacks.
const SKIPPED: i32 = 62;
/// How often a running file is polled.
const POLL: Duration = Duration::from_millis(10);

/// The suite, and a folder for what its files write.
#[derive(Debug)]
pub struct Suite {
    scratch: TempDir,
}

/// How to reach a server, or a router, on this machine.
#[derive(Debug, Clone)]
pub struct Way {
    /// The server's own socket; none for a router.
    pub socket: Option<PathBuf>,
    /// For connections that a file makes to a port.
    pub port: String,
}

/// What one run of a file has printed: statements, results and errors.
#[derive(Debug)]
pub struct Output {
    /// Line by line; a line that is no UTF-8 is escaped.
    pub lines: Vec<String>,
    /// Whether the file does not concern this server.
    pub skipped: bool,
    /// Whether it came to its end in time.
    pub ended: bool,
    /// How long it took.
    pub took: Duration,
}

/// A client program, and what it started, that end with their owner.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        if let Ok(None) = self.0.try_wait() {
            // It may have ended by itself.
            let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
        }
        let _ = self.0.wait();
    }
}

impl Suite {
    /// Finds it.
    ///
    /// # Errors
    /// If it is not installed.
    pub fn find() -> Result<Self> {
        ensure!(
            Path::new(FOLDER).join("main").exists(),
            "MariaDB's test suite is not installed: `make compat` does it, or `apt-get install mariadb-test`"
        );
        let scratch = tempfile::Builder::new().prefix("quorate-compat-").tempdir()?;
        for folder in ["tmp", "log"] {
            std::fs::create_dir(scratch.path().join(folder))?;
        }
        std::os::unix::fs::symlink(Path::new(FOLDER).join("std_data"), scratch.path().join("std_data"))?;
        Ok(Self { scratch })
    }

    /// Runs a file, to its end even if a statement fails that should not.
    ///
    /// # Errors
    /// If the client program cannot be run.
    #[expect(clippy::disallowed_methods, reason = "how long a file takes is a result")]
    pub fn run(&self, file: &str, way: &Way, limit: Duration) -> Result<Output> {
        let scratch = self.scratch.path();
        let printed = scratch.join("output");
        let output = File::create(&printed)?;
        let started = Instant::now();
        let child = Command::new("mariadb-test")
            .args([
                "--no-defaults",
                "--silent",
                "--skip-ssl",
                "--user=root",
                "--database=test",
            ])
            .args(["--continue-on-error", "--max-connect-retries=1"])
            .args(match &way.socket {
                Some(socket) => vec!["--protocol=socket".to_owned(), format!("--socket={}", socket.display())],
                None => vec!["--protocol=tcp".to_owned(), "--host=127.0.0.1".to_owned()],
            })
            .arg(format!("--port={}", way.port))
            .arg(format!("--basedir={FOLDER}/"))
            .arg(format!("--tmpdir={}", folder(scratch, "tmp")))
            .arg(format!("--logdir={}", folder(scratch, "log")))
            .arg(format!("--test-file={}", super::sample::path(file).display()))
            .current_dir(FOLDER)
            .envs([
                TIME_ZONE,
                ("LC_ALL", "C"),
                ("MYSQL_TEST_DIR", FOLDER),
                ("MASTER_MYPORT", &way.port),
                // Files that are skipped in short runs read this variable.
                ("STAGING_RUN", "0"),
            ])
            .env("MYSQLTEST_VARDIR", scratch)
            .env("MYSQL_TMP_DIR", scratch.join("tmp"))
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            // What it starts is to end with it.
            .process_group(0)
            .spawn()
            .context("starting the program `mariadb-test`")?;
        let mut running = Running(child);
        let mut code = None;
        while code.is_none() && started.elapsed() < limit {
            std::thread::sleep(POLL);
            code = running.0.try_wait()?;
        }
        let took = started.elapsed();
        drop(running);
        let bytes = std::fs::read(&printed)?;
        let lines = bytes.split(|byte| *byte == b'\n').map(line).collect();
        Ok(Output {
            lines,
            skipped: code.is_some_and(|code| code.code() == Some(SKIPPED)),
            ended: code.is_some(),
            took,
        })
    }
}

fn folder(scratch: &Path, name: &str) -> String {
    PathBuf::from(scratch).join(name).display().to_string()
}

/// Bytes in another character set must not become equal by being read as none.
fn line(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(line) => line.to_owned(),
        Err(_) => bytes.escape_ascii().to_string(),
    }
}
