//! Keeps new data away from volume servers that hang, and from volumes that were just repaired.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::seaweedfs::{Topology, VolumeId};
use quorate_model::{Moment, Opinion};
use quorate_planner::seaweedfs::{Silence, released};
use quorate_seaweedfs::Client;
use tokio::time::sleep;
use tracing::{info, warn};

use super::allocator::Allocator;
use super::incidents::Incidents;
use super::round::Done;
use super::{Keeper, Latest};

/// From the beginning of one round of pings to that of the next, at least.
const BEAT: Duration = Duration::from_millis(150);
/// What is withheld is told again after this: a new leader of the masters knows nothing of it, and newer versions forget it by themselves.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// Who is silent, and what was repaired.
#[derive(Debug, Default)]
pub(super) struct Guard(Mutex<Silence>);

impl Guard {
    /// Servers that have hung for long enough to count as lost.
    pub(super) fn hanging(&self) -> BTreeSet<String> {
        self.known().lost(Clock.now())
    }

    /// Those that have hung for so long that their copies under way are given up.
    pub(super) fn hopeless(&self) -> BTreeSet<String> {
        self.known().hopeless(Clock.now())
    }

    /// These servers have no room left.
    pub(super) fn measured(&self, exhausted: BTreeSet<String>) {
        self.known().measured(exhausted);
    }

    /// Steps of a repair have ended.
    pub(super) fn repaired(&self, done: &Done) {
        let failed = done.failed.iter().map(|(step, _)| step);
        for step in done.steps.iter().map(|(step, _)| step).chain(failed) {
            self.known().tried(step, Clock.now());
        }
    }

    /// Never returns.
    pub(super) async fn run(
        &self,
        keeper: &Keeper,
        client: &Client,
        latest: &Latest,
        allocator: &Allocator,
        incidents: &Incidents,
    ) {
        let (mut told, mut marked) = (Moment::ZERO, None);
        loop {
            let (beat, topology) = (sleep(BEAT), latest.borrow().clone());
            self.ping(client, &topology).await;
            keeper.board.say(Opinion {
                voter: keeper.me.clone(),
                cluster: keeper.name.clone(),
                steps: self.known().opinion(),
            });
            let others = keeper.board.others(&keeper.name, Clock.now());
            let fenced = self.known().agree(&others, keeper.others_needed);
            for server in &fenced {
                warn!(server, "a volume server hangs: the masters give out no places there");
                if keeper.leads() && keeper.is_automatic() {
                    incidents.fenced(server);
                }
            }
            if !fenced.is_empty() || Clock.now().since(told) >= AGAIN_AFTER {
                told = Clock.now();
                self.known().observe(&topology, told);
                self.fence(keeper, client, &topology, &mut marked).await;
                // The last look may be seconds old, and the next one waits for the server that hangs.
                if keeper.leads()
                    && self.known().misleads(&topology)
                    && let Ok(fresh) = client.look().await
                {
                    self.known().observe(&fresh, Clock.now());
                    self.fence(keeper, client, &fresh, &mut marked).await;
                    let due = self.known().allocate(&fresh, &allocator.policies(), Clock.now());
                    if !due.is_empty() && keeper.may_act().await {
                        allocator.make(keeper, client, &fresh, &due).await;
                    }
                    latest.send_replace(fresh.into());
                }
            }
            beat.await;
        }
    }

    async fn ping(&self, client: &Client, topology: &Topology) {
        let suspects = self.known().suspects();
        let ask = async |server: String| client.masters_miss(&server, topology).await.then_some(server);
        let (missed, by_masters) = tokio::join!(client.silent(topology), join_all(suspects.into_iter().map(ask)));
        let by_masters = by_masters.into_iter().flatten().collect();
        self.known().pinged(missed, &by_masters, Clock.now());
    }

    /// `marked`: the volumes that may have a mark at the masters; none while that is another supervisor's business.
    async fn fence(
        &self,
        keeper: &Keeper,
        client: &Client,
        topology: &Topology,
        marked: &mut Option<BTreeSet<VolumeId>>,
    ) {
        if !keeper.leads() || topology.servers.is_empty() {
            *marked = None;
            return;
        }
        // What the leader before has marked is not known. Full volumes take no writes either way.
        let has_room = |id: &VolumeId| topology.copies(*id).all(|(_, _, copy)| copy.size < topology.size_limit);
        let marked = marked.get_or_insert_with(|| topology.volumes().into_iter().filter(has_room).collect());
        let withheld = self.known().withheld(topology, Clock.now());
        let released = released(topology, marked, &withheld);
        if withheld.is_empty() && released.is_empty() || !keeper.may_act().await {
            return;
        }
        marked.extend(withheld.keys());
        match client.fence(&withheld, &released).await {
            Ok(()) => marked.retain(|id| !released.contains(id)),
            Err(error) => info!(error = %chain(&error), "the masters were not told which volumes take writes"),
        }
    }

    fn known(&self) -> MutexGuard<'_, Silence> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
