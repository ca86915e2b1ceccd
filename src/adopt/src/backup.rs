//! Serves the initial copy from a prepared `mariadb-backup` directory.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use quorate_copy::LONG;
use quorate_mariadb::binaries::Binaries;
use quorate_model::mariadb::GtidSet;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};

use crate::binlog::position;
use crate::endpoint::{Address, Endpoint};
use crate::error::{Error, Result};

const START_TIMEOUT: Duration = Duration::from_secs(600);

fn command(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    command
}

async fn run(command: &mut Command) -> Result<()> {
    let program = command.as_std().get_program().display().to_string();
    let output = timeout(LONG, async { command.spawn()?.wait_with_output().await }).await;
    let output = output.unwrap_or_else(|elapsed| Err(elapsed.into()));
    let output = output.map_err(|error| Error::failed(format!("cannot run {program}: {error}")))?;
    if output.status.success() {
        return Ok(());
    }
    Err(Error::failed(format!(
        "{program} failed ({}): {}",
        output.status,
        tail(&output.stderr)
    )))
}

fn tail(log: &[u8]) -> String {
    String::from_utf8_lossy(&log[log.len().saturating_sub(1500)..])
        .trim()
        .replace('\n', " ")
}

#[expect(clippy::needless_pass_by_value, reason = "made for map_err")]
fn temporary(error: io::Error) -> Error {
    Error::failed(format!(
        "cannot write to {} (TMPDIR): {error}",
        std::env::temp_dir().display()
    ))
}

/// The source position of a prepared `mariadb-backup` directory.
pub(crate) fn backup_position(directory: &Path) -> Result<GtidSet> {
    let read = |name: &str| {
        let paths = ["mariadb_backup", "xtrabackup"].map(|prefix| directory.join(format!("{prefix}_{name}")));
        paths
            .iter()
            .find_map(|path| fs::read_to_string(path).ok())
            .unwrap_or_default()
    };
    let checkpoints = read("checkpoints");
    if !checkpoints.contains("log-applied") && !checkpoints.contains("full-prepared") {
        return Err(Error::refused(
            format!("{} is not a readable, prepared backup", directory.display()),
            "pass the directory of a full backup after `mariadb-backup --prepare`",
        ));
    }
    match read("binlog_info").split_whitespace().nth(2) {
        Some(gtid) => position::parse(gtid),
        None => Err(Error::refused(
            format!("the backup in {} has no GTID position", directory.display()),
            "take it from a server with the binlog enabled",
        )),
    }
}

/// A server without networking on a private copy of a backup. Dropping it kills the server and deletes the copy.
pub(crate) struct BackupServer {
    pub(crate) endpoint: Endpoint,
    _child: Child,
    _directory: TempDir,
}

impl BackupServer {
    pub(crate) async fn start(backup: &Path, lower_case_table_names: u8) -> Result<Self> {
        let binaries = Binaries::discover().map_err(|error| Error::failed(error.to_string()))?;
        let private = fs::Permissions::from_mode(0o700);
        let directory = tempfile::Builder::new()
            .prefix("quorate-adopt")
            .permissions(private)
            .tempdir()
            .map_err(temporary)?;
        let [data, socket, log] =
            ["data", "socket", "log"].map(|name| directory.path().join(name).display().to_string());
        run(command("cp")
            .args(["-RLT", "--reflink=auto", "--no-preserve=mode", "--"])
            .arg(backup)
            .arg(&data))
        .await?;
        let mut server = command(binaries.setpriv.as_ref().unwrap_or(&binaries.server));
        if binaries.setpriv.is_some() {
            server.args(["--pdeathsig", "KILL"]).arg(&binaries.server);
        }
        server
            .arg(format!("--defaults-file={data}/backup-my.cnf"))
            .args(["datadir", "tmpdir", "innodb-undo-directory"].map(|option| format!("--{option}={data}")))
            .arg(format!("--socket={socket}"))
            .arg(format!("--lower-case-table-names={lower_case_table_names}"))
            .args([
                "--skip-networking",
                "--skip-grant-tables",
                "--skip-slave-start",
                "--max-allowed-packet=1G",
            ])
            .args(rustix::process::geteuid().is_root().then_some("--user=root"))
            .stderr(File::create(&log).map_err(temporary)?);
        let mut child = server
            .spawn()
            .map_err(|error| Error::failed(format!("cannot run mariadbd: {error}")))?;
        let endpoint = Endpoint {
            address: Address::Socket(socket),
            user: "root".to_owned(),
            password: String::new(),
        };
        let deadline = Instant::now() + START_TIMEOUT;
        while let Err(error) = endpoint.open("backup").await {
            if !matches!(child.try_wait(), Ok(None)) || Instant::now() > deadline {
                let log = tail(&fs::read(&log).unwrap_or_default());
                return Err(Error::failed(format!(
                    "mariadbd did not start on a copy of the backup ({error}): {log}"
                )));
            }
            sleep(Duration::from_millis(100)).await;
        }
        Ok(Self {
            endpoint,
            _child: child,
            _directory: directory,
        })
    }
}
