//! Whether a process runs with what is installed on its host, or must be restarted or reconfigured.
//!
//! A process tells the supervisors on all its links. They keep it in memory, for `status` and `quorate upgrade`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fs, io, thread};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use crate::link::ToSupervisor;
use crate::rotation::{self, Rotation};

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
    /// The rotations that are installed with its secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rotations: Vec<Rotation>,
    /// Whether it is a router that has passed a Redis script without keys to one master unchecked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unguarded_scripts: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct State {
    causes: BTreeSet<Cause>,
    rotations: Vec<Rotation>,
    unguarded_scripts: bool,
}

/// A process's need for a restart. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Restart {
    unit: Option<String>,
    state: watch::Sender<State>,
    rotations_file: Arc<OnceLock<PathBuf>>,
}

/// The reports for one connection to a supervisor.
#[derive(Debug)]
pub struct Reports {
    restart: Restart,
    state: watch::Receiver<State>,
}

impl Restart {
    /// No restart is pending yet.
    #[must_use]
    pub fn new(unit: Option<String>) -> Self {
        Self {
            unit,
            ..Self::default()
        }
    }

    /// Records whether a cause applies.
    pub fn set(&self, cause: Cause, applies: bool) {
        self.state.send_if_modified(|state| {
            if applies {
                state.causes.insert(cause)
            } else {
                state.causes.remove(&cause)
            }
        });
    }

    /// Sets [`Report::unguarded_scripts`].
    pub fn set_unguarded_scripts(&self, applies: bool) {
        self.state
            .send_if_modified(|state| std::mem::replace(&mut state.unguarded_scripts, applies) != applies);
    }

    /// Reports the rotations in the directory of the certificate `ca`. [`Self::watch`] keeps them current.
    pub fn follow_rotations(&self, ca: &Path) {
        self.rotations_file.get_or_init(|| ca.with_file_name(rotation::FILE));
        self.read_rotations();
    }

    fn read_rotations(&self) {
        let read = self.rotations_file.get().map(|path| rotation::read(path));
        let read = read.unwrap_or_default();
        self.state
            .send_if_modified(|state| std::mem::replace(&mut state.rotations, read) != state.rotations);
    }

    /// The present state.
    #[must_use]
    pub fn report(&self) -> Report {
        let state = self.state.borrow();
        Report {
            pending: !state.causes.is_empty(),
            unit: self.unit.clone(),
            rotations: state.rotations.clone(),
            unguarded_scripts: state.unguarded_scripts,
        }
    }

    /// A supervisor assumes that a new connection has nothing pending, so a report is due at once only otherwise.
    #[must_use]
    pub fn reports(&self) -> Reports {
        let mut state = self.state.subscribe();
        if *state.borrow() != State::default() {
            state.mark_changed();
        }
        let restart = self.clone();
        Reports { restart, state }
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
                restart.read_rotations();
            }
        };
        thread::Builder::new().name("restart".into()).spawn(compare).map(drop)
    }
}

impl Reports {
    /// The next frame. It is safe to cancel.
    pub async fn next(&mut self) -> ToSupervisor {
        let _holds_a_sender = self.state.changed().await;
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
