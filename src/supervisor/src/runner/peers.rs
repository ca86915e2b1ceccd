//! What this supervisor exchanges about one cluster with other supervisors and with agents.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::{Moment, RepairVote, SupervisorId};

use super::{Agent, Controller, Output};

/// A vote expires after this time. Controllers repeat theirs at each poll.
const VOTE_TTL: Duration = Duration::from_secs(3);
/// A silent agent is forgotten after this time: pods come and go under new names.
const AGENT_TTL: Duration = Duration::from_mins(10);

/// Votes, reports and orders.
#[derive(Debug)]
pub(super) struct Peers<C: Controller> {
    pub(super) votes: Vec<RepairVote<C::Vote>>,
    voted_at: BTreeMap<SupervisorId, Moment>,
    /// Whether this supervisor's last vote had any steps.
    has_voted: bool,
    pub(super) agents: BTreeMap<String, Agent<C::Report>>,
    /// The orders of this term.
    pub(super) orders: BTreeMap<String, C::Order>,
}

impl<C: Controller> Peers<C> {
    pub(super) const fn new() -> Self {
        Self {
            votes: Vec::new(),
            voted_at: BTreeMap::new(),
            has_voted: false,
            agents: BTreeMap::new(),
            orders: BTreeMap::new(),
        }
    }

    pub(super) fn expire_votes(&mut self, now: Moment) {
        self.voted_at.retain(|_, at| now.since(*at) <= VOTE_TTL);
        self.votes.retain(|vote| self.voted_at.contains_key(&vote.voter));
    }

    pub(super) fn expire_agents(&mut self, now: Moment) {
        self.agents.retain(|_, agent| now.since(agent.at) <= AGENT_TTL);
        self.orders.retain(|node, _| self.agents.contains_key(node));
    }

    pub(super) fn receive_vote(&mut self, now: Moment, vote: RepairVote<C::Vote>) {
        self.votes.retain(|known| known.voter != vote.voter);
        self.voted_at.insert(vote.voter.clone(), now);
        self.votes.push(vote);
    }

    /// An empty vote is sent only once, to withdraw the previous one.
    pub(super) fn vote(&mut self, vote: RepairVote<C::Vote>) -> Option<Output<C>> {
        let had_voted = std::mem::replace(&mut self.has_voted, !vote.steps.is_empty());
        (had_voted || self.has_voted).then_some(Output::Vote(vote))
    }

    /// Repeats the agent's order if it has reconnected.
    pub(super) fn receive_report(&mut self, now: Moment, node: &str, report: C::Report) -> Option<Output<C>> {
        let agent = Agent {
            report,
            at: now,
            connected: true,
        };
        let before = self.agents.insert(node.to_owned(), agent)?;
        let order = self.orders.get(node).filter(|_| !before.connected)?.clone();
        Some(Output::Order {
            node: node.to_owned(),
            order,
        })
    }

    pub(super) fn order(&mut self, node: String, order: C::Order) -> Option<Output<C>> {
        if self.orders.get(&node) == Some(&order) {
            return None;
        }
        self.orders.insert(node.clone(), order.clone());
        Some(Output::Order { node, order })
    }
}
