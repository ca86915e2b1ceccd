//! Changed passwords, changed users, and unreachable servers.

use std::time::Duration;

use tokio::net::UnixStream;
use tokio_util::sync::CancellationToken;

use super::LOGIN_OK;
use super::agent_proxy::FakeProxy;
use super::router::Router;
use super::server::{Server, cell, error_output, success_output, user};
use crate::auth::change::ChangeUser;
use crate::auth::flags::DEPRECATE_EOF;
use crate::auth::greet::{change, greet};
use crate::auth::handshake_budget::ClientHandshakeError;
use crate::auth::login::{LoginError, change_user, login};
use crate::auth::packet::{HANDSHAKE_PACKET_MAX, Packets};
use crate::auth::pattern::ClientHost;
use crate::auth::peer::Peer;
use crate::auth::rows::query;

const WHO: &str = "SELECT CURRENT_USER()";

/// Scenario 71.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_changed_password_holds_from_the_very_next_login() {
    let server = Server::start().await;
    server
        .run(&["CREATE USER ann@localhost IDENTIFIED BY 'secret-0'"])
        .await;
    let agent = FakeProxy::open(server.socket()).await;
    let router = Router::start(&server, &agent, |_| {}).await;
    for turn in 0..4 {
        let password = format!("-psecret-{turn}");
        assert_eq!(
            success_output(&router.through(&["-uann", &password, "-e", WHO]).await),
            "ann@localhost"
        );
        let next = format!("ALTER USER ann@localhost IDENTIFIED BY 'secret-{}'", turn + 1);
        server.run(&[&next]).await;
        // Its hash may still be known, but the server makes the final decision.
        let arguments = ["-uann", &password, "-e", WHO];
        let direct = error_output(&server.direct(&arguments).await);
        assert_eq!(error_output(&router.through(&arguments).await), direct);
    }
    server
        .run(&["CREATE USER new@localhost IDENTIFIED BY 'new-secret'"])
        .await;
    assert_eq!(
        success_output(&router.through(&["-unew", "-pnew-secret", "-e", WHO]).await),
        "new@localhost"
    );

    // Without a reachable server, cached passwords still work, and others cannot be proven wrong.
    router.forget_servers();
    let waiting = router
        .context
        .accounts
        .fresh(Duration::from_millis(1))
        .await
        .unwrap_err();
    assert!(waiting.to_string().contains("cannot be read"), "{waiting}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_account_of_the_routers_is_named_with_its_remedy() {
    let server = Server::start().await;
    server.run(&["DROP USER quorate_router@localhost"]).await;
    let agent = FakeProxy::open(server.socket()).await;
    let router = Router::start(&server, &agent, |_| {}).await;
    let message = error_output(&router.through(&["-uroot", "-e", WHO]).await);
    for part in [
        "quorate router",
        "does not know `quorate_router`",
        "`quorate doctor`",
        "Access denied",
    ] {
        assert!(message.contains(part), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_change_within_a_connection_on_both_sides() {
    let server = Server::start().await;
    let ann = "CREATE USER ann@localhost IDENTIFIED BY 'ann-secret'";
    server
        .run(&[
            ann,
            "CREATE USER bob@localhost IDENTIFIED BY 'bob-secret'",
            "CREATE DATABASE shop",
        ])
        .await;
    let agent = FakeProxy::open(server.socket()).await;
    let router = Router::start(&server, &agent, |_| {}).await;
    let peer = Peer::on_loopback(ClientHost::socket(), 1);
    let (mut client, near) = tokio::io::duplex(4096);
    let as_ann = user("ann", "ann-secret");
    let (accepted, greeted) = tokio::join!(login(&mut client, &as_ann, DEPRECATE_EOF), async {
        let mut greeted = greet(near, &router.context, &peer, &CancellationToken::new())
            .await
            .unwrap();
        let mut backend = UnixStream::connect(server.socket()).await.unwrap();
        let accepted = login(&mut backend, &greeted.login, DEPRECATE_EOF).await.unwrap();
        let mut packets = Packets::new(&mut greeted.stream, greeted.sequence);
        packets.write(LOGIN_OK).await.unwrap();
        (greeted, backend, accepted)
    });
    let (mut greeted, mut backend, before) = greeted;
    let mut known = accepted.unwrap();
    let mut scramble = greeted.scramble;
    for (name, password, good) in [
        ("bob", "wrong", false),
        ("bob", "bob-secret", true),
        ("ann", "ann-secret", true),
    ] {
        let as_whom = user(name, password);
        let router_side = async {
            let packet = Packets::new(&mut greeted.stream, 0)
                .read(HANDSHAKE_PACKET_MAX)
                .await
                .unwrap();
            assert!(ChangeUser::parse(&packet, greeted.login.capabilities).is_some());
            let changed = change(
                &mut greeted.stream,
                &router.context,
                &peer,
                &packet,
                &greeted.login,
                &scramble,
            )
            .await;
            let (login, sequence) = match changed {
                Ok(changed) => changed,
                Err(ClientHandshakeError::Refused(error)) => return assert_eq!(error.code, 1045),
                Err(error) => panic!("{error}"),
            };
            let accepted = change_user(&mut backend, &login, &before).await.unwrap();
            assert_eq!(accepted.thread_id, before.thread_id);
            let who = cell(&query(&mut backend, WHO).await.unwrap());
            assert_eq!(who, format!("{name}@localhost"));
            Packets::new(&mut greeted.stream, sequence)
                .write(LOGIN_OK)
                .await
                .unwrap();
        };
        let (changed, ()) = tokio::join!(change_user(&mut client, &as_whom, &known), router_side);
        match changed {
            Ok(accepted) => known = accepted,
            Err(LoginError::Refused(error)) => assert!(!good && error.code == 1045),
            Err(error) => panic!("{error}"),
        }
        scramble = greeted.scramble;
    }
}
