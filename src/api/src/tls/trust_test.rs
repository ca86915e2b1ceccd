use std::io;
use std::path::Path;
use std::time::Duration;

use rcgen::{CertificateParams, Issuer, KeyPair};
use rustls_pki_types::UnixTime;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::*;
use crate::client::Client;
use crate::pki::{Authority, ROUTERS_CERT, ROUTERS_KEY, RevocationTarget, RouterAuthority};

fn authority(dir: &Path, cluster: &str) -> Authority {
    let made = Authority::create(dir, "test").or_else(|_| Authority::load(dir));
    made.unwrap().with_cluster(cluster)
}

fn load(authority: &Authority, role: Role, name: &str) -> Arc<Tls> {
    Tls::load(&authority.issue(role, name, &[]).unwrap()).unwrap()
}

/// A router dials the agent m1 over TCP. Returns each side's verdict on the other.
async fn connect_pair(router: &Tls, agent: &Tls) -> (io::Result<()>, io::Result<PeerName>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let dial = async {
        let name = server_name(Role::Agent, Some("m1")).unwrap();
        let stream = TcpStream::connect(address).await.unwrap();
        let mut stream = TlsConnector::from(router.client()).connect(name, stream).await?;
        stream.write_all(b"?").await?;
        stream.read_u8().await.map(|_| ())
    };
    let listen = async {
        let (stream, _) = listener.accept().await.unwrap();
        let mut stream = TlsAcceptor::from(agent.server_mutual()).accept(stream).await?;
        stream.read_u8().await?;
        stream.write_all(b"!").await?;
        stream.flush().await?;
        Ok(peer_name(stream.get_ref().1.peer_certificates().unwrap())?)
    };
    tokio::join!(dial, listen)
}

async fn accepted(router: &Tls, agent: &Tls) -> bool {
    let (dialled, listened) = connect_pair(router, agent).await;
    assert_eq!(dialled.is_ok(), listened.is_ok(), "{dialled:?} {listened:?}");
    dialled.is_ok()
}

#[tokio::test]
async fn an_expired_certificate_is_accepted_but_all_other_checks_apply() {
    let dir = tempfile::tempdir().unwrap();
    let ended = authority(dir.path(), "prod").with_days(0);
    let (r1, m1) = (load(&ended, Role::Router, "r1"), load(&ended, Role::Agent, "m1"));
    let own = m1.own().unwrap();
    assert_eq!(own.validity.age(crate::clock::Clock.unix()), Age::Expired);
    let (dialled, listened) = connect_pair(&r1, &m1).await;
    dialled.unwrap();
    assert_eq!(listened.unwrap().to_string(), "r1.router.quorate");

    let m2 = load(&ended, Role::Agent, "m2");
    assert!(!accepted(&r1, &m2).await, "another's name");
    let elsewhere = tempfile::tempdir().unwrap();
    let untrusted = load(&authority(elsewhere.path(), "prod").with_days(0), Role::Router, "r1");
    assert!(!accepted(&untrusted, &m1).await, "another authority");
    ended.revoke(&RevocationTarget::Name(r1.own_name().unwrap())).unwrap();
    assert!(m1.reload().unwrap());
    assert!(!accepted(&r1, &m1).await, "revoked");
}

#[tokio::test]
async fn components_of_two_clusters_refuse_each_other_under_one_authority() {
    let dir = tempfile::tempdir().unwrap();
    let (prod, test) = (authority(dir.path(), "prod"), authority(dir.path(), "test"));
    let nameless = Authority::load(dir.path()).unwrap();
    let m1 = load(&prod, Role::Agent, "m1");
    let foreign = load(&test, Role::Router, "r1");
    let (dialled, listened) = connect_pair(&foreign, &m1).await;
    let message = dialled.unwrap_err().to_string();
    assert!(
        message.contains("cluster `prod`") && message.contains("cluster `test`"),
        "{message}"
    );
    listened.unwrap_err();
    let old = load(&nameless, Role::Router, "r1");
    assert!(accepted(&old, &m1).await, "issued before certificates named a cluster");

    let mut files = prod.issue(Role::Agent, "m1", &[]).unwrap();
    files.require_cluster = true;
    let strict = Tls::load(&files).unwrap();
    let (_, listened) = connect_pair(&old, &strict).await;
    let message = listened.unwrap_err().to_string();
    assert!(message.contains("for no cluster"), "{message}");
    assert!(accepted(&load(&prod, Role::Router, "r1"), &strict).await);
}

/// After a power cut a machine with an empty battery believes that it is 2000, and still has to find its peers.
#[test]
fn a_clock_that_is_years_behind_keeps_no_peer_out() {
    let dir = tempfile::tempdir().unwrap();
    let prod = authority(dir.path(), "prod");
    let (r1, m1) = (load(&prod, Role::Router, "r1"), load(&prod, Role::Agent, "m1"));
    let long_ago = UnixTime::since_unix_epoch(Duration::from_secs(946_684_800));
    let verify = |verifier: &Tls, shown: &Tls| {
        let (verifier, shown) = (verifier.current.load(), shown.current.load());
        verifier
            .trust
            .verify_client((&shown.key.cert[0], &[]), long_ago)
            .map(|_| ())
    };
    verify(&m1, &r1).unwrap();
    let other = tempfile::tempdir().unwrap();
    let untrusted = load(&authority(other.path(), "prod"), Role::Router, "r1");
    verify(&m1, &untrusted).unwrap_err();
}

#[tokio::test]
async fn connections_of_a_revoked_certificate_end_and_others_continue() {
    let dir = tempfile::tempdir().unwrap();
    let prod = authority(dir.path(), "prod");
    let m1 = load(&prod, Role::Agent, "m1");
    let (stolen, r2) = (load(&prod, Role::Router, "r1"), load(&prod, Role::Router, "r2"));
    let chain = |tls: &Tls| tls.current.load().key.cert.clone();
    let (of_stolen, of_r2) = (chain(&stolen), chain(&r2));
    let (ended, goes_on) = (m1.revoked(&of_stolen), m1.revoked(&of_r2));
    tokio::pin!(ended, goes_on);
    let moment = Duration::from_millis(20);
    assert!(timeout(moment, &mut ended).await.is_err());

    let revoked = prod
        .revoke(&RevocationTarget::Name(stolen.own_name().unwrap()))
        .unwrap();
    assert_eq!(revoked, [stolen.own().unwrap().serial]);
    assert!(m1.reload().unwrap());
    ended.await;
    assert!(timeout(moment, &mut goes_on).await.is_err());
    assert!(!accepted(&stolen, &m1).await);
    assert!(accepted(&r2, &m1).await);
    assert!(
        accepted(&load(&prod, Role::Router, "r1"), &m1).await,
        "a new one of that name"
    );
    // A second one keeps the first in the list.
    prod.revoke(&RevocationTarget::Serial(r2.own().unwrap().serial.to_uppercase()))
        .unwrap();
    assert!(m1.reload().unwrap());
    goes_on.await;
    assert!(!accepted(&stolen, &m1).await && !accepted(&r2, &m1).await);
}

#[test]
fn a_list_that_the_authority_did_not_sign_is_refused_and_the_old_one_stays() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let prod = authority(dir.path(), "prod");
    let m1 = load(&prod, Role::Agent, "m1");
    std::fs::write(dir.path().join("ca.crl"), "nonsense").unwrap();
    let message = m1.reload().unwrap_err().to_string();
    assert!(message.contains("ca.crl"), "{message}");
    let another = authority(other.path(), "prod");
    load(&another, Role::Router, "r1");
    another.revoke(&RevocationTarget::Serial("0a".to_owned())).unwrap();
    std::fs::copy(other.path().join("ca.crl"), dir.path().join("ca.crl")).unwrap();
    assert!(
        m1.reload().is_ok(),
        "a revocation list of another authority does not apply to ours"
    );
}

#[tokio::test]
async fn an_operator_reaches_a_supervisor_whose_certificate_has_expired() {
    let dir = tempfile::tempdir().unwrap();
    let s1 = load(&authority(dir.path(), "prod").with_days(0), Role::Supervisor, "s1");
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = format!("https://{}", listener.local_addr().unwrap());
    let ca = std::fs::read(dir.path().join("ca.crt")).unwrap();
    let client = Client::new(vec![api], "token", &ca).unwrap();
    let serve = async {
        let (stream, _) = listener.accept().await.unwrap();
        TlsAcceptor::from(s1.server_https()).accept(stream).await.map(drop)
    };
    let (served, _) = tokio::join!(serve, client.status());
    served.unwrap();
}

/// The supervisors hold this key, so an attacker who compromises one has it.
#[tokio::test]
async fn the_authority_of_routers_in_pods_can_sign_routers_only() {
    let dir = tempfile::tempdir().unwrap();
    let prod = authority(dir.path(), "prod");
    RouterAuthority::create(dir.path()).unwrap();
    let (cert, key) = (dir.path().join(ROUTERS_CERT), dir.path().join(ROUTERS_KEY));
    let read = |path: &Path| std::fs::read_to_string(path).unwrap();
    let both = read(&dir.path().join("ca.crt")) + &read(&cert);
    std::fs::write(dir.path().join("ca.crt"), both).unwrap();
    let m1 = load(&prod, Role::Agent, "m1");

    let own = KeyPair::generate().unwrap();
    let (own_cert, own_key) = (dir.path().join("pod.crt"), dir.path().join("pod.key"));
    std::fs::write(&own_key, own.serialize_pem()).unwrap();
    let shown = |pem: String| {
        std::fs::write(&own_cert, pem).unwrap();
        Tls::load(&TlsFiles::new(
            dir.path().join("ca.crt"),
            own_cert.clone(),
            own_key.clone(),
        ))
        .unwrap()
    };
    // The request names more than the certificate will.
    let requested = CertificateParams::new(vec!["m2.agent.quorate".to_owned()]).unwrap();
    let request = requested.serialize_request(&own).unwrap().pem().unwrap();
    let signer = RouterAuthority::load(&cert, &key).unwrap();
    let pod = shown(signer.sign(&request, "apps-web-1", "prod", 7).unwrap());
    assert_eq!(pod.own_name().unwrap().to_string(), "apps-web-1.router.quorate");
    let (dialled, listened) = connect_pair(&pod, &m1).await;
    dialled.unwrap();
    assert_eq!(listened.unwrap().to_string(), "apps-web-1.router.quorate");
    let foreign = shown(signer.sign(&request, "apps-web-1", "test", 7).unwrap());
    assert!(!accepted(&foreign, &m1).await, "another cluster");

    let stolen = Issuer::from_ca_cert_pem(&read(&cert), KeyPair::from_pem(&read(&key)).unwrap()).unwrap();
    let forged = requested.signed_by(&own, &stolen).unwrap().pem();
    let (_, listened) = connect_pair(&shown(forged), &m1).await;
    let message = listened.unwrap_err().to_string();
    assert!(message.contains("NameConstraint"), "{message}");
}
