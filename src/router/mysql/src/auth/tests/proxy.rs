//! Servers receive the client's address in a PROXY header and match accounts by it.

use quorate_router_core::config::ProxyProtocol;

use super::agent_proxy::FakeProxy;
use super::router::Router;
use super::server::{Server, error_output, success_output};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_server_sees_the_clients_address() {
    let server = Server::start().await;
    server
        .run(&[
            "CREATE USER near@localhost IDENTIFIED BY 'near-secret'",
            "CREATE USER far@'10.1.%' IDENTIFIED BY 'far-secret'",
            "CREATE USER other@'10.2.%' IDENTIFIED BY 'other-secret'",
            "CREATE USER twice@'10.1.2.3' IDENTIFIED BY 'wrong'",
            "CREATE USER twice@localhost IDENTIFIED BY 'twice-secret'",
            "CREATE USER net@'10.1.2.%' IDENTIFIED BY 'wrong'",
            "CREATE USER net@'10.0.0.0/255.0.0.0' IDENTIFIED BY 'net-secret'",
        ])
        .await;
    let agent = FakeProxy::open(server.socket()).await;
    for proxy in [ProxyProtocol::V1, ProxyProtocol::V2] {
        let router = Router::with_proxy(&server, &agent, proxy, |_| {}).await;
        for (name, account) in [
            ("near", "near@localhost"),
            ("far", "far@10.1.%"),
            ("twice", "twice@localhost"),
            ("net", "net@10.0.0.0/255.0.0.0"),
        ] {
            let (user, password) = (format!("-u{name}"), format!("-p{name}-secret"));
            let sql = "SELECT USER(), CURRENT_USER()";
            let seen = success_output(&router.through(&[&user, &password, "-e", sql]).await);
            assert_eq!(seen, format!("{name}@10.1.2.3\t{account}"));
        }
        let refused = error_output(&router.through(&["-uother", "-pother-secret", "-e", "SELECT 1"]).await);
        let expected = "ERROR 1045 (28000): Access denied for user 'other'@'10.1.2.3' (using password: YES)";
        assert!(refused.ends_with(expected), "{refused}");
    }
}
