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

/// How long a stop waits for a replica that was just restarted: Docker kills after 10 s, and the handover is still to come.
const SUCCESSOR_MAX: Duration = Duration::from_secs(7);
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

/// A replica that was just restarted gets a full copy, and then writes its first log. Without the copy the shard would stand still. If it
/// led without the log and died, neither server could start without a person.
pub(super) async fn wait_for_successor(console: Console, client: &Client, home: &Home) {
    let Some(why) = unready(client, home).await else { return };
    console.remark(format_args!("the handover waits until {why}"));
    let ready = async {
        while unready(client, home).await.is_some() {
            sleep(LOOK_EVERY).await;
        }
    };
    if timeout(SUCCESSOR_MAX, ready).await.is_err() {
        console.remark(format_args!("the handover waits no longer than {SUCCESSOR_MAX:?}"));
    }
}

/// What is worth waiting for.
async fn unready(client: &Client, home: &Home) -> Option<String> {
    let (own, _) = home.cluster()?;
    let sights = client.look(std::slice::from_ref(&home.address)).await;
    let Some(Step::HandOver { node, .. }) = successor(&own.id, &sights) else {
        let runs = |address: &String| matches!(sights.get(address), Some(Sight::Answers(_) | Sight::Busy { .. }));
        let known = home.nodes()?;
        let mut replicas = known.values().filter(|line| line.master() == Some(&own.id));
        let copying = replicas.find(|line| line.address.as_ref().is_some_and(runs))?;
        return runs(&home.address).then(|| format!("{} has a whole copy", copying.id));
    };
    let (address, _) = sights.iter().find(|(_, sight)| is_still_there(&node, sight))?;
    let asked = async { client.peer(address).await?.is_rewriting_log().await };
    let is_rewriting = asked.await.unwrap_or_else(|error| error.is_timeout());
    is_rewriting.then(|| format!("{node} has written its log"))
}
