//! Certificates that expire, are replaced or are revoked while supervisors run.

use quorate_api::link::{FromSupervisor, Peer, Welcome, receive};
use quorate_api::pki::{Authority, CA_KEY, RevocationTarget};
use quorate_api::rest::{DoctorView, SeverityView};
use quorate_api::tls::{Role, Tls};
use quorate_supervisor::config::RenewalConfig;
use tokio::io::AsyncReadExt as _;
use tokio::time::{Instant, sleep, timeout};

use crate::fake_agents::{Agents, greet};
use crate::group::{Group, TIMEOUT};

fn router(id: &str) -> Peer {
    Peer::Router { router: id.into() }
}

/// The holders of expired certificates, according to the doctor.
fn expired(doctor: &DoctorView) -> Vec<&str> {
    let found = doctor
        .cluster
        .iter()
        .filter(|it| it.code.as_str() == "certificate.ended");
    found.filter_map(|it| it.problem.split(' ').nth(3)).collect()
}

pub(crate) async fn until(group: &Group, what: &str, wanted: impl Fn(&DoctorView) -> bool) -> DoctorView {
    let begin = Instant::now();
    loop {
        let doctor = group.client("viewer").doctor().await;
        match doctor {
            Ok(doctor) if wanted(&doctor) => return doctor,
            other => assert!(begin.elapsed() < TIMEOUT, "{what}: {other:#?}"),
        }
        sleep(std::time::Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tier_whose_certificates_have_all_expired_fails_over_and_reports_it() {
    let mut group = Group::with_validity(3, 0);
    group.start();
    let agents = Agents::start(&group);
    let status = group.until_open(1).await;
    let cluster = &status.clusters[0];
    agents.kill(cluster.primary.as_deref().unwrap());
    group.until_open(cluster.epoch + 1).await;

    let all = [
        "m1.agent",
        "m2.agent",
        "m3.agent",
        "s1.supervisor",
        "s2.supervisor",
        "s3.supervisor",
    ];
    let doctor = until(&group, "every holder is named", |doctor| {
        expired(doctor).len() == all.len()
    })
    .await;
    let mut named = expired(&doctor);
    named.sort_unstable();
    assert_eq!(named, all.map(|name| format!("{name}.quorate")));
    assert_eq!(doctor.worst, Some(SeverityView::Critical));
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaced_certificates_are_in_use_and_shown_without_a_restart() {
    let mut group = Group::with_validity(2, 0);
    group.start();
    until(&group, "both have expired", |doctor| expired(doctor).len() == 2).await;
    let authority = Authority::load(&group.dir.path().join("pki")).unwrap();
    let renewed = authority.renew(false).unwrap();
    assert_eq!(renewed.len(), 2);
    let doctor = until(&group, "both are new", |doctor| expired(doctor).is_empty()).await;
    let other = |it: &&quorate_api::rest::FindingView| it.code.as_str().starts_with("certificate.");
    assert!(doctor.cluster.iter().find(other).is_none(), "{doctor:#?}");
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stolen_router_certificate_is_revoked_without_a_restart() {
    let mut group = Group::new(1);
    group.start();
    group.until("a leader", |_| true).await;
    let link = &group.links()[0];
    let (stolen, r2) = (group.issue(Role::Router, "r1"), group.issue(Role::Router, "r2"));
    let (mut open, welcome) = greet(&stolen, link, "test", router("r1")).await.unwrap();
    assert!(matches!(welcome, Welcome::Accepted { .. }));

    let name = stolen.own_name().unwrap();
    group.authority.revoke(&RevocationTarget::Name(name)).unwrap();
    // Silence alone would end it as well, but does not refuse a new one.
    let read = async { while open.read_u8().await.is_ok() {} };
    timeout(TIMEOUT, read).await.unwrap();
    let refused = async {
        while greet(&stolen, link, "test", router("r1")).await.is_ok() {
            sleep(std::time::Duration::from_millis(200)).await;
        }
    };
    timeout(TIMEOUT, refused).await.unwrap();
    greet(&r2, link, "test", router("r2")).await.unwrap();
    let another = group.issue(Role::Router, "r1");
    greet(&another, link, "test", router("r1")).await.unwrap();
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_component_of_another_cluster_is_refused_whatever_it_claims() {
    let mut group = Group::new(1);
    group.start();
    group.until("a leader", |_| true).await;
    let authority = Authority::load(&group.dir.path().join("pki"))
        .unwrap()
        .with_cluster("other");
    let r1 = Tls::load(&authority.issue(Role::Router, "r1", &[]).unwrap()).unwrap();
    let error = greet(&r1, &group.links()[0], "test", router("r1")).await.unwrap_err();
    assert!(error.to_string().contains("is for cluster `test`"), "{error}");
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stolen_certificate_cannot_escape_revocation_by_renewal() {
    let mut group = Group::with_validity(1, 0);
    let ca_key = group.dir.path().join("pki").join(CA_KEY);
    group.configs.get_mut("s1").unwrap().renewal = Some(RenewalConfig { ca_key });
    group.start();
    group.until("a leader", |_| true).await;
    let (link, stolen) = (&group.links()[0], group.issue(Role::Router, "r1"));
    let (mut open, _) = greet(&stolen, link, "test", router("r1")).await.unwrap();
    while stolen.own().unwrap().renews.is_none() {
        if let FromSupervisor::Certificate(pem) = receive(&mut open).await.unwrap() {
            stolen.install_renewal(&pem);
        }
    }
    greet(&stolen, link, "test", router("r1")).await.unwrap();
    group
        .authority
        .revoke(&RevocationTarget::Name(stolen.own_name().unwrap()))
        .unwrap();
    let refused = async {
        while greet(&stolen, link, "test", router("r1")).await.is_ok() {
            sleep(std::time::Duration::from_millis(200)).await;
        }
    };
    timeout(TIMEOUT, refused).await.unwrap();
    group.stop().await;
}
