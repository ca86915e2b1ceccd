//! One leading controller in virtual time, with a record and a minimal cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_model::cluster::{Origin, Record, RecordChange};
use quorate_model::seaweedfs::{
    AgentReport, BrokenObjects, Damage, FilerConfig, FilerUpdate, Placement, Removal, Seaweedfs, Spec, Step, Topology,
    Volume, VolumeId, VolumeServer,
};
use quorate_model::{Moment, SupervisorId, Tier, UnixMillis};
use quorate_planner::seaweedfs::{Check, CheckDepth};
use quorate_supervisor::runner::{ActionId, Agent, Context, Controller as _, Effect, Input};
use quorate_supervisor::seaweedfs::{
    Action, Frontends, Observation, Outcome, PollTargets, Request, SeaweedfsController, Survey,
};

/// The servers, and what was done to them.
#[derive(Default)]
pub(super) struct Cluster {
    pub(super) topology: Topology,
    pub(super) filer: FilerConfig,
    pub(super) is_filer_silent: bool,
    pub(super) frontends: Frontends,
    pub(super) corrupt: BTreeSet<(VolumeId, String)>,
    pub(super) broken: BrokenObjects,
    pub(super) fenced: BTreeSet<VolumeId>,
    pub(super) steps: Vec<Step>,
    pub(super) scrubbed: Vec<VolumeId>,
    pub(super) skipped_past: Option<VolumeId>,
}

impl Cluster {
    pub(super) fn server(&mut self, name: &str) -> &mut VolumeServer {
        self.topology
            .servers
            .entry(name.to_owned())
            .or_insert_with(|| VolumeServer {
                free: 100,
                ..VolumeServer::default()
            })
    }

    /// Adds copies of a volume with replication 001.
    pub(super) fn put(&mut self, id: VolumeId, at: &[&str]) {
        let volume = Volume {
            collection: "data".to_owned(),
            placement: Placement::from_number(1),
            size: 100,
            ..Volume::default()
        };
        for name in at {
            self.server(name).volumes.insert(id, volume.clone());
        }
    }

    fn run(&mut self, action: Action) -> Outcome {
        match action {
            Action::Repair(step, ..) => {
                match &step {
                    Step::Copy { volume, to, .. } => self.put(*volume, &[to]),
                    Step::Quarantine {
                        volume,
                        candidate_servers,
                        ..
                    } => drop(self.server(&candidate_servers[0]).volumes.remove(volume)),
                    Step::Restore { .. } => self.corrupt.clear(),
                    _ => return Outcome::Repaired(step, Ok(false)),
                }
                self.steps.push(step.clone());
                return Outcome::Repaired(step, Ok(true));
            }
            Action::Check(checks, ..) => {
                return Outcome::Checked(checks.into_iter().map(|it| (it.clone(), Ok(self.check(it)))).collect());
            }
            Action::FindBroken(..) => return Outcome::Broken(Ok(Some(self.broken.clone()))),
            Action::Configure(update) => {
                return Outcome::Configured(Ok(self.configure(*update)), Some(Box::new(self.filer.clone())));
            }
            Action::Fence { to_fence, to_unfence } => {
                self.fenced = (&self.fenced - &to_unfence)
                    .into_iter()
                    .chain(to_fence.into_keys())
                    .collect();
            }
            Action::SkipIds(used, ..) => self.skipped_past = Some(used),
            _ => {}
        }
        Outcome::Done(Vec::new())
    }

    fn check(&mut self, check: Check) -> Option<Damage> {
        (check.depth == CheckDepth::Objects).then(|| self.scrubbed.push(check.volume))?;
        self.corrupt
            .contains(&(check.volume, check.at))
            .then(|| Damage::Corrupt(vec![1]))
    }

    fn configure(&mut self, update: FilerUpdate) -> bool {
        if self.filer.file != update.expected {
            return false;
        }
        self.filer.file = update.file.or(update.expected);
        for (key, rule) in update.rules.set {
            let prefix = self.filer.prefix(&key);
            self.filer.rules.entry(prefix).or_default().replication = rule;
        }
        true
    }
}

pub(super) struct Harness {
    pub(super) cluster: Cluster,
    pub(super) controller: SeaweedfsController,
    pub(super) quorum: Quorum,
    /// Actions end in the next second.
    running: Vec<(ActionId, Action)>,
    /// While set, only cancelled actions end.
    pub(super) is_slow: bool,
    poll: PollTargets,
}

pub(super) struct Quorum {
    pub(super) record: Record<Seaweedfs>,
    pub(super) agents: BTreeMap<String, Agent<AgentReport>>,
    pub(super) is_stalled: bool,
    pending: Vec<RecordChange<Seaweedfs>>,
    tier: Tier,
    me: SupervisorId,
    pub(super) now: Moment,
}

impl Quorum {
    pub(super) fn context(&self) -> Context<'_, SeaweedfsController> {
        Context {
            name: "store",
            me: &self.me,
            now: self.now,
            unix: UnixMillis(self.now.as_micros() / 1000),
            record: &self.record,
            tier: &self.tier,
            term: Some(1),
            leads: true,
            has_leader: true,
            may_record: true,
            is_replicated: true,
            order_index: self.record.index,
            pending: self.pending.iter().collect(),
            votes: &[],
            others_needed: 1,
            agents: &self.agents,
        }
    }
}

impl Harness {
    /// Servers `a` to `d`, with volume 1 on `a` and `b`.
    pub(super) fn new(spec: Spec) -> Self {
        let mut cluster = Cluster::default();
        (cluster.topology.size_limit, cluster.filer.buckets_dir) = (1000, "/buckets/".to_owned());
        cluster.put(1, &["a", "b"]);
        cluster.server("c");
        cluster.server("d");
        let quorum = Quorum {
            record: Record::new(spec),
            agents: BTreeMap::new(),
            is_stalled: false,
            pending: Vec::new(),
            tier: Tier::default(),
            me: "s1".into(),
            now: Moment::ZERO,
        };
        let mut harness = Self {
            cluster,
            controller: SeaweedfsController::default(),
            quorum,
            running: Vec::new(),
            is_slow: false,
            poll: PollTargets::default(),
        };
        harness.run(3);
        harness
    }

    /// A supervisor with an empty disk takes over.
    pub(super) fn replace_leader(&mut self) {
        self.controller = SeaweedfsController::default();
        self.running.clear();
        self.quorum.pending.clear();
        self.handle(Input::LeadershipChanged);
    }

    fn handle(&mut self, input: Input<SeaweedfsController>) {
        for effect in self.controller.handle(&self.quorum.context(), input) {
            match effect {
                Effect::Propose(change) => self.quorum.pending.push(change),
                Effect::Cancel(id) => {
                    self.running.retain(|(running, _)| *running != id);
                    self.handle(Input::Aborted { id });
                }
                Effect::Poll(poll) => self.poll = poll,
                Effect::Execute { id, action } | Effect::ExecuteLocal { id, action } => {
                    if let Action::Repair(step, ..) = &action {
                        assert!(
                            Removal::of(step).is_none_or(|it| self.quorum.record.state.approved_removals.contains(&it)),
                            "{step}"
                        );
                    }
                    self.running.push((id, action));
                }
                _ => {}
            }
        }
    }

    pub(super) fn commit(&mut self, change: &RecordChange<Seaweedfs>) {
        let index = self.quorum.record.index + 1;
        let key = index.to_string().as_str().into();
        self.quorum.record.apply(
            &Origin {
                index,
                key: &key,
                at: UnixMillis(0),
                by: "test",
                why: None,
            },
            change,
        );
        self.handle(Input::RecordChanged);
    }

    /// Returns the log index.
    pub(super) fn request(&mut self, request: &Request) -> u64 {
        let prepared = self.controller.request(&self.quorum.context(), request).unwrap();
        self.commit(&prepared.change.unwrap());
        self.quorum.record.index
    }

    pub(super) fn run(&mut self, seconds: u32) {
        for _ in 0..seconds {
            let ending = if self.is_slow {
                Vec::new()
            } else {
                std::mem::take(&mut self.running)
            };
            for (id, action) in ending {
                let outcome = self.cluster.run(action);
                self.handle(Input::Finished { id, outcome });
            }
            self.quorum.now = self.quorum.now.after(Duration::from_secs(1));
            let (started, topology) = (self.quorum.now, Arc::new(self.cluster.topology.clone()));
            let disks = topology
                .servers
                .keys()
                .map(|server| (server.clone(), (50_000, 100_000)))
                .collect();
            let unlisted = self.poll.servers.keys().map(|server| (server.clone(), false)).collect();
            for observation in [
                Observation::Pinged {
                    missed: BTreeSet::new(),
                    missed_by_masters: BTreeSet::new(),
                },
                Observation::Filer(started, Ok(self.cluster.filer.clone())),
                Observation::Frontends(self.cluster.frontends.clone()),
                Observation::Survey(Ok(Survey {
                    started,
                    topology,
                    disks,
                    unlisted,
                    is_warming_up: false,
                })),
            ] {
                if !(self.cluster.is_filer_silent && matches!(observation, Observation::Filer(..))) {
                    self.handle(Input::Observed(observation));
                }
            }
            while !self.quorum.is_stalled && !self.quorum.pending.is_empty() {
                let change = self.quorum.pending.remove(0);
                self.commit(&change);
            }
        }
    }

    pub(super) fn finds(&self, code: &str) -> bool {
        self.controller
            .status(&self.quorum.context())
            .unwrap()
            .findings
            .iter()
            .any(|it| it.code.as_str() == code)
    }

    pub(super) fn events(&self, kind: &str) -> usize {
        self.quorum
            .record
            .events
            .iter()
            .filter(|event| event.kind == kind)
            .count()
    }
}
