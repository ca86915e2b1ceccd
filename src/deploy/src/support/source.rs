//! Reads the content of one file of the bundle, within a time and a size limit.

use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;
use tokio::time::timeout;

/// Longer than a command waits for supervisors that do not respond.
const TIMEOUT: Duration = Duration::from_secs(45);
const BYTES_MAX: u64 = 32 << 20;
/// How much of a log is recent, by lines or by size.
pub(super) const LOG_LINES: usize = 10_000;
pub(super) const LOG_BYTES: u64 = 2 << 20;

pub(super) struct Source {
    /// The path in the archive.
    pub(super) name: String,
    pub(super) format: Format,
    pub(super) origin: Origin,
}

/// Decides how content is redacted. Earlier formats get their space first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Format {
    Text,
    Yaml,
    /// One document or several.
    Json,
    Metrics,
    /// A log that only Quorate writes to.
    Log,
    /// A log that MariaDB, Redis or SeaweedFS writes to, possibly along with its agent.
    ServerLog,
}

impl Format {
    /// The format of a command's output. The agents of Redis and SeaweedFS share theirs with the server.
    pub(super) fn of_output(command: &[&str]) -> Self {
        if command
            .windows(2)
            .any(|it| matches!(it, ["redis" | "storage", "serve"]))
        {
            Self::ServerLog
        } else {
            Self::Log
        }
    }
}

pub(super) enum Origin {
    /// The end of a file.
    File(PathBuf),
    /// The output of a program. `status` and `doctor` print theirs with any exit code.
    Command(Vec<String>),
    Http {
        url: String,
        ca: Option<PathBuf>,
    },
}

impl Origin {
    pub(super) fn command(words: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::Command(words.into_iter().map(Into::into).collect())
    }

    pub(super) async fn read(&self) -> anyhow::Result<String> {
        let reading = async {
            match self {
                Self::File(path) => read_file(path),
                Self::Command(words) => run(words).await,
                Self::Http { url, ca } => get(url, ca.as_deref()).await,
            }
        };
        let bytes = timeout(TIMEOUT, Box::pin(reading))
            .await
            .ok()
            .context("it did not respond in time")??;
        Ok(crate::config::decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned()))
    }
}

/// The last whole lines of a regular file.
pub(super) fn read_file(path: &Path) -> anyhow::Result<Vec<u8>> {
    let metadata = path.metadata()?;
    // Opening a named pipe would block.
    ensure!(metadata.is_file(), "it is not a regular file");
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    let start = file.seek(SeekFrom::Start(metadata.len().saturating_sub(LOG_BYTES)))?;
    file.take(LOG_BYTES).read_to_end(&mut bytes)?;
    if start > 0 {
        bytes.drain(..bytes.iter().position(|it| *it == b'\n').unwrap_or(bytes.len()));
    }
    Ok(bytes)
}

async fn run(words: &[String]) -> anyhow::Result<Vec<u8>> {
    let (program, arguments) = words.split_first().context("no command")?;
    let mut command = Command::new(program);
    command
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    let mut child = command
        .spawn()
        .with_context(|| format!("{program} cannot be started"))?;
    let (output, errors) = tokio::try_join!(drain(child.stdout.take()), drain(child.stderr.take()))?;
    let status = child.wait().await?;
    if output.is_empty() && !status.success() {
        let errors = String::from_utf8_lossy(&errors);
        let own = errors
            .lines()
            .find_map(|line| serde_json::from_str::<serde_json::Value>(line).ok())
            .unwrap_or_default();
        bail!(
            "{status}: {}",
            own["error"]
                .as_str()
                .or_else(|| errors.lines().last())
                .unwrap_or_default()
        );
    }
    Ok(output)
}

async fn drain(pipe: Option<impl AsyncRead + Unpin>) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    pipe.context("no pipe")?.take(BYTES_MAX).read_to_end(&mut bytes).await?;
    ensure!((bytes.len() as u64) < BYTES_MAX, "it is too large");
    Ok(bytes)
}

async fn get(url: &str, ca: Option<&Path>) -> anyhow::Result<Vec<u8>> {
    let roots = reqwest::Certificate::from_pem_bundle(
        &ca.map(fs::read)
            .transpose()
            .context("reading tls.ca")?
            .unwrap_or_default(),
    )?;
    let client = reqwest::Client::builder().no_proxy().tls_certs_only(roots).build()?;
    let (mut response, mut bytes) = (client.get(url).send().await?.error_for_status()?, Vec::new());
    while let Some(chunk) = response.chunk().await? {
        bytes.extend(chunk);
        ensure!((bytes.len() as u64) < BYTES_MAX, "it is too large");
    }
    Ok(bytes)
}
