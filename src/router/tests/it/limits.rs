//! The errors that clients get when a limit is reached, and that every held client is served or refused.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::proxy::{AcceptedClients, FakeProxy};
use crate::supervisor::Supervisor;
use crate::world::{Fixture, RunningRouter, connect, greeting, refusal, table, with_timeout};

#[tokio::test]
async fn a_wait_that_is_too_long_ends_with_the_reason() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let mut config = fixture.config(&[&supervisor]);
    config.limits.hold_wait_ms = 1500;
    let router = RunningRouter::start(config).await;
    let (code, text) = refusal(&mut connect(router.rw).await).await;
    assert_eq!(code, 1053);
    assert!(
        text.starts_with("#08S01quorate router r1: no supervisor has sent a route table"),
        "{text}"
    );

    supervisor.push(table(4, 9, None, &[]));
    supervisor.confirmed(4).await;
    let (_, text) = refusal(&mut connect(router.ro).await).await;
    assert!(text.contains("no primary is open (epoch 4 since "), "{text}");

    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::NoClients).await;
    supervisor.push(table(4, 11, Some(&m1), &[]));
    m1.wait_for_hellos(0).await;
    supervisor.report(|report| report.index == 11).await;
    let (_, text) = refusal(&mut connect(router.rw).await).await;
    assert!(
        text.contains("m1 is the primary of epoch 4, but agent") && text.contains("NoClients"),
        "{text}"
    );
}

#[tokio::test]
async fn too_many_connections_and_too_many_waiting_are_distinguished() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let mut config = fixture.config(&[&supervisor]);
    config.limits.max_connections = 2;
    config.limits.hold_max = 1;
    let router = RunningRouter::start(config).await;

    let mut held = connect(router.rw).await;
    supervisor.report(|report| report.held_connections == 1).await;
    let (code, text) = refusal(&mut connect(router.rw).await).await;
    assert!(code == 1040 && text.contains("`hold_max`"), "{code} {text}");

    supervisor.push(table(1, 5, Some(&m1), &[]));
    assert_eq!(greeting(&mut held).await, "m1");
    let mut second = connect(router.rw).await;
    assert_eq!(greeting(&mut second).await, "m1");
    let (code, text) = refusal(&mut connect(router.ro).await).await;
    assert!(code == 1040 && text.contains("`max_connections`"), "{code} {text}");
}

#[tokio::test]
async fn a_held_client_that_disconnects_leaves_the_hold_queue() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let router = fixture.router(&[&supervisor]).await;
    let held = connect(router.rw).await;
    supervisor.report(|report| report.held_connections == 1).await;
    drop(held);
    supervisor.report(|report| report.held_connections == 0).await;
}

#[tokio::test]
async fn waiting_clients_get_an_error_when_the_router_stops() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let router = fixture.router(&[&supervisor]).await;
    let mut held = connect(router.rw).await;
    supervisor.report(|report| report.held_connections == 1).await;
    router.request_stop();
    let (code, text) = refusal(&mut held).await;
    assert!(code == 1053 && text.contains("being stopped"), "{code} {text}");
    drop(held);
    router.stopped().await;
}

pub(crate) async fn get(router: &RunningRouter, path: &str) -> String {
    let mut client = connect(router.admin.unwrap()).await;
    let request = format!("GET {path} HTTP/1.1\r\nHost: r1\r\nConnection: close\r\n\r\n");
    client.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    with_timeout("an answer", client.read_to_string(&mut answer))
        .await
        .unwrap();
    answer
}

#[tokio::test]
async fn health_readiness_and_metrics_are_reported() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let router = fixture.router(&[&supervisor]).await;
    assert!(get(&router, "/healthz").await.starts_with("HTTP/1.1 200"));
    let answer = get(&router, "/readyz").await;
    assert!(
        answer.starts_with("HTTP/1.1 503") && answer.contains("no supervisor has sent"),
        "{answer}"
    );
    supervisor.push(table(1, 4, None, &[]));
    supervisor.confirmed(1).await;
    let answer = get(&router, "/readyz").await;
    assert!(
        answer.starts_with("HTTP/1.1 200") && answer.contains("no primary is open"),
        "{answer}"
    );
    supervisor.push(table(1, 5, Some(&m1), &[]));
    assert_eq!(greeting(&mut connect(router.rw).await).await, "m1");
    let answer = get(&router, "/readyz").await;
    assert!(
        answer.starts_with("HTTP/1.1 200") && answer.contains(r#""primary":"m1""#),
        "{answer}"
    );
    let answer = get(&router, "/metrics").await;
    assert!(
        answer.contains(r#"quorate_router_opened_total{listener="rw"} 1"#),
        "{answer}"
    );
    assert!(answer.contains("quorate_router_epoch 1"), "{answer}");
}

/// The router must not stay ready while it reports to its clients that no primary is open.
#[tokio::test]
async fn a_router_that_sees_only_the_start_of_a_failover_detects_it() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let router = fixture.router(&[&supervisor]).await;
    supervisor.push(table(1, 4, Some(&m1), &[]));
    assert_eq!(greeting(&mut connect(router.rw).await).await, "m1");
    let other = FakeProxy::echo(&fixture, "m2", AcceptedClients::AllClients(1)).await;
    supervisor.push(table(1, 5, Some(&other), &[]));
    supervisor.report(|report| report.index == 5).await;
    supervisor.push(table(2, 5, None, &[]));
    supervisor.confirmed(2).await;
    m1.set_accepted_clients(AcceptedClients::AllClients(2));
    for _ in 0..4 {
        m1.wait_for_hellos(m1.hello_count() + 1).await;
    }
    let answer = get(&router, "/readyz").await;
    assert!(
        answer.starts_with("HTTP/1.1 503") && answer.contains("m1 refuses this router"),
        "{answer}"
    );
    supervisor.push(table(2, 6, Some(&m1), &[]));
    assert_eq!(greeting(&mut connect(router.rw).await).await, "m1");
    assert!(get(&router, "/readyz").await.starts_with("HTTP/1.1 200"));
    router.stop().await;
}

/// No client can be served, so `status`, `doctor` and `/readyz` must report the problem.
#[tokio::test]
async fn a_proxy_that_does_not_know_this_router_is_reported() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::OtherRouters).await;
    let router = fixture.router(&[&supervisor]).await;
    supervisor.push(table(1, 4, Some(&m1), &[]));
    let _held = connect(router.rw).await;
    supervisor
        .report(|report| report.unreachable.values().any(|why| why.contains("not declared")))
        .await;
    let answer = get(&router, "/readyz").await;
    assert!(answer.contains("r1 is not declared"), "{answer}");
}
