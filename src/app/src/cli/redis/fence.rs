//! The write fence of `redis serve`: a master that was replaced behind its back takes no writes.
//!
//! With `min-replicas-to-write 1` a master refuses writes from the moment its replica leaves to lead. Set for good, it would refuse them
//! whenever that replica dies. So the parent sets it while there is a replica, and lifts it once the other nodes say that none took over.

use std::convert::Infallible;
use std::time::Duration;

use quorate_api::chain;
use quorate_planner::redis::may_write_alone;
use quorate_redis::{AskError, Client, Home, Peer, Protection};
use tokio::time::sleep;

use super::newcomer::LOOK_EVERY;
use crate::output::Console;

const SETTING: &str = "min-replicas-to-write";
/// Between questions to a server that no missing replica can hold up.
const CALM: Duration = Duration::from_millis(500);

/// Further arguments of a server that is fenced. It starts unfenced, whatever `CONFIG REWRITE` has left in its file.
pub(super) fn arguments() -> [String; 4] {
    ["--min-replicas-to-write", "0", "--min-replicas-max-lag", "2"].map(str::to_owned)
}

/// Holds the connection by which supervisors know that the server has a parent. With `fences` it keeps the setting right.
pub(super) async fn attend(console: Console, client: &Client, home: &Home, fences: bool) -> Infallible {
    let mut is_told = false;
    loop {
        sleep(LOOK_EVERY).await;
        // It is on its way up or down, or busy.
        let Ok(mut server) = client.peer(&home.address).await else {
            continue;
        };
        let Err(error) = watch(console, client, home, &mut server, fences).await;
        if matches!(&error, AskError::Server(error) if matches!(error.code(), Some("NOPERM" | "NOAUTH" | "ERR"))) {
            if !std::mem::replace(&mut is_told, true) {
                console.remark(format_args!(
                    "the account needs CLIENT SETNAME, INFO and CONFIG SET: {}",
                    chain(&error)
                ));
            }
            sleep(CALM).await;
        }
    }
}

async fn watch(
    console: Console,
    client: &Client,
    home: &Home,
    server: &mut Peer,
    fences: bool,
) -> Result<Infallible, AskError> {
    server.introduce_parent().await?;
    loop {
        let Protection {
            is_master,
            has_replica,
            needs_replica,
        } = server.protection().await?;
        let wanted = is_master && has_replica;
        if fences && wanted != needs_replica && (wanted || !is_master || is_still_master(client, home).await) {
            server.set(&[(SETTING, u8::from(wanted).to_string())]).await?;
            if is_master && !wanted {
                console.remark("no replica keeps up and none has taken over: writes go on without one");
            }
        }
        sleep(if fences && is_master { LOOK_EVERY } else { CALM }).await;
    }
}

async fn is_still_master(client: &Client, home: &Home) -> bool {
    let Some((own, mut all)) = home.cluster() else {
        return true;
    };
    all.push(home.address.clone());
    may_write_alone(&own.id, &client.look(&all).await)
}
