//! Finds the server's programs and rejects versions on which the failover protocol is unsafe.

use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_model::mariadb::ServerVersion;
use tokio::process::Command;
use tokio::time::timeout;

use crate::parse::version::{Support, from_banner, support, supported};

/// Directories that Debian uses and that are missing from the `PATH` of unprivileged users.
const SYSTEM_DIRS: [&str; 4] = ["/usr/sbin", "/usr/bin", "/usr/local/sbin", "/usr/local/bin"];

/// The programs this crate runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Binaries {
    /// `mariadbd`.
    pub server: PathBuf,
    /// `mariadb-install-db`.
    pub install_db: PathBuf,
    /// `setpriv`, which kills the server when the agent exits. Without it, a killed agent outside a container leaves
    /// its server running, unreachable because the proxy is gone.
    pub setpriv: Option<PathBuf>,
}

/// A program is missing or too old.
#[derive(Debug, thiserror::Error)]
pub enum BinaryError {
    /// The program was not found.
    #[error("{program} was not found; install Debian's package `{package}` or name its path in the configuration")]
    Missing {
        /// The program.
        program: &'static str,
        /// The Debian package that holds it.
        package: &'static str,
    },
    /// The program could not be run.
    #[error("cannot run {}", program.display())]
    Run {
        /// The program.
        program: PathBuf,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// The program did not print its version in time.
    #[error("{} printed no version within {after:?}", program.display())]
    Timeout {
        /// The program.
        program: PathBuf,
        /// The caller's timeout.
        after: Duration,
    },
    /// The program is not a MariaDB server.
    #[error("{} is not a MariaDB server: its version is `{banner}`", program.display())]
    NotMariaDb {
        /// The program.
        program: PathBuf,
        /// The output of `--version`.
        banner: String,
    },
    /// The crash recovery of this MariaDB version is unsafe for failover.
    #[error(
        "{} is MariaDB {found}, but {} is needed: older servers keep unacknowledged writes after a crash (MDEV-33465); \
         upgrade Debian's package `mariadb-server`",
        program.display(), supported()
    )]
    Unsupported {
        /// The program.
        program: PathBuf,
        /// Its version.
        found: ServerVersion,
    },
}

impl Binaries {
    /// Searches `PATH` and the system directories.
    ///
    /// # Errors
    /// [`BinaryError::Missing`] names the Debian package to install.
    pub fn discover() -> Result<Self, BinaryError> {
        Ok(Self {
            server: find("mariadbd", "mariadb-server-core")?,
            install_db: find("mariadb-install-db", "mariadb-server-core")?,
            setpriv: find("setpriv", "util-linux").ok(),
        })
    }

    /// Runs `mariadbd --version`. A version that breaks the durability guarantee is rejected; one newer than all tested
    /// versions only logs a warning.
    ///
    /// # Errors
    /// If the program cannot be run, is not MariaDB, or has an unsupported version.
    pub async fn check_version(&self, limit: Duration) -> Result<ServerVersion, BinaryError> {
        let program = || self.server.clone();
        let run = Command::new(&self.server)
            .args(["--no-defaults", "--version"])
            .kill_on_drop(true)
            .output();
        let output = timeout(limit, run)
            .await
            .map_err(|_| BinaryError::Timeout {
                program: program(),
                after: limit,
            })?
            .map_err(|source| missing_or_broken(program(), source))?;
        let banner = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        let found = from_banner(&banner).ok_or_else(|| BinaryError::NotMariaDb {
            program: program(),
            banner: banner.clone(),
        })?;
        match support(found) {
            Support::Verified => Ok(found),
            Support::Untested => {
                tracing::warn!(%found, "this MariaDB is newer than any that Quorate was tested with; supported are {}", supported());
                Ok(found)
            }
            Support::Refused => Err(BinaryError::Unsupported {
                program: program(),
                found,
            }),
        }
    }
}

fn missing_or_broken(program: PathBuf, source: std::io::Error) -> BinaryError {
    if source.kind() == std::io::ErrorKind::NotFound {
        BinaryError::Missing {
            program: "mariadbd",
            package: "mariadb-server-core",
        }
    } else {
        BinaryError::Run { program, source }
    }
}

/// Searches `PATH` and the system directories for a program.
pub(crate) fn find(program: &'static str, package: &'static str) -> Result<PathBuf, BinaryError> {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path)
        .chain(SYSTEM_DIRS.iter().map(PathBuf::from))
        .map(|dir| dir.join(program))
        .find(|candidate| is_executable(candidate))
        .ok_or(BinaryError::Missing { program, package })
}

fn is_executable(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    path.metadata()
        .is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
}
