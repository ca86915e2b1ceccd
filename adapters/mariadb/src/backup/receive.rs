//! The recipient's side of a copy: extracts the stream and prepares the files.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Stdio;

use tokio::net::UnixStream;
use tokio::process::Child;

use super::BackupError;
use super::tools::{Tools, finish};

/// `mbstream` stops reading while it writes a chunk of 10 MiB. The kernel limits this to `net.core.wmem_max`, and doubles it.
const SEND_BUFFER_BYTES: usize = 4 << 20;

fn cannot_run(source: io::Error) -> BackupError {
    BackupError::Run {
        program: "mbstream",
        source,
    }
}

fn spawn(tools: &Tools, into: &Path, stdin: Stdio) -> io::Result<Child> {
    tools
        .command(&tools.stream)
        .arg("-x")
        .arg("-C")
        .arg(into)
        .stdin(stdin)
        .spawn()
}

/// An `mbstream` process that extracts a stream into a directory. Dropping it kills the process.
#[derive(Debug)]
pub struct Unpack(Child);

impl Unpack {
    /// Starts the extraction. Write the stream to the returned descriptor and close it at the end. Each chunk's
    /// checksum is verified.
    ///
    /// # Errors
    /// If the program is missing or cannot be started.
    pub fn start(tools: &Tools, into: &Path) -> Result<(Self, OwnedFd), BackupError> {
        let mut child = spawn(tools, into, Stdio::piped()).map_err(cannot_run)?;
        let stdin = child
            .stdin
            .take()
            .ok_or_else(|| cannot_run(io::ErrorKind::BrokenPipe.into()))?;
        Ok((Self(child), stdin.into_owned_fd().map_err(cannot_run)?))
    }

    /// Like [`Unpack::start`], but through a socket. It buffers more than a pipe, and both sides can copy at the same time.
    ///
    /// # Errors
    /// The program is missing, or the socket cannot be created.
    pub fn start_buffered(tools: &Tools, into: &Path) -> Result<(Self, UnixStream), BackupError> {
        let (input, stdin) = std::os::unix::net::UnixStream::pair().map_err(cannot_run)?;
        let _best_effort = rustix::net::sockopt::set_socket_send_buffer_size(&input, SEND_BUFFER_BYTES);
        input.set_nonblocking(true).map_err(cannot_run)?;
        let child = spawn(tools, into, OwnedFd::from(stdin).into()).map_err(cannot_run)?;
        Ok((Self(child), UnixStream::from_std(input).map_err(cannot_run)?))
    }

    /// Waits for the extraction to complete after the stream has ended.
    ///
    /// # Errors
    /// If the stream was damaged or a write failed. The error includes the program's output.
    pub async fn finish(self) -> Result<(), BackupError> {
        finish("mbstream", self.0).await
    }
}

/// Makes a copy consistent by applying the redo log that was written during the backup.
///
/// # Errors
/// If the program fails. The error includes its output, and the copy must be taken again.
pub async fn prepare(tools: &Tools, copy: &Path, memory_mib: u32) -> Result<(), BackupError> {
    let mut command = tools.command(&tools.backup);
    command
        .args(["--no-defaults", "--prepare"])
        .arg(format!("--use-memory={memory_mib}M"))
        .arg(format!("--target-dir={}", copy.display()));
    let child = command.spawn().map_err(|source| BackupError::Run {
        program: "mariabackup --prepare",
        source,
    })?;
    finish("mariabackup --prepare", child).await
}
