//! The hosts of one round. A shell in its own PID namespace runs them, so that every server ends with it.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use anyhow::{Context as _, Result, bail};
use mysql_async::OptsBuilder;
use quorate_testkit::{FaultyDisk, enter_mount_namespace, program, require_root, scratch};
use rusty_s3::Credentials;
use tempfile::TempDir;

use crate::keys::Access;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/hosts/site.sh");
/// Set once the process has its own network namespace.
const UNSHARED: &str = "QUORATE_TEST_OWN_NETWORK";
/// The directory at which the faulty disk is mounted.
pub(super) const FAULTY_DISK: &str = "disk";
/// The image is sparse. SeaweedFS derives its number of volumes from the size.
const DISK_BYTES: u64 = 64 << 30;
/// Hosts 1 to 3 are the data hosts, and 5 is the spare one.
const API: &str = "https://10.0.0.1:7003,https://10.0.0.2:7003,https://10.0.0.3:7003,https://10.0.0.5:7003";

/// Restarts this program in private network and mount namespaces. Call it first.
///
/// # Errors
/// Without root or `nft`.
pub fn enter_namespaces() -> Result<()> {
    require_root("create hosts as namespaces")?;
    program("nft", "nftables")?;
    if std::env::var_os(UNSHARED).is_some() {
        return enter_mount_namespace();
    }
    let mut command = Command::new("unshare");
    command.arg("--net").arg(std::env::current_exe()?);
    Err(command.args(std::env::args_os().skip(1)).env(UNSHARED, "1").exec()).context("cannot run unshare")
}

pub(super) struct Site {
    shell: Child,
    replies: BufReader<ChildStdout>,
    disk: Option<FaultyDisk>,
    pub(super) operator: Operator,
    work: TempDir,
}

/// Runs `quorate` as the site's administrator.
#[derive(Clone)]
pub(super) struct Operator {
    binary: PathBuf,
    secrets: PathBuf,
}

impl Site {
    /// A site without hosts.
    pub(super) fn new(binary: &Path, has_faulty_disk: bool) -> Result<Self> {
        let (work, binary) = (scratch()?, fs::canonicalize(binary)?);
        let disk = has_faulty_disk.then(|| FaultyDisk::of_size(&work.path().join(FAULTY_DISK), DISK_BYTES));
        let disk = disk.transpose()?;
        // Ctrl-C must leave the site running until its ledgers are checked.
        let mut shell = Command::new("unshare")
            .args(["--pid", "--fork", "--kill-child", "--mount-proc", "bash", SCRIPT])
            .args([&binary, work.path()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()?;
        Ok(Self {
            replies: BufReader::new(shell.stdout.take().context("the shell has no output")?),
            shell,
            disk,
            operator: Operator {
                binary,
                secrets: work.path().join("tier/secrets"),
            },
            work,
        })
    }

    /// Runs a function of the scripts. Spaces separate its arguments. The site ends if it fails.
    pub(super) fn run(&mut self, command: &str) -> Result<()> {
        writeln!(self.shell.stdin.as_ref().context("the site has ended")?, "{command}")?;
        let mut reply = String::new();
        self.replies.read_line(&mut reply)?;
        if reply.trim_end() != "done" {
            bail!("`{command}` failed; see the log `steps`");
        }
        Ok(())
    }

    pub(super) fn disk(&self) -> Result<&FaultyDisk> {
        self.disk.as_ref().context("the site has no faulty disk")
    }

    /// The directory that the hosts have as `/run/work`.
    pub(super) fn directory(&self) -> &Path {
        self.work.path()
    }

    /// The default listeners of the application host's router.
    pub(super) fn access(&self) -> Result<Access> {
        let secret = |name| fs::read_to_string(self.operator.secrets.join(name)).map(|it| it.trim().to_owned());
        let sql = OptsBuilder::default().ip_or_hostname("127.0.0.1").prefer_socket(false);
        Ok(Access {
            sql: sql.user(Some("app")).pass(Some(secret("mariadb/app")?)).into(),
            redis: "127.0.0.1:6379".to_owned(),
            redis_password: Some(secret("redis")?),
            s3: "127.0.0.1:8333".to_owned(),
            s3_key: Credentials::new("app", secret("s3")?),
        })
    }

    /// Saves the logs, and the output of the operator's commands.
    pub(super) fn save_logs(&self, into: &Path) -> Result<()> {
        fs::create_dir_all(into)?;
        for entry in fs::read_dir(self.directory().join("log"))? {
            let entry = entry?;
            // The others are links to pipes.
            if entry.file_type()?.is_file() {
                fs::copy(entry.path(), into.join(entry.file_name()))?;
            }
        }
        self.save_reports(into)
    }

    /// Saves the output of the operator's commands.
    pub(super) fn save_reports(&self, into: &Path) -> Result<()> {
        fs::create_dir_all(into)?;
        for report in ["status", "status --verbose", "doctor", "events", "availability"] {
            let output = self.operator.command().args(report.split(' ')).output()?;
            fs::write(into.join(report), [output.stdout, output.stderr].concat())?;
        }
        Ok(())
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        // A process that waits for the disk cannot be killed.
        self.disk.iter().for_each(FaultyDisk::heal);
        // This closes the shell's input.
        let _ = self.shell.wait();
        for reset in ["ip link delete switch", "nft flush ruleset"] {
            let _may_not_exist = Command::new("sh").args(["-c", reset]).output();
        }
    }
}

impl Operator {
    pub(super) fn command(&self) -> Command {
        let mut command = Command::new(&self.binary);
        command
            .env("QUORATE_API", API)
            .env("QUORATE_CA", self.secrets.join("pki/ca.crt"))
            .env("QUORATE_TOKEN_FILE", self.secrets.join("token"))
            .process_group(0);
        command
    }

    /// The JSON output of a command. Its exit code is ignored, because that of `status` depends on the state.
    pub(super) fn json<T: serde::de::DeserializeOwned>(&self, arguments: &[&str]) -> Result<T> {
        let output = self.command().arg("--json").args(arguments).output()?;
        serde_json::from_slice(&output.stdout).with_context(|| {
            let text = [output.stdout.as_slice(), &output.stderr].concat();
            format!(
                "quorate {}: {:.300}",
                arguments.join(" "),
                String::from_utf8_lossy(&text)
            )
        })
    }
}
