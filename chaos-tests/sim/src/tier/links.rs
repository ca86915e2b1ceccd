//! The interface between the runners and the simulated drivers, agents and operators.

use quorate_model::cluster::{Record, Shared};
use quorate_supervisor::runner::{Accepted, ActionId, Controller, Denied, Event, Operation, Submission};

use super::{Supervisors, VOTERS};
use crate::kernel::clock::Micros;

/// Identifies a running action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Execution {
    pub(crate) supervisor: usize,
    pub(crate) process_id: u64,
    pub(super) term: Option<u64>,
    pub(super) id: ActionId,
}

/// An action that a runner has started.
#[derive(Debug)]
pub(crate) struct Started<C: Controller> {
    pub(crate) execution: Execution,
    pub(crate) action: C::Action,
    /// The committed record when the action started.
    pub(crate) committed: Shared<Record<C::Engine>>,
}

/// Whether an action can continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    Running,
    Cancelled,
    /// Its supervisor is frozen.
    Suspended,
    /// It has ended, or its supervisor has crashed.
    Gone,
}

impl<C: Controller> Supervisors<C> {
    /// Identifies a supervisor's process.
    pub(crate) fn process_id(&self, at: usize) -> Option<u64> {
        self.voters[at].process.as_ref().map(|process| process.process_id)
    }

    /// A controller's current poll request; `None` while its supervisor is down or frozen.
    pub(crate) fn poll(&self, at: usize) -> Option<&C::Poll> {
        self.awake(at).map(|process| &process.poll)
    }

    /// The term of the leader, if there is one that reaches `host`.
    pub(crate) fn term_at(&self, host: usize) -> Option<u64> {
        self.network.connected(self.leader()?, host).then_some(self.raft.term)
    }

    pub(crate) fn observe(&mut self, at: usize, latency: Micros, observation: C::Observation) {
        self.deliver(at, latency, Event::Observed(observation));
    }

    pub(crate) fn progress(&self, execution: Execution) -> Progress {
        let process = self.voters[execution.supervisor]
            .process
            .as_ref()
            .filter(|it| it.process_id == execution.process_id);
        match process.and_then(|it| Some((it.backlog.is_some(), it.actions.get(&execution.id)?))) {
            None => Progress::Gone,
            Some((true, _)) => Progress::Suspended,
            Some((false, Some(_))) => Progress::Cancelled,
            Some((false, None)) => Progress::Running,
        }
    }

    pub(crate) fn confirm_leadership(&self, execution: Execution) -> bool {
        self.leader() == Some(execution.supervisor) && execution.term == Some(self.raft.term)
    }

    pub(crate) fn finish(&mut self, execution: Execution, outcome: C::Outcome) {
        self.feed(
            execution.supervisor,
            Event::Finished {
                id: execution.id,
                outcome: Some(outcome),
            },
        );
    }

    /// Sends an agent's report to every supervisor that its host reaches.
    pub(crate) fn report(&mut self, host: usize, node: &str, report: &C::Report)
    where
        C::Report: Clone,
    {
        for at in 0..VOTERS {
            let node = node.to_owned();
            if self.network.connected(host, at) {
                self.feed(
                    at,
                    Event::Report {
                        node,
                        report: report.clone(),
                    },
                );
            } else {
                self.feed(at, Event::AgentDisconnected { node });
            }
        }
    }

    /// Reports to all supervisors that an agent has exited.
    pub(crate) fn disconnect(&mut self, node: &str) {
        for at in 0..VOTERS {
            self.feed(at, Event::AgentDisconnected { node: node.to_owned() });
        }
    }

    /// The orders that reach an agent now, including those of deposed leaders that a partition has delayed.
    pub(crate) fn orders(&mut self, host: usize, node: &str) -> Vec<C::Order> {
        let reached = self
            .voters
            .iter_mut()
            .enumerate()
            .filter(|(at, _)| self.network.connected(host, *at));
        reached
            .filter_map(|(_, voter)| voter.process.as_mut()?.orders.remove(node))
            .collect()
    }

    /// Sends an operator's request to the leader, and returns its number.
    pub fn submit(&mut self, operation: Operation<C::Request>) -> u64 {
        self.serial += 1;
        let id = self.serial;
        let submission = Submission {
            by: "operator".to_owned(),
            why: "simulation".to_owned(),
            key: None,
            dry_run: false,
            operation,
        };
        self.deliver(self.raft.leader.unwrap_or(0), 0, Event::Request { id, submission });
        id
    }

    /// The reply to a request, once it has arrived.
    #[must_use]
    pub fn answer(&self, request: u64) -> Option<&Result<Accepted, Denied>> {
        self.answers.get(&request)
    }
}
