//! Certificates that expire, and tokens that are refused.

use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::pki::{Authority, RevocationTarget};
use quorate_api::tls::{PeerName, Role};
use quorate_chaos::lab::Lab;

use super::{Alone, RECOVERY};

/// The lines with `text` in a process's log, once there are any.
async fn logged(lab: &Lab, id: &str, text: &str) -> Vec<String> {
    let reading = async {
        loop {
            let log = std::fs::read_to_string(lab.dir().join(format!("log/{id}.log"))).unwrap();
            if log.contains(text) {
                return log
                    .lines()
                    .filter(|line| line.contains(text))
                    .map(str::to_owned)
                    .collect();
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let found = tokio::time::timeout(RECOVERY, reading).await;
    assert!(found.is_ok(), "{id} never logged `{text}`");
    found.unwrap()
}

/// Scenario: The certificates of all supervisors, agents and routers expire under load. They are renewed without an
/// operator or a failover.
#[tokio::test(flavor = "multi_thread")]
async fn ended_certificates_are_renewed_while_clients_write() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let before = lab.status().unwrap();
    let workload = alone.load().await;
    Authority::load(&lab.dir().join("pki"))
        .unwrap()
        .with_days(0)
        .renew(true)
        .unwrap();
    for id in ["s1", "s2", "s3", "m1", "m2", "m3", "r1"] {
        assert_eq!(logged(lab, id, "this certificate was renewed").await.len(), 1, "{id}");
    }
    lab.wait_sound(RECOVERY).unwrap();
    assert_eq!(lab.wait_healthy(RECOVERY).unwrap().epoch, before.epoch);
    // Every connection of the next epoch is made with the new ones.
    lab.must(&["switchover"]).unwrap();
    alone.goes_on_without_loss(workload).await;
}

/// Connections to a revoked peer must be closed as well as those from it, because all other nodes dial the primary.
///
/// Scenario: The certificate of the primary's agent is revoked. Another node takes over, and no write is lost.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_whose_certificate_is_revoked_is_replaced() {
    let alone = Alone::up(&[]);
    let (workload, name) = (alone.load().await, alone.primary());
    let revoked = RevocationTarget::Name(PeerName {
        role: Role::Agent,
        name: name.clone(),
    });
    Authority::load(&alone.lab.dir().join("pki"))
        .unwrap()
        .revoke(&revoked)
        .unwrap();
    alone
        .lab
        .wait("another primary", RECOVERY, |status| {
            status.primary.as_ref().is_some_and(|it| *it != name)
        })
        .unwrap();
    alone.goes_on_without_loss(workload).await;
    for verb in ["status", "doctor"] {
        let why = format!("{name}.agent.quorate connects with a revoked certificate");
        alone.lab.await_output(&[verb], &why, RECOVERY).unwrap();
    }
}

/// Scenario: A client guesses API tokens. The log has its address, but not a line per attempt.
#[tokio::test(flavor = "multi_thread")]
async fn refused_tokens_are_logged_with_their_source_at_a_limited_rate() {
    const TRIES: usize = 20;
    let alone = Alone::up(&[]);
    let supervisor = alone.lab.info().unwrap().supervisors.swap_remove(0);
    let ca = std::fs::read(alone.lab.dir().join("pki/ca.crt")).unwrap();
    let unauthorized = Client::new(vec![supervisor.api], "a-guess", &ca).unwrap();
    for _ in 0..TRIES {
        unauthorized.raft().await.unwrap_err();
    }
    let lines = logged(&alone.lab, &supervisor.id, "an API token was refused").await;
    assert!(lines.len() < TRIES / 2, "{lines:?}");
    assert!(
        lines[0].contains("127.0.0.1") && !lines[0].contains("a-guess"),
        "{lines:?}"
    );
}
