//! Clients that do not speak the protocol.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use proptest::prelude::*;
use quorate_router_core::config::{Config, LiveConfig};
use quorate_testkit::minimal_router_config;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::auth::account::Account;
use crate::auth::accounts::{AccountRefresher, Accounts, Snapshot, accounts};
use crate::auth::context::HandshakeContext;
use crate::auth::flags::REQUIRED_FLAGS;
use crate::auth::greet::greet;
use crate::auth::handshake_budget::ClientHandshakeError;
use crate::auth::packet::Packets;
use crate::auth::pattern::ClientHost;
use crate::auth::peer::Peer;
use crate::auth::response::Response;

fn context(handshake: Duration) -> (HandshakeContext, AccountRefresher) {
    let (accounts, refresher): (Accounts, AccountRefresher) = accounts();
    let account = Account::parse("ann", "%", br#"{"auth_or":[{"plugin":"ed25519"},{"plugin":"mysql_native_password","authentication_string":"*14E65567ABDB5135D0CFD9A70B3032C179A49EE7"}]}"#);
    // Dated in the future, so that no login waits for a fresher snapshot.
    let begun = Instant::now() + Duration::from_secs(3600);
    refresher.set_snapshot(Snapshot::new("5.5.5-10.11.19-MariaDB".to_owned(), account, begun));
    let context = HandshakeContext {
        accounts,
        credentials: None,
        lockout: None,
        tls: None,
        offered_capabilities: 0,
        collation: 45,
        config: live(handshake),
    };
    (context, refresher)
}

fn live(handshake: Duration) -> LiveConfig {
    let mut config: Config = serde_json::from_value(minimal_router_config()).unwrap();
    config.limits.handshake_ms = u64::try_from(handshake.as_millis()).unwrap();
    Arc::new(ArcSwap::from_pointee(config))
}

fn peer() -> Peer {
    Peer::on_loopback(ClientHost::socket(), 1)
}

async fn run_handshake(bytes: &[u8]) -> Result<(), ClientHandshakeError> {
    let (handshake, _refresher) = context(Duration::from_secs(10));
    let (mut client, near) = tokio::io::duplex(1 << 17);
    client.write_all(bytes).await.unwrap();
    client.shutdown().await.unwrap();
    greet(near, &handshake, &peer(), &CancellationToken::new())
        .await
        .map(drop)
}

#[tokio::test]
async fn a_slow_handshake_times_out() {
    let (handshake, _refresher) = context(Duration::from_millis(200));
    let (peer, stopping) = (peer(), CancellationToken::new());
    let (mut client, near) = tokio::io::duplex(4096);
    let drip = async {
        // A byte now and then keeps many servers waiting for ever.
        client.write_all(&[200, 0, 0, 1]).await.unwrap();
        while client.write_all(&[1]).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        result = greet(near, &handshake, &peer, &stopping) => {
            assert!(matches!(result, Err(ClientHandshakeError::Timeout(_))), "{result:?}");
        }
        () = drip => panic!("the router went first"),
    }
}

#[tokio::test]
async fn a_client_gets_an_error_when_the_router_stops_before_answering() {
    let (handshake, _refresher) = context(Duration::from_secs(10));
    let (peer, stopping) = (peer(), CancellationToken::new());
    let (mut client, near) = tokio::io::duplex(4096);
    let listen = async {
        Packets::new(&mut client, 0).read(1000).await.unwrap();
        stopping.cancel();
        let reply = Packets::new(&mut client, 2).read(1000).await.unwrap();
        assert_eq!(reply.get(1..3), Some(&1053_u16.to_le_bytes()[..]));
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
    };
    let (result, ()) = tokio::join!(greet(near, &handshake, &peer, &stopping), listen);
    assert!(matches!(result, Err(ClientHandshakeError::Stopping)), "{result:?}");
}

#[tokio::test]
async fn an_endless_packet_is_not_waited_for() {
    let result = run_handshake(&[0xff, 0xff, 0xff, 1, 0, 0]).await;
    assert!(
        matches!(result, Err(ClientHandshakeError::Disconnected(_))),
        "{result:?}"
    );
}

#[tokio::test]
async fn old_and_broken_handshakes_are_answered() {
    let (handshake, _refresher) = context(Duration::from_secs(10));
    let (peer, stopping) = (peer(), CancellationToken::new());
    for (capabilities, code) in [(0_u32, 1043_u16), (0x200, 1251)] {
        let (mut client, near) = tokio::io::duplex(4096);
        let mut packet = capabilities.to_le_bytes().to_vec();
        packet.extend_from_slice(&[0; 40]);
        let speak = async {
            Packets::new(&mut client, 0).read(1000).await.unwrap();
            Packets::new(&mut client, 1).write(&packet).await.unwrap();
            let auth_response = Packets::new(&mut client, 2).read(1000).await.unwrap();
            assert_eq!(auth_response.get(1..3), Some(&code.to_le_bytes()[..]));
            assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
        };
        let (result, ()) = tokio::join!(greet(near, &handshake, &peer, &stopping), speak);
        assert!(matches!(result, Err(ClientHandshakeError::Refused(_))), "{result:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    #[test]
    fn arbitrary_input_neither_authenticates_nor_panics(
        garbage in proptest::collection::vec(any::<u8>(), 0..300),
        answers in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..80), 0..4),
        auth_response in proptest::collection::vec(any::<u8>(), 0..40),
        at in 0_usize..90, byte: u8,
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let mut response = Response {
            capabilities: REQUIRED_FLAGS | 1 << 21,
            max_packet: 1,
            collation: 45,
            user: b"ann",
            auth_response: &auth_response,
            database: None,
            plugin: Some(b"mysql_native_password"),
            attributes: b"",
        }.packet();
        if let Some(to) = response.get_mut(at) {
            *to = byte;
        }
        let mut stream = Vec::new();
        for (packet, number) in std::iter::once(&response).chain(&answers).zip([1_u8, 3, 5, 7, 9]) {
            stream.extend_from_slice(&[u8::try_from(packet.len()).unwrap_or(200), 0, 0, number]);
            stream.extend_from_slice(packet);
        }
        stream.extend_from_slice(&garbage);
        prop_assert!(runtime.block_on(run_handshake(&stream)).is_err());
        prop_assert!(runtime.block_on(run_handshake(&garbage)).is_err());
    }
}
