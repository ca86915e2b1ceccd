//! What the masters' leader does not tell: who runs although it has not heard of them, and which masters hang.
//!
//! A new leader hears of the volume servers one after the other. With a leader that hangs, its clients stay with it until their connections
//! break, which can take a minute. Whoever took such a list for the truth would give up copies for servers that run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::seaweedfs::{Place, Topology, VolumeServer};
use quorate_model::{Moment, UnixMillis};
use quorate_seaweedfs::Client;
use serde::{Deserialize, Serialize};

use super::note::Note;

/// A server that was not heard of for longer is not looked for any more.
const KNOWN_FOR: Duration = Duration::from_hours(1);
/// One that runs and does not come for so long, while nobody else does either, has left.
const COMES_WITHIN: Duration = Duration::from_secs(60);
/// How old the times on disk may get.
const SAVE_EVERY: Duration = Duration::from_mins(5);

/// What was heard of before, also before a restart.
#[derive(Debug)]
pub(super) struct Heard {
    servers: BTreeMap<String, Known>,
    note: Note,
    saved: Moment,
    /// Since when the leader has heard of the same ones.
    present: BTreeSet<String>,
    changed: Moment,
    silent: BTreeSet<String>,
    leader: String,
    /// The last server that has left this leader alone. One that is told to stop does so at once, and runs for up to 40 s more.
    left: Option<String>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Known {
    grpc: u32,
    heard: UnixMillis,
}

impl Known {
    /// Enough of it to be called.
    fn server(self) -> VolumeServer {
        VolumeServer {
            place: Place {
                center: String::new(),
                rack: String::new(),
            },
            grpc: self.grpc,
            free: 0,
            volumes: BTreeMap::new(),
            shards: BTreeMap::new(),
        }
    }
}

impl Heard {
    pub(super) fn load(note: Note, now: Moment) -> Self {
        Self {
            servers: note.read(),
            note,
            saved: now,
            present: BTreeSet::new(),
            changed: now,
            silent: BTreeSet::new(),
            leader: String::new(),
            left: None,
        }
    }

    /// Volume servers that the leader does not list: those that run, and those that are gone.
    pub(super) async fn missing(&mut self, client: &Client, seen: &Topology, now: Moment) -> [BTreeSet<String>; 2] {
        let heard = Clock.unix();
        for (address, &VolumeServer { grpc, .. }) in &seen.servers {
            self.servers.insert(address.clone(), Known { grpc, heard });
        }
        let age = |known: &Known| Duration::from_millis(heard.0.abs_diff(known.heard.0));
        self.servers.retain(|_, known| age(known) < KNOWN_FOR);
        self.note_departure(client, seen).await;
        let has_changed = !seen.servers.keys().eq(&self.present);
        if has_changed {
            self.present = seen.servers.keys().cloned().collect();
            self.changed = now;
        }
        if has_changed || now.since(self.saved) >= SAVE_EVERY {
            self.saved = now;
            self.note.write(&self.servers).await;
        }
        let away = self
            .servers
            .iter()
            .filter(|(address, _)| !self.present.contains(*address));
        let away = Topology {
            servers: away.map(|(address, known)| (address.clone(), known.server())).collect(),
            ..Topology::default()
        };
        if away.servers.is_empty() {
            return Default::default();
        }
        let mut gone = client.silent(&away).await;
        gone.extend(self.left.clone().filter(|server| away.servers.contains_key(server)));
        let mut running: BTreeSet<String> = away.servers.into_keys().collect();
        running.retain(|server| !gone.contains(server));
        if !self.present.is_empty() && now.since(self.changed) >= COMES_WITHIN {
            running.clear();
        }
        [running, gone]
    }

    /// Several servers that leave at once say more of the leader than of themselves.
    async fn note_departure(&mut self, client: &Client, seen: &Topology) {
        let is_new_leader = std::mem::replace(&mut self.leader, seen.leader.clone()) != seen.leader;
        self.left
            .take_if(|server| is_new_leader || seen.servers.contains_key(server));
        let mut missing = self.present.iter().filter(|server| !seen.servers.contains_key(*server));
        if let (Some(server), None) = (missing.next(), missing.next())
            && !is_new_leader
            && !seen.servers.is_empty()
            && !client.is_warming_up().await
        {
            self.left = Some(server.clone());
        }
    }

    /// Masters that did not answer at two looks in a row.
    pub(super) async fn silent_masters(&mut self, client: &Client) -> BTreeSet<String> {
        let now = client.masters_silent().await;
        let both = now.intersection(&self.silent).cloned().collect();
        self.silent = now;
        both
    }
}
