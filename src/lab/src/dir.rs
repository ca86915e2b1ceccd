//! The paths in a lab's folder.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_api::pki::CA_CERT;
use quorate_api::tls::TlsFiles;
use quorate_output::Problem;

/// Longest folder name: unix sockets below it must stay within 107 bytes.
const DIR_MAX_BYTES: usize = 80;

/// A lab's folder, absolute.
#[derive(Debug, Clone)]
pub struct LabDir(PathBuf);

impl LabDir {
    /// Makes `dir` absolute; nothing is created.
    pub fn at(dir: &Path) -> anyhow::Result<Self> {
        let path = std::path::absolute(dir).with_context(|| format!("resolving `{}`", dir.display()))?;
        let path = fs::canonicalize(&path).unwrap_or(path);
        if path.as_os_str().len() > DIR_MAX_BYTES {
            return Err(Problem::usage(
                format!(
                    "`{}` is too long a folder name for the unix sockets below it",
                    path.display()
                ),
                format!("choose one of at most {DIR_MAX_BYTES} bytes, for example --dir /tmp/lab"),
            )
            .into());
        }
        if path.to_str().is_none() {
            return Err(Problem::usage(
                format!("`{}` is not valid UTF-8", path.display()),
                "choose a folder with a plain name",
            )
            .into());
        }
        Ok(Self(path))
    }

    /// Creates the folder and its sub-folders, readable by this user only.
    pub fn create(&self) -> anyhow::Result<()> {
        for dir in [
            self.0.clone(),
            self.pki(),
            self.secrets(),
            self.conf_dir(),
            self.0.join("data"),
            self.0.join("log"),
            self.0.join("run"),
        ] {
            fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(&dir)
                .map_err(|error| {
                    Problem::new(
                        format!("cannot create `{}`", dir.display()),
                        "choose a folder that this user may write to: --dir DIR",
                    )
                    .because(error)
                })?;
        }
        Ok(())
    }

    /// The folder itself.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The `quorate` that runs one process: `programs/ID` if it exists, for trying an upgrade, or else this one.
    pub(crate) fn program(&self, id: &str) -> anyhow::Result<PathBuf> {
        let other = self.0.join("programs").join(id);
        if other.exists() {
            return Ok(other);
        }
        std::env::current_exe().context("finding this program's own file")
    }

    /// The inventory of running processes.
    pub(crate) fn inventory(&self) -> PathBuf {
        self.0.join("lab.json")
    }

    /// The lab's layout.
    pub(crate) fn spec(&self) -> PathBuf {
        self.0.join("spec.json")
    }

    /// Certificates and keys.
    pub fn pki(&self) -> PathBuf {
        self.0.join("pki")
    }

    /// The certificate of a process.
    pub(crate) fn tls(&self, id: &str) -> TlsFiles {
        let file = |name: &str| self.pki().join(name);
        TlsFiles::new(file(CA_CERT), file(&format!("{id}.crt")), file(&format!("{id}.key")))
    }

    /// Passwords and tokens.
    pub fn secrets(&self) -> PathBuf {
        self.0.join("secrets")
    }

    /// One secret.
    pub(crate) fn secret(&self, name: &str) -> PathBuf {
        self.secrets().join(name)
    }

    /// The configurations.
    pub(crate) fn conf_dir(&self) -> PathBuf {
        self.0.join("conf")
    }

    /// One process's configuration.
    pub(crate) fn conf(&self, id: &str) -> PathBuf {
        self.conf_dir().join(format!("{id}.yaml"))
    }

    /// One process's data.
    pub(crate) fn data(&self, id: &str) -> PathBuf {
        self.0.join("data").join(id)
    }

    /// A freshly initialised data directory, which each node copies.
    pub(crate) fn template(&self) -> PathBuf {
        self.data("template").join("data")
    }

    /// One process's log.
    pub fn log(&self, id: &str) -> PathBuf {
        self.0.join("log").join(format!("{id}.log"))
    }

    /// A server's error log.
    pub(crate) fn server_log(&self, id: &str) -> PathBuf {
        self.data(id).join("mariadbd.log")
    }

    /// The runner's control socket.
    pub(crate) fn control(&self) -> PathBuf {
        self.0.join("run").join("runner.sock")
    }

    /// While this file exists, the runner starts no process of the host.
    pub(crate) fn host_off(&self, host: &str) -> PathBuf {
        self.0.join("run").join(format!("{host}.off"))
    }

    /// A server's unix socket.
    pub(crate) fn socket(&self, id: &str) -> PathBuf {
        self.0.join("run").join(format!("{id}.sock"))
    }
}

/// The file with the admin bearer token.
pub(crate) const TOKEN: &str = "token";

/// File with the tokens' hashes, for the supervisors.
pub(crate) const TOKENS: &str = "tokens.json";
