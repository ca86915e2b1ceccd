//! Other programs that run beside a lab.

use std::env;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Result, bail};

/// How many times to poll for a listening port.
const POLLS_MAX: u32 = 500;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A child process, killed on drop.
#[derive(Debug)]
pub(crate) struct Running(pub(crate) Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a program and returns when it listens.
pub(crate) fn start(mut command: Command, folder: &Path, port: u16) -> Result<Running> {
    command.current_dir(folder).stdin(Stdio::null());
    let mut running = Running(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
    for _ in 0..POLLS_MAX {
        if TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok() {
            return Ok(running);
        }
        if let Some(status) = running.0.try_wait()? {
            bail!("it ended ({status}): {command:?}");
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    bail!("it does not listen on port {port}: {command:?}")
}

/// Debian keeps servers in sbin; programs from PyPI are where `scripts/setup.sh` puts them.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let home = env::var_os("HOME").map(PathBuf::from).unwrap_or_default();
    let path = env::var_os("PATH").unwrap_or_default();
    let mut folders: Vec<PathBuf> = env::split_paths(&path).collect();
    folders.extend([
        PathBuf::from("/usr/sbin"),
        home.join(".cache/quorate-bench/bin"),
        home.join(".local/bin"),
    ]);
    folders
        .into_iter()
        .map(|folder| folder.join(name))
        .find(|file| file.is_file())
}
