//! Tests of the runner, with a controller that emits what a test gives it.

use std::sync::Arc;
use std::time::Duration;

use quorate_model::cluster::{ACTIVE_JOBS_MAX, Engine, JOBS_MAX, JobState, Note, RecordChange};
use quorate_model::redis::{Policy, Redis, Task};
use quorate_model::{Command, Moment, RepairVote, Reply, Tier, UnixMillis};
use serde_json::json;

use super::*;
use crate::config::RedisConfig;

#[derive(Debug, Default)]
struct Scripted {
    aborted: Vec<ActionId>,
    imported_events: usize,
}

impl Controller for Scripted {
    type Engine = Redis;
    type Observation = Effect<Self>;
    type Poll = ();
    type Action = ();
    type Outcome = ();
    type Vote = u8;
    type Request = RecordChange<Redis>;
    type Report = ();
    type Order = u8;
    /// Fresh votes.
    type Status = usize;

    fn handle(&mut self, _: &Context<'_, Self>, input: Input<Self>) -> Vec<Effect<Self>> {
        match input {
            Input::Observed(effect) => return vec![effect],
            Input::Aborted { id } => self.aborted.push(id),
            Input::Replicated { local } => self.imported_events = local.events.len(),
            _ => {}
        }
        Vec::new()
    }

    fn request(&self, cx: &Context<'_, Self>, change: &Self::Request) -> Result<Prepared<Redis>, Denied> {
        Ok(Prepared {
            plan: Vec::new(),
            details: json!(cx.record.events.len()),
            change: Some(change.clone()),
        })
    }

    fn maintenance_node(&self, _: &Context<'_, Self>, node: &str, _: bool) -> Result<String, Denied> {
        Ok(node.to_owned())
    }

    fn status(&self, cx: &Context<'_, Self>) -> Option<usize> {
        Some(cx.votes.len())
    }
}

struct Rig {
    runner: Runner<Scripted>,
    tier: Tier,
    now: Moment,
    proposed: Option<Box<Command>>,
    answers: Vec<Result<Accepted, Denied>>,
}

fn spec(repair: &str) -> <Redis as Engine>::Spec {
    serde_json::from_value::<RedisConfig>(json!({"nodes": ["127.0.0.1:1"], "repair": repair}))
        .unwrap()
        .spec()
}

fn note(what: &str) -> RecordChange<Redis> {
    RecordChange::Noted(Note::new("noted", what))
}

fn job() -> Operation<RecordChange<Redis>> {
    Operation::Engine(RecordChange::JobStarted {
        task: Task::Fix { policy: Policy::Store },
        note: Note::new("fix", "repair"),
        total: 1,
    })
}

impl Rig {
    /// The leader of three supervisors with the same configuration.
    fn new(format: u32) -> Self {
        let now = Moment::from_micros(1_000_000);
        let settings = Settings {
            me: "s1".into(),
            supervisors: 3,
            nonce: 1,
            authority: Duration::from_millis(600),
        };
        let mut rig = Self {
            runner: Runner::new(settings, "cache", spec("automatic"), Scripted::default(), now),
            tier: Tier {
                format,
                ..Tier::default()
            },
            now,
            proposed: None,
            answers: Vec::new(),
        };
        rig.feed(Event::Applied(Arc::new(rig.tier.clone())));
        rig.lead(Some(1));
        rig.declare("s2", "automatic");
        rig.declare("s3", "automatic");
        rig
    }

    /// Returns the outputs other than proposals and answers.
    fn feed(&mut self, event: Event<Scripted>) -> Vec<Output<Scripted>> {
        let mut rest = Vec::new();
        for output in self.runner.handle(self.now, event) {
            match output {
                Output::Propose(command) => {
                    assert!(self.proposed.replace(command).is_none(), "two proposals in flight");
                }
                Output::Answer { answer, .. } => self.answers.push(answer),
                other => rest.push(other),
            }
        }
        rest
    }

    fn emit(&mut self, effect: Effect<Scripted>) -> Vec<Output<Scripted>> {
        self.feed(Event::Observed(effect))
    }

    fn lead(&mut self, term: Option<u64>) -> Vec<Output<Scripted>> {
        let outputs = self.feed(Event::Leadership { term, has_leader: true });
        self.feed(Event::QuorumAcked { age: Duration::ZERO });
        outputs
    }

    /// Time passes without an acknowledgement.
    fn wait(&mut self, seconds: u64) -> Vec<Output<Scripted>> {
        self.now = self.now.after(Duration::from_secs(seconds));
        self.feed(Event::Tick {
            unix: UnixMillis(self.now.as_micros() / 1000 - 1000),
        })
    }

    fn declare(&mut self, voter: &str, repair: &str) {
        self.feed(Event::Declared {
            voter: voter.into(),
            spec: Some(spec(repair)),
        });
        self.commit();
    }

    fn submit(&mut self, operation: Operation<RecordChange<Redis>>, key: Option<&str>, dry_run: bool) {
        let submission = Submission {
            by: "operator".to_owned(),
            why: "a test".to_owned(),
            key: key.map(Into::into),
            dry_run,
            operation,
        };
        self.feed(Event::Request { id: 1, submission });
    }

    fn run(&mut self, operation: Operation<RecordChange<Redis>>) -> Result<Accepted, Denied> {
        self.submit(operation, None, false);
        self.commit();
        self.answers.pop().unwrap()
    }

    /// Commits each proposal twice and through JSON, as a retry after a timeout does.
    fn commit(&mut self) {
        while let Some(command) = self.proposed.take() {
            let command: Command = serde_json::from_value(json!(command)).unwrap();
            self.tier.apply(self.tier.index + 1, &command);
            let reply = self.tier.apply(self.tier.index + 1, &command);
            assert!(!matches!(reply, Reply::Applied { .. }));
            self.feed(Event::ProposalDone {
                key: command.key,
                outcome: ProposalOutcome::Replied(reply),
            });
            self.feed(Event::Applied(Arc::new(self.tier.clone())));
        }
    }
}

#[test]
fn the_majoritys_configuration_overrules_the_leaders() {
    for format in [0, 3] {
        let mut rig = Rig::new(format);
        assert!(rig.runner.snapshot(rig.now).findings.is_empty());
        rig.declare("s2", "manual");
        assert_eq!(rig.runner.record().spec, spec("automatic"));
        assert_eq!(rig.runner.snapshot(rig.now).findings[0].code.as_str(), "config.differs");
        rig.declare("s3", "manual");
        assert_eq!(rig.runner.record().spec, spec("manual"));
    }
}

#[test]
fn the_record_is_local_until_format_3_and_then_offered_for_import() {
    let mut rig = Rig::new(0);
    rig.emit(Effect::Propose(note("early")));
    assert_eq!(rig.run(Operation::Pause { duration: None }), Err(Denied::NotReplicated));
    assert_eq!((rig.tier.index, rig.runner.record().events.len()), (0, 1));
    rig.tier.format = 3;
    rig.feed(Event::Applied(Arc::new(rig.tier.clone())));
    rig.commit();
    assert!(rig.runner.snapshot(rig.now).is_replicated);
    assert_eq!(rig.runner.controller().imported_events, 1);
}

#[test]
fn concurrent_requests_are_planned_in_turn_and_audited() {
    let mut rig = Rig::new(3);
    let state = rig.runner.record().state.clone();
    for _ in 0..8 {
        rig.submit(Operation::Engine(note("policy")), None, false);
    }
    rig.commit();
    let seen: Vec<_> = rig
        .answers
        .iter()
        .map(|answer| &answer.as_ref().unwrap().details)
        .collect();
    assert_eq!(json!(seen), json!([1, 2, 3, 4, 5, 6, 7, 8]));
    let last = &rig.runner.record().events[8];
    assert_eq!((last.by.as_str(), last.what.as_str()), ("operator", "policy: a test"));
    assert!(
        state.ptr_eq(&rig.runner.record().state),
        "an event copied the engine's state"
    );
    assert_eq!(serde_json::from_value::<Tier>(json!(rig.tier)).unwrap(), rig.tier);
}

#[test]
fn dry_runs_and_repeated_keys_start_no_job() {
    let mut rig = Rig::new(3);
    for dry_run in [true, false, false] {
        rig.submit(job(), Some("key"), dry_run);
    }
    rig.commit();
    let ids: Vec<_> = rig.runner.record().jobs.keys().copied().collect();
    let answered: Vec<_> = rig.answers.iter().map(|answer| answer.as_ref().unwrap().job).collect();
    assert_eq!((ids.len(), answered), (1, vec![None, Some(ids[0]), Some(ids[0])]));
}

#[test]
fn jobs_are_bounded_and_active_ones_are_kept() {
    let mut rig = Rig::new(3);
    let first = rig.run(job()).unwrap().job.unwrap();
    for _ in 0..JOBS_MAX {
        let id = rig.run(job()).unwrap().job.unwrap();
        rig.emit(Effect::Propose(RecordChange::JobEnded {
            id,
            state: JobState::Succeeded,
            detail: String::new(),
        }));
        assert!(matches!(rig.run(Operation::CancelJob(id)), Err(Denied::Refused { .. })));
    }
    rig.run(Operation::CancelJob(first)).unwrap();
    let jobs = &rig.runner.record().jobs;
    assert_eq!((jobs.len(), jobs[&first].state), (JOBS_MAX, JobState::Cancelling));
    for _ in 1..ACTIVE_JOBS_MAX {
        rig.run(job()).unwrap();
    }
    assert!(matches!(rig.run(job()), Err(Denied::Refused { .. })));
}

#[test]
fn the_end_of_a_term_cancels_actions_and_answers_requests() {
    let mut rig = Rig::new(3);
    rig.emit(Effect::Execute { id: 1, action: () });
    rig.emit(Effect::ExecuteLocal { id: 2, action: () });
    rig.submit(job(), None, false);
    rig.submit(job(), None, false);
    assert!(matches!(rig.lead(None)[..], [Output::Cancel(1)]));
    assert_eq!(rig.answers, [Err(Denied::LeadershipLost), Err(Denied::NotLeader)]);
    assert!(rig.emit(Effect::Execute { id: 3, action: () }).is_empty());
    assert_eq!(rig.runner.controller().aborted, [3]);
}

#[test]
fn a_leader_without_a_quorum_stops_acting() {
    let mut rig = Rig::new(3);
    rig.emit(Effect::Execute { id: 1, action: () });
    assert!(rig.wait(1).is_empty(), "a short stall cancels nothing");
    assert_eq!(rig.run(job()), Err(Denied::NoQuorum));
    assert!(matches!(rig.wait(1)[..], [Output::Cancel(1)]));
}

#[test]
fn pause_and_maintenance_expire() {
    let mut rig = Rig::new(3);
    let duration = Some(Duration::from_secs(10));
    rig.run(Operation::Pause { duration }).unwrap();
    rig.run(Operation::Maintenance {
        node: "c1".to_owned(),
        on: true,
        duration,
    })
    .unwrap();
    for (seconds, in_force) in [(9, true), (1, false)] {
        rig.wait(seconds);
        rig.lead(Some(1));
        rig.commit();
        let record = rig.runner.record();
        assert_eq!(
            [record.paused.is_some(), record.maintenance.contains_key("c1")],
            [in_force; 2]
        );
    }
}

#[test]
fn a_pending_change_is_not_queued_again() {
    let mut rig = Rig::new(3);
    for what in ["a", "b", "a", "b"] {
        rig.emit(Effect::Propose(note(what)));
    }
    rig.commit();
    assert_eq!(rig.runner.record().events.len(), 3);
}

#[test]
fn votes_expire_and_are_withdrawn_once() {
    let mut rig = Rig::new(3);
    let sent = [vec![], vec![1], vec![1], vec![], vec![]].map(|steps| rig.emit(Effect::Vote(steps)).len());
    assert_eq!(sent, [0, 1, 1, 1, 0]);
    rig.feed(Event::Vote(RepairVote {
        voter: "s2".into(),
        cluster: "cache".to_owned(),
        steps: vec![1],
    }));
    for fresh in [1, 0] {
        rig.wait(2);
        assert_eq!(rig.runner.snapshot(rig.now).status, Some(fresh));
    }
}

#[test]
fn only_the_leader_sends_orders_on_change_and_after_a_reconnect() {
    let (mut rig, node) = (Rig::new(3), || "c1".to_owned());
    rig.feed(Event::Report {
        node: node(),
        report: (),
    });
    assert_eq!(
        [1, 1, 2].map(|order| rig.emit(Effect::Order { node: node(), order }).len()),
        [1, 0, 1]
    );
    rig.feed(Event::AgentDisconnected { node: node() });
    assert!(matches!(
        rig.feed(Event::Report {
            node: node(),
            report: ()
        })[..],
        [Output::Order { order: 2, .. }]
    ));
    rig.lead(None);
    assert!(rig.emit(Effect::Order { node: node(), order: 3 }).is_empty());
}
