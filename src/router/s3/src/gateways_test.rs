//! Which gateway is chosen.

use quorate_api::rest::EngineView;

use super::*;

fn at(addresses: &[&str]) -> Arc<Gateways> {
    let to = |address: &&str| Connections::to(address, None, &TaskTracker::new(), &CancellationToken::new());
    let recorder = Arc::new(Recorder::new(EngineView::Seaweedfs, &[]));
    Gateways::new(
        addresses.iter().map(to).collect(),
        Filers::new(Vec::new()),
        false,
        recorder,
    )
}

#[test]
fn a_failed_gateway_is_tried_last() {
    let gateways = at(&["a:1", "b:1", "c:1"]);
    let first = gateways.choose(true, &[], None).unwrap().clone();
    first.penalise(true);
    for _ in 0..9 {
        assert_ne!(
            gateways.choose(true, &[], None).unwrap().connections.address(),
            first.connections.address()
        );
    }
    let mut tried = Vec::new();
    for _ in 0..3 {
        tried.push(gateways.choose(true, &tried, None).unwrap().clone());
    }
    assert_eq!(tried.last().unwrap().connections.address(), first.connections.address());
}

#[test]
fn a_lost_gateway_gets_no_retry_while_another_remains() {
    let gateways = at(&["a:1", "b:1"]);
    gateways.all[0].connections.set_lost(true);
    gateways.all[1].penalise(true);
    let mut tried = Vec::new();
    for _ in 0..6 {
        tried.push(gateways.choose(true, &tried, None).unwrap().clone());
    }
    assert!(tried.iter().all(|it| it.address() == "b:1"));
    gateways.all[1].connections.set_lost(true);
    assert_eq!(gateways.choose(true, &tried, None).unwrap().address(), "a:1");
}

#[test]
fn a_gateway_whose_filer_has_no_store_is_used_only_for_retries_unless_all_are_alike() {
    let to = |address| Connections::to(address, None, &TaskTracker::new(), &CancellationToken::new());
    let recorder = Arc::new(Recorder::new(EngineView::Seaweedfs, &[]));
    let filers = Filers::new(vec![to("a:2"), to("b:2")]);
    let gateways = Gateways::new(vec![to("a:1"), to("b:1")], filers, true, recorder);
    let next = |tried: &[Arc<Gateway>]| gateways.choose(true, tried, None).unwrap().address();
    gateways.filers.all[0].set_fails_polls(true);
    assert_eq!([next(&[]), next(&[]), next(&gateways.all[1..])], ["b:1", "b:1", "a:1"]);
    gateways.filers.all[1].set_fails_polls(true);
    assert_ne!(next(&[]), next(&[]));
}

#[test]
fn a_confirmation_comes_from_another_gateway_unless_that_fails() {
    let gateways = at(&["a:1", "b:1"]);
    let second = || gateways.choose(false, &[], gateways.all.first()).unwrap().address();
    assert_eq!([second(), second()], ["b:1"; 2]);
    gateways.all[1].penalise(false);
    assert_eq!([second(), second()], ["a:1"; 2]);
}

#[test]
fn a_draining_gateway_is_the_last_resort() {
    let gateways = at(&["a:1", "b:1"]);
    gateways.all[0].connections.set_draining(true);
    gateways.all[1].penalise(true);
    let mut tried = Vec::new();
    for _ in 0..=DRAINING_TRIES {
        tried.push(gateways.choose(true, &tried, None).unwrap().clone());
    }
    assert_eq!(
        Vec::from_iter(tried.iter().map(|it| it.address())),
        ["b:1", "b:1", "b:1", "b:1", "a:1"]
    );
}

#[test]
fn versions_are_read() {
    let of = |server: &'static str| {
        let mut headers = HeaderMap::new();
        headers.insert(SERVER, server.parse().unwrap());
        version(&headers)
    };
    assert_eq!(of("SeaweedFS 30GB 4.18"), Some((4, 18)));
    assert_eq!(of("SeaweedFS 8000GB 4.48"), Some((4, 48)));
    assert_eq!(of("nginx"), None);
}
