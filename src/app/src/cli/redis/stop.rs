//! The planned stop of a Redis server: a master hands over first.

use std::process::ExitStatus;
use std::time::Duration;

use quorate_model::redis::{Sight, Sights, Step};
use quorate_planner::redis::{is_still_there, successor};
use quorate_redis::{Client, Home};
use tokio::process::Child;
use tokio::time::{Instant, sleep, timeout};

use super::newcomer::LOOK_EVERY;
use super::promote;
use crate::cli::child;
use crate::output::Console;

/// How long a stop waits for the successor's log: Docker kills after 10 s, and the handover is still to come.
const SUCCESSORS_LOG_MAX: Duration = Duration::from_secs(7);
/// For how long a handover is tried again. Either server may stall for a moment, as when it syncs a file.
const RETRY_MAX: Duration = Duration::from_secs(3);

/// Lets a replica take over, and then ends the server.
pub(super) async fn stop(
    console: Console,
    client: &Client,
    home: &Home,
    server: &mut Child,
) -> anyhow::Result<ExitStatus> {
    let deadline = Instant::now() + RETRY_MAX;
    while let Some((own, _)) = home.cluster() {
        let sights = client.look(std::slice::from_ref(&home.address)).await;
        if let Some(step) = successor(&own.id, &sights) {
            console.remark(promote(client, &step, &sights).await);
        }
        if !may_hand_over(home, &sights) {
            break;
        }
        if Instant::now() >= deadline {
            console.remark(format_args!(
                "{} stops without a handover: no replica was ready",
                own.id
            ));
            break;
        }
        sleep(LOOK_EVERY).await;
    }
    child::stop(console, server).await
}

/// Whether it still has slots and a replica, and neither is known to be gone. Its `nodes.conf` tells also while it is silent.
fn may_hand_over(home: &Home, sights: &Sights) -> bool {
    let may_live = |address: &String| !matches!(sights.get(address), Some(Sight::Refuses | Sight::Unreachable { .. }));
    let known = home.nodes().unwrap_or_default();
    let Some(own) = known.values().find(|line| line.myself && !line.slots.is_empty()) else {
        return false;
    };
    let replicas = known.values().filter(|line| line.master() == Some(&own.id));
    may_live(&home.address) && replicas.filter_map(|line| line.address.as_ref()).any(may_live)
}

/// A replica that was just restarted writes its first log. If it led and died before that ends, neither server could start without a person.
pub(super) async fn wait_for_successors_log(console: Console, client: &Client, home: &Home) {
    let sights = client.look(std::slice::from_ref(&home.address)).await;
    let Some(Step::HandOver { node, .. }) = home.cluster().and_then(|(own, _)| successor(&own.id, &sights)) else {
        return;
    };
    let Some((address, _)) = sights.iter().find(|(_, sight)| is_still_there(&node, sight)) else {
        return;
    };
    let is_rewriting = async || {
        let asked = async { client.peer(address).await?.is_rewriting_log().await };
        asked.await.unwrap_or_else(|error| error.is_timeout())
    };
    if !is_rewriting().await {
        return;
    }
    console.remark(format_args!("the handover waits until {node} has written its log"));
    let written = async {
        while is_rewriting().await {
            sleep(LOOK_EVERY).await;
        }
    };
    if timeout(SUCCESSORS_LOG_MAX, written).await.is_err() {
        console.remark(format_args!(
            "{node} still writes its log after {SUCCESSORS_LOG_MAX:?}, and takes over all the same"
        ));
    }
}
