//! Stores which volumes exist, and keeps the masters supplied with unused ids and spare volumes.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use quorate_model::seaweedfs::{Change, InventoryDelta, KnownServers, Topology, VolumeId, VolumeMap};
use quorate_model::{Moment, UnixMillis};
use quorate_planner::seaweedfs::{VolumeFacts, VolumeInventory, deltas, plan_growth};

use super::effects::{Effects, Purpose, is_automatic, is_pending};
use super::survey::ClusterView;
use super::{Action, Context, LocalState};

/// The interval between commits of changes to the list of volumes. Only one is in flight, so another cluster's failover
/// waits for at most one small entry.
const DELTA_EVERY: Duration = Duration::from_millis(50);
const GROW_EVERY: Duration = Duration::from_secs(2);
/// Masters do not report that they have stopped creating volumes, and each returning server can stop them again.
const RESUME_EVERY: Duration = Duration::from_secs(5);
/// The delay after the masters have refused to create a volume.
const GROW_RETRY_AFTER: Duration = Duration::from_mins(10);
/// Concurrent searches for the entries of vanished volumes. The search after a bucket's deletion reads all entries, and
/// must not delay the report of a loss.
const SEARCHES_MAX: usize = 3;
/// The pause between attempts to reload the copies of lost volumes. The admin lock is free meanwhile.
const RELOAD_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Inventory {
    highest_id: VolumeId,
    saved: LocalState,
    deltas: VecDeque<InventoryDelta>,
    next_delta: Moment,
    next_growth: Moment,
    next_resumption: Moment,
    next_reload: Moment,
    /// The volumes of the latest search in each slot.
    searches: [BTreeSet<VolumeId>; SEARCHES_MAX],
}

fn highest_listed(topology: &Topology) -> VolumeId {
    let highest = topology
        .servers
        .values()
        .filter_map(|it| it.volumes.keys().next_back().max(it.shards.keys().next_back()));
    highest.max().copied().unwrap_or_default()
}

impl Inventory {
    pub(super) fn new(saved: LocalState) -> Self {
        Self {
            highest_id: saved.highest_id,
            saved,
            ..Self::default()
        }
    }

    pub(super) const fn highest_id(&self) -> VolumeId {
        self.highest_id
    }

    pub(super) fn observe(
        &mut self,
        cx: &Context<'_>,
        view: &ClusterView,
        inventory: &VolumeInventory,
        known_servers: &KnownServers,
        effects: &mut Effects,
    ) {
        self.highest_id = self
            .highest_id
            .max(cx.record.state.highest_id)
            .max(highest_listed(&view.listed));
        let local = LocalState {
            highest_id: self.highest_id,
            servers: known_servers.volume_servers.clone(),
            volumes: inventory.volumes().clone(),
        };
        if !effects.is_running(Purpose::Save) && local != self.saved {
            self.saved = local.clone();
            effects.execute(Purpose::Save, Action::Save(local));
        }
        let collections = inventory.maybe_deleted();
        if !collections.is_empty() {
            effects.execute(Purpose::FindDeleted, Action::FindDeleted(collections));
        }
    }

    /// Starts a search for the entries of the vanished volumes that no running search covers.
    pub(super) fn search_vanished(&mut self, inventory: &VolumeInventory, now: Moment, effects: &mut Effects) {
        let (mut due, mut free) = (inventory.due_searches(now), None);
        for (slot, volumes) in self.searches.iter_mut().enumerate() {
            if effects.is_running(Purpose::FindReferences(slot)) {
                due.retain(|id, _| !volumes.contains(id));
            } else {
                free = Some((slot, volumes));
            }
        }
        if let Some((slot, volumes)) = free.filter(|_| !due.is_empty()) {
            *volumes = due.keys().copied().collect();
            effects.execute(Purpose::FindReferences(slot), Action::FindReferences(due));
        }
    }

    /// Asks the last holders of lost volumes to load their files again. After I/O errors, servers do not retry that.
    pub(super) fn reload_lost(
        &mut self,
        cx: &Context<'_>,
        view: &ClusterView,
        inventory: &VolumeInventory,
        effects: &mut Effects,
    ) {
        if effects.is_running(Purpose::Reload) {
            self.next_reload = cx.now.after(RELOAD_EVERY);
        }
        if !is_automatic(cx) || view.is_partial || cx.now < self.next_reload {
            return;
        }
        let is_available =
            |at: &&String| view.usable.servers.contains_key(*at) && !view.restrictions.maintenance.contains(*at);
        let copies = Vec::from_iter(inventory.lost_on_running_servers().flat_map(|(id, last)| {
            let holders = last.holders.iter().filter(is_available);
            holders.map(move |at| (id, last.collection.clone(), at.clone()))
        }));
        if !copies.is_empty() {
            self.next_reload = cx.now.after(RELOAD_EVERY);
            effects.execute(Purpose::Reload, Action::Reload(copies));
        }
    }

    pub(super) fn plan_deltas(
        &mut self,
        cx: &Context<'_>,
        inventory: &VolumeInventory,
        fences: &VolumeMap<UnixMillis>,
        corrupt: &BTreeSet<VolumeId>,
    ) {
        let known = VolumeFacts {
            highest_id: self.highest_id,
            fences,
            corrupt,
            volumes: inventory.volumes(),
        };
        self.deltas = deltas(&cx.record.state, &known).into();
    }

    pub(super) fn discard_deltas(&mut self) {
        self.deltas.clear();
    }

    pub(super) fn commit_delta(&mut self, cx: &Context<'_>, effects: &mut Effects) {
        if cx.now >= self.next_delta
            && !is_pending(cx, |it| matches!(it, Change::Inventory(_)))
            && let Some(delta) = self.deltas.pop_front()
        {
            self.next_delta = cx.now.after(DELTA_EVERY);
            effects.propose(Change::Inventory(delta), None);
        }
    }

    /// Makes the masters skip used ids, and creates spare volumes. `is_quiescent`: no repair runs, and the servers are
    /// stable.
    pub(super) fn provision(
        &mut self,
        cx: &Context<'_>,
        view: &ClusterView,
        is_quiescent: bool,
        effects: &mut Effects,
    ) {
        if !is_automatic(cx) {
            return;
        }
        let (usable, plan) = (&view.usable, &view.plan);
        let most_free_slots = usable
            .servers
            .iter()
            .filter(|(_, it)| it.free > 0)
            .max_by_key(|(_, it)| it.free);
        if let Some((server, _)) = most_free_slots.filter(|_| highest_listed(usable) < self.highest_id) {
            effects.execute(
                Purpose::SkipIds,
                Action::SkipIds(self.highest_id, server.clone(), usable.clone()),
            );
        }
        if !view.is_partial && cx.now >= self.next_resumption {
            self.next_resumption = cx.now.after(RESUME_EVERY);
            effects.execute(Purpose::ResumeGrowth, Action::ResumeGrowth(self.highest_id));
        }
        let is_healthy = !view.is_partial
            && usable.servers.len() == view.listed.servers.len()
            && view.outliers.is_empty()
            && plan.due.is_empty()
            && plan.waiting.is_empty();
        // The masters would also choose servers that are out of service.
        let mut restricted = view.restrictions.draining.iter().chain(&view.restrictions.maintenance);
        let is_unrestricted = !restricted.any(|server| usable.servers.contains_key(server));
        if is_quiescent
            && is_healthy
            && is_unrestricted
            && view.started >= self.next_growth
            && let Some(growth) = plan_growth(usable, &view.policies)
        {
            effects.execute(Purpose::Grow, Action::Grow(growth, usable.clone()));
        }
    }

    pub(super) fn record_growth(&mut self, succeeded: bool, now: Moment) {
        self.next_growth = now.after(if succeeded { GROW_EVERY } else { GROW_RETRY_AFTER });
    }
}
