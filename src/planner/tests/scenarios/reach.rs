//! Nodes that only some of the others can reach.

use std::time::Duration;

use crate::scene::{Scene, node};

/// `status` said that no write is acknowledged while all were.
#[test]
fn a_primary_that_only_the_supervisors_miss_blocks_no_writes() {
    let mut scene = Scene::open();
    scene.pass(15_000);
    assert!(scene.plan().blocked.unwrap().why.starts_with("it is not known"));
    scene.refresh_except(&["m1"]);
    for (silence_ms, blocked) in [(100, false), (15_000, true)] {
        for replica in ["m2", "m3"] {
            scene.again(replica, |report| {
                report.source_silence = Some(Duration::from_millis(silence_ms));
            });
        }
        assert_eq!(scene.plan().blocked.is_some(), blocked, "{silence_ms} ms");
    }
}

#[test]
fn a_node_that_most_routers_cannot_reach_is_the_last_choice() {
    let mut scene = Scene::open();
    scene.seen.routers.clear();
    let routers = [("r1", "m2"), ("r2", "m3"), ("r3", "m3")];
    for (router, _) in routers {
        scene.router(router, 1);
    }
    for (router, successor) in routers {
        let report = &mut scene.seen.routers.get_mut(&router.into()).unwrap().value;
        report.unreachable.insert(node("m2"), "refused".to_owned());
        assert_eq!(scene.plan().forecast.successor, Some(node(successor)), "{router}");
    }
}
