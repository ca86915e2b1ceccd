//! Splits changes of the leader's volume inventory into commits that are too small to delay a failover.

use std::collections::BTreeSet;

use quorate_model::UnixMillis;
use quorate_model::seaweedfs::{InventoryDelta, LastSeen, State, VolumeId, VolumeMap};

/// The maximum size of one delta as JSON.
pub const DELTA_BYTES_MAX: usize = 32 << 10;
/// The most deltas per round. The next round commits the rest.
const DELTAS_MAX: usize = 32;
/// Upper bounds for the JSON of an entry without strings, and of the fixed part of an object.
const ENTRY_BYTES: usize = 36;
const OBJECT_BYTES: usize = 96;
/// A fence lasts this much longer than it must, so a smaller extension needs no commit.
const FENCE_SLACK_MS: u64 = 5000;

/// One supervisor's local knowledge of the volumes; see the fields of [`State`].
#[derive(Debug, Clone, Copy)]
pub struct VolumeFacts<'a> {
    /// The highest volume id.
    pub highest_id: VolumeId,
    /// Until when each volume whose copies moved takes no writes.
    pub fences: &'a VolumeMap<UnixMillis>,
    /// Volumes with a corrupt copy.
    pub corrupt: &'a BTreeSet<VolumeId>,
    /// The inventory: where each volume was last seen.
    pub volumes: &'a VolumeMap<LastSeen>,
}

struct Batches {
    highest_id: VolumeId,
    deltas: Vec<InventoryDelta>,
    remaining_bytes: usize,
}

impl Batches {
    fn batch_with_space(&mut self, bytes: usize) -> Option<&mut InventoryDelta> {
        if bytes > self.remaining_bytes {
            if self.deltas.len() == DELTAS_MAX {
                return None;
            }
            self.deltas.push(InventoryDelta {
                highest_id: self.highest_id,
                ..InventoryDelta::default()
            });
            self.remaining_bytes = DELTA_BYTES_MAX - OBJECT_BYTES;
        }
        self.remaining_bytes = self.remaining_bytes.saturating_sub(bytes);
        self.deltas.last_mut()
    }

    /// Fences go before locations: a new leader fences the volumes whose recorded location is out of date.
    fn fill(&mut self, state: &State, known: &VolumeFacts<'_>) -> Option<()> {
        if known.highest_id > state.highest_id {
            self.batch_with_space(ENTRY_BYTES)?;
        }
        for id in known.corrupt.symmetric_difference(&state.corrupt) {
            self.batch_with_space(ENTRY_BYTES)?
                .corrupt
                .push((*id, known.corrupt.contains(id)));
        }
        for (id, until) in changes(&state.fences, known.fences, |old, new| {
            old.0.saturating_add(FENCE_SLACK_MS) >= new.0
        }) {
            self.batch_with_space(ENTRY_BYTES)?.fences.push((id, until.copied()));
        }
        for (id, seen) in changes(&state.volumes, known.volumes, |old, new| old == new) {
            let strings = seen
                .into_iter()
                .flat_map(|it| it.holders.iter().chain(&it.former_holders).chain([&it.collection]));
            let bytes = OBJECT_BYTES + strings.map(|text| text.len() + 3).sum::<usize>();
            self.batch_with_space(bytes)?.volumes.push((id, seen.cloned()));
        }
        Some(())
    }
}

fn changes<'a, T>(
    old: &'a VolumeMap<T>,
    new: &'a VolumeMap<T>,
    is_current: fn(&T, &T) -> bool,
) -> impl Iterator<Item = (VolumeId, Option<&'a T>)> {
    let set = new
        .iter()
        .filter(move |(id, value)| !old.get(id).is_some_and(|old| is_current(old, value)));
    let removed = old.keys().filter(move |id| !new.contains_key(id));
    set.map(|(id, value)| (*id, Some(value)))
        .chain(removed.map(|id| (*id, None)))
}

/// The next commits that bring `state` up to date, in order.
#[must_use]
pub fn deltas(state: &State, known: &VolumeFacts<'_>) -> Vec<InventoryDelta> {
    let mut batches = Batches {
        highest_id: known.highest_id,
        deltas: Vec::new(),
        remaining_bytes: 0,
    };
    batches.fill(state, known);
    batches.deltas
}
