//! A router that loses the supervisors in the middle of a failover has a table without a primary, and would dial nobody ever again. Then no
//! one could tell that it still runs. So it asks the doors that it knew whether they have gone on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::Epoch;
use quorate_model::mariadb::Endpoint;
use quorate_router_core::route::{Access, Route};
use tokio::sync::watch;
use tokio::time::sleep;

use super::door::{DoorError, Visitor};

/// Far longer than a failover takes.
const ASK_EVERY: Duration = Duration::from_secs(3);

/// Until no more tables can come.
pub async fn watch_doors(visitor: Arc<Visitor>, mut routes: watch::Receiver<Route>) {
    let mut doors = BTreeMap::new();
    loop {
        let route = routes.borrow_and_update().clone();
        // The supervisors reach it again.
        visitor.refusals.clear();
        // Of every table: the last open one may name only the primary that has died.
        let named = route.readable().iter().chain(route.leader());
        doors.extend(named.map(|door| (door.node.clone(), door.clone())));
        let asking = doors.values().filter(|_| !route.is_open());
        let asking: Vec<_> = asking.map(|door| ask(&visitor, door, route.epoch())).collect();
        let any = !asking.is_empty();
        tokio::select! {
            changed = routes.changed() => if changed.is_err() { return },
            _never = join_all(asking), if any => {}
        }
    }
}

/// Once the door knows more than the table, it is dialled under an epoch that is over. Its agent reports the refusals, and they make this
/// router unready, as with a table that names a former primary.
async fn ask(visitor: &Visitor, door: &Endpoint, closed: Epoch) {
    let mut epoch = closed;
    loop {
        sleep(ASK_EVERY).await;
        let has_gone_on = match visitor.knock(door, epoch, Access::Write).await {
            Ok(_) => true,
            Err(DoorError::Refused { code, .. }) => code.needs_supervisors(),
            Err(_) => false,
        };
        if has_gone_on {
            epoch = Epoch(closed.0.saturating_sub(1));
        }
    }
}
