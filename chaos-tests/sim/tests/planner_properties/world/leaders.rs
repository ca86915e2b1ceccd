//! The two leaders: planning, proposals, commits and leader changes.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::mariadb::{
    AgentReport, Observations, Order, Phase, Plan, Progress, ServerState, State, Task, Timestamped, VoterView,
};
use quorate_model::{Cause, Change, Command, NodeId, Reply};
use quorate_planner::{audit, plan, switchover_precheck};
use quorate_sim::invariants::{Decision, Election, Opening, Planned, Row};

use super::{Sabotage, World};

impl World {
    /// The current leader plans, proposes one change unless another is pending, and sends the orders.
    pub(crate) fn plan(&mut self) -> Plan {
        self.exchange_views();
        let leader = &self.leaders[self.leading];
        let mut plan = self.checked(&self.state, &leader.observed);
        if let Some(change) = self.sabotaged(&leader.observed) {
            plan.changes.insert(0, change);
        }
        if self.pending.is_none()
            && let Some(change) = plan.changes.first()
        {
            if matches!(change, Change::Elect { .. }) && self.sabotage.is_none() {
                self.trace.plans.push(Planned {
                    state: self.state.clone(),
                    observed: leader.observed.clone(),
                    now: self.now,
                    plan: plan.clone(),
                });
            }
            self.propose("planner", change.clone());
        }
        let orders = self.restrict_to_pending_ack_set(&plan);
        self.send(self.leading, orders);
        if let Some((_, epoch)) = &plan.lease {
            self.leaders[self.leading].observed.last_grant = Some((*epoch, self.now));
        }
        plan
    }

    /// The change that a sabotaged planner would propose instead.
    fn sabotaged(&self, observed: &Observations) -> Option<Change> {
        let epoch = self.state.epoch;
        match (self.sabotage?, self.state.phase) {
            (Sabotage::ElectsEarly, Phase::Revoking) if !self.state.timeline.terms().is_empty() => {
                let revoked = |report: &&AgentReport| report.progress == Progress::Revoked { epoch };
                let first = observed.agents.values().map(|observed| &observed.value).find(revoked)?;
                let ServerState::Running { facts, .. } = &first.server else {
                    return None;
                };
                let rest = self.state.nodes.iter().filter(|(node, _)| **node != first.node);
                Some(Change::Elect {
                    epoch,
                    candidate: first.node.clone(),
                    required: facts.received.clone(),
                    ack_set: rest
                        .map(|(node, record)| (node.clone(), record.incarnation.clone()))
                        .collect(),
                    positions: BTreeMap::new(),
                    evidence: Vec::new(),
                })
            }
            (Sabotage::ShrinksAckSetEarly, Phase::Open) if self.state.ack_set.len() > 1 => {
                let mut ack_set = self.state.ack_set.clone();
                ack_set.pop_last();
                Some(Change::AckSetChanged {
                    epoch,
                    ack_set,
                    evidence: Vec::new(),
                })
            }
            _ => None,
        }
    }

    /// The plan's orders, without the members that a pending ack set change removes. The supervisor does the same.
    fn restrict_to_pending_ack_set(&self, plan: &Plan) -> Vec<(NodeId, Order)> {
        let mut orders: Vec<(NodeId, Order)> = plan.orders.clone().into_iter().collect();
        if let Some(Change::AckSetChanged { ack_set: coming, .. }) =
            self.pending.as_ref().map(|command| &command.change)
        {
            for (_, order) in &mut orders {
                if let Task::Serve { ack_set, .. } | Task::Promote { ack_set, .. } = &mut order.task {
                    ack_set.retain(|node| coming.contains_key(node));
                }
            }
        }
        orders
    }

    /// The deposed leader acts as if it still led: its orders are sent, but its proposals are lost.
    pub(crate) fn run_deposed_leader(&mut self) {
        let leader = &self.leaders[1 - self.leading];
        let plan = self.checked(&leader.applied, &leader.observed);
        self.send(1 - self.leading, plan.orders.into_iter().collect());
    }

    fn send(&mut self, from: usize, orders: Vec<(NodeId, Order)>) {
        for (node, order) in orders {
            self.orders.entry((from, node)).or_default().push_back(order);
        }
    }

    /// Plans twice and audits.
    fn checked(&self, state: &State, observed: &Observations) -> Plan {
        let first = plan(state, observed, self.now);
        assert_eq!(first, plan(state, observed, self.now), "I20");
        let violations = audit(&first, state, observed, self.now);
        assert_eq!(violations, [], "{first:#?}");
        for held in &first.held_back {
            assert!(!held.what.is_empty() && !held.waiting_for.is_empty(), "{held:?}");
        }
        first
    }

    fn exchange_views(&mut self) {
        let views: Vec<VoterView> = self
            .leaders
            .iter()
            .map(|leader| VoterView {
                voter: leader.observed.observer.clone(),
                silence: leader
                    .observed
                    .agents
                    .iter()
                    .map(|(node, observed)| (node.clone(), self.now.since(observed.at)))
                    .collect(),
                disconnected: Vec::new(),
                never_reported: BTreeMap::new(),
                disk: None,
                routers: None,
                recent_routers: 0,
                disk_hangs: false,
                failover_blocker: None,
                has_quorum: false,
                lacks_vote: false,
                lagging_voters: Vec::new(),
                undecodable_from: None,
                max_format: 0,
                spec_digest: None,
                cluster: "lab".into(),
            })
            .collect();
        for (leader, view) in self.leaders.iter_mut().rev().zip(views) {
            let at = self.now;
            leader
                .observed
                .voters
                .insert(view.voter.clone(), Timestamped { at, value: view });
        }
    }

    /// Elects the other leader. A pending proposal may or may not survive; the new leader first commits an entry of its
    /// own.
    pub(crate) fn change_leader(&mut self, keeps: bool) {
        if keeps {
            self.commit();
        }
        self.pending = None;
        self.leaders[self.leading].applied = self.state.clone();
        self.leading = 1 - self.leading;
        let now = self.now;
        let observed = &mut self.leaders[self.leading].observed;
        (observed.leader_since, observed.phase_since, observed.last_grant) = (now, now, None);
        self.propose(
            "raft",
            Change::Noted {
                what: "leader".to_owned(),
                why: "elected".to_owned(),
            },
        );
        self.commit();
    }

    /// Commits the pending proposal. It is applied twice, as can happen when the log is replayed from a snapshot.
    pub(crate) fn commit(&mut self) {
        let Some(command) = self.pending.take() else {
            return;
        };
        let before = self.state.clone();
        self.index += 1;
        let reply = self.state.apply(self.index, &command);
        let again = self.state.clone().apply(self.index + 1, &command);
        if matches!(reply, Reply::Applied { .. }) {
            assert!(matches!(again, Reply::Repeated { .. }), "{again:?}");
            self.decided(&before, &command);
        }
        if (before.epoch, before.phase) != (self.state.epoch, self.state.phase) {
            for leader in &mut self.leaders {
                leader.observed.phase_since = self.now;
            }
        }
    }

    fn decided(&mut self, before: &State, command: &Command) {
        self.trace.decisions.push(Decision {
            index: self.index,
            by: command.by.clone(),
            paused: before.paused.is_some(),
            change: command.change.clone(),
        });
        let at = self.now;
        match &command.change {
            // Data that the candidate lost after its report violates nothing: it refuses promotion without the required
            // position.
            Change::Elect {
                epoch,
                candidate,
                required,
                ..
            } if !self.lossy && self.nodes[candidate].holds(required) => self.trace.elections.push(Election {
                epoch: *epoch,
                node: candidate.clone(),
                required_before: before.required.clone(),
                position: required.clone(),
                holds: self.rows(candidate),
                acknowledged: self.acknowledged.clone(),
            }),
            Change::Open { epoch, .. } => {
                if let Some(node) = self.state.primary.clone() {
                    self.trace.openings.push(Opening {
                        epoch: *epoch,
                        at,
                        row_acknowledged: true,
                        holds: self.rows(&node),
                        node,
                    });
                }
            }
            _ => {}
        }
        if self.state.phase >= Phase::Elected {
            let members = self.state.ack_set.keys().cloned().collect();
            self.trace.ack_sets.insert(self.state.epoch, members);
        }
    }

    fn rows(&self, node: &NodeId) -> BTreeSet<Row> {
        self.nodes[node]
            .held()
            .filter(|txn| txn.client)
            .map(|txn| txn.uid)
            .collect()
    }

    /// Requests a switchover as an operator, if the dry run allows it.
    pub(crate) fn switchover(&mut self, target: Option<NodeId>) {
        let observed = &self.leaders[self.leading].observed;
        if self.pending.is_none() && switchover_precheck(&self.state, observed, self.now, target.as_ref()).is_ok() {
            self.propose(
                "ann",
                Change::Begin {
                    epoch: self.state.epoch.next(),
                    cause: Cause::Switchover {
                        target,
                        why: "maintenance".to_owned(),
                    },
                    evidence: Vec::new(),
                },
            );
        }
    }

    pub(crate) fn pause(&mut self) {
        let why = "test".to_owned();
        let change = if self.state.paused.is_some() {
            Change::Resumed { why }
        } else {
            Change::Paused { why, until: None }
        };
        if self.pending.is_none() {
            self.propose("ann", change);
        }
    }
}
