//! A model of Raft as its users see it: terms, commit latency, deposed leaders that have not noticed yet, and proposals
//! with an unknown outcome.
//!
//! It keeps the two guarantees that the supervisors rely on: every election and commit needs a quorum, and the log has
//! no gaps.

use std::sync::Arc;

use quorate_model::mariadb::{Phase, State};
use quorate_model::{Cause, Change, Command, Reply};
use quorate_supervisor::mariadb::machine::{self as supervisor, ProposalOutcome};

use crate::kernel::clock::Micros;
use crate::mariadb::event::SimEvent;
use crate::mariadb::world::{VOTERS, World};

const HEARTBEAT: Micros = 80_000;

impl World {
    fn votes(&self, supervisor: usize) -> bool {
        self.supervisors[supervisor].machine.is_some() && !self.paused[self.supervisor_host(supervisor)]
    }

    fn has_quorum(&self, leader: usize) -> bool {
        let here = self.supervisor_host(leader);
        let reached = (0..VOTERS)
            .filter(|voter| {
                *voter == leader || (self.votes(*voter) && self.network.connected(here, self.supervisor_host(*voter)))
            })
            .count();
        self.votes(leader) && reached * 2 > VOTERS
    }

    /// Replicates if the leader reaches a quorum. Otherwise elects a new leader once the election timeout has passed.
    pub(crate) fn raft_heartbeat(&mut self) {
        self.after(HEARTBEAT, SimEvent::RaftHeartbeat);
        if let Some(leader) = self.raft.leader.filter(|leader| self.has_quorum(*leader)) {
            self.raft.quorum_at = self.now;
            let wait = 2 * self.network.delay(&mut self.rng);
            let term = self.raft.term;
            self.after(wait, SimEvent::RaftAcked { term, sent: self.now });
            self.replicate(leader);
            return;
        }
        if self.raft.election_timeout == 0 {
            self.raft.election_timeout = self.config.election_timeout + self.rng.below(300_000);
        }
        if self.now - self.raft.quorum_at < self.raft.election_timeout {
            return;
        }
        let candidates: Vec<usize> = (0..VOTERS).filter(|voter| self.has_quorum(*voter)).collect();
        if !candidates.is_empty() {
            let winner = candidates[self.rng.index(candidates.len())];
            self.elect(winner);
        }
    }

    /// Sends the commit index and the current term to the reachable followers.
    fn replicate(&mut self, leader: usize) {
        let here = self.supervisor_host(leader);
        let (term, upto) = (self.raft.term, self.raft.committed());
        for voter in (0..VOTERS).filter(|voter| *voter != leader) {
            if !self.votes(voter) || !self.network.connected(here, self.supervisor_host(voter)) {
                continue;
            }
            let generation = self.supervisors[voter].generation;
            let wait = self.network.delay(&mut self.rng);
            if self.supervisors[voter].leads.is_some_and(|led| led < term) {
                self.after(
                    wait,
                    SimEvent::RaftStepDown {
                        supervisor: voter,
                        generation,
                        term,
                    },
                );
            }
            if self.supervisors[voter].applied < upto {
                self.after(
                    wait,
                    SimEvent::RaftApply {
                        supervisor: voter,
                        generation,
                        upto,
                    },
                );
            }
        }
        if self.supervisors[leader].applied < upto {
            let generation = self.supervisors[leader].generation;
            self.after(
                1_000,
                SimEvent::RaftApply {
                    supervisor: leader,
                    generation,
                    upto,
                },
            );
        }
    }

    /// Starts a term. A random prefix of the old leader's pending proposals is committed, and the rest are lost.
    pub(crate) fn elect(&mut self, winner: usize) {
        let kept = self.rng.index(self.raft.pending.len() + 1);
        let pending = std::mem::take(&mut self.raft.pending);
        for command in pending.into_iter().take(kept) {
            self.commit(&command);
        }
        self.raft.term += 1;
        self.raft.leader = Some(winner);
        self.raft.quorum_at = self.now;
        self.raft.election_timeout = 0;
        // The blank entry that every term begins with.
        self.raft.index += 1;
        let mut state: State = (**self.raft.committed_state()).clone();
        state.index = self.raft.index;
        self.raft.states.push(Arc::new(state));
        let (term, upto) = (self.raft.term, self.raft.committed());
        self.trace
            .log(self.now, || format!("raft: s{} leads term {term}", winner + 1));
        let generation = self.supervisors[winner].generation;
        let wait = self.rng.range(500, 30_000);
        self.after(
            wait,
            SimEvent::RaftApply {
                supervisor: winner,
                generation,
                upto,
            },
        );
        self.after(
            wait + 1,
            SimEvent::RaftLead {
                supervisor: winner,
                generation,
                term,
            },
        );
    }

    pub(crate) fn raft_lead(&mut self, supervisor: usize, generation: u32, term: u64) {
        if self.raft.term == term && self.supervisors[supervisor].generation == generation {
            self.supervisors[supervisor].leads = Some(term);
            self.deliver_to_supervisor(supervisor, supervisor::Event::Leadership { leading: true, term });
        }
    }

    pub(crate) fn raft_step_down(&mut self, supervisor: usize, generation: u32, term: u64) {
        let host = &mut self.supervisors[supervisor];
        if host.generation != generation || host.leads.is_none_or(|led| led >= term) {
            return;
        }
        host.leads = None;
        let unresolved = std::mem::take(&mut host.unresolved_proposals);
        for key in unresolved {
            let outcome = ProposalOutcome::Unknown("the term is over".to_owned());
            self.deliver_to_supervisor(supervisor, supervisor::Event::ProposalDone { key, outcome });
        }
        self.deliver_to_supervisor(supervisor, supervisor::Event::Leadership { leading: false, term });
    }

    pub(crate) fn raft_acked(&mut self, term: u64, sent: Micros) {
        let Some(leader) = self.raft.leader else { return };
        if self.raft.term != term || self.supervisors[leader].leads != Some(term) {
            return;
        }
        let clock = self.supervisors[leader].clock;
        let age = clock.local(self.now).since(clock.local(sent));
        self.deliver_to_supervisor(leader, supervisor::Event::QuorumAcked { age });
    }

    pub(crate) fn propose(&mut self, supervisor: usize, command: Command) {
        let key = command.key.clone();
        let (leads, term) = (self.supervisors[supervisor].leads, self.raft.term);
        if leads.is_none() || self.rng.chance(10) {
            let outcome = ProposalOutcome::NotProposed("no leader here".to_owned());
            let generation = self.supervisors[supervisor].generation;
            let event = Box::new(supervisor::Event::ProposalDone { key, outcome });
            self.after(
                100,
                SimEvent::Supervisor {
                    supervisor,
                    generation,
                    event,
                },
            );
            return;
        }
        self.supervisors[supervisor].unresolved_proposals.push(key);
        if leads == Some(term) && self.raft.leader == Some(supervisor) {
            self.raft.pending.push(command);
            let wait = 1_000 + 2 * self.network.delay(&mut self.rng) + self.rng.below(5_000);
            self.after(wait, SimEvent::RaftCommit { term });
        }
    }

    pub(crate) fn raft_commit(&mut self, term: u64) {
        let Some(leader) = self.raft.leader else { return };
        if self.raft.term != term || self.raft.pending.is_empty() {
            return;
        }
        if !self.has_quorum(leader) {
            self.after(50_000, SimEvent::RaftCommit { term });
            return;
        }
        let pending = std::mem::take(&mut self.raft.pending);
        let mut replies = Vec::new();
        for command in pending {
            let reply = self.commit(&command);
            replies.push((command.key, reply));
        }
        let generation = self.supervisors[leader].generation;
        let upto = self.raft.committed();
        let wait = self.rng.below(2_000);
        self.after(
            wait,
            SimEvent::RaftApply {
                supervisor: leader,
                generation,
                upto,
            },
        );
        for (key, reply) in replies {
            self.supervisors[leader]
                .unresolved_proposals
                .retain(|other| *other != key);
            // The reply can arrive before or after the applied state, or never: the state's journal also has the
            // outcome.
            if matches!(reply, Reply::Refused { .. }) || self.rng.chance(900) {
                let wait = self.rng.below(3_000);
                let outcome = ProposalOutcome::Replied(reply);
                let event = Box::new(supervisor::Event::ProposalDone { key, outcome });
                self.after(
                    wait,
                    SimEvent::Supervisor {
                        supervisor: leader,
                        generation,
                        event,
                    },
                );
            }
        }
    }

    fn commit(&mut self, command: &Command) -> Reply {
        self.raft.index += 1;
        let before = self.raft.committed_state().clone();
        let mut state: State = (*before).clone();
        let reply = state.apply(self.raft.index, command);
        let index = self.raft.index;
        self.trace
            .log(self.now, || format!("raft: {index} {:?} -> {reply:?}", command.change));
        let applied = matches!(reply, Reply::Applied { .. });
        self.raft.states.push(Arc::new(state));
        if applied {
            self.check_commit(&before, command);
            self.record_decision(&before, command);
            self.fault_after_change(&command.change);
        }
        reply
    }

    /// Checks a committed command against I1, I4, I5 and I19.
    fn check_commit(&mut self, before: &State, command: &Command) {
        let after = self.raft.committed_state().clone();
        if after.epoch < before.epoch {
            self.breach("I1", format!("epoch {} after {}", after.epoch, before.epoch));
        }
        match &command.change {
            // The check of I19 over the whole log verifies which node is elected in such an epoch.
            Change::Begin { cause, .. }
                if before.paused.is_some() && !matches!(cause, Cause::PrimaryDown | Cause::CandidateLost) =>
            {
                self.breach("I19", "an epoch began while paused".to_owned());
            }
            Change::Elect { candidate, .. } => {
                if before.phase != Phase::Revoking {
                    self.breach("I1", format!("a second election in epoch {}", after.epoch));
                }
                let candidate = candidate.clone();
                self.check_election(before, &candidate);
            }
            Change::Open { .. } => self.check_opening(),
            _ => {}
        }
    }

    pub(crate) fn raft_apply(&mut self, supervisor: usize, generation: u32, upto: usize) {
        let host = &mut self.supervisors[supervisor];
        if host.generation != generation || host.applied >= upto {
            return;
        }
        host.applied = upto;
        let state = self.raft.states[upto].clone();
        self.deliver_to_supervisor(supervisor, supervisor::Event::Applied(state));
    }
}
