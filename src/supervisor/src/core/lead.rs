//! What Raft tells: the agreed state, who leads, how lately a quorum said so.

use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::{ClusterId, Reply, SupervisorId, Tier};
use quorate_raft::{Leadership, Node, Role};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tracing::{info, warn};

use super::{Core, Input};
use crate::error::Error;
use crate::machine::{Event, ProposalOutcome};

/// Pause before leadership is proven again.
const PROOF_PAUSE: Duration = Duration::from_millis(20);
/// A quorum of several voters is heard of more often than this.
const ALONE_AFTER: Duration = Duration::from_millis(300);
/// Checks, a second apart, before a leader gives way: agents need a moment to dial one that has just started.
const OUTHEARD_CHECKS: u32 = 3;

impl Core {
    pub(super) fn leadership(&mut self, now: Leadership) -> Result<(), Error> {
        match now.role {
            Role::Leader => {
                self.tasks.spawn(prove(self.node.clone(), now.term, self.back.clone()));
            }
            Role::Stopped => return Err(Error::RaftStopped),
            Role::Forming | Role::Learner | Role::Follower | Role::Candidate => {
                if self.term.take().is_some() {
                    info!(term = now.term, "this supervisor leads no longer");
                }
                self.feed_all(&Event::Leadership {
                    leading: false,
                    term: now.term,
                });
            }
        }
        Ok(())
    }

    /// The proof came: from here the machine may act, if Raft did not move on meanwhile.
    pub(super) fn leading(&mut self, term: u64) {
        if !leads(&self.node, term) {
            return;
        }
        info!(term, "this supervisor leads");
        self.adopt(&self.node.state());
        self.term = Some(term);
        self.feed_all(&Event::Leadership { leading: true, term });
        self.quorum();
    }

    pub(super) fn quorum(&mut self) {
        if self.term.is_none() {
            return;
        }
        let awake = self.wake.awake_for(Clock.now());
        let age = match self.node.quorum_acked_age() {
            Some(age) if age < ALONE_AFTER => Some(age),
            // A single voter is its own quorum, and Raft has nobody to ask.
            age => {
                if self.is_only_voter() {
                    Some(Duration::ZERO)
                } else {
                    age
                }
            }
        };
        if let Some(age) = age.filter(|age| *age < awake) {
            self.feed_all(&Event::QuorumAcked { age });
        }
    }

    /// Hands the leadership to a supervisor that hears more agents, or as many and more routers. Each handover is to a better place, so they come to an end.
    pub(super) fn yield_if_cut_off(&mut self) {
        let Some((id, name)) = self.term.and_then(|_| self.better_placed()) else {
            self.outheard = 0;
            return;
        };
        self.outheard += 1;
        if self.outheard.is_multiple_of(OUTHEARD_CHECKS) {
            warn!(
                to = name,
                "handing over the leadership: that supervisor hears agents or routers that this one does not"
            );
            let node = self.node.clone();
            self.tasks.spawn(async move {
                if let Err(error) = node.transfer_leadership(id).await {
                    warn!(%error, "the leadership was not handed over; trying again");
                }
            });
        }
    }

    fn better_placed(&mut self) -> Option<(u64, String)> {
        let now = Clock.now();
        let here: usize = self.lanes.machines().map(|machine| machine.agents_heard(now)).sum();
        let voters = self.node.members().into_iter().filter(|(_, _, votes)| *votes);
        let others = voters.filter_map(|(id, member, _)| {
            let voter = SupervisorId::new(&member.name);
            let there: Option<usize> = self
                .lanes
                .machines()
                .map(|machine| machine.agents_heard_by(&voter, now))
                .sum();
            let routers: Vec<_> = self
                .lanes
                .machines()
                .map(|it| it.compare_routers(&voter, now))
                .collect();
            // Not at the expense of another cluster's routers, which would hand it back.
            let more_routers = routers.iter().any(|it| it.is_lt()) && routers.iter().all(|it| it.is_le());
            Some(((there?, more_routers), id, member.name))
        });
        others
            .max()
            .filter(|(there, ..)| *there > (here, false))
            .map(|(_, id, name)| (id, name))
    }

    fn is_only_voter(&self) -> bool {
        self.node.members().iter().filter(|(_, _, votes)| *votes).count() == 1
    }

    pub(super) fn applied(&mut self, tier: &Tier) -> Result<(), Error> {
        let known = |id: &ClusterId| tier.clusters.contains_key(id) || tier.removed.contains_key(id);
        // Some may be new in the file, and others not in it any more. But if it has none of them, this is another tier's folder.
        if let Some(found) = tier.clusters.keys().next()
            && !self.declared.iter().any(known)
        {
            return Err(Error::ForeignState {
                data_dir: self.data_dir.clone(),
                found: found.clone(),
                wanted: self.declared.iter().map(ToString::to_string).collect(),
            });
        }
        self.adopt(tier);
        Ok(())
    }

    fn adopt(&mut self, tier: &Tier) {
        // The lane ends with its cluster, so whoever asked for that gets the answer now.
        for (cluster, removed) in &tier.removed {
            let reply = Reply::Applied { index: removed.index };
            let done = Event::ProposalDone {
                key: removed.key.clone(),
                outcome: ProposalOutcome::Replied(reply),
            };
            self.feed(cluster, done);
        }
        for (cluster, state) in self.lanes.adopt(tier, Clock.now()) {
            self.feed(&cluster, Event::Applied(state));
            // One that is new here does not know yet who leads.
            if let Some(term) = self.term {
                self.feed(&cluster, Event::Leadership { leading: true, term });
            }
        }
    }
}

/// Waits until a quorum confirms the leader and its state holds every entry of earlier terms.
async fn prove(node: Node, term: u64, back: mpsc::Sender<Input>) {
    while leads(&node, term) {
        if node.read_index().await.is_ok() {
            // The core is gone only at the very end.
            let _ = back.send(Input::Leading { term }).await;
            return;
        }
        sleep(PROOF_PAUSE).await;
    }
}

pub(super) fn leads(node: &Node, term: u64) -> bool {
    let leadership = node.leadership();
    let now = leadership.borrow();
    now.role == Role::Leader && now.term == term
}
