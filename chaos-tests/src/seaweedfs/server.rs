//! One process of `weed`.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use rustix::process::Signal;

use crate::bench::beside::find;
use crate::process::{Process, port};

/// The machine of all of them.
pub(super) const HOST: &str = "127.0.0.101";

/// A master, volume server or filer. It is killed on drop.
#[derive(Debug)]
pub struct Server {
    /// `host:port` for HTTP.
    pub address: String,
    /// Its data, its settings and its log.
    pub dir: PathBuf,
    /// What follows `weed`; of the same flag twice the last one counts.
    pub arguments: Vec<String>,
    /// A command that runs it.
    pub wrapper: Vec<String>,
    grpc: u16,
    process: Option<Process>,
}

/// The program on `PATH`.
pub fn weed() -> Result<PathBuf> {
    find("weed").context("`weed` is not installed: run scripts/setup.sh --dev")
}

/// Whether `weed` has this version, such as `4.18`.
pub fn version_is(version: &str) -> Result<bool> {
    let stdout = std::process::Command::new(weed()?).arg("version").output()?.stdout;
    Ok(String::from_utf8(stdout)?
        .split_whitespace()
        .any(|word| word == version))
}

impl Server {
    /// It does not run yet.
    pub fn new(verb: &str, dir: PathBuf) -> Result<Self> {
        fs::create_dir_all(&dir)?;
        let (http, grpc) = (port(HOST)?, port(HOST)?);
        let arguments = format!("{verb} -ip={HOST} -port={http} -port.grpc={grpc}");
        Ok(Self {
            address: format!("{HOST}:{http}"),
            arguments: arguments.split(' ').map(str::to_owned).collect(),
            wrapper: Vec::new(),
            dir,
            grpc,
            process: None,
        })
    }

    /// `host:port.grpcport`, as SeaweedFS names its servers.
    #[must_use]
    pub fn grpc_name(&self) -> String {
        format!("{}.{}", self.address, self.grpc)
    }

    /// `host:port` for gRPC.
    pub(super) fn grpc(&self) -> String {
        format!("{HOST}:{}", self.grpc)
    }

    /// Starts it, and does not wait.
    pub fn start(&mut self) -> Result<()> {
        let text = |path: &Path| path.display().to_string();
        // `weed` reads its TOML files from the working directory.
        let mut command = vec!["env".to_owned(), "--chdir".to_owned(), text(&self.dir)];
        command.extend(quorate_seaweedfs::ONE_MACHINE_ENV.map(|(name, value)| format!("{name}={value}")));
        command.extend(self.wrapper.iter().cloned());
        command.extend([text(&weed()?), "-logtostderr=true".to_owned()]);
        command.extend(self.arguments.iter().cloned());
        self.process = Some(Process::start(command, &self.dir.with_extension("log"))?);
        Ok(())
    }

    /// SIGKILL; returns when it is gone.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Whether it was started and not killed.
    #[must_use]
    pub const fn runs(&self) -> bool {
        self.process.is_some()
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.process.as_ref().context("it does not run")?.signal(signal)
    }

    /// A file of its copy of a volume of the bucket `b`.
    #[must_use]
    pub fn file(&self, volume: u32, extension: &str) -> PathBuf {
        self.dir.join(format!("b_{volume}.{extension}"))
    }
}
