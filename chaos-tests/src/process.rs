//! A child that ends with its owner, and ports for it.

use std::ffi::OsStr;
use std::fs::File;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal};

use crate::signals::send_signal;

/// Ports are taken from here up: the kernel gives none of them to outgoing connections.
const PORTS_FROM: u32 = 10_000;
const PORTS: u32 = 20_000;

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

/// A port that is free at `host`, and that this process has not handed out before.
pub(crate) fn port(host: &str) -> Result<u16> {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let first = std::process::id().wrapping_mul(997) % PORTS;
    let next = |_| u16::try_from(PORTS_FROM + (first + GIVEN.fetch_add(1, Ordering::Relaxed)) % PORTS).ok();
    let mut ports = (0..PORTS).filter_map(next);
    ports
        .find(|port| TcpListener::bind((host, *port)).is_ok())
        .context("no port is free")
}

/// A free port of `127.0.0.1` that this process has not handed out before. The kernel's own choice repeats itself: once in a thousand times among five.
///
/// # Errors
/// If none is free.
pub fn free_port() -> Result<u16> {
    port("127.0.0.1")
}
