use super::*;

fn open(epoch: u64, ackable: &[&str]) -> ProxyPolicy {
    ProxyPolicy {
        state: ProxyState::Open { epoch: Epoch(epoch) },
        ack_set: ackable.iter().map(|node| NodeId::from(*node)).collect(),
        admitted: ["r1".into()].into(),
        routers_only: false,
    }
}

fn client(router: &str, epoch: u64) -> ConnectionKind {
    ConnectionKind::Client {
        router: Some(router.into()),
        write: true,
        epoch: Epoch(epoch),
    }
}

fn replica(node: &str, epoch: u64) -> ConnectionKind {
    ConnectionKind::Replica {
        node: node.into(),
        epoch: Epoch(epoch),
    }
}

#[test]
fn the_proxy_accepts_only_its_epoch_and_admitted_routers() {
    let gate = AdmissionGate::new(10, Arc::default());
    assert_eq!(
        gate.admit(client("r1", 1), None).unwrap_err().code,
        RefusalCode::NotOpen
    );
    gate.apply(open(2, &[]));
    for (guest, code) in [
        (client("r1", 1), RefusalCode::StaleEpoch),
        (client("r1", 3), RefusalCode::NotOpen),
        (client("r9", 2), RefusalCode::NotAdmitted),
    ] {
        assert_eq!(gate.admit(guest, None).unwrap_err().code, code);
    }
    let pass = gate.admit(client("r1", 2), None).unwrap();
    assert_eq!(gate.count(), (1, 0));
    drop(pass);
    assert_eq!(gate.count(), (0, 0));
}

#[test]
fn closing_for_clients_disconnects_them_and_keeps_replicas() {
    let gate = AdmissionGate::new(10, Arc::default());
    gate.apply(open(2, &["m2"]));
    let inside = gate.admit(client("r1", 2), None).unwrap();
    let feed = gate.admit(replica("m2", 2), None).unwrap();
    gate.apply(ProxyPolicy {
        state: ProxyState::Replicas { epoch: Epoch(2) },
        ..open(2, &["m2"])
    });
    assert!(inside.cancel.is_cancelled() && !feed.cancel.is_cancelled());
    gate.apply(open(3, &["m2"]));
    assert!(feed.cancel.is_cancelled(), "a stream does not outlive its epoch");
}

#[test]
fn acknowledgements_follow_the_ack_set() {
    let gate = AdmissionGate::new(10, Arc::default());
    gate.apply(open(2, &[]));
    let feed = gate.admit(replica("m2", 2), None).unwrap();
    assert!(!*feed.acks.borrow());
    gate.apply(open(2, &["m2"]));
    assert!(*feed.acks.borrow());
}

#[tokio::test]
async fn an_early_replica_is_admitted_when_the_proxy_opens() {
    let gate = AdmissionGate::new(1, Arc::default());
    let early = gate.admit_within(replica("m2", 2), None, Duration::from_secs(60));
    let opening = async {
        gate.apply(open(1, &["m2"]));
        tokio::task::yield_now().await;
        gate.apply(open(2, &["m2"]));
    };
    let (pass, ()) = tokio::join!(early, opening);
    assert_eq!(pass.unwrap().epoch, Epoch(2));
    let refused = gate.admit_within(replica("m2", 3), None, Duration::ZERO).await;
    assert_eq!(refused.unwrap_err().code, RefusalCode::NotOpen);
}

#[tokio::test]
async fn a_client_that_comes_early_waits_and_one_that_comes_late_does_not() {
    let gate = AdmissionGate::new(1, Arc::default());
    gate.apply(open(1, &[]));
    let early = gate.admit_within(client("r9", 2), None, Duration::from_secs(60));
    let opening = async {
        tokio::task::yield_now().await;
        gate.apply(open(2, &[]));
        tokio::task::yield_now().await;
        let mut policy = open(2, &[]);
        policy.admitted = quorate_model::mariadb::Admission::Any;
        gate.apply(policy);
    };
    let (pass, ()) = tokio::join!(early, opening);
    assert_eq!(pass.unwrap().epoch, Epoch(2));
    let late = gate.admit_within(client("r9", 1), None, Duration::from_secs(60)).await;
    assert_eq!(late.unwrap_err().code, RefusalCode::StaleEpoch);
}

#[test]
fn clients_are_limited_and_replicas_are_not() {
    let gate = AdmissionGate::new(1, Arc::default());
    gate.apply(open(2, &[]));
    let _first = gate.admit(client("r1", 2), None).unwrap();
    assert_eq!(gate.admit(client("r1", 2), None).unwrap_err().code, RefusalCode::Busy);
    assert!(gate.admit(replica("m2", 2), None).is_ok());
}

#[test]
fn an_expired_lease_is_noticed_without_notification() {
    let gate = AdmissionGate::new(1, Arc::default());
    assert!(!gate.leased());
    gate.set_lease_deadline(Clock.now().after(Duration::from_secs(60)));
    assert!(gate.leased());
    gate.set_lease_deadline(Moment::from_micros(1));
    assert!(!gate.leased());
}
