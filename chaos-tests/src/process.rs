//! A child that ends with its owner, and ports for it.

use std::ffi::OsStr;
use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::Result;
pub use quorate_testkit::free_port;
pub(crate) use quorate_testkit::free_port_at as port;
use rustix::process::{Pid, Signal};

use crate::signals::send_signal;

/// Killed when dropped, and when the thread that started it ends.
#[derive(Debug)]
pub(crate) struct Process(Child);

impl Process {
    pub(crate) fn start(command: impl IntoIterator<Item = impl AsRef<OsStr>>, log: &Path) -> Result<Self> {
        let log = File::options().create(true).append(true).open(log)?;
        let mut bound = Command::new("setpriv");
        // A limit on the size of files shall act like a full disk, and not kill.
        bound
            .args(["--pdeathsig", "KILL", "env", "--ignore-signal=XFSZ"])
            .args(command);
        Ok(Self(
            bound
                .stdin(Stdio::null())
                .stdout(log.try_clone()?)
                .stderr(log)
                .spawn()?,
        ))
    }

    pub(crate) fn has_ended(&mut self) -> Result<bool> {
        Ok(self.0.try_wait()?.is_some())
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        send_signal(Pid::from_child(&self.0), signal)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
