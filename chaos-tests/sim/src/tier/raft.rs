//! Raft as its users see it: a quorum for every commit, deposed leaders that do not know it, and proposals with an unknown outcome.
//! Commands pass through JSON into the real [`Tier::apply`].

use std::cell::Cell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::cluster::Engine;
use quorate_model::{Command, FORMAT, Reply, Tier};
use quorate_supervisor::runner::{Controller, Event, ProposalOutcome};

use super::supervisors::{Timer, id};
use super::{Defect, MS, SECOND, Supervisors, VOTERS};
use crate::kernel::clock::Micros;

const HEARTBEAT: Micros = 80 * MS;
/// A slow disk, so that the size of a command matters.
const LOG_BYTES_PER_SECOND: u64 = 256 << 10;

#[derive(Debug)]
pub(super) struct Raft {
    pub(super) term: u64,
    pub(super) leader: Option<usize>,
    state: Arc<Tier>,
    /// Appended commands, and when a quorum can have each.
    pending: VecDeque<(Micros, Command)>,
    election_at: Micros,
    busy_until: Rc<Cell<Micros>>,
}

impl Raft {
    pub(super) fn new(rollback_window: bool) -> Self {
        Self {
            term: 0,
            leader: None,
            state: Arc::new(Tier {
                format: if rollback_window { 0 } else { FORMAT },
                ..Tier::default()
            }),
            pending: VecDeque::new(),
            election_at: 0,
            busy_until: Rc::default(),
        }
    }
}

impl<C: Controller> Supervisors<C> {
    /// The leader, if it reaches a quorum and knows of its election.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        let knows = |at: usize| {
            self.awake(at)
                .is_some_and(|process| process.term == Some(self.raft.term))
        };
        self.raft.leader.filter(|at| knows(*at) && self.has_quorum(*at))
    }

    /// Makes this cluster's commits queue with those of `other`, as two clusters of one tier do.
    pub fn share_log_with<D: Controller>(&mut self, other: &Supervisors<D>) {
        self.raft.busy_until = other.raft.busy_until.clone();
    }

    /// Enables replicated records.
    pub fn end_rollback_window(&mut self) {
        Arc::make_mut(&mut self.raft.state).format = FORMAT;
    }

    /// Starts a term, if `winner` reaches a quorum. Only some of the old leader's pending commands survive.
    pub fn elect(&mut self, winner: usize) {
        if !self.has_quorum(winner) {
            return;
        }
        let kept = self.rng.index(self.raft.pending.len() + 1);
        for (_, command) in std::mem::take(&mut self.raft.pending).into_iter().take(kept) {
            self.commit(&command);
        }
        let state = Arc::make_mut(&mut self.raft.state);
        state.record_new_leader(state.index + 1);
        self.raft.term += 1;
        self.raft.leader = Some(winner);
        self.log(|| format!("{} is elected", id(winner)));
    }

    fn has_quorum(&self, at: usize) -> bool {
        let votes = |voter: usize| {
            self.awake(voter).is_some() && self.voters[voter].disk.is_some() && self.network.connected(at, voter)
        };
        votes(at) && (0..VOTERS).filter(|voter| votes(*voter)).count() * 2 > VOTERS
    }

    pub(super) fn heartbeat(&mut self) {
        self.after(HEARTBEAT, Timer::Heartbeat);
        let leader = self.raft.leader.filter(|at| self.has_quorum(*at));
        for at in 0..VOTERS {
            let Some(term) = self.awake(at).map(|process| process.term) else {
                continue;
            };
            let peer = self.rng.index(VOTERS);
            if peer != at && self.awake(peer).is_some() && self.network.connected(at, peer) {
                let spec = Some(self.voters[peer].spec.clone());
                self.feed(at, Event::Declared { voter: id(peer), spec });
            }
            if leader.is_some_and(|leader| self.network.connected(at, leader)) {
                self.replicate(at);
            } else {
                self.feed(
                    at,
                    Event::Leadership {
                        term,
                        has_leader: term.is_some(),
                    },
                );
            }
        }
        if let Some(leader) = leader {
            self.raft.election_at = self.now + self.rng.range(300 * MS, 600 * MS);
            let age = Duration::from_micros(self.network.delay(&mut self.rng));
            self.feed(leader, Event::QuorumAcked { age });
            self.commit_due();
        } else if self.now >= self.raft.election_at {
            let candidate = self.rng.index(VOTERS);
            self.elect(candidate);
        }
    }

    /// Sends the current term and the committed state to a voter.
    fn replicate(&mut self, at: usize) {
        let term = (self.raft.leader == Some(at)).then_some(self.raft.term);
        let mut state = self.raft.state.clone();
        if let Some(Defect::Omits(omit)) = self.defect {
            omit(Arc::make_mut(&mut state));
        }
        let voter = &mut self.voters[at];
        voter.disk = Some(state.clone());
        let Some(process) = &mut voter.process else { return };
        if std::mem::replace(&mut process.term, term) != term {
            self.feed(
                at,
                Event::Leadership {
                    term: None,
                    has_leader: true,
                },
            );
        }
        self.feed(at, Event::Applied(state));
        self.feed(at, Event::Leadership { term, has_leader: true });
    }

    pub(super) fn propose(&mut self, at: usize, command: &Command) {
        if self.awake(at).and_then(|process| process.term) != Some(self.raft.term) {
            return;
        }
        if self.rng.chance(10) {
            let outcome = ProposalOutcome::NotProposed("overloaded".to_owned());
            return self.deliver(
                at,
                MS,
                Event::ProposalDone {
                    key: command.key.clone(),
                    outcome,
                },
            );
        }
        let bytes = serde_json::to_vec(command).unwrap_or_default();
        let Some(decoded) = serde_json::from_slice::<Command>(&bytes)
            .ok()
            .filter(|it| it == command)
        else {
            return self.fail("log-encoding", format!("{command:?} does not survive JSON"));
        };
        let written = self.raft.busy_until.get().max(self.now) + bytes.len() as u64 * SECOND / LOG_BYTES_PER_SECOND;
        self.raft.busy_until.set(written);
        let due = written + 2 * self.network.delay(&mut self.rng);
        self.raft.pending.push_back((due, decoded));
        self.after(due - self.now, Timer::Commit);
        if matches!(self.defect, Some(Defect::AppliesEarly)) {
            let mut state = Tier::clone(&self.raft.state);
            for (_, command) in &self.raft.pending {
                state.apply(state.index + 1, command);
            }
            self.deliver(at, 0, Event::Applied(Arc::new(state)));
        }
    }

    pub(super) fn commit_due(&mut self) {
        let now = self.now;
        while let Some(leader) = self.leader()
            && let Some((_, command)) = self.raft.pending.pop_front_if(|(due, _)| *due <= now)
        {
            let outcome = ProposalOutcome::Replied(self.commit(&command));
            let done = Event::ProposalDone {
                key: command.key,
                outcome,
            };
            // The reply can arrive before or after the state.
            if self.rng.chance(500) {
                self.feed(leader, done);
            } else {
                self.deliver(leader, MS, done);
            }
            self.replicate(leader);
        }
    }

    fn commit(&mut self, command: &Command) -> Reply {
        let state = Arc::make_mut(&mut self.raft.state);
        let reply = state.apply(state.index + 1, command);
        if let Some(record) = C::Engine::records(state).get(&self.name) {
            self.record = record.clone();
        }
        self.log(|| {
            format!(
                "{reply:?}: {:.300}",
                serde_json::to_string(&command.change).unwrap_or_default()
            )
        });
        reply
    }
}
