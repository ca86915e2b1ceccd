//! TCP timeouts for a server whose sockets the agent cannot duplicate, because the usual container seccomp profile
//! forbids `pidfd_getfd`.
//!
//! gRPC obeys `HTTPS_PROXY`, so the agent acts as the server's proxy (`CONNECT`, RFC 9110, 9.3.6) and owns its outgoing
//! connections. It owns the incoming ones too if the server listens only on loopback, behind [`reverse_proxy`].

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::time::Duration;

use quorate_dns::Freshness;
use tokio::io::{
    AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional_with_sizes,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::blocklist::Blocklist;
use super::timeouts::set_timeout;

/// The most concurrent connections. gRPC keeps about one for each other server.
const CONNECTIONS_MAX: usize = 4096;
/// The maximum size of a `CONNECT` request, in bytes.
const HEAD_MAX: u64 = 4096;
/// The buffer size per direction, in bytes. Whole volumes are copied through it.
const BUFFER: usize = 64 * 1024;
/// The delay after a failed accept or connect.
const PAUSE: Duration = Duration::from_millis(100);

/// A proxy on loopback.
#[derive(Debug)]
pub(super) struct Relay(TcpListener);

impl Relay {
    /// The environment variable that points a server to the proxy.
    pub(super) const VARIABLE: &str = "HTTPS_PROXY";

    pub(super) async fn bind() -> io::Result<Self> {
        Ok(Self(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?))
    }

    pub(super) fn url(&self) -> io::Result<String> {
        Ok(format!("http://{}", self.0.local_addr()?))
    }

    /// Proxies connections. It closes those whose peer acknowledges nothing for `peer_timeout` or is on the blocklist. `peer_timeout`
    /// also bounds connecting.
    pub(super) async fn serve(&self, peer_timeout: Duration, blocklist: &Blocklist) -> ! {
        accept(&self.0, |local| forward(local, peer_timeout, blocklist.clone())).await
    }
}

/// Accepts connections at `address` for a server that has the same port on loopback, with the same timeout and
/// blocklist.
///
/// # Errors
/// The address is in use, or does not belong to this machine.
pub(super) async fn reverse_proxy(address: SocketAddr, peer_timeout: Duration, blocklist: &Blocklist) -> io::Result<!> {
    let server = (Ipv4Addr::LOCALHOST, address.port());
    // An open port signals readiness, so bind only once the server listens.
    while TcpStream::connect(server).await.is_err() {
        sleep(PAUSE).await;
    }
    let handle_connection = |remote| {
        let blocklist = blocklist.clone();
        async move {
            copy_both_ways(
                BufReader::new(TcpStream::connect(server).await?),
                remote,
                peer_timeout,
                blocklist,
            )
            .await
        }
    };
    accept(&TcpListener::bind(address).await?, handle_connection).await
}

/// Runs `forward` for each connection, up to a limit.
pub(super) async fn accept<F>(listener: &TcpListener, forward: impl Fn(TcpStream) -> F) -> !
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let mut tasks = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if tasks.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => drop(tasks.spawn(forward(stream))),
                Err(_) => sleep(PAUSE).await,
            },
            // The server sees how the connection ended, and logs that.
            Some(_) = tasks.join_next() => {}
        }
    }
}

async fn forward(local: TcpStream, peer_timeout: Duration, blocklist: Blocklist) -> io::Result<()> {
    let mut local = BufReader::new(local);
    let target = timeout(peer_timeout, target(&mut local)).await??;
    let remote = match async { timeout(peer_timeout, quorate_dns::connect(&target, Freshness::CURRENT)).await? }.await {
        Ok(remote) => remote,
        Err(error) => {
            return local
                .write_all(format!("HTTP/1.1 502 {error}\r\nContent-Length: 0\r\n\r\n").as_bytes())
                .await;
        }
    };
    local.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    copy_both_ways(local, remote, peer_timeout, blocklist).await
}

/// Copies bytes between `local`, the local server, and `remote`, a remote peer.
async fn copy_both_ways(
    mut local: BufReader<TcpStream>,
    mut remote: TcpStream,
    peer_timeout: Duration,
    mut blocklist: Blocklist,
) -> io::Result<()> {
    local.get_ref().set_nodelay(true)?;
    remote.set_nodelay(true)?;
    if !peer_timeout.is_zero() {
        set_timeout(remote.as_fd(), peer_timeout)?;
    }
    let peer = remote.peer_addr()?;
    let blocked = async { blocklist.wait_for(|peers| peers.contains(&peer)).await.is_ok() };
    tokio::select! {
        ended = copy_bidirectional_with_sizes(&mut local, &mut remote, BUFFER, BUFFER) => ended.map(drop),
        true = blocked => Ok(()),
    }
}

/// `host:port` of `CONNECT host:port HTTP/1.1`.
async fn target(local: &mut BufReader<TcpStream>) -> io::Result<String> {
    let (mut bounded, mut head) = (local.take(HEAD_MAX), String::new());
    while !head.ends_with("\r\n\r\n") {
        if bounded.read_line(&mut head).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let (target, _) = head
        .strip_prefix("CONNECT ")
        .and_then(|rest| rest.split_once(' '))
        .ok_or(io::ErrorKind::InvalidData)?;
    Ok(target.to_owned())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use tokio::sync::watch;

    use super::*;

    #[tokio::test]
    async fn bytes_pass_both_ways_and_a_failure_is_reported() {
        let (relay, Relay(remote)) = (Relay::bind().await.unwrap(), Relay::bind().await.unwrap());
        let send_request = async |request: String| {
            let (mut local, mut answer) = (
                TcpStream::connect(relay.0.local_addr().unwrap()).await.unwrap(),
                String::new(),
            );
            local.write_all(request.as_bytes()).await.unwrap();
            local.read_to_string(&mut answer).await.unwrap();
            answer
        };
        let echo = async {
            let (mut stream, _) = remote.accept().await.unwrap();
            let byte = stream.read_u8().await.unwrap();
            stream.write_u8(byte).await.unwrap();
        };
        let requests = async {
            let request = format!(
                "CONNECT {} HTTP/1.1\r\nHost: far\r\n\r\nx",
                remote.local_addr().unwrap()
            );
            assert_eq!(tokio::join!(send_request(request), echo).0, "HTTP/1.1 200 OK\r\n\r\nx");
            assert!(
                send_request("CONNECT nowhere HTTP/1.1\r\n\r\n".to_owned())
                    .await
                    .starts_with("HTTP/1.1 502 ")
            );
            assert_eq!(send_request("GET / HTTP/1.1\r\n\r\n".to_owned()).await, "");
        };
        let (_, blocklist) = watch::channel(BTreeSet::new());
        tokio::select! {
            never = relay.serve(Duration::from_secs(60), &blocklist) => never,
            () = requests => {}
        }
    }

    #[tokio::test]
    async fn a_connection_ends_when_its_peer_is_blocked() {
        let (relay, Relay(frozen)) = (Relay::bind().await.unwrap(), Relay::bind().await.unwrap());
        let (block, blocklist) = watch::channel(BTreeSet::new());
        let peer = frozen.local_addr().unwrap();
        let requests = async {
            let mut local = TcpStream::connect(relay.0.local_addr().unwrap()).await.unwrap();
            let request = format!("CONNECT {peer} HTTP/1.1\r\n\r\n");
            local.write_all(request.as_bytes()).await.unwrap();
            assert_eq!(local.read_u8().await.unwrap(), b'H');
            block.send_replace([peer].into());
            local.read_to_end(&mut Vec::new()).await.unwrap();
        };
        tokio::select! {
            never = relay.serve(Duration::from_secs(60), &blocklist) => never,
            ended = timeout(Duration::from_secs(50), requests) => ended.unwrap(),
        }
    }
}
