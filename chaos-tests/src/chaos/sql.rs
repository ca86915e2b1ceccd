//! Statements as a person's client sends them: the `mariadb` program, so that nothing of ours is between.

use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::lab::{Info, Lab};

/// A commit without a replica waits forever.
const LIMIT_SECONDS: &str = "90";

/// Where a statement goes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Way<'a> {
    /// As the administrator, to a node's server itself.
    Server(&'a str),
    /// As the application, to the router's `rw` port.
    Rw,
    /// As the application, to the router's `ro` port.
    Ro,
}

/// A client that ends when it is dropped.
#[derive(Debug)]
pub(super) struct Client(Child);

impl Client {
    /// Starts it with statements to execute.
    pub(super) fn start(lab: &Lab, way: Way<'_>, statements: &str) -> Result<Self> {
        let child = command(&lab.info()?, way, statements)?
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .context("starting the program `mariadb`")?;
        Ok(Self(child))
    }

    /// Waits for its end; whether it succeeded.
    pub(super) fn wait(mut self) -> Result<bool> {
        Ok(self.0.wait()?.success())
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // When terminated, `timeout` also terminates its client. It may have exited already.
        if let Ok(None) = self.0.try_wait() {
            let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        }
        let _ = self.0.wait();
    }
}

/// Executes statements, all of which must succeed.
pub(crate) fn must(lab: &Lab, way: Way<'_>, statements: &str) -> Result<()> {
    let output = command(&lab.info()?, way, statements)?
        .output()
        .context("running the program `mariadb`")?;
    ensure!(
        output.status.success(),
        "{way:?}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}

fn command(info: &Info, way: Way<'_>, statements: &str) -> Result<Command> {
    let name = match way {
        Way::Server(_) => "admin",
        Way::Rw | Way::Ro => "app",
    };
    let account = info
        .accounts
        .get(name)
        .with_context(|| format!("no account `{name}`"))?;
    let mut command = Command::new("timeout");
    // Keep the password out of every command line.
    command
        .args([LIMIT_SECONDS, "mariadb"])
        .args(["--no-defaults", "--batch", "--user", &account.user])
        .env("MYSQL_PWD", &account.password)
        .stdin(Stdio::null());
    match way {
        Way::Server(node) => {
            command.arg("--socket").arg(&info.node(node)?.socket);
        }
        Way::Rw | Way::Ro => {
            let router = info.routers.first().context("no router in the lab")?;
            let address = if matches!(way, Way::Rw) { &router.rw } else { &router.ro };
            let (host, port) = address.rsplit_once(':').context("address without port")?;
            command.args(["--protocol", "tcp", "--host", host, "--port", port]);
        }
    }
    command.arg("--execute").arg(statements);
    Ok(command)
}
