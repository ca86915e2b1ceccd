//! Makes a server notice a lost machine within seconds, regardless of its own settings.
//!
//! A machine that loses power closes no connections, and SeaweedFS's own timeouts take 80 to 120 seconds. With
//! `TCP_USER_TIMEOUT` the kernel closes such a connection much sooner. The agent duplicates its child's sockets
//! (`pidfd_getfd`) and sets that option. A peer that is merely busy is unaffected, because its kernel still
//! acknowledges.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, OwnedFd};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::Moment;
use rustix::io;
use rustix::net::sockopt::{
    set_socket_keepalive, set_tcp_keepcnt, set_tcp_keepidle, set_tcp_keepintvl, set_tcp_user_timeout,
    socket_acceptconn, socket_domain, socket_type,
};
use rustix::net::{AddressFamily, Shutdown, SocketType, getpeername, shutdown};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};
use tokio::time::sleep;

use super::blocklist::Blocklist;
use crate::host::ticks::next_tick;

/// The interval between scans while a socket is connecting or a peer is blocked.
const POLL_EVERY: Duration = Duration::from_millis(100);
/// The interval otherwise. Finding a connection later does not delay its timeout, which the kernel counts from the
/// first unacknowledged segment.
const QUIET_POLL_EVERY: Duration = Duration::from_millis(500);
/// Scans use at most about one in this many parts of a core.
const SCAN_DUTY_DIVISOR: u32 = 50;
/// The idle time before and between TCP keepalive probes, and their number.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEPALIVE_PROBES: u32 = 2;

/// A socket's inode number, which is unique while it is open.
type Inode = String;

/// Whether the kernel, and the container if there is one, allow `pidfd_getfd`.
pub(super) fn can_duplicate_sockets() -> bool {
    let own = pidfd_open(getpid(), PidfdFlags::empty());
    own.and_then(|own| pidfd_getfd(&own, own.as_raw_fd(), PidfdGetfdFlags::empty()))
        .is_ok()
}

/// Maintains the timeouts of the server's sockets until it exits. Connections and connection attempts whose peer
/// acknowledges nothing for `limit` are closed, and so are all connections to a hung peer that is on the blocklist.
pub(super) async fn enforce(pid: u32, limit: Duration, blocklist: &Blocklist) {
    let Some(server) = i32::try_from(pid).ok().and_then(Pid::from_raw) else {
        return;
    };
    let Ok(server) = pidfd_open(server, PidfdFlags::empty()) else {
        return;
    };
    let mut known: BTreeMap<Inode, Option<Moment>> = BTreeMap::new();
    let (mut blocklist, mut scanned_at) = (blocklist.clone(), Clock.now());
    loop {
        let now = Clock.now();
        // A new socket may date from just after the previous scan.
        let opened_at = now.before(now.since(scanned_at).min(QUIET_POLL_EVERY).saturating_sub(POLL_EVERY));
        scanned_at = now;
        let sockets = sockets(pid);
        known.retain(|inode, _| sockets.contains_key(inode));
        let blocked = blocklist.borrow_and_update().clone();
        for (inode, number) in sockets {
            let since = match known.get(&inode) {
                Some(None) if blocked.is_empty() => continue,
                Some(Some(since)) => *since,
                Some(None) | None => opened_at,
            };
            let Ok(socket) = pidfd_getfd(&server, number, PidfdGetfdFlags::empty()) else {
                continue;
            };
            let connecting = configure_socket(&socket, now.since(since) > limit, limit, &blocked).unwrap_or(false);
            known.insert(inode, connecting.then_some(since));
        }
        // With many thousands of connections, a scan takes long enough to matter.
        let rest = sleep(POLL_EVERY.max(Clock.now().since(now) * SCAN_DUTY_DIVISOR));
        if blocked.is_empty() && known.values().all(Option::is_none) {
            tokio::select! {
                () = next_tick(QUIET_POLL_EVERY) => {}
                Ok(()) = blocklist.changed() => {}
            }
        }
        rest.await;
    }
}

/// The server's sockets, with their file descriptors.
pub(super) fn sockets(pid: u32) -> BTreeMap<Inode, i32> {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let socket = |file: fs::DirEntry| {
        let target = fs::read_link(file.path()).ok()?;
        let inode = target.to_str()?.strip_prefix("socket:")?.to_owned();
        Some((inode, file.file_name().to_str()?.parse().ok()?))
    };
    files.filter_map(socket).collect()
}

/// Sets the timeout of a socket, or shuts it down if it is blocked or overdue. Returns whether it is still connecting,
/// and so must be checked again.
fn configure_socket(
    socket: &OwnedFd,
    overdue: bool,
    limit: Duration,
    blocked: &BTreeSet<SocketAddr>,
) -> io::Result<bool> {
    let socket = socket.as_fd();
    let internet = matches!(socket_domain(socket)?, AddressFamily::INET | AddressFamily::INET6);
    if !internet || socket_type(socket)? != SocketType::STREAM || socket_acceptconn(socket)? {
        return Ok(false);
    }
    let peer = getpeername(socket).ok().flatten();
    let peer = peer.and_then(|peer| SocketAddr::try_from(peer).ok());
    if peer.map_or(overdue, |peer| blocked.contains(&peer)) {
        // The server gets an error on this socket, and tries another peer.
        shutdown(socket, Shutdown::Both)?;
        return Ok(false);
    }
    set_timeout(socket, limit)?;
    Ok(peer.is_none())
}

/// Makes the kernel close a connection whose peer acknowledges nothing for `limit`.
pub(super) fn set_timeout(socket: BorrowedFd<'_>, limit: Duration) -> io::Result<()> {
    let millis = u32::try_from(limit.as_millis()).unwrap_or(u32::MAX);
    set_tcp_user_timeout(socket, millis)?;
    set_socket_keepalive(socket, true)?;
    set_tcp_keepidle(socket, KEEPALIVE_INTERVAL)?;
    set_tcp_keepintvl(socket, KEEPALIVE_INTERVAL)?;
    set_tcp_keepcnt(socket, KEEPALIVE_PROBES)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::{TcpListener, TcpStream};

    use rustix::net::sockopt::{socket_keepalive, tcp_user_timeout};

    use super::*;

    #[test]
    fn connections_get_the_time_out_and_listeners_do_not() {
        let limit = Duration::from_secs(2);
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        client.write_all(b"x").unwrap();
        let (listening, connected) = (OwnedFd::from(listener), OwnedFd::from(client));
        assert_eq!(configure_socket(&connected, false, limit, &BTreeSet::new()), Ok(false));
        assert_eq!(configure_socket(&listening, true, limit, &BTreeSet::new()), Ok(false));
        assert_eq!(tcp_user_timeout(&connected), Ok(2000));
        assert_eq!(tcp_user_timeout(&listening), Ok(0));
        assert_eq!(socket_keepalive(&connected), Ok(true));
    }

    #[test]
    fn a_process_shows_its_sockets() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let inode = format!("[{}]", rustix::fs::fstat(&listener).unwrap().st_ino);
        assert!(sockets(std::process::id()).contains_key(&inode));
        drop(listener);
        assert!(!sockets(std::process::id()).contains_key(&inode));
    }
}
