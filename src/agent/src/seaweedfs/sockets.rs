//! Lists this host's idle connections and listeners with `sock_diag(7)`, which needs no privilege.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use netlink_packet_core::{NLM_F_DUMP, NLM_F_REQUEST, NetlinkHeader, NetlinkMessage, NetlinkPayload};
use netlink_packet_sock_diag::SockDiagMessage;
use netlink_packet_sock_diag::constants::{AF_INET, AF_INET6, IPPROTO_TCP};
use netlink_packet_sock_diag::inet::nlas::Nla;
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, InetResponse, SocketId, StateFlags};
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with};

/// The receive timeout. The kernel replies immediately or never.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(1);
/// The largest datagram that the kernel sends.
const DATAGRAM_BYTES: usize = 32 * 1024;
/// The offset of `tcpi_last_data_recv` in `struct tcp_info`. The library's parser is not used, because it requires the
/// fields of recent kernels.
const LAST_DATA_RECV: usize = 52;

/// The other ends of the connections at these local `ports` that have received no data for `idle`.
///
/// # Errors
/// The kernel lacks the module `tcp_diag`, or this process may not use netlink.
pub(super) fn idle_peers(ports: &BTreeSet<u16>, idle: Duration) -> io::Result<Vec<SocketAddr>> {
    let ends = sockets(StateFlags::ESTABLISHED)?
        .filter(|it| idle_time(it) >= Some(idle))
        .map(|it| it.header.socket_id);
    let ends = ends.filter(|it| ports.contains(&it.source_port));
    Ok(ends
        .map(|it| (it.destination_address, it.destination_port).into())
        .collect())
}

/// The distinct local addresses of the connections at these local `ports`, among the sockets whose inode `is_own` accepts.
///
/// # Errors
/// As [`idle_peers`].
pub(super) fn local_addresses(ports: &BTreeSet<u16>, is_own: impl Fn(u32) -> bool) -> io::Result<BTreeSet<SocketAddr>> {
    let ends = sockets(StateFlags::ESTABLISHED)?
        .filter(|it| ports.contains(&it.header.socket_id.source_port) && is_own(it.header.inode))
        .map(|it| it.header.socket_id);
    Ok(ends
        .map(|it| (it.source_address.to_canonical(), it.source_port).into())
        .collect())
}

/// The address of a listener at `port`, preferring one that is not on loopback.
pub(super) fn listening_ip(port: u16) -> Option<IpAddr> {
    let listeners = sockets(StateFlags::LISTEN).ok()?.map(|it| it.header.socket_id);
    let addresses = listeners
        .filter(|it| it.source_port == port)
        .map(|it| it.source_address);
    addresses.min_by_key(IpAddr::is_loopback)
}

fn sockets(states: StateFlags) -> io::Result<impl Iterator<Item = InetResponse>> {
    // A kernel may have no IPv6.
    let v6 = dump(AF_INET6, SocketId::new_v6(), states.clone()).unwrap_or_default();
    Ok(dump(AF_INET, SocketId::new_v4(), states)?.into_iter().chain(v6))
}

fn idle_time(connection: &InetResponse) -> Option<Duration> {
    let millis = connection.nlas.iter().find_map(|attribute| {
        let Nla::TcpInfo(info) = attribute else { return None };
        info.get(LAST_DATA_RECV..)?.first_chunk()
    });
    Some(Duration::from_millis(u32::from_ne_bytes(*millis?).into()))
}

fn dump(family: u8, socket_id: SocketId, states: StateFlags) -> io::Result<Vec<InetResponse>> {
    let kernel = socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        Some(netlink::SOCK_DIAG),
    )?;
    set_socket_timeout(&kernel, Timeout::Recv, Some(RECEIVE_TIMEOUT))?;
    send(&kernel, &request(family, socket_id, states), SendFlags::empty())?;
    let (mut found, mut datagram) = (Vec::new(), vec![0; DATAGRAM_BYTES]);
    loop {
        let (len, _) = recv(&kernel, &mut datagram[..], RecvFlags::empty())?;
        let mut rest = datagram.get(..len).unwrap_or_default();
        while !rest.is_empty() {
            let message = NetlinkMessage::<SockDiagMessage>::deserialize(rest).map_err(io::Error::other)?;
            rest = rest.get(message.header.length as usize..).unwrap_or_default();
            match message.payload {
                NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(one)) => found.push(*one),
                NetlinkPayload::Done(end) if end.code == 0 => return Ok(found),
                _ => return Err(io::ErrorKind::Unsupported.into()),
            }
        }
    }
}

fn request(family: u8, socket_id: SocketId, states: StateFlags) -> Vec<u8> {
    let mut header = NetlinkHeader::default();
    header.flags = NLM_F_REQUEST | NLM_F_DUMP;
    let request = SockDiagMessage::InetRequest(InetRequest {
        family,
        protocol: IPPROTO_TCP,
        extensions: ExtensionFlags::INFO,
        states,
        socket_id,
    });
    let mut request = NetlinkMessage::new(header, NetlinkPayload::from(request));
    request.finalize();
    let mut bytes = vec![0; request.buffer_len()];
    request.serialize(&mut bytes);
    bytes
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_listener_is_found_by_its_port() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let address = listener.local_addr().unwrap();
        assert_eq!(listening_ip(address.port()), Some(address.ip()));
    }

    #[tokio::test]
    async fn a_client_that_sends_nothing_becomes_idle() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (_accepted, ports) = (listener.accept(), [listener.local_addr().unwrap().port()].into());
        tokio::time::sleep(Duration::from_millis(100)).await;
        let idle = |millis| idle_peers(&ports, Duration::from_millis(millis)).unwrap();
        assert!(idle(50).contains(&client.local_addr().unwrap()));
        assert!(!idle(3_600_000).contains(&client.local_addr().unwrap()));
    }
}
