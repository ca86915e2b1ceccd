//! Passes Raft's state, leadership and quorum acknowledgements to the state machines of the clusters and the tier, and
//! transfers the leadership away from a poorly connected leader.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::mariadb::FailoverBlocker;
use quorate_model::{ClusterId, Moment, Reply, SupervisorId, Tier};
use quorate_raft::{Leadership, Node, Role};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tracing::{info, warn};

use super::{Core, Input};
use crate::error::Error;
use crate::group::Group;
use crate::mariadb::machine::{Event, Machine, ProposalOutcome, RaftStatus};
use crate::runner::{Voter as _, leads};

/// The delay before retrying the confirmation of leadership.
const CONFIRM_RETRY: Duration = Duration::from_millis(20);
/// A quorum of several voters acknowledges more often than this.
const QUORUM_ACK_INTERVAL_MAX: Duration = Duration::from_millis(300);
/// The checks, a second apart, before a leader steps aside. Agents need time to connect to a supervisor that has just
/// started.
const TRANSFER_AFTER_CHECKS: u32 = 3;

impl Core {
    pub(super) fn on_leadership_change(&mut self, now: Leadership) -> Result<(), Error> {
        match now.role {
            Role::Leader => {
                self.tasks.spawn(confirm_leadership(
                    self.node.clone(),
                    now.term,
                    self.input_sender.clone(),
                ));
            }
            Role::Stopped => return Err(Error::RaftStopped),
            Role::Forming | Role::Learner | Role::Follower | Role::Candidate => {
                if self.term.take().is_some() {
                    info!(term = now.term, "this supervisor lost the leadership");
                }
                self.publish_leadership(None);
                self.feed_all(&Event::Leadership {
                    leading: false,
                    term: now.term,
                });
            }
        }
        self.report_raft_status(&Group::read(&self.me, &self.peers, &self.node));
        Ok(())
    }

    /// Handles confirmed leadership. The machines may act from here on, unless the term has changed meanwhile.
    pub(super) fn on_leadership_confirmed(&mut self, term: u64) {
        if !leads(&self.node, term) {
            return;
        }
        info!(term, "this supervisor leads");
        self.sync_with_tier(&self.node.state());
        self.term = Some(term);
        self.publish_leadership(None);
        self.feed_all(&Event::Leadership { leading: true, term });
        self.report_quorum_ack();
    }

    pub(super) fn report_quorum_ack(&mut self) {
        if self.term.is_none() {
            return;
        }
        let awake = self.suspend_detector.awake_for(Clock.now());
        let age = match self.node.quorum_acked_age() {
            Some(age) if age < QUORUM_ACK_INTERVAL_MAX => Some(age),
            // A single voter is its own quorum, so Raft has no acknowledgements to report.
            age => {
                if self.is_only_voter() {
                    Some(Duration::ZERO)
                } else {
                    age
                }
            }
        };
        // An acknowledgement from before a suspend is older than Raft's clock shows, so it is ignored.
        if let Some(age) = age.filter(|age| *age < awake) {
            // While a new tier is *bootstrapping*, its clusters must not commit yet.
            if self.controllers.tier().is_bootstrapping(Clock.now()) {
                return self.feed_tier(Event::QuorumAcked { age });
            }
            self.publish_leadership(Some(Clock.now().before(age)));
            self.feed_all(&Event::QuorumAcked { age });
        }
    }

    /// Passes the leadership to the clusters' threads. They are woken only for a new term, and read acknowledgements when they run.
    fn publish_leadership(&self, acked: Option<Moment>) {
        self.confirmed.send_if_modified(|confirmed| {
            confirmed.acked = acked;
            std::mem::replace(&mut confirmed.term, self.term) != self.term
        });
    }

    /// Transfers the leadership to a supervisor that reaches more agents, or as many agents and more routers. Each
    /// transfer improves connectivity, so they cannot loop. A leader without any link tries the other voters in turn.
    pub(super) fn transfer_if_poorly_connected(&mut self) {
        let Some((id, name)) = self
            .term
            .and_then(|_| self.better_connected_voter().or_else(|| self.next_if_isolated()))
        else {
            self.better_peer_checks = 0;
            return;
        };
        self.better_peer_checks += 1;
        if self.better_peer_checks.is_multiple_of(TRANSFER_AFTER_CHECKS) {
            warn!(
                to = name,
                "handing over the leadership: another supervisor may reach agents or routers that this one cannot"
            );
            let node = self.node.clone();
            self.tasks.spawn(async move {
                if let Err(error) = node.transfer_leadership(id).await {
                    warn!(%error, "the leadership was not handed over; trying again");
                }
            });
        }
    }

    fn better_connected_voter(&mut self) -> Option<(u64, String)> {
        let now = Clock.now();
        let local_agents: usize = self
            .controllers
            .machines()
            .map(|machine| machine.connected_agents(now))
            .sum();
        let voters = self.node.members().into_iter().filter(|(_, _, is_voter)| *is_voter);
        let others = voters.filter_map(|(id, member, _)| {
            let voter = SupervisorId::new(&member.name);
            let peer_connectivity: Option<usize> = self
                .controllers
                .machines()
                .map(|machine| machine.connected_agents_of(&voter, now))
                .sum();
            let routers: Vec<_> = self
                .controllers
                .machines()
                .map(|it| it.compare_routers(&voter, now))
                .collect();
            // No cluster may lose routers, or the leadership would be transferred back.
            let more_routers = routers.iter().any(|it| it.is_lt()) && routers.iter().all(|it| it.is_le());
            Some(((peer_connectivity?, more_routers), id, member.name))
        });
        others
            .max()
            .filter(|(peer_connectivity, ..)| *peer_connectivity > (local_agents, false))
            .map(|(_, id, name)| (id, name))
    }

    /// The next voter in turn, if only Raft reaches this leader. The peers' connectivity reports also travel over
    /// links, so there are none to compare.
    fn next_if_isolated(&mut self) -> Option<(u64, String)> {
        let now = Clock.now();
        // `Unlinked`: too few supervisors have a link to this leader to confirm a node's failure.
        let is_isolated =
            |it: &Machine| it.connected_agents(now) == 0 && it.failover_blocker(now) == Some(FailoverBlocker::Unlinked);
        let is_unlinked = self.controllers.tier().failover_blocker(now) == Some(FailoverBlocker::Unlinked);
        if !is_unlinked || !self.controllers.machines().all(|machine| is_isolated(machine)) {
            return None;
        }
        let voters = self.node.members().into_iter().filter(|(_, _, is_voter)| *is_voter);
        let mut voters: Vec<(u64, String)> = voters.map(|(id, member, _)| (id, member.name)).collect();
        let own = voters.iter().position(|(_, name)| *name == self.me)?;
        voters.rotate_left(own);
        // A voter that does not take over is skipped on the next attempt.
        let attempts = usize::try_from(self.better_peer_checks / TRANSFER_AFTER_CHECKS).ok()?;
        let next = attempts.checked_rem(voters.len() - 1)?;
        voters.into_iter().nth(1 + next)
    }

    /// Reports to the machines whether there is a quorum, and which voters lag behind the log.
    pub(super) fn report_raft_status(&mut self, group: &Group) {
        let lagging_ids = self.node.metrics().map(|raft| self.lagging_voters.of(&raft));
        let lagging_ids = lagging_ids.unwrap_or_default();
        let members = self.node.members().into_iter();
        let voters = members.filter(|(id, _, is_voter)| *is_voter && lagging_ids.contains(id));
        let names = voters.map(|(_, member, _)| SupervisorId::new(member.name));
        let sees_quorum = |machine: &Machine| group.clone().with_reachability(machine, Clock.now()).0.view.quorum;
        let has_quorum = if self.controllers.has_mariadb() {
            self.controllers.machines().all(|machine| sees_quorum(machine))
        } else {
            group
                .clone()
                .with_reachability(self.controllers.tier(), Clock.now())
                .0
                .view
                .quorum
        };
        let role = self.node.leadership().borrow().role;
        self.feed_all(&Event::RaftStatusChanged(RaftStatus {
            has_quorum,
            has_vote: matches!(role, Role::Leader | Role::Follower | Role::Candidate),
            lagging_voters: names.collect(),
        }));
    }

    fn is_only_voter(&self) -> bool {
        self.node.members().iter().filter(|(_, _, is_voter)| *is_voter).count() == 1
    }

    pub(super) fn applied(&mut self, tier: &Arc<Tier>) -> Result<(), Error> {
        let known = |id: &ClusterId| tier.clusters.contains_key(id) || tier.removed.contains_key(id);
        // The configuration may add or omit clusters. If it has none of the known ones, the data directory belongs to
        // another tier.
        if let Some(found) = tier.clusters.keys().next()
            && !self.declared.iter().any(known)
        {
            return Err(Error::ForeignState {
                data_dir: self.data_dir.clone(),
                found: found.clone(),
                wanted: self.declared.iter().map(ToString::to_string).collect(),
            });
        }
        self.sync_with_tier(tier);
        Ok(())
    }

    fn sync_with_tier(&mut self, tier: &Arc<Tier>) {
        if let Some(effect) = self.controllers.tier_mut().applied(tier.clone()) {
            self.perform(&ClusterId::default(), effect);
        }
        self.controllers.engines().publish_maps(tier);
        // A controller ends with its cluster, so the removal request is answered first.
        for (cluster, removed) in &tier.removed {
            let reply = Reply::Applied { index: removed.index };
            let done = Event::ProposalDone {
                key: removed.key.clone(),
                outcome: ProposalOutcome::Replied(reply),
            };
            self.feed(cluster, done);
        }
        for (cluster, state) in self.controllers.sync_with_tier(tier, Clock.now()) {
            self.feed(&cluster, Event::Applied(state));
            // A newly created controller does not know the leadership yet.
            if let Some(term) = self.term {
                self.feed(&cluster, Event::Leadership { leading: true, term });
            }
        }
    }
}

/// Waits until a quorum confirms the leader and its state holds every entry of earlier terms.
async fn confirm_leadership(node: Node, term: u64, input_sender: mpsc::Sender<Input>) {
    while leads(&node, term) {
        if node.read_index().await.is_ok() {
            // The send fails only at shutdown.
            let _ = input_sender.send(Input::Leading { term }).await;
            return;
        }
        sleep(CONFIRM_RETRY).await;
    }
}
