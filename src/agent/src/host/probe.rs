//! The host probe: a small synced write by the agent, which no lock in the server can block, and the host's clock.
//!
//! Each directory is probed on a thread of its own, so that a hung disk blocks nothing else, including the agent's exit.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::Moment;
use quorate_model::agent::{HostProbe, ProbeFault};
use rustix::io::Errno;
use tokio::sync::watch;

/// The probe file, on the same file system as the data.
const FILE: &str = "quorate-disk-probe";
/// The probe's data, the size of a server's smallest write.
const PROBE_DATA: [u8; 4096] = [b'\n'; 4096];
/// The interval between the starts of two writes. A slow write is therefore followed by the next at once.
const WRITE_EVERY: Duration = Duration::from_secs(1);

/// Probes directories until it is dropped.
#[derive(Debug)]
pub(crate) struct Prober {
    directories: Vec<(PathBuf, watch::Receiver<Writes>)>,
}

/// The latest and the pending write to one directory.
#[derive(Debug, Clone, Copy, Default)]
struct Writes {
    fault: Option<ProbeFault>,
    latency: Duration,
    pending_since: Option<Moment>,
}

impl Prober {
    pub(crate) fn start(directories: &[PathBuf]) -> io::Result<Self> {
        let start = |directory: &PathBuf| {
            let (directory, (sender, receiver)) = (std::path::absolute(directory)?, watch::channel(Writes::default()));
            let probed = directory.clone();
            spawn(move || write_periodically(&probed, &sender))?;
            Ok((directory, receiver))
        };
        let directories = directories.iter().map(start).collect::<io::Result<_>>()?;
        Ok(Self { directories })
    }

    /// The current result for the worst directory. It never waits for a disk.
    pub(crate) fn result(&self) -> HostProbe {
        let (now, clock) = (Clock.now(), Clock.unix());
        let result = |(directory, writes): &(PathBuf, watch::Receiver<Writes>)| {
            let writes = *writes.borrow();
            let pending = writes.pending_since.map(|since| now.since(since)).unwrap_or_default();
            HostProbe {
                directory: directory.display().to_string(),
                fault: writes.fault,
                write_ms: u64::try_from(writes.latency.max(pending).as_millis()).unwrap_or(u64::MAX),
                ..HostProbe::default()
            }
        };
        let results = self.directories.iter().map(result);
        let worst = results.max_by_key(|it| (it.refuses_writes(), it.is_stalled(), it.fault.is_some(), it.write_ms));
        HostProbe {
            clock,
            ..worst.unwrap_or_default()
        }
    }
}

/// Starts a probe's thread.
pub(crate) fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    thread::Builder::new().name("disk-probe".to_owned()).spawn(work)?;
    Ok(())
}

fn write_periodically(directory: &Path, writes: &watch::Sender<Writes>) {
    let mut has_existed = false;
    while !writes.is_closed() {
        let started = Clock.now();
        writes.send_modify(|it| it.pending_since = Some(started));
        let error = write(directory).err();
        let latency = Clock.now().since(started);
        // A server may create its directory itself.
        has_existed |= error.as_ref().is_none_or(|it| it.kind() != io::ErrorKind::NotFound);
        writes.send_replace(Writes {
            fault: error.as_ref().filter(|_| has_existed).map(classify),
            latency,
            pending_since: None,
        });
        thread::sleep(WRITE_EVERY.saturating_sub(latency));
    }
}

/// Truncates and rewrites the probe file, because overwriting in place would succeed on a full disk.
pub(crate) fn write(directory: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .open(directory.join(FILE))?;
    file.write_all(&PROBE_DATA)?;
    file.sync_data()
}

/// The fault that an error of [`write`] shows.
pub(crate) fn classify(error: &io::Error) -> ProbeFault {
    match Errno::from_io_error(error) {
        Some(Errno::NOSPC | Errno::DQUOT) => ProbeFault::Full,
        Some(Errno::ROFS) => ProbeFault::ReadOnly,
        Some(Errno::MFILE | Errno::NFILE) => ProbeFault::NoDescriptors,
        _ => ProbeFault::WriteFailed,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rustix::fs::{CWD, FileType, Mode, mknodat};

    use super::*;

    fn result_when(prober: &Prober, condition: impl Fn(&HostProbe) -> bool) -> HostProbe {
        let results = (0..1200).map(|_| {
            thread::sleep(Duration::from_millis(50));
            prober.result()
        });
        results.into_iter().find(condition).expect("no such result")
    }

    #[test]
    fn a_pending_write_is_reported_with_its_age_and_directory() {
        let [working, hung] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        // Opening a pipe for writing blocks until it has a reader.
        mknodat(CWD, hung.path().join(FILE), FileType::Fifo, Mode::RWXU, 0).unwrap();
        let prober = Prober::start(&[hung.path().to_owned(), working.path().to_owned()]).unwrap();
        let found = result_when(&prober, |it| it.is_stalled() && Path::new(&it.directory) == hung.path());
        assert_eq!(found.fault, None);
    }

    #[test]
    fn a_missing_directory_is_a_fault_only_after_it_has_existed() {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("data");
        let prober = Prober::start(std::slice::from_ref(&directory)).unwrap();
        thread::sleep(WRITE_EVERY / 2);
        assert_eq!(prober.result().fault, None);
        fs::create_dir(&directory).unwrap();
        result_when(&prober, |_| directory.join(FILE).exists());
        fs::rename(&directory, parent.path().join("moved")).unwrap();
        result_when(&prober, HostProbe::refuses_writes);
    }

    #[test]
    fn a_server_without_a_directory_reports_its_clock() {
        let found = Prober::start(&[]).unwrap().result();
        assert!(found.directory.is_empty() && found.clock.0 > 0);
    }
}
