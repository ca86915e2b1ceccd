//! The agent persists ACL changes and copies them from other nodes. Redis does neither
//! (docs/decisions/redis-failover.md).
//!
//! Each agent publishes the versions of its users in the name of a client connection, where the other agents read them.
//!
//! The changes of a server outside any cluster do not override the users of a cluster that it joins (`keep_local`).

use std::collections::BTreeMap;
use std::fs;
use std::future::pending;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::clock::Clock;
use quorate_api::log_limit::LogLimit;
use quorate_model::redis::NodeLine;
use quorate_planner::redis::{AclState, UserChanges, UserRules};
use quorate_redis::{Client, DataDir, NodeQueryError, Peer};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::cluster_clock::ClusterClock;
use super::integrity::blocking_io;
use crate::host::error::ServeError;
use crate::host::ticks::next_tick;

const FILE: &str = "quorate-users.json";
/// The interval between attempts to reach a starting server, which lacks the recorded changes until then.
const CONNECT_EVERY: Duration = Duration::from_millis(20);
/// The interval between polls of the server's own users.
const POLL_EVERY: Duration = Duration::from_millis(250);
/// Polls between comparisons with one other node.
const COMPARE_EVERY: usize = 8;
/// Polls between reads of other nodes' versions while no difference is seen. `CLIENT LIST` is slow with many clients.
const REFRESH_EVERY: usize = 1200;
/// Polls between readings of the other nodes' clocks.
const READ_CLOCKS_EVERY: usize = 120;
/// Nodes whose versions are read together.
const PEERS_MAX: usize = 8;
/// A change is published after this delay. A router sends it to every node, and a node that had copied it first would apply it twice.
const PUBLISH_DELAY_MS: u64 = 3000;
/// The interval between repetitions of a warning.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The content of [`FILE`].
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Stored {
    changes: UserChanges,
    /// A digest of each user's definition in the configuration at the last start.
    configured: BTreeMap<String, String>,
}

/// Keeps the ACL users of one server process.
pub(super) struct UserSync<'a> {
    client: &'a Client,
    data_dir: &'a DataDir,
    state: AclState,
    configured: BTreeMap<String, String>,
    stored: Stored,
    clock: ClusterClock,
    warnings: LogLimit<()>,
}

/// Keeps the server's ACL users in sync for as long as it runs.
pub(super) async fn run(users: Option<&mut UserSync<'_>>) -> ! {
    let Some(users) = users else { pending().await };
    loop {
        sleep(CONNECT_EVERY).await;
        let Ok(mut server) = users.client.peer(&users.data_dir.address).await else {
            continue;
        };
        let Err(error) = users.sync_loop(&mut server).await;
        if let Some(code @ ("NOPERM" | "NOAUTH" | "ERR")) = error.code() {
            users.warn(&format!(
                "the server returned {code}. Grant the agent's account ACL and CLIENT, or use --no-sync-users"
            ));
        }
        sleep(POLL_EVERY).await;
    }
}

impl<'a> UserSync<'a> {
    /// Reads the stored changes before the server starts. Starting without them could restore revoked access.
    pub(super) fn load(client: &'a Client, data_dir: &'a DataDir) -> Result<Self, ServeError> {
        let path = data_dir.dir().join(FILE);
        let stored = read(&path).map_err(|source| ServeError::AclFile { path, source })?;
        let digest = |(name, line): (String, String)| (name, hex::encode(Sha256::digest(line)));
        let configured: BTreeMap<String, String> = data_dir.configured_users().into_iter().map(digest).collect();
        let modified = data_dir.configured_at().map(|at| at.min(Clock.unix()));
        let edited_at = |name: &str| modified.filter(|_| configured.get(name) != stored.configured.get(name));
        let state = AclState::new(stored.changes.clone(), edited_at);
        Ok(Self {
            client,
            data_dir,
            state,
            configured,
            stored,
            clock: ClusterClock::default(),
            warnings: LogLimit::new(WARN_EVERY),
        })
    }

    /// Persists the last changes before a planned stop.
    pub(super) async fn flush(&mut self) {
        if let Ok(mut server) = self.client.peer(&self.data_dir.address).await
            && self.observe(&mut server).await.is_ok()
        {
            self.save().await;
        }
    }

    async fn sync_loop(&mut self, server: &mut Peer) -> Result<!, NodeQueryError> {
        let (mut round, mut polls) = (0_usize, 0_u64);
        let mut fetched = Vec::new();
        loop {
            self.observe(server).await?;
            let is_alone = round == 0
                && blocking_io(self.data_dir, DataDir::nodes)
                    .await
                    .is_some_and(|nodes| nodes.len() == 1);
            for (versions, listed) in fetched.drain(..) {
                self.state.merge(&versions, &listed);
            }
            self.apply(server).await?;
            self.save().await;
            // Routers wait for this count before they acknowledge a change.
            polls = polls.saturating_add(1);
            let versions = publishable_versions(self.state.versions(), self.clock.at(Clock.unix()).0);
            server.publish_user_versions(&versions, polls).await?;
            // A new node stays in round 0, and so reads all users as soon as it has joined.
            if !is_alone {
                self.read_clocks(round).await;
                fetched = self.fetch(round).await;
                round = round.wrapping_add(1);
            }
            if fetched.is_empty() {
                next_tick(POLL_EVERY).await;
            }
        }
    }

    async fn observe(&mut self, server: &mut Peer) -> Result<(), NodeQueryError> {
        let now = self.clock.at(Clock.unix());
        self.state.observe(server.user_rules().await?, now);
        if !self.state.changes().is_empty() && server.is_alone().await? {
            self.state.keep_local();
        }
        Ok(())
    }

    async fn apply(&mut self, server: &mut Peer) -> Result<(), NodeQueryError> {
        let mut accepted = Vec::new();
        for (name, rules) in self.state.pending() {
            match server.replace_user(&name, rules.as_deref()).await {
                Ok(()) => accepted.push(name),
                // Only the code is logged: the message quotes rules.
                Err(error) => match error.code() {
                    Some(code) => self.warn(&format!(
                        "the server rejects user {:?} with {code}. Check that it knows the commands in the rules, and that the \
                         agent's account may run ACL SETUSER and ACL DELUSER", readable(&name)
                    )),
                    None => return Err(error),
                },
            }
        }
        if !accepted.is_empty() {
            let mut listed = server.user_rules().await?;
            accepted
                .iter()
                .for_each(|name| self.state.applied(name, listed.remove(name)));
            let names: Vec<String> = accepted.iter().map(|name| readable(name)).collect();
            tracing::info!("updated ACL users {names:?}");
        }
        Ok(())
    }

    /// Reads the clocks of some other nodes, if this round is due for it.
    async fn read_clocks(&mut self, round: usize) {
        if !round.is_multiple_of(READ_CLOCKS_EVERY) {
            return;
        }
        // Every agent reads the same nodes, so that all find the same median.
        let nodes = blocking_io(self.data_dir, DataDir::nodes).await.unwrap_or_default();
        let read = nodes.values().take(PEERS_MAX).map(async |node| {
            let mut peer = self.connect(node).await?;
            let before = Clock.unix();
            let time = peer.time().await.ok()?;
            ClusterClock::offset_ms(before, time, Clock.unix())
        });
        let offsets = join_all(read).await.into_iter().flatten().collect();
        self.clock.update(offsets, nodes.len().min(PEERS_MAX));
    }

    /// The versions and rules of other nodes, if this round is due for them.
    async fn fetch(&self, round: usize) -> Vec<(BTreeMap<String, u64>, UserRules)> {
        if !round.is_multiple_of(COMPARE_EVERY) {
            return Vec::new();
        }
        let mut others: Vec<NodeLine> = self
            .data_dir
            .nodes()
            .unwrap_or_default()
            .into_values()
            .filter(|it| !it.myself)
            .collect();
        let first = round / COMPARE_EVERY % others.len().max(1);
        others.rotate_left(first);
        if !round.is_multiple_of(REFRESH_EVERY) {
            let listed = async { self.connect(others.first()?).await?.user_rules().await.ok() };
            if !listed.await.is_some_and(|listed| self.state.differs_from(&listed)) {
                return Vec::new();
            }
        }
        let read = others.iter().take(PEERS_MAX).map(async |node| {
            let mut peer = self.connect(node).await?;
            Some((peer.user_versions().await.ok()?, peer.user_rules().await.ok()?))
        });
        join_all(read).await.into_iter().flatten().collect()
    }

    /// Connects to a node and verifies its ID, because the address may now belong to a node of another cluster.
    async fn connect(&self, node: &NodeLine) -> Option<Peer> {
        let mut peer = self.client.peer(node.address.as_ref()?).await.ok()?;
        (peer.id().await.ok()? == node.id).then_some(peer)
    }

    async fn save(&mut self) {
        let current = Stored {
            changes: self.state.changes().clone(),
            configured: self.configured.clone(),
        };
        if current == self.stored || current.changes.is_empty() {
            return;
        }
        let directory: PathBuf = self.data_dir.dir().to_owned();
        let written = spawn_blocking(move || write(&directory, &current).map(|()| current)).await;
        match written.map_err(io::Error::other).flatten() {
            Ok(current) => self.stored = current,
            Err(error) => self.warn(&format!(
                "cannot write `{FILE}`: {error}. Check the data directory's space and permissions"
            )),
        }
    }

    fn warn(&self, problem: &str) {
        if self.warnings.due((), Clock.now()).is_some() {
            tracing::warn!("ACL users are not kept in sync: {problem}");
        }
    }
}

fn publishable_versions(mut versions: BTreeMap<String, u64>, now_ms: u64) -> BTreeMap<String, u64> {
    versions.retain(|_, version| version.abs_diff(now_ms) >= PUBLISH_DELAY_MS);
    versions
}

/// Names are held with one character per byte.
fn readable(name: &str) -> String {
    let bytes: Vec<u8> = name.chars().flat_map(u8::try_from).collect();
    String::from_utf8_lossy(&bytes).into_owned()
}

fn read(path: &Path) -> io::Result<Stored> {
    match fs::read(path) {
        // The parser's message may quote rules.
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|_| io::Error::other("the file is damaged")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Stored::default()),
        Err(error) => Err(error),
    }
}

/// Replaces the file atomically, with mode 0600.
fn write(directory: &Path, stored: &Stored) -> io::Result<()> {
    // The flush before a stop can overlap the write of a cancelled poll.
    let options = quorate_fs::Options::PRIVATE.concurrent();
    quorate_fs::replace(&directory.join(FILE), &serde_json::to_vec(stored)?, options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_that_a_router_may_still_be_sending_is_not_published() {
        let versions = [("old", 1000), ("fresh", 9000), ("skewed", 99_000)].map(|(name, at)| (name.to_owned(), at));
        assert!(
            publishable_versions(versions.into(), 10_000)
                .keys()
                .eq(["old", "skewed"])
        );
    }
}
