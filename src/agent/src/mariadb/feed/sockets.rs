//! Finds the owner of a local TCP socket.
//!
//! `sock_diag` looks up one connection directly. `/proc/net/tcp` takes milliseconds to read when there are thousands of
//! connections, so it is only the fallback.

use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use netlink_packet_core::{NLM_F_REQUEST, NetlinkHeader, NetlinkMessage, NetlinkPayload};
use netlink_packet_sock_diag::SockDiagMessage;
use netlink_packet_sock_diag::constants::{AF_INET, AF_INET6, IPPROTO_TCP};
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, SocketId, StateFlags};
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with};

/// Timeout of the netlink reply, which is normally immediate.
const REPLY_TIMEOUT: Duration = Duration::from_millis(100);
const REPLY_BYTES: usize = 4096;

/// A socket's owner and inode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Socket {
    pub(super) uid: u32,
    pub(super) inode: u64,
}

/// The socket at the end `local` of a connection to `remote`.
pub(super) fn find(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<Socket>> {
    if let Ok(Some(found)) = query_sock_diag(local, remote) {
        return Ok(Some(found));
    }
    // A kernel without the `sock_diag` module gives the same reply as for a missing socket.
    let list = if local.is_ipv4() { "tcp" } else { "tcp6" };
    let list = fs::read_to_string(Path::new("/proc/self/net").join(list))?;
    Ok(find_listed(&list, local, remote))
}

fn query_sock_diag(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<Socket>> {
    let kernel = socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        Some(netlink::SOCK_DIAG),
    )?;
    set_socket_timeout(&kernel, Timeout::Recv, Some(REPLY_TIMEOUT))?;
    let mut header = NetlinkHeader::default();
    header.flags = NLM_F_REQUEST;
    let request = SockDiagMessage::InetRequest(InetRequest {
        family: if local.is_ipv4() { AF_INET } else { AF_INET6 },
        protocol: IPPROTO_TCP,
        extensions: ExtensionFlags::empty(),
        states: StateFlags::all(),
        socket_id: SocketId {
            source_port: local.port(),
            destination_port: remote.port(),
            source_address: local.ip(),
            destination_address: remote.ip(),
            interface_id: 0,
            // `INET_DIAG_NOCOOKIE`: match any socket.
            cookie: [0xff; 8],
        },
    });
    let mut request = NetlinkMessage::new(header, NetlinkPayload::from(request));
    request.finalize();
    let mut bytes = vec![0; request.buffer_len()];
    request.serialize(&mut bytes);
    send(&kernel, &bytes, SendFlags::empty())?;
    let mut bytes = vec![0; REPLY_BYTES];
    let (len, _) = recv(&kernel, &mut bytes[..], RecvFlags::empty())?;
    let reply = bytes.get(..len).unwrap_or_default();
    let reply = NetlinkMessage::<SockDiagMessage>::deserialize(reply).map_err(io::Error::other)?;
    Ok(match reply.payload {
        NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(found)) => Some(Socket {
            uid: found.header.uid,
            inode: found.header.inode.into(),
        }),
        _ => None,
    })
}

/// The socket in the kernel's list: `sl local remote state queues timer retransmits uid timeout inode …`.
fn find_listed(list: &str, local: SocketAddr, remote: SocketAddr) -> Option<Socket> {
    let (local, remote) = (as_listed(local), as_listed(remote));
    list.lines().find_map(|line| {
        let mut fields = line.split_ascii_whitespace().skip(1);
        (fields.next()? == local && fields.next()? == remote).then_some(())?;
        Some(Socket {
            uid: fields.nth(4)?.parse().ok()?,
            inode: fields.nth(1)?.parse().ok()?,
        })
    })
}

/// Formats an address as `/proc/net/tcp` does, in 32-bit words of native byte order.
fn as_listed(address: SocketAddr) -> String {
    let octets = match address.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let (words, _) = octets.as_chunks::<4>();
    let words: String = words
        .iter()
        .map(|word| format!("{:08X}", u32::from_ne_bytes(*word)))
        .collect();
    format!("{words}:{:04X}", address.port())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    /// Where `sock_diag` is available, it agrees with `/proc/net/tcp`.
    #[test]
    fn both_ways_find_the_same_socket() {
        for loopback in ["127.0.0.1:0", "[::1]:0"] {
            let Ok(listener) = TcpListener::bind(loopback) else {
                continue;
            };
            let here = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (local, remote) = (here.local_addr().unwrap(), here.peer_addr().unwrap());
            let list = if local.is_ipv4() { "tcp" } else { "tcp6" };
            let list = fs::read_to_string(Path::new("/proc/self/net").join(list)).unwrap();
            let listed = find_listed(&list, local, remote);
            assert!(listed.is_some());
            assert_eq!(find(local, remote).unwrap(), listed);
            if let Some(found) = query_sock_diag(local, remote).unwrap() {
                assert_eq!(Some(found), listed);
            }
        }
    }

    #[test]
    fn the_kernels_list_is_read() {
        let list = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n   \
                    0: 0100007F:0CEA 00000000:0000 0A 00000000:00000000 00:00000000 00000000   999        0 18 1 0 100 0 0 10 0\n   \
                    1: 0100007F:C350 0100007F:0CEA 01 00000000:00000000 00:00000000 00000000   999        0 77 1 0 20 4 30 10 -1\n";
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        assert_eq!(
            find_listed(list, at(50_000), at(3306)),
            Some(Socket { uid: 999, inode: 77 })
        );
        assert_eq!(find_listed(list, at(3306), at(50_000)), None);
    }
}
