//! The errors of a router that cannot start, and that it does not follow peers of another deployment.

use quorate_api::tls::Role;
use quorate_router::{Error, Router};

use crate::proxy::{AcceptedClients, FakeProxy};
use crate::supervisor::Supervisor;
use crate::world::{Fixture, RunningRouter, connect, greeting, refusal, table, write_file};

#[tokio::test]
async fn a_port_in_use_is_named_with_its_field() {
    let fixture = Fixture::new();
    let other = fixture.router(&[]).await;
    let mut config = fixture.config(&[]);
    config.listen.ro = other.rw;
    let error = Router::bind(config).await.unwrap_err();
    assert!(matches!(error, Error::Listen { field: "listen.ro", .. }));
    let text = error.to_string();
    assert!(
        text.contains("listen.ro") && text.contains("another process has it"),
        "{text}"
    );
}

#[tokio::test]
async fn a_certificate_of_another_identity_is_refused() {
    let fixture = Fixture::new();
    for (role, name) in [(Role::Router, "r2"), (Role::Agent, "r1")] {
        let mut config = fixture.config(&[]);
        config.tls = fixture.files(role, name);
        let text = Router::bind(config).await.unwrap_err().to_string();
        assert!(
            text.contains(&role.dns_name(name)) && text.contains("r1.router.quorate"),
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_state_file_of_another_cluster_is_refused_and_a_damaged_one_renamed() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let router = fixture.router(&[&supervisor]).await;
    supervisor.push(table(2, 5, None, &[]));
    supervisor.confirmed(2).await;
    router.stop().await;
    assert!(matches!(
        Router::bind(fixture.foreign(&[])).await,
        Err(Error::ForeignStateFile { .. })
    ));

    write_file(&fixture.path("state/r1.routes"), "rubbish");
    Router::bind(fixture.config(&[])).await.unwrap();
    assert!(fixture.path("state/r1.routes.damaged").exists());
}

#[tokio::test]
async fn a_supervisor_of_another_cluster_is_not_followed() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let mut config = fixture.foreign(&[&supervisor]);
    config.limits.hold_wait_ms = 200;
    let router = RunningRouter::start(config).await;
    supervisor.push(table(2, 5, None, &[]));
    let (_, text) = refusal(&mut connect(router.rw).await).await;
    assert!(text.contains("no supervisor has sent"), "{text}");
    assert_eq!(supervisor.last(), None);
}

#[tokio::test]
async fn the_proxy_of_another_node_is_not_used() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let mut config = fixture.config(&[&supervisor]);
    config.limits.hold_wait_ms = 2000;
    let router = RunningRouter::start(config).await;
    let mut wrong = table(1, 5, Some(&m1), &[]);
    wrong.writable.as_mut().unwrap().node = "m2".into();
    supervisor.push(wrong);
    supervisor.confirmed(1).await;
    let (_, text) = refusal(&mut connect(router.rw).await).await;
    assert!(text.contains("failed the TLS handshake"), "{text}");
    assert_eq!(m1.hello_count(), 0);

    supervisor.push(table(1, 6, Some(&m1), &[]));
    supervisor.report(|report| report.index == 6).await;
    assert_eq!(greeting(&mut connect(router.rw).await).await, "m1");
}
