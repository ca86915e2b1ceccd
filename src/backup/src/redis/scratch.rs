//! A standalone server on a Unix socket, which reads the RDB files one at a time.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use quorate_redis::Keyspace;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use crate::scratch_space::private_directory;
use crate::{Context as _, Error, Result};

const START_MAX: Duration = Duration::from_secs(60);
const START_POLL: Duration = Duration::from_millis(25);
/// Loading an RDB is a single command.
const REPLY_MAX: Duration = Duration::from_secs(3600);
const SOCKET: &str = "redis.sock";
const LOG: &str = "redis.log";

/// Where the scratch server comes from. It needs memory for the largest shard, and the directory room for all RDB files.
#[derive(Debug, Clone)]
pub enum Scratch {
    /// A child process.
    Spawn {
        /// By default `redis-server` or `valkey-server` from `PATH`.
        program: Option<PathBuf>,
        /// Scratch space.
        directory: PathBuf,
    },
    /// A dedicated server of the same user that is already running, with `enable-debug-command local`.
    Sidecar {
        /// Its socket, which must be in its `dir`.
        socket: PathBuf,
    },
}

/// Dropping it kills a spawned server and removes the files.
pub(super) struct Server {
    pub(super) keyspace: Keyspace,
    /// The server's `dir`.
    home: PathBuf,
    _child: Option<(Child, TempDir)>,
    files: TempDir,
}

impl Server {
    pub(super) async fn start(scratch: &Scratch) -> Result<Self> {
        let (socket, files, mut child) = match scratch {
            Scratch::Spawn { program, directory } => {
                // The work directory's path can be too long for a socket.
                let home = private_directory(&std::env::temp_dir())?;
                let child = spawn(program.as_deref(), home.path())?;
                (
                    home.path().join(SOCKET),
                    private_directory(directory)?,
                    Some((child, home)),
                )
            }
            Scratch::Sidecar { socket } => {
                let parent = socket.with_file_name("quorate-snapshots");
                let _absent_unless_interrupted = fs::remove_dir_all(&parent);
                (socket.clone(), private_directory(&parent)?, None)
            }
        };
        let home = socket.with_file_name("");
        let deadline = Instant::now() + START_MAX;
        loop {
            let error = match Keyspace::local(&socket, REPLY_MAX).await {
                Ok(keyspace) => {
                    return Ok(Self {
                        keyspace,
                        home,
                        _child: child,
                        files,
                    });
                }
                Err(error) => error,
            };
            let exited = child
                .as_mut()
                .is_some_and(|(child, _)| !matches!(child.try_wait(), Ok(None)));
            if exited || Instant::now() > deadline {
                return Err(Error::failed(format!(
                    "cannot connect to the scratch Redis server at {}: {error}{}",
                    socket.display(),
                    log_tail(&home)
                )));
            }
            sleep(START_POLL).await;
        }
    }

    /// The directory for RDB files.
    pub(super) fn directory(&self) -> &Path {
        self.files.path()
    }

    /// Replaces the server's content with a file in [`Server::directory`].
    pub(super) async fn load(&mut self, file: &Path) -> Result<()> {
        let link = self.home.join("dump.rdb");
        // A real file belongs to a server that persists data, which is no scratch server. Linking then fails.
        if link.is_symlink() {
            fs::remove_file(&link).with_context(|| format!("cannot remove {}", link.display()))?;
        }
        let target = file.strip_prefix(&self.home).unwrap_or(file);
        std::os::unix::fs::symlink(target, &link).with_context(|| format!("cannot create {}", link.display()))?;
        let loaded = self.keyspace.reload().await;
        let _replaced_by_next_load = fs::remove_file(&link);
        loaded.map_err(|error| Error::failed(format!("{error}{}", log_tail(&self.home))))
    }
}

fn spawn(program: Option<&Path>, home: &Path) -> Result<Child> {
    let program = program
        .map(Path::to_owned)
        .or_else(|| find("redis-server"))
        .or_else(|| find("valkey-server"));
    let program = program.ok_or_else(|| {
        Error::invalid(
            "reading a Redis snapshot needs redis-server or valkey-server in PATH; install the cluster's version",
        )
    })?;
    let mut command = match find("setpriv") {
        Some(setpriv) => {
            let mut command = Command::new(setpriv);
            command.args(["--pdeathsig", "KILL"]).arg(&program);
            command
        }
        None => Command::new(&program),
    };
    let operation = format!("cannot start {}", program.display());
    let log = fs::File::create(home.join(LOG)).context(&operation)?;
    command
        .args([
            "--port",
            "0",
            "--unixsocket",
            SOCKET,
            "--save",
            "",
            "--appendonly",
            "no",
        ])
        .args(["--enable-debug-command", "local", "--loglevel", "warning"])
        .current_dir(home)
        .stdin(Stdio::null())
        .stdout(log.try_clone().context(&operation)?)
        .stderr(log)
        .kill_on_drop(true)
        .spawn()
        .context(&operation)
}

fn find(program: &str) -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?)
        .map(|directory| directory.join(program))
        .find(|path| path.is_file())
}

fn log_tail(home: &Path) -> String {
    let log = fs::read_to_string(home.join(LOG)).unwrap_or_default();
    log.lines()
        .rev()
        .take(3)
        .fold(String::new(), |later, line| format!(" | {line:.200}{later}"))
}
