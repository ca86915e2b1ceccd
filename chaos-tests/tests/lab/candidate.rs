//! A node fails between its election and the opening of its epoch.

use std::fs;
use std::thread;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_chaos::nemesis;

use super::RECOVERY;
use super::rebuild::{survives, under_load};

/// An agent logs this just before it writes the epoch row.
const ARMED: &str = "door state=Replicas";
/// That row takes some milliseconds.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The agent must not wait indefinitely for the epoch row. If the signal comes late, the test covers a hung open
/// primary.
///
/// Scenario: The server that a switchover goes to hangs just before it opens. Another node leads, and the hung one is restarted.
#[tokio::test(flavor = "multi_thread")]
async fn a_candidate_whose_server_hangs_is_given_up() {
    let (alone, before, workload) = under_load().await;
    let (lab, target) = (&alone.lab, before.ack_set[0].as_str());
    let log = lab.dir().join(format!("log/{target}.log"));
    let armings = || fs::read_to_string(&log).unwrap().matches(ARMED).count();
    let (earlier, begun) = (armings(), Clock.now());
    thread::scope(|scope| {
        // The command may report that another node became primary.
        scope.spawn(|| lab.run(&["switchover", "--to", target]).unwrap());
        while armings() == earlier {
            assert!(Clock.now().since(begun) < RECOVERY, "{target} is not armed");
            thread::sleep(POLL_INTERVAL);
        }
        nemesis::freeze_server(lab, target).unwrap();
    });
    lab.wait("another node to lead", RECOVERY, |status| {
        status.phase == "open" && status.primary.as_deref() != Some(target)
    })
    .unwrap();
    let after = lab.wait_healthy(2 * RECOVERY).unwrap();
    survives(&alone, workload, &after).await;
}
