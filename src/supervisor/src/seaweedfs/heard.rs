//! What the masters' leader does not tell: who runs although it has not heard of them, and which masters hang.
//!
//! A new leader hears of the volume servers one after the other. With a leader that hangs, its clients stay with it until their connections
//! break, which can take a minute. Whoever took such a list for the truth would give up copies for servers that run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{Topology, VolumeServer};
use quorate_seaweedfs::Client;

/// A server that was not heard of for longer is not looked for any more.
const KNOWN_FOR: Duration = Duration::from_hours(1);
/// One that runs and does not come for so long, while nobody else does either, has left.
const COMES_WITHIN: Duration = Duration::from_secs(60);

/// What was heard of before.
#[derive(Debug, Default)]
pub(super) struct Heard {
    servers: BTreeMap<String, (VolumeServer, Moment)>,
    /// Since when the leader has heard of the same ones.
    present: BTreeSet<String>,
    changed: Moment,
    silent: BTreeSet<String>,
}

impl Heard {
    /// Volume servers that the leader does not list: those that run, and those that are gone.
    pub(super) async fn missing(&mut self, client: &Client, seen: &Topology, now: Moment) -> [BTreeSet<String>; 2] {
        if !seen.servers.keys().eq(&self.present) {
            self.present = seen.servers.keys().cloned().collect();
            self.changed = now;
        }
        for (address, server) in &seen.servers {
            let known = VolumeServer {
                volumes: BTreeMap::new(),
                shards: BTreeMap::new(),
                ..server.clone()
            };
            self.servers.insert(address.clone(), (known, now));
        }
        self.servers.retain(|_, (_, heard)| now.since(*heard) < KNOWN_FOR);
        let away = self
            .servers
            .iter()
            .filter(|(address, _)| !self.present.contains(*address));
        let away = Topology {
            servers: away
                .map(|(address, (server, _))| (address.clone(), server.clone()))
                .collect(),
            ..Topology::default()
        };
        if away.servers.is_empty() {
            return Default::default();
        }
        let gone = client.silent(&away).await;
        let mut running: BTreeSet<String> = away.servers.into_keys().collect();
        running.retain(|server| !gone.contains(server));
        if !self.present.is_empty() && now.since(self.changed) >= COMES_WITHIN {
            running.clear();
        }
        [running, gone]
    }

    /// Masters that did not answer at two looks in a row.
    pub(super) async fn silent_masters(&mut self, client: &Client) -> BTreeSet<String> {
        let now = client.masters_silent().await;
        let both = now.intersection(&self.silent).cloned().collect();
        self.silent = now;
        both
    }
}
