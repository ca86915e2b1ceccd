//! The disk watch of `redis serve`: supervisors hear of a disk that fills, and a master hands over before it is full.

use std::convert::Infallible;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::files::disk_space;
use quorate_model::redis::{Sight, Step};
use quorate_planner::redis::{has_room, is_nearly_full, successor};
use quorate_redis::{AskError, Client, Home, Peer};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::output::Console;

/// Between measurements.
const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// A handover is tried at every so many measurements in a row that call for one. The replica's parent has told of its own disk by then.
const TRY_EVERY: u64 = 5;

/// Watches for as long as the server runs.
pub(super) async fn attend(console: Console, client: &Client, home: &Home) -> Infallible {
    let (mut notice, mut full_for) = (None, 0_u64);
    loop {
        sleep(MEASURE_EVERY).await;
        let dir = home.dir().to_owned();
        // A disk that hangs must not hold up the parent's other duties.
        let space = spawn_blocking(move || disk_space(&dir).ok()).await.ok().flatten();
        let Some(percent) = space.filter(|it| it.is_filling()).map(|it| it.used_percent()) else {
            (notice, full_for) = (None, 0);
            continue;
        };
        notice = announce(client, home, notice, percent).await.ok();
        full_for = if is_nearly_full(percent) { full_for + 1 } else { 0 };
        if full_for > 0 && full_for.is_multiple_of(TRY_EVERY) {
            hand_over(console, client, home, percent).await;
        }
    }
}

/// Returns the connection whose name tells it. The notice ends with that.
async fn announce(client: &Client, home: &Home, open: Option<Peer>, percent: u64) -> Result<Peer, AskError> {
    let mut server = match open {
        Some(server) => server,
        None => client.peer(&home.address).await?,
    };
    server.announce_disk(percent).await?;
    Ok(server)
}

async fn hand_over(console: Console, client: &Client, home: &Home, percent: u64) {
    let Some((own, _)) = home.cluster().filter(|(own, _)| !own.slots.is_empty()) else {
        return;
    };
    let sights = client.look(std::slice::from_ref(&home.address)).await;
    let Some(step) = successor(&own.id, &sights) else {
        return;
    };
    let Step::HandOver { node, .. } = &step else { return };
    let can_write = |sight: &Sight| matches!(sight, Sight::Answers(view) if view.id == *node && view.refuses.is_none());
    let Some((address, _)) = sights.iter().find(|(_, sight)| can_write(sight)) else {
        return;
    };
    if !client.parent(address).await.is_some_and(|it| has_room(it.disk_percent)) {
        return;
    }
    match client.carry_out(&step, &sights).await {
        Ok(()) => console.remark(format_args!("the disk is {percent} % full: {step}")),
        Err(error) => console.remark(format_args!("the disk is {percent} % full; {step}: {}", chain(&error))),
    }
}
