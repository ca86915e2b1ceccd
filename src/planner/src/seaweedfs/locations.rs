//! Tracks volumes whose servers may have cached a stale list of the other copies, and would then refuse writes.
//!
//! A volume server looks up that list on a write and caches it for ten minutes, even if it is incomplete. It becomes
//! stale when a copy moves. It is wrong from the start if a write arrives while a copy is missing. A hung server
//! delays writes until exactly that moment. So does a bad network, which also makes the masters drop running servers.
//!
//! Inputs: successive topologies. Rule: after either event, a volume is stale for the cache's lifetime.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{Topology, VolumeId, VolumeMap};

/// How long a volume server caches a list, plus a margin.
const LOCATION_CACHE_TTL: Duration = Duration::from_secs(610);
/// A bad network is detected within this time.
const DETECTED_WITHIN: Duration = Duration::from_secs(30);

/// The volumes with stale location caches. Every supervisor derives them itself, regardless of which one moved a copy.
#[derive(Debug, Clone, Default)]
pub(super) struct StaleLocations {
    /// When the masters last listed each volume.
    last_listed_at: VolumeMap<Moment>,
    /// The holders of each volume when it last took writes.
    holders: VolumeMap<Vec<String>>,
    /// Volumes that lacked a copy while writes were delayed, and have taken no writes since.
    incomplete_during_delays: BTreeSet<VolumeId>,
    /// When other volumes last lacked a copy, if that was recently.
    incomplete_at: BTreeMap<VolumeId, Moment>,
    until: VolumeMap<Moment>,
}

impl StaleLocations {
    /// Records the masters' current topology.
    pub(super) fn observe(&mut self, topology: &Topology, is_any_server_hung: bool, now: Moment) {
        let volumes = topology.volumes();
        self.until.retain(|_, until| now < *until);
        // A newly elected master lacks some volumes for a while.
        self.last_listed_at.extend(volumes.iter().map(|id| (*id, now)));
        self.last_listed_at
            .retain(|_, then| now.since(*then) < LOCATION_CACHE_TTL);
        self.holders.retain(|id, _| self.last_listed_at.contains_key(id));
        self.incomplete_during_delays
            .retain(|id| self.last_listed_at.contains_key(id));
        self.incomplete_at.retain(|_, then| now.since(*then) < DETECTED_WITHIN);
        for id in volumes {
            let holders = topology.holders(id);
            let differs = self.holders.get(&id).is_some_and(|before| *before != holders);
            if topology.takes_writes(id) {
                if self.incomplete_during_delays.remove(&id) || differs {
                    self.add(id, now);
                }
                self.holders.insert(id, holders);
            } else if differs && is_any_server_hung {
                self.incomplete_during_delays.insert(id);
            } else if differs {
                self.incomplete_at.insert(id, now);
            }
        }
    }

    /// Records that the network is bad, and may have been so before it was detected.
    pub(super) fn record_bad_network(&mut self) {
        let incomplete = std::mem::take(&mut self.incomplete_at);
        self.incomplete_during_delays.extend(incomplete.into_keys());
    }

    pub(super) fn add(&mut self, volume: VolumeId, now: Moment) {
        self.until.insert(volume, now.after(LOCATION_CACHE_TTL));
    }

    /// Restores a volume's remaining stale time from Raft. The cap bounds the effect of another supervisor's clock.
    pub(super) fn restore(&mut self, volume: VolumeId, left: Duration, now: Moment) {
        let until = self.until.get_or_insert_with(volume, || now);
        *until = now.after(left.min(LOCATION_CACHE_TTL)).max(*until);
    }

    pub(super) fn remaining(&self, now: Moment) -> impl Iterator<Item = (VolumeId, Duration)> {
        self.until
            .iter()
            .map(move |(id, until)| (*id, now.until(*until)))
            .filter(|(_, left)| !left.is_zero())
    }

    pub(super) fn volumes(&self, now: Moment) -> BTreeSet<VolumeId> {
        let stale = self.until.iter().filter(|(_, until)| now < **until);
        stale.map(|(id, _)| *id).collect()
    }
}
