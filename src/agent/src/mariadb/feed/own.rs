//! Verifies that a connection to the relay comes from the agent's own server.
//!
//! The relay connects to the primary with this agent's certificate. MariaDB replicates only over TCP, and any local
//! process can connect to a loopback port, so the agent looks up the owner of the peer socket in the kernel.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::log_limit::LogLimit;
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::sockets;

/// Number of lookups. The kernel's socket list can miss a socket while others are opened and closed.
const LOOKUPS: usize = 3;
/// Delay between lookups.
const LOOKUP_DELAY: Duration = Duration::from_millis(5);

/// Refused connections are logged at most once in this interval.
const LOG_EVERY: Duration = Duration::from_secs(60);

/// The process of the agent's server.
#[derive(Debug)]
pub(crate) struct LocalServer {
    /// 0 before its first start.
    pid: AtomicU32,
    log_limit: LogLimit<()>,
}

impl LocalServer {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            pid: AtomicU32::new(0),
            log_limit: LogLimit::new(LOG_EVERY),
        })
    }

    pub(crate) fn started(&self, pid: u32) {
        self.pid.store(pid, Ordering::Release);
    }

    /// Fails unless `stream` comes from the agent's server.
    pub(super) async fn verify_peer(&self, stream: &TcpStream) -> io::Result<()> {
        if self.is_peer(stream).await {
            return Ok(());
        }
        if let Some(suppressed) = self.log_limit.due((), Clock.now()) {
            tracing::warn!(
                left_out = suppressed,
                "the replication relay refused a process that is not this node's server"
            );
        }
        Err(io::Error::from(io::ErrorKind::PermissionDenied))
    }

    /// Whether `stream` comes from the agent's server. Returns true if the lookup fails, because replication matters
    /// more than this check.
    async fn is_peer(&self, stream: &TcpStream) -> bool {
        let pid = self.pid.load(Ordering::Acquire);
        let (Ok(peer_addr), Ok(local_addr)) = (stream.peer_addr(), stream.local_addr()) else {
            return false;
        };
        for _ in 0..LOOKUPS {
            let found = spawn_blocking(move || is_owned_by(pid, peer_addr, local_addr)).await;
            match found.unwrap_or_else(|error| Err(io::Error::other(error))) {
                Ok(true) => return true,
                Ok(false) => sleep(LOOKUP_DELAY).await,
                Err(error) => {
                    tracing::warn!(%error, "cannot identify the relay's client; accepting it");
                    return true;
                }
            }
        }
        false
    }
}

/// Whether the connection from `peer_addr` to `local_addr` belongs to process `pid`.
fn is_owned_by(pid: u32, peer_addr: SocketAddr, local_addr: SocketAddr) -> io::Result<bool> {
    let Some(socket) = sockets::find(peer_addr, local_addr)? else {
        return Ok(false);
    };
    let process = Path::new("/proc").join(pid.to_string());
    match has_socket(&process, socket.inode) {
        // Listing the file descriptors of another user's process needs a capability that containers lack, so compare
        // user ids.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            let status = fs::read_to_string(process.join("status"))?;
            Ok(effective_uid(&status) == Some(socket.uid))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        result => result,
    }
}

/// Whether a process has the socket among its files.
fn has_socket(process: &Path, inode: u64) -> io::Result<bool> {
    let wanted = format!("socket:[{inode}]");
    for file in fs::read_dir(process.join("fd"))? {
        // A descriptor that was closed meanwhile is not the relay connection.
        if fs::read_link(file?.path()).is_ok_and(|target| target.as_os_str() == wanted.as_str()) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn effective_uid(status: &str) -> Option<u32> {
    let line = status.lines().find_map(|line| line.strip_prefix("Uid:"))?;
    line.split_ascii_whitespace().nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn only_the_process_that_connected_is_identified_as_the_peer() {
        for loopback in ["127.0.0.1:0", "[::1]:0"] {
            let Ok(listener) = TcpListener::bind(loopback).await else {
                continue;
            };
            let port = listener.local_addr().unwrap().port();
            let _here = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (stream, _) = listener.accept().await.unwrap();
            let own = LocalServer::new();
            assert!(!own.is_peer(&stream).await, "no server was started");
            own.started(std::process::id());
            assert!(own.is_peer(&stream).await);

            let host = if loopback.starts_with('[') { "::1" } else { "127.0.0.1" };
            let mut other_process = Command::new("bash")
                .args(["-c", &format!("exec 3<>/dev/tcp/{host}/{port}; read -r")])
                .stdin(Stdio::piped())
                .spawn()
                .unwrap();
            let (stream, _) = listener.accept().await.unwrap();
            assert!(!own.is_peer(&stream).await, "the same user, another process");
            own.started(other_process.id());
            assert!(own.is_peer(&stream).await);
            drop(other_process.stdin.take());
            other_process.wait().unwrap();
        }
    }

    #[test]
    fn a_process_acts_as_its_effective_user() {
        assert_eq!(effective_uid("Name:\tx\nUid:\t0\t999\t0\t0\n"), Some(999));
    }
}
