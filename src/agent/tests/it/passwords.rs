//! What a router learns of the server's accounts.

use mysql_async::prelude::Queryable as _;
use quorate_api::link::{ProxyWelcome, Purpose, receive, send};
use quorate_api::login::{AccountReply, AccountRequest, ListedAccount, Proof, VerifiedCredential, native};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::support::Cluster;

/// Application hosts must not have an account that can read password hashes.
///
/// Scenario: An attacker with a router's files requests the accounts. They get no password hash, and only a few
/// password guesses.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_router_gets_no_hash_and_few_guesses() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let mut admin = cluster.admin("m1").await;
    let same_passwords = "CREATE USER ann@localhost IDENTIFIED BY 'same', bob@localhost IDENTIFIED BY 'same'";
    admin.query_drop(same_passwords).await.unwrap();
    let before = list(&cluster).await;
    assert!(before.iter().all(|it| !it.privileges.contains('*')), "{before:?}");
    let version = |all: &[ListedAccount], user: &str| all.iter().find(|it| it.user == user).unwrap().version;
    assert_ne!(version(&before, "ann"), version(&before, "bob"));

    let right = check(&cluster, "ann", "same").await;
    assert!(matches!(right, AccountReply::Valid(VerifiedCredential::Native(it), _) if it == *native::stage1(b"same")));
    for (user, password) in [("ann", "other"), ("' OR ''='", "same"), ("quorate_repl", "repl-secret")] {
        assert!(
            matches!(check(&cluster, user, password).await, AccountReply::Invalid),
            "{user}"
        );
    }

    admin
        .query_drop("ALTER USER ann@localhost IDENTIFIED BY 'other'")
        .await
        .unwrap();
    let after = list(&cluster).await;
    assert_ne!(version(&before, "ann"), version(&after, "ann"));
    assert_eq!(version(&before, "bob"), version(&after, "bob"));

    let mut floods = 0;
    while !is_limited(&cluster).await {
        floods += 1;
        assert!(floods < 10, "guessing is not limited");
    }
    assert!(matches!(check(&cluster, "bob", "same").await, AccountReply::Valid(..)));
}

async fn list(cluster: &Cluster) -> Vec<ListedAccount> {
    match send_request(cluster, &AccountRequest::List).await {
        AccountReply::Accounts(all) => all,
        other => panic!("{other:?}"),
    }
}

/// Sends many guesses at once, on connections that are already established.
async fn is_limited(cluster: &Cluster) -> bool {
    let mut streams = Vec::new();
    for _ in 0..210 {
        streams.push(dial(cluster).await);
    }
    for stream in &mut streams {
        // On a slow machine the proxy may have timed out the first connections.
        let _ = send(stream, &guess("ann", "a guess")).await;
    }
    for stream in &mut streams {
        if matches!(receive(stream).await, Ok(AccountReply::RateLimited)) {
            return true;
        }
    }
    false
}

async fn check(cluster: &Cluster, user: &str, password: &str) -> AccountReply {
    send_request(cluster, &guess(user, password)).await
}

fn guess(user: &str, password: &str) -> AccountRequest {
    let scramble = vec![7; 20];
    let response = native::auth_response(&native::stage1(password.as_bytes()), &scramble).to_vec();
    AccountRequest::Check {
        user: user.to_owned(),
        host: "localhost".to_owned(),
        proof: Proof { scramble, response },
    }
}

async fn send_request(cluster: &Cluster, question: &AccountRequest) -> AccountReply {
    let mut stream = dial(cluster).await;
    send(&mut stream, question).await.unwrap();
    receive(&mut stream).await.unwrap()
}

async fn dial(cluster: &Cluster) -> impl AsyncRead + AsyncWrite + Unpin + use<> {
    let mut hello = cluster.router.hello(1, true);
    if let Purpose::Client { wants_accounts, .. } = &mut hello.purpose {
        *wants_accounts = true;
    }
    let (stream, welcome) = cluster.router.dial("m1", &cluster.proxy_address("m1"), &hello).await;
    assert!(matches!(welcome, ProxyWelcome::Accounts { .. }), "{welcome:?}");
    stream
}
