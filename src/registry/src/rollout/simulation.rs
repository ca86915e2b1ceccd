//! Runs the real decisions of the registry and the syncers against a model of Triton, with seeded faults.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::{Moment, UnixMillis};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Cause, EventKind, Failure, Outcome, Pool, Trial};
use crate::syncer::state::{Action, State};
use crate::triton::Index;

const SEEDS: u64 = 40;
const FAULTY_SECONDS: u64 = 600;
const FAULT_FREE_SECONDS: u64 = 400;
const MODELS: [&str; 4] = ["a", "b", "encoder", "tokenizer"];
/// These work only at equal versions, and are always deployed together.
const PAIR: [&str; 2] = ["encoder", "tokenizer"];
/// Lower versions are good.
const FAILS_REQUESTS: u64 = 4;
const CRASHES: u64 = 5;

#[derive(Default)]
struct Member {
    name: String,
    syncer: State,
    triton: Option<Index>,
    trial: Option<Trial>,
}

struct World {
    seed: u64,
    rng: StdRng,
    second: u64,
    outage_end: u64,
    pool: Pool,
    members: Vec<Member>,
    /// The one pod that may load the version, by rollout of a bad version.
    exposed: BTreeMap<u64, String>,
    completed: usize,
}

impl Member {
    fn new(name: String) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }

    fn load(&mut self, model: &str, version: u64) {
        self.triton
            .as_mut()
            .unwrap()
            .entry(model.to_owned())
            .or_default()
            .serving = Some(version);
    }

    fn step(&mut self, now: Moment, rng: &mut StdRng) {
        self.syncer.observe(self.triton.clone());
        if let Some(trial) = self.trial.take_if(|_| self.triton.is_none() || rng.random_bool(0.3)) {
            self.triton.take_if(|_| trial.version == CRASHES);
            let outcome = match self.syncer.check_trial(trial.rollout) {
                Ok(()) if trial.version < FAILS_REQUESTS => Outcome::Passed,
                Ok(()) => Outcome::Failed(Failure::new(Cause::ErrorRate, "")),
                Err(failure) => Outcome::Failed(failure),
            };
            self.syncer.finish_trial(trial.rollout, outcome);
        } else if self.triton.is_none() && rng.random_bool(0.3) {
            self.triton = Some(Index::new());
        } else if self.trial.is_none() {
            self.act(now);
        }
        self.syncer.observe(self.triton.clone());
    }

    fn act(&mut self, now: Moment) {
        match self.syncer.next_action(now) {
            Some(Action::Load(wanted)) => self.load(&wanted.model, wanted.version),
            Some(Action::Replace(targets)) => {
                for (model, version) in targets {
                    self.triton.as_mut().unwrap().entry(model).or_default().serving = version;
                }
            }
            Some(Action::Remove(model)) => {
                self.triton.as_mut().unwrap().remove(&model);
            }
            Some(Action::RunTrial(trial)) => {
                self.syncer.start_trial(trial.rollout);
                trial
                    .versions()
                    .iter()
                    .for_each(|(model, version)| self.load(model, *version));
                self.trial = Some(trial);
            }
            Some(Action::FailTrial(rollout, failure)) => self.syncer.finish_trial(rollout, Outcome::Failed(failure)),
            None => self.syncer.stored = &self.syncer.stored & &self.syncer.versions_to_keep(),
        }
    }
}

impl World {
    fn new(seed: u64) -> Self {
        Self {
            seed,
            rng: StdRng::seed_from_u64(seed),
            second: 0,
            outage_end: 0,
            pool: Pool::default(),
            members: (0..=seed % 3)
                .map(|number| Member::new(format!("first-{number}")))
                .collect(),
            exposed: BTreeMap::new(),
            completed: 0,
        }
    }

    fn now(&self) -> UnixMillis {
        UnixMillis(self.second * 1000)
    }

    fn inject_fault(&mut self) {
        let (now, model) = (self.now(), MODELS[self.rng.random_range(0..MODELS.len())]);
        let chosen = self.rng.random_range(0..self.members.len());
        let member = &mut self.members[chosen];
        match self.rng.random_range(0..300) {
            0..20 if PAIR.contains(&model) => {
                let version = self.rng.random_range(1..=CRASHES);
                drop(
                    self.pool
                        .deploy_together(&PAIR.map(|model| (model.to_owned(), version)).into(), None, now),
                );
            }
            0..20 => drop(self.pool.deploy(model, self.rng.random_range(1..=CRASHES), now)),
            20..25 => drop(self.pool.rollback(model, now)),
            25 if !PAIR.contains(&model) => drop(self.pool.undeploy(model, now)),
            26 => self.outage_end = self.second + self.rng.random_range(1..90_u64),
            27 => *member = Member::new(format!("replacement-{}", self.second)),
            28..32 => member.triton = None,
            32..40 => {
                let saved = serde_json::to_value(&member.syncer.saved).unwrap();
                member.syncer = State::new(serde_json::from_value(saved).unwrap(), member.syncer.stored.clone());
                member.trial = None;
            }
            _ => {}
        }
    }

    fn tick(&mut self) {
        self.second += 1;
        let (now, moment) = (self.now(), Moment::from_micros(self.second * 1_000_000));
        for member in &mut self.members {
            member.step(moment, &mut self.rng);
            member.syncer.is_connected = false;
            if self.second < self.outage_end || self.rng.random_bool(0.1) {
                continue;
            }
            let events = self.pool.report(&member.name, member.syncer.report(), now).unwrap();
            self.completed += events.iter().filter(|event| event.kind == EventKind::Completed).count();
            // Otherwise the response is lost after the commit.
            if self.rng.random_bool(0.9) {
                member.syncer.receive(self.pool.orders(&member.name));
                let downloaded = member.syncer.next_download(moment);
                member.syncer.stored.extend(downloaded);
            }
        }
        self.check_safety();
    }

    fn check_safety(&mut self) {
        let at = format!("QUORATE_SEED={}, second {}", self.seed, self.second);
        let trials = Vec::from_iter(
            self.members
                .iter()
                .filter_map(|member| Some((&member.name, member.trial.as_ref()?))),
        );
        assert!(trials.len() <= 1, "{at}: concurrent trials {trials:?}");
        for triton in self.members.iter().filter_map(|member| member.triton.as_ref()) {
            let versions = BTreeSet::from_iter(PAIR.iter().filter_map(|model| triton.get(*model)?.serving));
            assert!(versions.len() <= 1, "{at}: a pod serves a mixture: {triton:?}");
        }
        for (pod, trial) in trials.into_iter().filter(|(_, trial)| trial.version >= FAILS_REQUESTS) {
            let first = self.exposed.entry(trial.rollout).or_insert_with(|| pod.clone());
            assert_eq!(*first, *pod, "{at}: a bad version reached a second pod");
        }
        for deployment in self.pool.models.values() {
            assert!(
                deployment.stable < Some(FAILS_REQUESTS),
                "{at}: a bad version became stable"
            );
        }
    }

    fn check_convergence(&self) {
        let at = format!("QUORATE_SEED={}: {:?}", self.seed, self.pool);
        assert!(
            MODELS.iter().all(|model| self.pool.is_settled(model, self.now())),
            "{at}"
        );
        assert!(self.members.iter().all(|member| member.syncer.report().ready), "{at}");
        assert!(
            self.members
                .iter()
                .all(|member| member.syncer.stored.len() <= 2 * MODELS.len()),
            "{at}"
        );
        let names = BTreeSet::from_iter(self.members.iter().map(|member| &member.name));
        assert!(self.pool.turn.is_none() && self.pool.pods.keys().eq(names), "{at}");
        let stored = serde_json::to_string(&self.pool).unwrap();
        assert_eq!(serde_json::from_str::<Pool>(&stored).unwrap(), self.pool);
    }
}

#[test]
fn a_bad_version_reaches_one_pod_and_the_pool_converges() {
    let first: u64 = std::env::var("QUORATE_SEED").map_or(0, |seed| seed.parse().unwrap());
    let (mut completed, mut rejected) = (0, 0);
    for offset in 0..SEEDS {
        let mut world = World::new(first.wrapping_add(offset));
        for _ in 0..FAULTY_SECONDS {
            world.inject_fault();
            world.tick();
        }
        (0..FAULT_FREE_SECONDS).for_each(|_| world.tick());
        world.check_convergence();
        completed += world.completed;
        rejected += world.exposed.len();
    }
    assert!(
        completed > 100 && rejected > 100,
        "only {completed} good and {rejected} bad rollouts ran"
    );
}
