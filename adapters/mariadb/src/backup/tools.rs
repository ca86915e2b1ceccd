//! Finds and runs the backup programs.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::process::{Child, Command};

use super::BackupError;
use crate::binaries::{BinaryError, find};

/// The number of output lines kept for an error message.
const TAIL_LINES: usize = 6;
/// The maximum kept length of one line.
const LINE_BYTES: usize = 400;

/// The programs that copy a server's data.
#[derive(Debug, Clone)]
pub struct Tools {
    /// `mariabackup`.
    pub backup: PathBuf,
    /// `mbstream`.
    pub stream: PathBuf,
    /// `setpriv`, which kills a program when the agent that started it exits.
    pub setpriv: Option<PathBuf>,
}

impl Tools {
    /// Searches `PATH` and the system directories.
    ///
    /// # Errors
    /// [`BinaryError::Missing`] names the Debian package to install.
    pub fn discover() -> Result<Self, BinaryError> {
        Ok(Self {
            backup: find("mariadb-backup", "mariadb-backup").or_else(|_| find("mariabackup", "mariadb-backup"))?,
            stream: find("mbstream", "mariadb-backup")?,
            setpriv: find("setpriv", "util-linux").ok(),
        })
    }

    /// A command that is killed when the agent exits. An orphan that kept writing would corrupt the next agent's work.
    pub(super) fn command(&self, program: &Path) -> Command {
        let mut command = match &self.setpriv {
            Some(setpriv) => {
                let mut command = Command::new(setpriv);
                command.args(["--pdeathsig", "KILL"]).arg(program);
                command
            }
            None => Command::new(program),
        };
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command
    }
}

/// The last output lines of a program.
#[derive(Debug, Default)]
pub(super) struct Tail(VecDeque<String>);

impl Tail {
    pub(super) fn push(&mut self, line: &str) {
        let line = line.trim();
        if line.is_empty() {
            return;
        }
        if self.0.len() == TAIL_LINES {
            self.0.pop_front();
        }
        self.0.push_back(line.chars().take(LINE_BYTES).collect());
    }

    pub(super) fn text(&self) -> String {
        self.0.iter().map(String::as_str).collect::<Vec<_>>().join(" | ")
    }
}

/// Reads a program's output to its end, and passes each line to `on_line`.
pub(super) async fn read_lines(messages: impl AsyncRead + Unpin, mut on_line: impl FnMut(&str)) -> Tail {
    let mut tail = Tail::default();
    let mut lines = BufReader::new(messages).split(b'\n');
    // The line length is not limited: these programs are trusted and write short lines.
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = String::from_utf8_lossy(&line);
        on_line(&line);
        tail.push(&line);
    }
    tail
}

/// Waits for a program whose standard output is not used.
pub(super) async fn finish(program: &'static str, mut child: Child) -> Result<(), BackupError> {
    let tail = match child.stderr.take() {
        Some(messages) => read_lines(messages, |_| {}).await,
        None => Tail::default(),
    };
    let status = child
        .wait()
        .await
        .map_err(|source| BackupError::Run { program, source })?;
    if status.success() {
        return Ok(());
    }
    Err(BackupError::Failed {
        program,
        status: status.to_string(),
        tail: tail.text(),
    })
}
