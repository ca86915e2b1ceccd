//! Drains the gateways and filers whose agents announce a planned stop (docs/decisions/seaweedfs-restarts.md).
//!
//! An agent publishes a drain notice in the filers, and withdraws it just before it stops its server. The server is
//! drained from the notice until it answers again. Writes also wait while a filer stops, because every gateway takes
//! some of its locks from every filer.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::{Method, Uri};
use quorate_dns::Freshness;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::connections::Connections;
use super::filers::{Filers, HEALTH_PATH, json};

/// The listing of the notices. A file's name is `ROLE@IP:PORT`.
const NOTICES: &str = "/etc/quorate/draining/?limit=100";
/// Between polls. A filer's agent allows for this time.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The poll interval while a notice exists, so that writes are already waiting when the filer stops, 500 ms after the
/// withdrawal.
const POLL_DRAINING_EVERY: Duration = Duration::from_millis(100);
/// For a listing or a health check. A busy store needs over a second.
const REQUEST_MAX: Duration = Duration::from_secs(3);
/// From the withdrawal of a notice until the server has exited. It never does if the notice has only expired.
const EXIT_MAX: Duration = Duration::from_secs(3);
/// The masters take a filer out of the lock ring 1 s after its exit (`LockRingStabilizationInterval`), and then notify
/// the others.
const RING_CHANGE: Duration = Duration::from_millis(1250);
/// Between health checks of a server that exits, and of one that has stopped.
const EXIT_POLL_EVERY: Duration = Duration::from_millis(50);
const RETURN_POLL_EVERY: Duration = Duration::from_millis(250);
/// A server that stays away for longer counts as failed instead of drained.
const RETURN_MAX: Duration = Duration::from_mins(5);

/// The planned stops that this router knows of.
#[derive(Debug, Default)]
pub(super) struct Drain {
    notices: watch::Sender<BTreeSet<SocketAddr>>,
    /// The filers that are leaving SeaweedFS's lock ring, which assigns each lock to a filer. Writes wait meanwhile.
    stopping_filers: watch::Sender<usize>,
}

/// What kind of server stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Gateway,
    Filer,
}

impl Drain {
    /// Follows the notices until `stop`. Without filers there are none.
    pub(super) fn start<'a>(
        self: &Arc<Self>,
        gateways: impl Iterator<Item = &'a Arc<Connections>>,
        filers: &'a Arc<Filers>,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) {
        tasks.spawn(
            stop.clone()
                .run_until_cancelled_owned(self.clone().poll(filers.clone())),
        );
        let gateways = gateways.map(|gateway| (gateway, Role::Gateway));
        for (server, role) in gateways.chain(filers.all.iter().map(|filer| (filer, Role::Filer))) {
            let following = self.clone().follow(server.clone(), role);
            tasks.spawn(stop.clone().run_until_cancelled_owned(following));
        }
    }

    /// Polls the notices. It stays with one filer until that fails, so that a hung one delays only one poll.
    async fn poll(self: Arc<Self>, filers: Arc<Filers>) {
        let mut failures = 0_usize;
        for filer in filers.all.iter().cycle() {
            while let Ok(Some(listing)) = timeout(REQUEST_MAX, json(filer, NOTICES)).await {
                failures = 0;
                self.publish(addresses(&listing)).await;
            }
            failures = failures.saturating_add(1);
            if failures >= filers.all.len() {
                self.publish(BTreeSet::new()).await;
            }
        }
    }

    /// Returns when the next poll is due.
    async fn publish(&self, notices: BTreeSet<SocketAddr>) {
        let pause = if notices.is_empty() {
            POLL_EVERY
        } else {
            POLL_DRAINING_EVERY
        };
        self.notices.send_replace(notices);
        sleep(pause).await;
    }

    /// Drains one server at each of its planned stops.
    async fn follow(self: Arc<Self>, server: Arc<Connections>, role: Role) {
        let mut notices = self.notices.subscribe();
        while let Some(address) = announced(&mut notices, &server).await {
            tracing::info!(
                server = server.address(),
                ?role,
                "draining a SeaweedFS server for its planned stop"
            );
            server.set_draining(true);
            if notices.wait_for(|all| !all.contains(&address)).await.is_err() {
                return;
            }
            let filer_count = usize::from(role == Role::Filer);
            self.stopping_filers.send_modify(|count| *count += filer_count);
            if timeout(EXIT_MAX, exited(&server)).await.is_ok() {
                sleep(RING_CHANGE).await;
            }
            self.stopping_filers.send_modify(|count| *count -= filer_count);
            let _back_or_failed = timeout(RETURN_MAX, returned(&server)).await;
            server.set_draining(false);
        }
    }

    /// Waits while a filer stops.
    pub(super) async fn wait_for_stopping_filers(&self) {
        if *self.stopping_filers.borrow() == 0 {
            return;
        }
        let mut stopping_filers = self.stopping_filers.subscribe();
        let left = async { stopping_filers.wait_for(|count| *count == 0).await.is_ok() };
        let _left_or_overdue = timeout(EXIT_MAX.saturating_add(RING_CHANGE), left).await;
    }
}

/// Waits for a notice that names the server, and returns the address in it.
async fn announced(notices: &mut watch::Receiver<BTreeSet<SocketAddr>>, server: &Connections) -> Option<SocketAddr> {
    loop {
        if !notices.borrow_and_update().is_empty() {
            let resolved = timeout(REQUEST_MAX, quorate_dns::resolve(server.address(), Freshness::CURRENT)).await;
            let mut resolved = resolved.ok().and_then(Result::ok).into_iter().flatten();
            if let Some(address) = resolved.find(|address| notices.borrow().contains(address)) {
                return Some(address);
            }
        }
        notices.changed().await.ok()?;
    }
}

async fn exited(server: &Arc<Connections>) {
    while is_up(server).await {
        sleep(EXIT_POLL_EVERY).await;
    }
}

async fn returned(server: &Arc<Connections>) {
    while timeout(REQUEST_MAX, is_up(server)).await != Ok(true) {
        sleep(RETURN_POLL_EVERY).await;
    }
}

/// A service mesh answers 503 for a server that is down. The caller sets the timeout.
async fn is_up(server: &Arc<Connections>) -> bool {
    let response = server.send_empty(Method::GET, Uri::from_static(HEALTH_PATH)).await;
    response.is_ok_and(|response| !response.status().is_server_error())
}

fn addresses(listing: &Value) -> BTreeSet<SocketAddr> {
    let address = |entry: &Value| entry.get("FullPath")?.as_str()?.rsplit_once('@')?.1.parse().ok();
    let entries = listing.get("Entries").and_then(Value::as_array);
    entries.into_iter().flatten().filter_map(address).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_files_and_empty_listings_name_no_server() {
        let names = ["filer@10.0.0.1:8888", "gateway@[::1]:8333", "notes", "gateway@host:1"];
        let entries = names.map(|name| serde_json::json!({"FullPath": format!("/etc/quorate/draining/{name}")}));
        let expected = ["10.0.0.1:8888", "[::1]:8333"].map(|it| it.parse().unwrap());
        assert_eq!(addresses(&serde_json::json!({"Entries": entries})), expected.into());
        assert!(addresses(&serde_json::json!({"Entries": null})).is_empty());
        assert!(addresses(&Value::Null).is_empty());
    }
}
