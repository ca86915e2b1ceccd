//! A lab with an encrypted backup repository. Every method panics on failure.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_chaos::lab::{ClusterStatus, Lab, binary};
use quorate_chaos::nemesis;
use quorate_chaos::setup::set_up_test;
use quorate_chaos::wait::until;
use serde_json::Value;
use tempfile::TempDir;

/// The longest wait for a healthy tier.
pub(crate) const RECOVERY: Duration = Duration::from_secs(90);
/// Lines of the worker's log that a failed test prints.
const LOG_LINES: usize = 60;

pub(crate) struct Tier {
    pub(crate) lab: Lab,
    /// Holds the repository and the key, and outlives the lab.
    vault: Arc<TempDir>,
}

impl Tier {
    /// Starts a lab with these further arguments, and returns after its first backup.
    pub(crate) fn up(arguments: &[&str]) -> Self {
        Self::up_with(&binary().unwrap(), arguments)
    }

    /// The same with another binary.
    pub(crate) fn up_with(program: &Path, arguments: &[&str]) -> Self {
        let _installed_before = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let tier = set_up_test(|| {
            let vault = Arc::new(tempfile::Builder::new().prefix("quorate-vault-").tempdir()?);
            succeeded(&quorate(&["backup", "keygen", text(&vault.path().join("key"))]));
            Self::start(program, vault, "--backup", arguments)
        });
        tier.unwrap()
    }

    fn start(program: &Path, vault: Arc<TempDir>, flag: &str, arguments: &[&str]) -> anyhow::Result<Self> {
        let (repository, key) = (vault.path().join("repository"), vault.path().join("key"));
        let mut all = [&[flag, text(&repository), "--backup-key", text(&key)], arguments].concat();
        if !all.contains(&"--drill-interval") {
            all.extend(["--drill-interval", "0"]);
        }
        let lab = Lab::up_with(program, &all)?;
        let tier = Self { lab, vault };
        if !tier.lab.info()?.mariadb.is_empty() {
            tier.lab.wait_healthy(RECOVERY)?;
        }
        Ok(tier)
    }

    /// Kills every process, deletes the lab's folder, and starts a new lab from the repository.
    pub(crate) fn destroy_and_restore(self, arguments: &[&str]) -> Self {
        let (vault, dir) = (self.vault.clone(), self.lab.dir().to_owned());
        drop(self);
        assert!(!dir.exists(), "{} was not deleted", dir.display());
        Self::start(&binary().unwrap(), vault, "--restore", arguments).unwrap()
    }

    pub(crate) fn repository(&self) -> PathBuf {
        self.vault.path().join("repository")
    }

    pub(crate) fn key(&self) -> PathBuf {
        self.vault.path().join("key")
    }

    /// Runs a command that must succeed, and returns its standard output.
    #[track_caller]
    pub(crate) fn ok(&self, arguments: &[&str]) -> String {
        self.lab.must(arguments).unwrap()
    }

    /// Runs a command that must fail, and returns all that it printed.
    #[track_caller]
    pub(crate) fn fails(&self, arguments: &[&str]) -> String {
        failed(&self.lab.run(arguments).unwrap())
    }

    /// Runs a command with `--json`. The exit code of `status` and `doctor` is ignored.
    #[track_caller]
    pub(crate) fn json(&self, arguments: &[&str]) -> Value {
        let output = self.lab.run(&[&["--json"], arguments].concat()).unwrap();
        if output.stdout.is_empty() || !matches!(arguments[0], "status" | "doctor") {
            succeeded(&output);
        }
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Runs a command with only the repository and the key.
    pub(crate) fn offline(&self, arguments: &[&str]) -> Output {
        let (repository, key) = (self.repository(), self.key());
        quorate(&[arguments, &["--repository", text(&repository), "--key", text(&key)]].concat())
    }

    #[track_caller]
    pub(crate) fn sql(&self, statements: &str) -> String {
        sql(&self.lab, statements)
    }

    /// The primary's last transaction.
    pub(crate) fn gtid(&self) -> String {
        let position = self.sql("SELECT @@gtid_binlog_pos");
        position.split(',').find(|it| it.starts_with("0-")).unwrap().to_owned()
    }

    /// Waits until everything that was committed so far is restorable.
    #[track_caller]
    pub(crate) fn wait_archived(&self) {
        let wanted = Clock.unix().0;
        let archived = until("the archive catches up", || {
            let backup = &self.json(&["status"])["backup"];
            let end = backup["clusters"][0]["restorable_to_unix_ms"].as_u64();
            anyhow::ensure!(end.is_some_and(|end| end > wanted), "{backup}");
            Ok(true)
        });
        archived.unwrap();
    }

    /// Kills the primary, and waits until the cluster is healthy in a later epoch.
    #[track_caller]
    pub(crate) fn fail_over(&self) {
        fail_over(&self.lab);
    }

    /// Runs `redis-cli` against the router.
    #[track_caller]
    pub(crate) fn redis(&self, command: &[&str]) -> String {
        let info = self.lab.info().unwrap();
        let (host, port) = info.routers[0].redis.as_ref().unwrap().rsplit_once(':').unwrap();
        let mut client = Command::new("redis-cli");
        succeeded(
            &client
                .args(["-e", "-h", host, "-p", port])
                .args(command)
                .output()
                .unwrap(),
        )
    }
}

impl Drop for Tier {
    #[expect(clippy::print_stderr, reason = "explains a failed test")]
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let log = std::fs::read_to_string(self.lab.dir().join("log/b1.log")).unwrap_or_default();
        let lines = Vec::from_iter(log.lines());
        eprintln!("{}", lines[lines.len().saturating_sub(LOG_LINES)..].join("\n"));
        for arguments in [&["job", "list"][..], &["status"]] {
            let output = self.lab.run(arguments);
            eprintln!("{}", output.as_ref().map(printed).unwrap_or_default());
        }
        eprintln!("{}", self.lab.events());
    }
}

/// Runs statements on the primary as `admin`, and returns the rows with tabs between the columns.
#[track_caller]
pub(crate) fn sql(lab: &Lab, statements: &str) -> String {
    let info = lab.info().unwrap();
    succeeded(&run_client(
        &info.routers[0].tunnel,
        "admin",
        &info.accounts["admin"].password,
        statements,
    ))
}

pub(crate) fn run_client(address: &str, user: &str, password: &str, statements: &str) -> Output {
    let ((host, port), script) = (
        address.rsplit_once(':').unwrap(),
        tempfile::NamedTempFile::new().unwrap(),
    );
    std::fs::write(&script, statements).unwrap();
    let mut client = Command::new("mariadb");
    client
        .args(["--no-defaults", "--skip-ssl", "--default-character-set=utf8mb4", "-NB"])
        .args(["-h", host, "-P", port, "-u", user])
        .env("MYSQL_PWD", password);
    client.stdin(script.reopen().unwrap()).output().unwrap()
}

#[track_caller]
pub(crate) fn fail_over(lab: &Lab) {
    let before = lab.wait_healthy(RECOVERY).unwrap();
    nemesis::kill_server(lab, before.primary.as_ref().unwrap()).unwrap();
    let healed = |status: &ClusterStatus| status.epoch > before.epoch && status.is_whole();
    lab.wait("a later epoch", RECOVERY, healed).unwrap();
}

/// Gives all agents a `server.include` with these options, and restarts them.
pub(crate) fn set_options(lab: &Lab, options: &str) {
    let (include, before) = (lab.dir().join("include.cnf"), lab.wait_healthy(RECOVERY).unwrap());
    std::fs::write(&include, format!("[mariadbd]\n{options}\n")).unwrap();
    for node in lab.info().unwrap().mariadb {
        let path = lab.dir().join(format!("conf/{}.yaml", node.id));
        let config = std::fs::read_to_string(&path).unwrap().replace("  include: null\n", "");
        std::fs::write(
            &path,
            config.replace("\nserver:\n", &format!("\nserver:\n  include: {}\n", text(&include))),
        )
        .unwrap();
        succeeded(&quorate(&["agent", "--config", text(&path), "--check-config"]));
        lab.must(&["lab", "kill", &node.id, "--all"]).unwrap();
    }
    lab.wait("a restart", RECOVERY, |status| {
        status.epoch > before.epoch && status.is_whole()
    })
    .unwrap();
}

/// The present time in RFC 3339.
pub(crate) fn now() -> String {
    let millis = i64::try_from(Clock.unix().0).unwrap();
    jiff::Timestamp::from_millisecond(millis).unwrap().to_string()
}

/// Runs the binary without a lab.
pub(crate) fn quorate(arguments: &[&str]) -> Output {
    let mut command = Command::new(binary().unwrap());
    command.args(arguments).stdin(Stdio::null()).output().unwrap()
}

/// The trimmed standard output of a command that must have succeeded.
#[track_caller]
pub(crate) fn succeeded(output: &Output) -> String {
    assert!(output.status.success(), "{}", printed(output));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// All output of a command that must have failed.
#[track_caller]
pub(crate) fn failed(output: &Output) -> String {
    assert!(!output.status.success(), "expected a failure: {}", printed(output));
    printed(output)
}

pub(crate) fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr[..]].concat()).into_owned()
}
