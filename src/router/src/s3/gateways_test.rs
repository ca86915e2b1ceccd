//! Which gateway is chosen.

use super::*;

#[test]
fn whoever_failed_is_asked_last() {
    let addresses = ["a:1", "b:1", "c:1"].map(ToOwned::to_owned);
    let gateways = Gateways::new(
        &addresses,
        None,
        Filers::new(Vec::new()),
        &TaskTracker::new(),
        &CancellationToken::new(),
    );
    let first = gateways.choose(true, &[], None).unwrap().clone();
    first.doubt(true);
    for _ in 0..9 {
        assert_ne!(
            gateways.choose(true, &[], None).unwrap().connections.address(),
            first.connections.address()
        );
    }
    let mut asked = Vec::new();
    for _ in 0..3 {
        asked.push(gateways.choose(true, &asked, None).unwrap().clone());
    }
    assert_eq!(asked.last().unwrap().connections.address(), first.connections.address());
}

#[test]
fn a_second_opinion_comes_from_another_gateway_unless_that_fails() {
    let addresses = ["a:1", "b:1"].map(ToOwned::to_owned);
    let gateways = Gateways::new(
        &addresses,
        None,
        Filers::new(Vec::new()),
        &TaskTracker::new(),
        &CancellationToken::new(),
    );
    let second = || gateways.choose(false, &[], gateways.all.first()).unwrap().address();
    assert_eq!([second(), second()], ["b:1"; 2]);
    gateways.all[1].doubt(false);
    assert_eq!([second(), second()], ["a:1"; 2]);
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
