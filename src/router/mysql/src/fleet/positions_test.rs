//! Checks that a known position is discarded when its node leaves the route table or may have restarted.

use super::*;

fn endpoint(node: &str) -> Endpoint {
    Endpoint {
        node: node.into(),
        door: format!("{node}:1"),
    }
}

fn table(epoch: u64, writable: Option<&str>, readable: &[&str]) -> RouteTable {
    RouteTable {
        cluster: "lab".into(),
        epoch: Epoch(epoch),
        index: 1,
        revision: 0,
        writable: writable.map(endpoint),
        elected: None,
        standby: Vec::new(),
        lazy_confirmation: false,
        readable: readable.iter().map(|node| endpoint(node)).collect(),
    }
}

fn server(fleet: &Fleet, node: &str) -> Arc<Server> {
    fleet.view().server(&node.into()).unwrap().clone()
}

#[test]
fn a_position_is_kept_while_the_node_stays() {
    let fleet = Fleet::new();
    fleet.apply_route_table(&table(1, Some("m1"), &["m2", "m3"]));
    server(&fleet, "m2").advance_applied(7);
    server(&fleet, "m2").advance_applied(5);
    fleet.apply_route_table(&table(2, Some("m3"), &["m2"]));
    assert_eq!(server(&fleet, "m2").applied(), 7);
    assert_eq!(fleet.view().primary.as_ref().unwrap().node().as_str(), "m3");
    assert_eq!(fleet.view().replicas.len(), 1);
}

#[test]
fn a_returning_node_ignores_late_updates_for_its_former_entry() {
    let fleet = Fleet::new();
    fleet.apply_route_table(&table(1, Some("m1"), &["m2", "m3"]));
    let former = server(&fleet, "m2");
    former.advance_applied(70);
    fleet.apply_route_table(&table(1, Some("m1"), &["m3"]));
    fleet.apply_route_table(&table(1, Some("m1"), &["m2", "m3"]));
    former.advance_applied(80);
    assert_eq!(server(&fleet, "m2").applied(), 0);
}

#[test]
fn a_suspect_server_is_reset_and_keeps_its_load() {
    let fleet = Fleet::new();
    fleet.apply_route_table(&table(1, Some("m1"), &["m2"]));
    let former = server(&fleet, "m2");
    former.advance_applied(70);
    former.set_lag(Some(Duration::ZERO), Moment::from_micros(5_000_000));
    let _statement = former.load.begin();
    fleet.invalidate(&former);
    let fresh = server(&fleet, "m2");
    assert_eq!((fresh.applied(), fresh.lag(), fresh.load.outstanding()), (0, None, 1));
    // A second report about the old `Server` changes nothing.
    fresh.advance_applied(60);
    fleet.invalidate(&former);
    assert_eq!(server(&fleet, "m2").applied(), 60);
}

#[test]
fn a_lag_is_kept_with_its_moment() {
    let fleet = Fleet::new();
    fleet.apply_route_table(&table(1, None, &["m2"]));
    let m2 = server(&fleet, "m2");
    assert_eq!(m2.lag(), None);
    let at = Moment::from_micros(90 * 86_400 * 1_000_000);
    for (reported, kept) in [(0, 0), (1234, 1234), (u64::MAX / 2_000_000, LAG_MAX_MS)] {
        m2.set_lag(Some(Duration::from_millis(reported)), at);
        let lag = Duration::from_millis(kept);
        assert_eq!(m2.lag(), Some(Lag { lag, at }));
    }
    m2.set_lag(None, at);
    assert_eq!(m2.lag(), None);
}

#[test]
fn latency_follows_slowly_and_outstanding_exactly() {
    let fleet = Fleet::new();
    fleet.apply_route_table(&table(1, None, &["m2"]));
    let load = server(&fleet, "m2").load.clone();
    load.record_latency(Duration::from_micros(100));
    assert_eq!(load.latency(), Duration::from_micros(100));
    load.record_latency(Duration::from_micros(900));
    assert_eq!(load.latency(), Duration::from_micros(200));
    let (a, b) = (load.begin(), load.begin());
    assert_eq!(load.outstanding(), 2);
    drop((a, b));
    assert_eq!(load.outstanding(), 0);
}

#[tokio::test]
async fn an_elected_node_is_primary_but_not_open() {
    let fleet = Fleet::new();
    fleet.apply_route_table(&table(1, Some("m1"), &["m2", "m3"]));
    let load = server(&fleet, "m2").load.clone();
    fleet.apply_route_table(&RouteTable {
        elected: Some(endpoint("m2")),
        ..table(2, None, &["m3"])
    });
    assert!(fleet.view().primary.is_none());
    let (leader, epoch) = fleet.wait_for_primary().await;
    assert_eq!((leader.node().as_str(), epoch), ("m2", Epoch(2)));
    assert!(Arc::ptr_eq(&leader.load, &load), "the same node");
    fleet.apply_route_table(&table(2, Some("m2"), &["m3"]));
    assert!(Arc::ptr_eq(&fleet.wait_for_open_primary().await.0, &leader));
}

#[test]
fn an_unknown_position_delays_reads_but_does_not_bound_later_writes() {
    let fleet = Fleet::new();
    let (seen, next_epoch) = (Epoch(3).first_seq() + 7, Epoch(4).first_seq());
    fleet.acknowledged(seen);
    assert_eq!(fleet.record_unknown_commit(Epoch(3)), next_epoch);
    assert_eq!(
        (fleet.highest_seen(), fleet.global_causal_position()),
        (seen, next_epoch)
    );
    fleet.acknowledged(next_epoch + 1);
    assert_eq!(
        (fleet.highest_seen(), fleet.global_causal_position()),
        (next_epoch + 1, next_epoch + 1)
    );
}
