//! Runs commands as root on one host, through `ssh`.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use quorate_output::{Problem, timeout};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

/// The files contain secrets, so they are unpacked into a private directory that is always removed.
const INSTALL: &str =
    r#"dir=$(mktemp -d) && trap "rm -rf $dir" EXIT && tar -x --no-same-owner -C $dir -f - && sh $dir/host/install.sh"#;

pub(super) struct Remote<'a> {
    pub(super) host: &'a str,
    pub(super) address: &'a str,
    pub(super) user: &'a str,
    /// The longest time for one command.
    pub(super) limit: Duration,
}

impl Remote<'_> {
    pub(super) async fn check(&self) -> anyhow::Result<()> {
        let remedy = "nothing was installed. Allow the login with a key, as root or as --ssh-user with passwordless sudo. \
                      If the host is gone for good, replace it in hosts.yaml";
        self.run("true", &[], remedy).await
    }

    /// Copies the host's generated directory, and runs its `install.sh`.
    pub(super) async fn install(&self, files: &Path) -> anyhow::Result<()> {
        let mut archive = tar::Builder::new(Vec::new());
        // A host whose clock is behind would warn about every file.
        archive.mode(tar::HeaderMode::Deterministic);
        let packed = archive
            .append_dir_all("host", files)
            .and_then(|()| archive.into_inner());
        let packed = packed.with_context(|| format!("reading `{}`", files.display()))?;
        self.run(INSTALL, &packed, "correct that, and repeat the command").await
    }

    /// Applies the plan of the declared accounts through this host's router.
    pub(super) async fn apply_accounts(&self, plan: &str) -> anyhow::Result<()> {
        let patience = self.limit.as_secs() / 2;
        let command = format!("/usr/bin/quorate secrets apply-accounts --patience={patience} -");
        self.run(&command, plan.as_bytes(), "correct that, and repeat the command")
            .await
    }

    /// `unit` must be one of the generated names.
    pub(super) async fn systemctl(&self, verb: &'static str, unit: &str) -> anyhow::Result<()> {
        let remedy = format!("see `journalctl -u {unit}` there, and repeat the command");
        self.run(&format!("systemctl {verb} {unit}"), &[], &remedy).await
    }

    /// `script` must not contain a single quote.
    async fn run(&self, script: &str, input: &[u8], remedy: &str) -> anyhow::Result<()> {
        let sudo = if self.user == "root" { "" } else { "sudo -n " };
        let mut ssh = Command::new("ssh")
            .args([
                "-o",
                "BatchMode=yes",
                "-o",
                "ConnectTimeout=10",
                "-o",
                "ServerAliveInterval=10",
            ])
            .args(["-l", self.user, "--", self.address, &format!("{sudo}sh -c '{script}'")])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| Problem::new("cannot run `ssh`", "install the OpenSSH client").because(error))?;
        let stdin = ssh.stdin.take();
        let feed = async {
            if let Some(mut stdin) = stdin {
                let _shown_by_the_exit_code = stdin.write_all(input).await;
            }
        };
        let ended = tokio::time::timeout(self.limit, async { tokio::join!(feed, ssh.wait_with_output()).1 }).await;
        let why = match ended {
            Ok(Ok(output)) if output.status.success() => return Ok(()),
            Ok(Ok(output)) => format!("{} ({})", String::from_utf8_lossy(&output.stderr).trim(), output.status),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no result after {}", timeout::describe(self.limit)),
        };
        Err(Problem::new(format!("host {}: {why}", self.host), remedy).into())
    }
}
