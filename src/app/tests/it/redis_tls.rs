//! A slow Redis server with TLS, behind a proxy that counts handshakes and can hold back replies.

use std::fs;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_model::redis::Observation;
use quorate_redis::{Client, Tls};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::{run, text};

struct Server {
    process: Child,
    /// Of the proxy.
    address: String,
    direct: String,
    client: Client,
    handshakes: Arc<AtomicU64>,
    is_slow: watch::Sender<bool>,
    dir: tempfile::TempDir,
    _proxy: JoinSet<()>,
}

impl Server {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let own = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
        fs::write(dir.path().join("crt"), own.cert.pem()).unwrap();
        fs::write(dir.path().join("key"), own.signing_key.serialize_pem()).unwrap();
        let (port, bus) = (
            quorate_testkit::free_port().unwrap(),
            quorate_testkit::free_port().unwrap(),
        );
        let arguments = format!(
            "--pdeathsig KILL redis-server --bind 127.0.0.1 --port 0 --tls-port {port} --cluster-port {bus} --cluster-enabled yes \
             --tls-cluster yes --tls-auth-clients no --tls-cert-file crt --tls-key-file key --tls-ca-cert-file crt"
        );
        let process = Command::new("setpriv")
            .args(arguments.split(' '))
            .current_dir(dir.path())
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let client = Client::default().encrypted(Some(Tls::load(&dir.path().join("crt"), None, None).unwrap()));
        let direct = format!("127.0.0.1:{port}");
        server_time(&client, &direct).await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (handshakes, (is_slow, gate)) = (Arc::new(AtomicU64::new(0)), watch::channel(false));
        let (mut proxy, counter) = (JoinSet::new(), handshakes.clone());
        proxy.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(forward(stream, port, counter.clone(), gate.clone()));
            }
        });
        Self {
            process,
            address,
            direct,
            client,
            handshakes,
            is_slow,
            dir,
            _proxy: proxy,
        }
    }

    /// A stalled connection may be replaced every 5 s.
    fn assert_one_handshake(&self, begun: Instant) {
        let count = self.handshakes.load(Ordering::Relaxed);
        assert!(
            (1..=1 + begun.elapsed().as_secs() / 5).contains(&count),
            "{count} handshakes"
        );
    }
}

async fn forward(
    mut client: TcpStream,
    port: u16,
    handshakes: Arc<AtomicU64>,
    mut is_slow: watch::Receiver<bool>,
) -> Option<()> {
    let mut buffer = vec![0; 4096];
    client.peek(&mut buffer).await.ok().filter(|length| *length > 0)?;
    handshakes.fetch_add(1, Ordering::Relaxed);
    let mut server = TcpStream::connect(("127.0.0.1", port)).await.ok()?;
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) = (client.split(), server.split());
    let replies = async {
        while let Ok(length @ 1..) = from_server.read(&mut buffer).await {
            is_slow.wait_for(|is_slow| !is_slow).await.map(drop).ok()?;
            to_client.write_all(&buffer[..length]).await.ok()?;
        }
        Some(())
    };
    tokio::select! {
        _ = copy(&mut from_client, &mut to_server) => None,
        ended = replies => ended,
    }
}

/// Polls until the server answers.
async fn server_time(client: &Client, address: &str) -> u64 {
    let mut observation = Observation::Unresponsive;
    for _ in 0..200 {
        observation = Box::pin(client.poll_address(address)).await;
        if let Observation::Reachable(view) = &observation {
            return view.at_unix_ms;
        }
        sleep(Duration::from_millis(50)).await;
    }
    panic!("{address}: {observation}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn check_does_not_repeat_a_slow_handshake() {
    let (server, begun) = (Box::pin(Server::start()).await, Instant::now());
    server.is_slow.send_replace(true);
    let ca = server.dir.path().join("crt");
    let (_, _, err) = run(&["redis", "check", &server.address, "--cacert", text(&ca)]);
    assert!(err.contains("does not respond") && !err.contains("--cacert"), "{err}");
    server.assert_one_handshake(begun);
}

#[tokio::test]
async fn check_without_tls_names_the_options() {
    let server = Box::pin(Server::start()).await;
    let (code, _, err) = run(&["redis", "check", &server.direct]);
    assert_eq!(code, 1);
    assert!(err.contains("may require TLS") && err.contains("--cacert"), "{err}");
}

#[tokio::test]
async fn polls_survive_stalls_on_one_connection_and_ignore_late_replies() {
    let (mut server, begun) = (Box::pin(Server::start()).await, Instant::now());
    let client = server.client.polling();
    // First the handshake stalls, then the established connection.
    for _ in 0..2 {
        server.is_slow.send_replace(true);
        for _ in 0..2 {
            assert_eq!(
                Box::pin(client.poll_address(&server.address)).await,
                Observation::Unresponsive
            );
        }
        let now = server_time(&client, &server.direct).await;
        server.is_slow.send_replace(false);
        assert!(server_time(&client, &server.address).await >= now);
    }
    server.assert_one_handshake(begun);

    server.is_slow.send_replace(true);
    assert_eq!(
        Box::pin(client.poll_address(&server.address)).await,
        Observation::Unresponsive
    );
    server.process.kill().await.unwrap();
    server.is_slow.send_replace(false);
    let observation = Box::pin(client.poll_address(&server.address)).await;
    assert!(!matches!(observation, Observation::Reachable(_)), "{observation}");
}

#[tokio::test]
async fn reconnecting_after_a_timeout_costs_no_handshake() {
    let (server, begun) = (Box::pin(Server::start()).await, Instant::now());
    let mut timeouts = 0;
    while timeouts < 3 {
        assert!(begun.elapsed() < Duration::from_secs(60), "cannot connect");
        let Ok(mut peer) = Box::pin(server.client.peer(&server.address)).await else {
            continue;
        };
        server.is_slow.send_replace(true);
        peer.server_info().await.unwrap_err();
        server.is_slow.send_replace(false);
        timeouts += 1;
    }
    server.assert_one_handshake(begun);
}
