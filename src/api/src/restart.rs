//! Whether a process must be restarted to apply what is installed on its host.
//!
//! A process tells the supervisors on all its links. They keep it in memory, for `status` and `quorate upgrade`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io, thread};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use crate::link::ToSupervisor;

/// How often the files are read.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Why a restart is pending.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// The program, or a file that is read only at the start, has changed.
    Files,
    /// A reloaded configuration has changes that cannot be applied while serving.
    Settings,
}

/// What a process tells the supervisors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Whether it needs a restart.
    pub pending: bool,
    /// Its systemd unit, if it knows it.
    pub unit: Option<String>,
}

/// A process's need for a restart. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Restart {
    unit: Option<String>,
    causes: watch::Sender<BTreeSet<Cause>>,
}

/// The reports for one connection to a supervisor.
#[derive(Debug)]
pub struct Reports {
    restart: Restart,
    causes: watch::Receiver<BTreeSet<Cause>>,
}

impl Restart {
    /// No restart is pending yet.
    #[must_use]
    pub fn new(unit: Option<String>) -> Self {
        let causes = watch::Sender::default();
        Self { unit, causes }
    }

    /// Records whether a cause applies.
    pub fn set(&self, cause: Cause, applies: bool) {
        self.causes.send_if_modified(|causes| {
            if applies {
                causes.insert(cause)
            } else {
                causes.remove(&cause)
            }
        });
    }

    /// The present state.
    #[must_use]
    pub fn report(&self) -> Report {
        Report {
            pending: !self.causes.borrow().is_empty(),
            unit: self.unit.clone(),
        }
    }

    /// A supervisor assumes that a new connection has nothing pending, so a report is due at once only otherwise.
    #[must_use]
    pub fn reports(&self) -> Reports {
        let mut causes = self.causes.subscribe();
        if !causes.borrow().is_empty() {
            causes.mark_changed();
        }
        let restart = self.clone();
        Reports { restart, causes }
    }

    /// Reads `files` now, and compares them from then on. It uses a thread, so that a hung disk delays nothing else.
    ///
    /// # Errors
    /// If the thread cannot be started.
    pub fn watch(&self, files: Vec<PathBuf>) -> io::Result<()> {
        let (restart, at_start) = (self.clone(), digests(&files));
        let compare = move || {
            loop {
                thread::sleep(CHECK_INTERVAL);
                restart.set(Cause::Files, is_program_replaced() || digests(&files) != at_start);
            }
        };
        thread::Builder::new().name("restart".into()).spawn(compare).map(drop)
    }
}

impl Reports {
    /// The next frame. It is safe to cancel.
    pub async fn next(&mut self) -> ToSupervisor {
        let _holds_a_sender = self.causes.changed().await;
        ToSupervisor::Restart(self.restart.report())
    }
}

/// Content is compared, because installing an unchanged file needs no restart.
fn digests(files: &[PathBuf]) -> Vec<Option<[u8; 32]>> {
    let digest = |path: &PathBuf| {
        let is_file = fs::metadata(path).is_ok_and(|it| it.is_file());
        Some(Sha256::digest(is_file.then(|| fs::read(path))?.ok()?).into())
    };
    files.iter().map(digest).collect()
}

/// The kernel marks the link to a program whose file has been replaced (`proc_pid_exe(5)`).
fn is_program_replaced() -> bool {
    let link = fs::read_link(Path::new("/proc/self/exe"));
    link.is_ok_and(|it| it.as_os_str().as_encoded_bytes().ends_with(b" (deleted)"))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn pending(reports: &mut Reports) -> Option<bool> {
        reports.next().now_or_never().map(|frame| match frame {
            ToSupervisor::Restart(report) => report.pending,
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn every_connection_learns_of_a_pending_restart_once_and_of_its_end() {
        let restart = Restart::default();
        let mut first = restart.reports();
        restart.set(Cause::Files, false);
        assert_eq!(pending(&mut first), None);
        restart.set(Cause::Settings, true);
        restart.set(Cause::Files, false);
        assert_eq!([pending(&mut first), pending(&mut first)], [Some(true), None]);
        assert_eq!(pending(&mut restart.reports()), Some(true));
        restart.set(Cause::Settings, false);
        assert_eq!(pending(&mut first), Some(false));
    }

    #[test]
    fn only_other_content_is_a_change() {
        let dir = tempfile::tempdir().unwrap();
        let files = [dir.path().join("a.yaml"), dir.path().to_owned()];
        let missing = digests(&files);
        fs::write(&files[0], "a: 1").unwrap();
        let at_start = digests(&files);
        fs::write(&files[0], "a: 1").unwrap();
        assert!(digests(&files) == at_start && at_start != missing);
        fs::write(&files[0], "a: 2").unwrap();
        assert_ne!(digests(&files), at_start);
    }
}
