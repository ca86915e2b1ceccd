//! The test fixture: a cluster's replicated state, reports and clock.

mod queries;
mod reports;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::mariadb::{
    Admission, AgentReport, ClusterSpec, GtidSet, IoThread, Link, NodeSpec, Observations, ObservedWatermarks, Plan,
    Policy, Progress, ProxyState, RouterReport, ServerFacts, ServerState, State, Timestamped, VoterView,
};
use quorate_model::{
    Cause, Change, ClusterId, Command, Epoch, Moment, NodeId, OperationId, Reply, RouterId, SupervisorId, UnixMillis,
};
use quorate_planner::{audit, plan};

pub(crate) use queries::PlanQueries;
pub(crate) use reports::{following, gated, incarnation, ready, revoked, server_id, serving};

pub(crate) fn set(text: &str) -> GtidSet {
    text.parse().unwrap()
}

pub(crate) fn node(name: &str) -> NodeId {
    NodeId::new(name)
}

/// The committed state, the observations of the leader `s1`, and the time.
#[derive(Debug, Clone)]
pub(crate) struct Scene {
    pub(crate) state: State,
    pub(crate) observed: Observations,
    pub(crate) now: Moment,
    keys: u64,
}

impl Scene {
    /// Three declared nodes `m1`, `m2` and `m3`, pristine and behind the boot gate. Only the declaration is committed.
    pub(crate) fn forming() -> Self {
        let now = Moment::from_micros(1_000_000_000);
        let mut scene = Self {
            state: State::default(),
            observed: Observations::new(SupervisorId::new("s1"), now),
            now,
            keys: 0,
        };
        scene.commit(Change::PolicyChanged {
            spec: spec(&["m1", "m2", "m3"]),
        });
        for name in ["m1", "m2", "m3"] {
            scene.receive(gated(name));
        }
        scene
    }

    /// Epoch 1 open on `m1` at 0-1-100, `m2` and `m3` following and in the ack set, router `r1` admitted.
    pub(crate) fn open() -> Self {
        let mut scene = Self::forming();
        scene.register_all();
        scene.commit(Change::Begin {
            epoch: Epoch(1),
            cause: Cause::Bootstrap,
            evidence: Vec::new(),
        });
        scene.commit(Change::Elect {
            epoch: Epoch(1),
            candidate: node("m1"),
            required: GtidSet::new(),
            ack_set: ["m2", "m3"].map(|name| (node(name), incarnation(name))).into(),
            positions: BTreeMap::new(),
            evidence: Vec::new(),
        });
        scene.commit(Change::Open {
            epoch: Epoch(1),
            epoch_row: "0-1-1".parse().unwrap(),
            evidence: Vec::new(),
        });
        scene.receive(serving("m1", 1, "0-1-100", &["m2", "m3"]));
        for name in ["m2", "m3"] {
            scene.receive(following(name, 1, "m1", "0-1-100"));
        }
        scene.commit(Change::RoutersAdmitted {
            routers: Admission::Named([RouterId::new("r1")].into()),
        });
        // A test may give a replica a lower position, to mean that it lagged.
        scene.observed.watermarks = ObservedWatermarks::new();
        scene.router("r1", 1);
        scene.advance(10_000);
        scene.refresh();
        scene
    }

    /// As [`Self::open`], then `m1` is killed and epoch 2 has begun; no node is revoked yet.
    pub(crate) fn failed_over() -> Self {
        let mut scene = Self::open();
        scene.crash("m1");
        scene.step();
        assert_eq!(scene.state.epoch, Epoch(2));
        scene
    }

    /// As [`Self::failed_over`]; both replicas are revoked and `m2` is elected.
    pub(crate) fn elected() -> Self {
        let mut scene = Self::failed_over();
        scene.receive(revoked("m2", 2, "0-1-100"));
        scene.receive(revoked("m3", 2, "0-1-100"));
        scene.step();
        assert_eq!(scene.state.primary, Some(node("m2")));
        scene
    }

    /// As [`Self::open`], then a switchover without a named target has begun.
    pub(crate) fn handing_over() -> Self {
        let mut scene = Self::open();
        scene.switchover(None);
        scene
    }

    pub(crate) fn switchover(&mut self, target: Option<&str>) {
        self.commit(Change::Begin {
            epoch: self.state.epoch.next(),
            cause: Cause::Switchover {
                target: target.map(node),
                why: "test".to_owned(),
            },
            evidence: Vec::new(),
        });
    }

    /// Commits a change; it must take effect.
    pub(crate) fn commit(&mut self, change: Change) {
        let before = (self.state.epoch, self.state.phase);
        self.keys += 1;
        let command = Command {
            cluster: "lab".into(),
            key: OperationId::new(format!("op-{}", self.keys)),
            at: UnixMillis(0),
            by: "test".to_owned(),
            change,
        };
        let reply = self.state.apply(self.state.index + 1, &command);
        assert!(matches!(reply, Reply::Applied { .. }), "{command:?}: {reply:?}");
        if before != (self.state.epoch, self.state.phase) {
            self.observed.phase_changed(before.1, self.state.phase, self.now);
        }
    }

    /// The plan; its audit must find nothing.
    pub(crate) fn plan(&self) -> Plan {
        let plan = plan(&self.state, &self.observed, self.now);
        let violations = audit(&plan, &self.state, &self.observed, self.now);
        assert_eq!(violations, [], "{plan:#?}");
        plan
    }

    /// Plans once and commits the plan's changes.
    pub(crate) fn step(&mut self) -> Plan {
        let plan = self.plan();
        for change in plan.changes.clone() {
            self.commit(change);
        }
        plan
    }

    /// Commits the registration of each node.
    fn register_all(&mut self) {
        for name in ["m1", "m2", "m3"] {
            self.commit(Change::NodeRegistered {
                node: node(name),
                incarnation: incarnation(name),
                server_id: server_id(name),
            });
        }
    }

    /// Delivers a report now. If it is from a ready primary, the replicas that acknowledged its epoch row hold that
    /// row.
    pub(crate) fn receive(&mut self, report: AgentReport) {
        if let Progress::Ready { epoch_row, .. } = &report.progress {
            let row: GtidSet = [*epoch_row].into_iter().collect();
            for member in &report.accepts_acks_from {
                if let Some(ServerState::Running { facts, .. }) = self
                    .observed
                    .agents
                    .get_mut(member)
                    .map(|observed| &mut observed.value.server)
                    && !facts.received.covers(&row)
                {
                    facts.received.clone_from(&row);
                }
            }
        }
        self.observed.record_report(self.now, report);
    }

    /// The last report of a node arrives again, changed.
    pub(crate) fn update_report(&mut self, name: &str, change: impl FnOnce(&mut AgentReport)) {
        let mut report = self.observed.report(&node(name)).unwrap().clone();
        change(&mut report);
        self.receive(report);
    }

    /// The facts of a running server change and are reported.
    pub(crate) fn facts(&mut self, name: &str, change: impl FnOnce(&mut ServerFacts)) {
        self.update_report(name, |report| {
            if let ServerState::Running { facts, .. } = &mut report.server {
                change(facts);
            }
        });
    }

    /// Every agent repeats its last report now.
    pub(crate) fn refresh(&mut self) {
        self.refresh_except(&[]);
    }

    /// Every agent except `silent` repeats its last report now.
    pub(crate) fn refresh_except(&mut self, silent: &[&str]) {
        for observed in self.observed.agents.values_mut() {
            if !silent.contains(&observed.value.node.as_str()) {
                observed.at = self.now;
            }
        }
        for observed in self.observed.routers.values_mut() {
            observed.at = self.now;
        }
    }

    pub(crate) fn advance(&mut self, millis: u64) {
        self.now = self.now.after(Duration::from_millis(millis));
    }

    /// The server dies, and its agent reports that immediately.
    pub(crate) fn crash(&mut self, name: &str) {
        self.update_report(name, |report| {
            report.server = ServerState::Down {
                exit: Some("killed by signal 9".into()),
            };
            report.proxy_state = ProxyState::Closed;
            report.progress = Progress::Idle;
            report.accepts_acks_from.clear();
            report.admitted = Admission::default();
            report.source_silence = None;
            report.vouch = false;
        });
    }

    /// The replicas lose their stream.
    pub(crate) fn streams_end(&mut self, names: &[&str]) {
        for name in names {
            self.update_report(name, |report| report.source_silence = None);
            self.facts(name, |facts| facts.io_thread = IoThread::Connecting);
        }
    }

    pub(crate) fn router(&mut self, name: &str, confirmed: u64) {
        self.observed.routers.insert(
            RouterId::new(name),
            Timestamped {
                at: self.now,
                value: RouterReport {
                    router: RouterId::new(name),
                    confirmed: Epoch(confirmed),
                    index: self.state.index,
                    connections: 0,
                    held_connections: 0,
                    unreachable: [].into(),
                    disk_fault: None,
                    login_fault: None,
                    reachable_alternatives: None,
                },
            },
        );
    }

    /// Voter `s2` reports that the node has been silent for `silence_ms`.
    pub(crate) fn voter_reports_silence(&mut self, name: &str, silence_ms: u64) {
        self.view(|view| {
            view.silence.insert(node(name), Duration::from_millis(silence_ms));
        });
    }

    /// Voter `s2` restarted `millis` ago, and only the nodes in `reporting` have reported to it since.
    pub(crate) fn voter_restarted(&mut self, millis: u64, reporting: &[&str]) {
        let nodes: Vec<_> = self
            .state
            .spec
            .iter()
            .flat_map(|spec| spec.nodes.keys().cloned())
            .collect();
        self.view(|view| {
            for node in nodes {
                if reporting.contains(&node.as_str()) {
                    view.silence.insert(node, Duration::from_millis(50));
                } else {
                    view.never_reported.insert(node, Duration::from_millis(millis));
                }
            }
        });
    }

    /// The link to the node is reset here and, if `there_too`, at voter `s2`.
    pub(crate) fn link_breaks(&mut self, name: &str, there_too: bool) {
        self.observed.links.insert(
            node(name),
            Link {
                connected: false,
                since: self.now,
                reset: true,
            },
        );
        if there_too {
            self.view(|view| view.disconnected.push(node(name)));
        }
    }

    fn view(&mut self, change: impl FnOnce(&mut VoterView)) {
        let voter = SupervisorId::new("s2");
        let observed = self
            .observed
            .voters
            .entry(voter.clone())
            .or_insert_with(|| Timestamped {
                at: self.now,
                value: VoterView {
                    voter,
                    silence: BTreeMap::new(),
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
                },
            });
        observed.at = self.now;
        change(&mut observed.value);
    }

    /// The policy of the declaration changes.
    pub(crate) fn policy(&mut self, change: impl FnOnce(&mut Policy)) {
        let mut spec = self.state.spec.clone().unwrap();
        change(&mut spec.policy);
        self.commit(Change::PolicyChanged { spec });
    }
}

pub(crate) fn spec(names: &[&str]) -> ClusterSpec {
    ClusterSpec {
        cluster: ClusterId::new("c"),
        name: "test".to_owned(),
        nodes: names
            .iter()
            .map(|name| {
                let spec = NodeSpec {
                    door: format!("{name}:4000"),
                    priority: 100,
                };
                (node(name), spec)
            })
            .collect(),
        policy: Policy::default(),
    }
}
