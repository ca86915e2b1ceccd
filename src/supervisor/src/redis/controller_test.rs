//! The controller against scripted polls. Masters 1, 2 and 3 have the replicas 4, 5 and 6, and the other supervisors vote as this one does.

#[path = "../../../planner/tests/redis/scene.rs"]
#[expect(dead_code, reason = "shared with the planner's tests")]
mod scene;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::cluster::{JobState, Note, Origin, Record, RecordChange, Shared};
use quorate_model::redis::{Grace, Observation, Policy, Redis, RepairVote, Role, Spec, Step, Task};
use quorate_model::{Moment, OperationId, Tier, UnixMillis};
use scene::{Scene, address, id};

use super::operation::OperationError;
use super::{Action, DriverReport, Failure, Outcome, RedisController, Repaired};
use crate::runner::{ActionId, Context, Controller as _, Effect, Input};

struct Supervisor {
    controller: RedisController,
    record: Record<Redis>,
    scene: Scene,
    now: Moment,
    term: Option<u64>,
    /// Whether proposals are committed.
    commits: bool,
    generation: u64,
    votes: Vec<RepairVote>,
    actions: Vec<(ActionId, Action)>,
    cancelled: Vec<ActionId>,
}

impl Supervisor {
    fn new(policy: Policy) -> Self {
        let grace = Grace {
            open_slot: Duration::ZERO,
            ..Grace::default()
        };
        let mut supervisor = Self {
            controller: RedisController::default(),
            record: Record::new(Spec {
                automatic: true,
                policy,
                grace,
                nodes: 6,
            }),
            scene: Scene::healthy(),
            now: Moment::ZERO,
            term: Some(1),
            commits: true,
            generation: 0,
            votes: Vec::new(),
            actions: Vec::new(),
            cancelled: Vec::new(),
        };
        supervisor.run(1);
        supervisor
    }

    fn handle(&mut self, input: Input<RedisController>) {
        let cx = Context {
            name: "cache",
            me: &"s1".into(),
            now: self.now,
            unix: UnixMillis(1),
            record: &self.record,
            tier: &Tier {
                format: 3,
                ..Tier::default()
            },
            term: self.term,
            leads: self.term.is_some(),
            has_leader: true,
            may_record: self.term.is_some(),
            is_replicated: true,
            order_index: self.record.index,
            pending: Vec::new(),
            votes: &self.votes,
            others_needed: 1,
            agents: &BTreeMap::new(),
        };
        for effect in self.controller.handle(&cx, input) {
            match effect {
                Effect::Propose(change) if self.commits => self.commit(&change),
                Effect::Vote(steps) => {
                    self.votes = vec![RepairVote {
                        voter: "s2".into(),
                        cluster: "cache".to_owned(),
                        steps,
                    }];
                }
                Effect::Poll(poll) => self.generation = poll.generation,
                Effect::Execute { id, action } | Effect::ExecuteLocal { id, action } => self.actions.push((id, action)),
                Effect::Cancel(id) => self.cancelled.push(id),
                _ => {}
            }
        }
    }

    fn commit(&mut self, change: &RecordChange<Redis>) {
        let index = self.record.index + 1;
        let origin = Origin {
            index,
            key: &OperationId::new(index.to_string()),
            at: UnixMillis(1),
            by: "test",
            why: None,
        };
        self.record.apply(&origin, change);
    }

    fn poll(&mut self, generation: u64) {
        self.now = self.now.after(Duration::from_millis(250));
        self.handle(Input::Observed(DriverReport::Polled {
            observations: self.scene.observations.clone(),
            generation,
        }));
        self.handle(Input::Voted);
    }

    fn run(&mut self, seconds: u64) {
        (0..4 * seconds).for_each(|_| self.poll(self.generation));
    }

    fn restart(&mut self) {
        (self.controller, self.generation) = (RedisController::default(), 0);
        self.actions.clear();
    }

    fn steps(&self) -> Vec<Step> {
        let findings = self.actions.iter().flat_map(|(_, action)| match action {
            Action::Repair { findings, .. } => findings.as_slice(),
            _ => &[],
        });
        findings.flat_map(|it| it.steps().to_vec()).collect()
    }

    fn has_promoted(&self) -> bool {
        self.steps().iter().any(|step| step.promoted().is_some())
    }

    fn finish_repair(&mut self, failure: Option<Failure>) {
        let failed = failure.map(|why| (self.steps().remove(0), why));
        let (id, _) = self
            .actions
            .drain(..)
            .find(|(_, it)| matches!(it, Action::Repair { .. }))
            .unwrap();
        self.handle(Input::Finished {
            id,
            outcome: Outcome::Repaired(vec![Repaired {
                failed,
                ..Repaired::default()
            }]),
        });
    }

    fn events(&self, kind: &str) -> usize {
        self.record.events.iter().filter(|it| it.kind == kind).count()
    }

    /// Replica 4 is frozen while its master takes writes. It is thawed afterwards, before the next poll.
    fn outrun_replica(&mut self, seconds: u64) {
        let frozen = self
            .scene
            .observations
            .insert(address(4), Observation::Unresponsive)
            .unwrap();
        for _ in 0..seconds {
            self.scene.view(1, |view| view.replication.offset += 1000);
            self.run(1);
        }
        self.scene.observations.insert(address(4), frozen);
    }

    fn swap_roles(&mut self) {
        self.scene.follows(1, 4);
        self.scene.view(1, |view| {
            (view.replication.link_up, view.replication.replication_id) = (true, "history 0".to_owned());
        });
        self.scene.each(|view| {
            let slots = std::mem::take(&mut view.nodes.get_mut(&id(1)).unwrap().slots);
            let new = view.nodes.get_mut(&id(4)).unwrap();
            (new.slots, new.role, new.config_epoch) = (slots, Role::Master, 7);
        });
    }

    fn start_job(&mut self, task: Task) -> u64 {
        self.commit(&RecordChange::JobStarted {
            note: Note::new(task.kind(), ""),
            task,
            total: 100,
        });
        self.handle(Input::RecordChanged);
        self.record.index
    }

    fn maintain(&mut self, nth: usize, on: bool) {
        self.commit(&RecordChange::Maintenance {
            node: id(nth).as_str().to_owned(),
            on,
            until: None,
        });
    }
}

fn takeover() -> Step {
    Step::TakeOver {
        node: id(4),
        from: id(1),
    }
}

#[test]
fn a_takeover_needs_two_polls_and_no_commit() {
    let mut it = Supervisor::new(Policy::Store);
    it.commits = false;
    it.scene.kill(1);
    it.poll(0);
    assert_eq!(it.steps(), []);
    it.poll(0);
    assert_eq!(it.steps(), [takeover()]);
    it.finish_repair(None);
    (0..4).for_each(|_| it.poll(0));
    assert_eq!(it.steps(), [], "polls from before the takeover must not repeat it");
}

#[test]
fn a_restart_does_not_make_a_stale_replica_eligible() {
    for seconds_observed in [0, 1] {
        let mut it = Supervisor::new(Policy::Store);
        it.outrun_replica(10);
        it.restart();
        it.outrun_replica(seconds_observed);
        it.scene.kill(1);
        // It has read what was in its socket buffer.
        it.scene.view(4, |view| view.replication.offset += 5000);
        it.run(10);
        assert_eq!(
            it.steps(),
            [Step::SetBarred {
                node: id(4),
                barred: true
            }]
        );
        assert_eq!((it.events("replica_lagging"), it.events("outage_began")), (1, 1));
    }
}

#[test]
fn a_follower_bars_a_stale_replica_at_the_first_poll() {
    let mut it = Supervisor::new(Policy::Store);
    it.outrun_replica(10);
    it.restart();
    it.term = None;
    it.scene.kill(1);
    it.poll(0);
    assert!(matches!(&it.actions[..], [(_, Action::Bar { nodes, .. })] if *nodes == [id(4)]));
}

#[test]
fn a_replica_that_has_caught_up_is_promoted_with_or_without_a_commit() {
    for commits in [true, false] {
        let mut it = Supervisor::new(Policy::Store);
        it.outrun_replica(10);
        it.commits = commits;
        it.scene.view(4, |view| view.replication.offset += 10_000);
        it.run(3);
        assert_eq!(it.record.state.lagging.is_empty(), commits);
        it.scene.kill(1);
        it.run(1);
        assert_eq!(it.steps(), [takeover()]);
    }
}

#[test]
fn local_knowledge_is_imported_into_the_replicated_record() {
    let mut it = Supervisor::new(Policy::Store);
    it.outrun_replica(10);
    it.scene.kill(1);
    it.restart();
    let fresh = Record::new(it.record.spec.clone());
    let local = Shared::new(std::mem::replace(&mut it.record, fresh));
    it.handle(Input::Replicated { local });
    it.run(10);
    assert!(!it.has_promoted() && it.record.state.lagging.contains(&id(4)));
}

#[test]
fn lag_that_only_a_follower_sees_is_committed() {
    let (mut leader, mut follower) = (Supervisor::new(Policy::Store), Supervisor::new(Policy::Store));
    follower.term = None;
    follower.outrun_replica(3);
    leader.scene.observations.insert(address(1), Observation::Unresponsive);
    leader.votes = follower.votes;
    leader.run(1);
    assert_eq!(leader.record.state.lagging, [id(4)].into());
}

#[test]
fn a_loss_is_committed_before_it_happens() {
    let mut it = Supervisor::new(Policy::Cache);
    it.commits = false;
    it.scene.kill(4);
    it.scene.kill(1);
    it.run(20);
    assert_eq!(it.steps(), []);
    it.commits = true;
    it.run(1);
    assert!(matches!(it.steps()[..], [Step::Reassign { .. }]));
    assert_eq!(
        (it.steps(), it.events("loss_approved")),
        (it.record.state.approved.clone(), 1)
    );
    it.scene = Scene::healthy();
    it.run(1);
    assert_eq!((it.record.state.approved.len(), it.events("outage_ended")), (0, 1));
}

#[test]
fn pause_and_manual_hold_a_takeover_until_a_fix_job() {
    for is_manual in [false, true] {
        let mut it = Supervisor::new(Policy::Store);
        let manual = RecordChange::Declared {
            spec: Spec {
                automatic: false,
                ..it.record.spec.clone()
            },
        };
        it.commit(&if is_manual {
            manual
        } else {
            RecordChange::Paused { until: None }
        });
        it.scene.kill(1);
        it.run(10);
        assert!(it.actions.is_empty());
        it.start_job(Task::Fix { policy: Policy::Store });
        assert_eq!(it.steps(), [takeover()]);
    }
}

#[test]
fn a_master_in_maintenance_hands_over_and_is_barred_until_the_end() {
    let mut it = Supervisor::new(Policy::Store);
    it.commit(&RecordChange::Paused { until: None });
    it.maintain(1, true);
    it.run(1);
    assert_eq!(
        it.steps(),
        [Step::HandOver {
            node: id(4),
            from: id(1)
        }]
    );
    it.finish_repair(None);
    it.swap_roles();
    for barred in [true, false] {
        it.run(2);
        assert_eq!(it.steps(), [Step::SetBarred { node: id(1), barred }]);
        it.finish_repair(None);
        it.scene.view(1, |view| view.replication.barred = barred);
        it.run(5);
        assert_eq!(it.steps(), []);
        it.maintain(1, false);
    }
    assert_eq!(it.events("takeover"), 1);
}

#[test]
fn a_replica_in_maintenance_is_not_promoted_and_its_data_is_not_given_up() {
    let mut it = Supervisor::new(Policy::Cache);
    it.maintain(4, true);
    it.scene.view(4, |view| view.replication.barred = true);
    it.scene.kill(1);
    it.run(20);
    assert_eq!(it.steps(), []);
    it.maintain(4, false);
    it.run(1);
    assert_eq!(it.steps(), [takeover()]);
}

#[test]
fn a_failover_interrupts_a_long_repair() {
    let mut it = Supervisor::new(Policy::Store);
    it.scene.view(2, |view| {
        view.nodes.get_mut(&id(2)).unwrap().migrating = [(6000, id(3))].into();
    });
    it.scene.view(3, |view| {
        view.nodes.get_mut(&id(3)).unwrap().importing = [(6000, id(2))].into();
    });
    it.run(5);
    assert!(matches!(it.steps()[..], [Step::FinishMigration { .. }]) && it.cancelled.is_empty());
    it.scene.kill(1);
    it.run(1);
    assert_eq!(it.cancelled, [it.actions[0].0]);
    it.finish_repair(Some(Failure::Interrupted));
    it.run(1);
    assert_eq!(it.steps(), [takeover()]);
}

#[test]
fn only_a_failure_at_a_server_delays_the_retry() {
    for (failure, retries) in [
        (Failure::NoQuorum, true),
        (Failure::Server(Failure::NoQuorum.to_string()), false),
    ] {
        let mut it = Supervisor::new(Policy::Store);
        it.scene.kill(1);
        it.run(1);
        it.finish_repair(Some(failure));
        it.run(1);
        assert_eq!(it.has_promoted(), retries);
        it.run(5);
        it.finish_repair(Some(Failure::NoQuorum));
        assert_eq!(it.events("repair_failed"), 1);
    }
}

#[test]
fn the_next_leader_resumes_a_job_and_can_cancel_it() {
    let mut it = Supervisor::new(Policy::Store);
    let job = it.start_job(Task::Reshard {
        migrations: Vec::new(),
        anchor_slot: None,
    });
    assert!(matches!(it.actions[..], [(_, Action::Job { resumed: false, .. })]));
    it.restart();
    it.term = Some(2);
    it.run(1);
    let [(action, Action::Job { resumed: true, .. })] = it.actions[..] else {
        panic!("{:?}", it.actions)
    };
    it.handle(Input::Observed(DriverReport::Migrated { done: 16, left: 30 }));
    assert_eq!(it.record.jobs[&job].done, 70);
    it.commit(&RecordChange::JobCancelRequested { id: job });
    it.run(1);
    assert!(matches!(it.actions[1..], [(_, Action::StopJob(_))]));
    assert_eq!(it.record.jobs[&job].state, JobState::Cancelling);
    it.handle(Input::Finished {
        id: action,
        outcome: Outcome::Job {
            result: Err(OperationError::cancelled()),
            output: Vec::new(),
        },
    });
    assert_eq!(it.record.jobs[&job].state, JobState::Cancelled);
}

#[test]
fn a_refusal_after_the_start_differs_from_a_failure() {
    for (error, state) in [
        (
            OperationError::new(crate::redis::operation::ErrorKind::Refused, "unsafe", "wait"),
            JobState::Refused,
        ),
        (OperationError::failed("timeout", "retry"), JobState::Failed),
    ] {
        let mut it = Supervisor::new(Policy::Store);
        let job = it.start_job(Task::Fix { policy: Policy::Store });
        let id = it.actions[0].0;
        let outcome = Outcome::Job {
            result: Err(error),
            output: Vec::new(),
        };
        it.handle(Input::Finished { id, outcome });
        assert_eq!(it.record.jobs[&job].state, state);
    }
}

#[test]
fn consent_to_a_loss_does_not_pass_to_the_next_leader() {
    let mut it = Supervisor::new(Policy::Store);
    let job = it.start_job(Task::Fix { policy: Policy::Cache });
    it.run(1);
    assert_eq!(it.record.jobs[&job].state, JobState::Running);
    it.restart();
    it.term = Some(2);
    it.scene.kill(4);
    it.scene.kill(1);
    it.run(10);
    assert_eq!((it.record.jobs[&job].state, it.actions.len()), (JobState::Failed, 0));
}
