//! Records reports, link changes and peer views, and sends this supervisor's view. A view lists the time since each
//! agent last reported (`silence`), and the sender's own health. Every voter observes, so a new leader already has its
//! own evidence.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::mariadb::{
    Admission, AgentReport, Link, Phase, Progress, RebuildStep, RouterReport, ServerState, State, Timestamped,
    VoterView,
};
use quorate_model::{Cause, Moment, NodeId, OperationId};

use super::{Effect, Machine, RaftStatus};
use crate::runner::Voter as _;

/// How often this supervisor sends its view. It is slightly under two ticks, so that jitter does not make it three.
const VIEW_INTERVAL: Duration = Duration::from_millis(90);
/// The interval while every agent is reporting, when a view cannot be evidence of a failure.
const VIEW_INTERVAL_HEALTHY: Duration = Duration::from_millis(390);
/// The window in which failovers count against the flap budget.
const FLAP_WINDOW: Duration = Duration::from_secs(600);

impl Machine {
    pub(super) fn applied(&mut self, now: Moment, state: Arc<State>, effects: &mut Vec<Effect>) {
        if state.index < self.state.index {
            return;
        }
        let before = std::mem::replace(&mut self.state, state);
        if (before.epoch, before.phase) != (self.state.epoch, self.state.phase) {
            self.observed.phase_changed(before.phase, self.state.phase, now);
        }
        if self.state.phase == Phase::Open {
            self.observed.promotion_failures.clear();
        }
        self.policy_changed(now, &before);
        // The age of a switchover in the first state is unknown on this clock, so it counts as recent.
        let mut latest = self.state.history.iter().rev().take_while(|it| it.epoch > before.epoch);
        if latest.any(|it| matches!(it.cause, Cause::Switchover { .. })) {
            self.observed.last_switchover_at = Some(now);
        }
        // Epochs in the first state loaded after a start are old, and do not count against the flap budget.
        if before.index > 0 {
            let new_epochs = self.state.history.iter().filter(|record| record.epoch > before.epoch);
            let suspected = new_epochs.filter(|record| {
                matches!(
                    record.cause,
                    Cause::PrimarySilent | Cause::ReplicationCut | Cause::DiskStalled
                )
            });
            self.unproven_failovers.extend(suspected.map(|_| now));
        }
        self.complete_if_applied(effects);
        self.decide(now, effects);
    }

    pub(super) fn agent_connected(&mut self, now: Moment, node: &NodeId, effects: &mut Vec<Effect>) {
        self.observed.links.insert(
            node.clone(),
            Link {
                connected: true,
                since: now,
                reset: false,
            },
        );
        self.send_again(node);
        self.decide(now, effects);
    }

    pub(super) fn agent_disconnected(&mut self, now: Moment, node: NodeId, reset: bool, effects: &mut Vec<Effect>) {
        if let Some(stats) = self.heartbeats.get_mut(&node) {
            stats.interrupt();
        }
        self.observed.links.insert(
            node,
            Link {
                connected: false,
                since: now,
                reset,
            },
        );
        // Send the view immediately: the leader may be waiting for a second supervisor's confirmation.
        self.view(now, effects);
        self.decide(now, effects);
    }

    pub(super) fn report(&mut self, now: Moment, report: AgentReport, effects: &mut Vec<Effect>) {
        let node = report.node.clone();
        if !self.is_declared(&node) {
            return;
        }
        let policy = self
            .state
            .spec
            .as_ref()
            .map_or(&self.settings.spec.policy, |spec| &spec.policy);
        let stats = self.heartbeats.entry(node.clone()).or_default();
        stats.record(now, policy);
        self.observed
            .silence_thresholds
            .insert(node.clone(), stats.threshold(policy));
        let link = self.observed.links.get(&node);
        if link.is_none_or(|link| !link.connected) {
            self.observed.links.insert(
                node.clone(),
                Link {
                    connected: true,
                    since: now,
                    reset: false,
                },
            );
        }
        let seq = report.seq;
        let must_replan = is_significant(self.observed.report(&node), &report);
        if self.state.phase == Phase::Elected
            && self.state.primary.as_ref() == Some(&node)
            && let Progress::Stuck { epoch, why } = &report.progress
            && *epoch == self.state.epoch
        {
            self.observed.record_promotion_failure(&report, *epoch, why);
        }
        self.observed.record_report(now, report);
        // In an open epoch, positions change with every report, and planning on them can wait for the next tick.
        if must_replan || self.state.phase != Phase::Open {
            self.decide(now, effects);
        }
        self.grant(now, &node, seq, effects);
    }

    pub(super) fn router_report(&mut self, now: Moment, report: RouterReport, effects: &mut Vec<Effect>) {
        let router = report.router.clone();
        self.departed_routers.remove(&router);
        self.last_router_report = Some(now);
        let confirmed = report.confirmed;
        // Plan immediately only for a router that is not yet in the committed list (`Admission::Named`), or a listed
        // one whose confirmation a new epoch may be waiting for. The rest wait for the next tick, because ten thousand
        // routers may confirm at once.
        let may_change_plan = match &self.state.routers {
            Admission::Named(names) => self.state.phase != Phase::Open || !names.contains(&router),
            Admission::Any => false,
        };
        let before = self.observed.record_router_report(now, report);
        if may_change_plan && before.is_none_or(|before| before.value.confirmed != confirmed) {
            self.decide(now, effects);
        }
    }

    pub(super) fn voter_view(&mut self, now: Moment, mut view: VoterView, effects: &mut Vec<Effect>) {
        if view.voter == self.settings.me {
            return;
        }
        let voter = view.voter.clone();
        // A supervisor that has just started has not measured its disk yet.
        view.disk = view.disk.or_else(|| self.observed.voters.get(&voter)?.value.disk);
        let disconnected = view.disconnected.clone();
        let before = self.observed.voters.insert(voter, Timestamped { at: now, value: view });
        if before.map_or(!disconnected.is_empty(), |before| {
            before.value.disconnected != disconnected
        }) {
            self.decide(now, effects);
        }
    }

    /// Drops the reports of routers that have been silent for the `router_patience` timeout, which would otherwise
    /// accumulate.
    fn forget_routers(&mut self, now: Moment) {
        let timeout = self.policy().router_patience;
        self.observed.routers.retain(|_, entry| now.since(entry.at) <= timeout);
        self.departed_routers
            .retain(|router| self.observed.routers.contains_key(router));
    }

    pub(super) fn send_view_if_due(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        let interval = |all_were_reporting| {
            if all_were_reporting && self.all_agents_reporting(now) {
                VIEW_INTERVAL_HEALTHY
            } else {
                VIEW_INTERVAL
            }
        };
        if self
            .last_view
            .is_none_or(|(at, all_were_reporting)| now.since(at) >= interval(all_were_reporting))
        {
            self.forget_routers(now);
            self.view(now, effects);
        }
    }

    /// Sends a changed status immediately, because peers display this supervisor from its last view.
    pub(super) fn update_raft_status(&mut self, now: Moment, raft_status: RaftStatus, effects: &mut Vec<Effect>) {
        if self.health.raft_status != raft_status {
            self.health.raft_status = raft_status;
            self.view(now, effects);
        }
    }

    /// Whether no agent is even half-way to being suspected.
    fn all_agents_reporting(&self, now: Moment) -> bool {
        let is_recent = |entry: &Timestamped<AgentReport>| now.since(entry.at) < self.policy().silence_floor / 2;
        self.observed.agents.values().all(is_recent)
            && self.observed.links.values().all(|link| link.connected)
            && self.never_reported(now).is_empty()
    }

    /// Declared nodes that never reported here, with the time since this supervisor started or their link came up.
    fn never_reported(&self, now: Moment) -> BTreeMap<NodeId, Duration> {
        let spec = self.state.spec.as_ref().unwrap_or(&self.settings.spec);
        let nodes = spec
            .nodes
            .keys()
            .filter(|node| !self.observed.agents.contains_key(*node));
        nodes
            .map(|node| {
                let linked = self.observed.links.get(node).filter(|link| link.connected);
                let since = linked.map_or(self.health.started, |link| link.since.max(self.health.started));
                (node.clone(), now.since(since))
            })
            .collect()
    }

    fn view(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        self.last_view = Some((now, self.all_agents_reporting(now)));
        let never_reported = self.never_reported(now);
        let links = self.observed.links.iter();
        effects.push(Effect::View(VoterView {
            cluster: self.settings.spec.cluster.clone(),
            silence: self
                .observed
                .agents
                .iter()
                .map(|(node, entry)| (node.clone(), now.since(entry.at)))
                .collect(),
            disconnected: links
                .filter(|(_, link)| !link.connected)
                .map(|(node, _)| node.clone())
                .collect(),
            never_reported,
            routers: Some(self.connected_routers(now, RouterReport::AGE_MAX)),
            recent_routers: self.recent_routers(now),
            spec_digest: self.settings.spec_digest.clone(),
            ..self.own_view(now)
        }));
    }

    /// Counts the failovers without proof of death in the last ten minutes.
    pub(super) fn count_unproven_failovers(&mut self, now: Moment) {
        while self
            .unproven_failovers
            .front()
            .is_some_and(|&began| now.since(began) > FLAP_WINDOW)
        {
            self.unproven_failovers.pop_front();
        }
        self.observed.recent_unproven_failovers = u32::try_from(self.unproven_failovers.len()).unwrap_or(u32::MAX);
    }

    fn is_declared(&self, node: &NodeId) -> bool {
        self.settings.spec.nodes.contains_key(node)
            || self
                .state
                .spec
                .as_ref()
                .is_some_and(|spec| spec.nodes.contains_key(node))
    }
}

/// Whether a report may change a decision immediately. Changed positions and ages alone do not.
fn is_significant(before: Option<&AgentReport>, after: &AgentReport) -> bool {
    before.is_none_or(|before| {
        before.progress != after.progress
            || server_kind(&before.server) != server_kind(&after.server)
            || before.boot_nonce != after.boot_nonce
            || before.incarnation != after.incarnation
            || (before.promised, before.fenced, before.proxy_state) != (after.promised, after.fenced, after.proxy_state)
            || before.accepts_acks_from != after.accepts_acks_from
            || before.admitted != after.admitted
            || (before.vouch, before.pristine, before.wants_handover)
                != (after.vouch, after.pristine, after.wants_handover)
            || before.source_silence.is_some() != after.source_silence.is_some()
            || before.final_binlog != after.final_binlog
            || rebuild(before) != rebuild(after)
    })
}

fn rebuild(report: &AgentReport) -> Option<(&OperationId, &NodeId, RebuildStep)> {
    let rebuild = report.rebuild.as_ref()?;
    Some((&rebuild.operation, &rebuild.source, rebuild.step))
}

const fn server_kind(server: &ServerState) -> u8 {
    match server {
        ServerState::Down { .. } => 0,
        ServerState::Starting => 1,
        ServerState::Running { .. } => 2,
    }
}
