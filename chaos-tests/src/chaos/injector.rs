//! The faults and the ledger of Redis or SeaweedFS, in a thread beside the rounds.
//!
//! An engine gets a round's fault as soon as it has recovered from its last one. Rounds seldom wait for that, so recoveries overlap later
//! faults of the other engines, and an engine that recovers slowly skips rounds.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle, sleep};
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_api::clock::Clock;
use quorate_model::Moment;

use super::api::Api;
use super::judge::Finding;
use super::run::Round;
use super::timeline::{Target, Timeline, summarize};
use super::{redis, seaweedfs};
use crate::workloads::{LedgerWorkload, Sink};
use quorate_testkit::Rng;

/// Pauses of each writer.
const REDIS_PACE: Duration = Duration::from_millis(50);
const S3_PACE: Duration = Duration::from_secs(1);
/// For so long a recovery runs beside further rounds. Then they wait, and `--heal` begins to count.
const OVERLAP: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(50);

type Disturb = fn(&Api, &mut Rng, Duration, &mut dyn FnMut(String)) -> Result<()>;

pub(super) struct Injector {
    mailbox: Arc<Mutex<Mailbox>>,
    thread: JoinHandle<()>,
}

#[derive(Default)]
struct Mailbox {
    /// Of the latest round, until it is begun here.
    seed: Option<u64>,
    /// When the present fault began.
    busy_since: Option<Moment>,
    is_closing: bool,
    faults: Vec<String>,
    findings: Vec<Finding>,
}

struct Worker {
    target: Target,
    disturb: Disturb,
    api: Arc<Api>,
    timeline: Arc<Timeline>,
    heal: Duration,
    workload: LedgerWorkload,
    mailbox: Arc<Mutex<Mailbox>>,
}

fn locked(mailbox: &Mutex<Mailbox>) -> MutexGuard<'_, Mailbox> {
    mailbox.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Injector {
    /// Returns when writes flow. None for the targets that the rounds disturb themselves.
    pub(super) fn start(
        target: Target,
        api: &Arc<Api>,
        timeline: &Arc<Timeline>,
        heal: Duration,
    ) -> Result<Option<Self>> {
        let info = api.lab.info()?;
        let (workload, disturb): (_, Disturb) = match target {
            Target::Redis => {
                let address = info
                    .router("r1")?
                    .replicated
                    .as_ref()
                    .context("the lab has no replicated listener")?;
                (
                    LedgerWorkload::start(&Sink::lists(address), 1, REDIS_PACE),
                    redis::disturb,
                )
            }
            Target::Seaweedfs => {
                let bucket = Sink::bucket(&info)?;
                (
                    LedgerWorkload::start(&[bucket.clone(), bucket], 1, S3_PACE),
                    seaweedfs::disturb,
                )
            }
            Target::Mariadb | Target::Supervisors => return Ok(None),
        };
        workload
            .wait_for(2, heal)
            .with_context(|| format!("the first writes to {target}"))?;
        let mailbox = Arc::<Mutex<Mailbox>>::default();
        let worker = Worker {
            target,
            disturb,
            api: api.clone(),
            timeline: timeline.clone(),
            heal: heal.saturating_add(OVERLAP),
            workload,
            mailbox: mailbox.clone(),
        };
        Ok(Some(Self {
            mailbox,
            thread: thread::spawn(move || worker.run()),
        }))
    }

    pub(super) fn begin(&self, seed: u64) {
        locked(&self.mailbox).seed = Some(seed);
    }

    pub(super) fn is_overdue(&self) -> bool {
        locked(&self.mailbox)
            .busy_since
            .is_some_and(|since| Clock.now().since(since) > OVERLAP)
    }

    /// Waits until the engine has had the latest round's fault and has recovered, or has failed.
    pub(super) fn await_idle(&self) {
        let is_working =
            |mailbox: &Mailbox| mailbox.findings.is_empty() && (mailbox.busy_since.is_some() || mailbox.seed.is_some());
        while !self.thread.is_finished() && is_working(&locked(&self.mailbox)) {
            sleep(POLL);
        }
    }

    /// Adds what has happened since the last call.
    pub(super) fn report(&self, round: &mut Round) {
        locked(&self.mailbox).drain(round);
    }

    /// Injects no further fault.
    pub(super) fn stop(&self) {
        locked(&self.mailbox).is_closing = true;
    }

    /// After [`Self::stop`]: waits for the check of the whole ledger.
    pub(super) fn finish(self, round: &mut Round) {
        if self.thread.join().is_err() {
            round
                .findings
                .push(Finding::NotCompared("a fault injector panicked".to_owned()));
        }
        locked(&self.mailbox).drain(round);
    }
}

impl Mailbox {
    fn drain(&mut self, round: &mut Round) {
        round.other_faults.append(&mut self.faults);
        round.findings.append(&mut self.findings);
    }
}

impl Worker {
    fn run(mut self) {
        let mut is_sound = true;
        // The injector is dropped without `stop` if another part of the set-up fails.
        while Arc::strong_count(&self.mailbox) > 1 {
            let mut mailbox = locked(&self.mailbox);
            if mailbox.is_closing {
                break;
            }
            let seed = mailbox.seed.take().filter(|_| is_sound);
            mailbox.busy_since = seed.map(|_| Clock.now());
            drop(mailbox);
            if let Some(seed) = seed {
                // A list takes one request. Reading every object twice would cost SeaweedFS half of its faults.
                is_sound = self.fault(seed) && (self.target != Target::Redis || self.check() == Some(0));
            }
            sleep(POLL);
        }
        self.workload.stop();
        let history = self.workload.history();
        self.timeline.clients(self.target, &summarize(&history.writes));
        self.timeline
            .ledger(self.target, history.acknowledged().count(), self.check());
    }

    /// Returns whether the engine has recovered.
    fn fault(&self, seed: u64) -> bool {
        let (target, mut announced) = (self.target, None);
        let disturbed = (self.disturb)(&self.api, &mut target.rng(seed), self.heal, &mut |fault| {
            locked(&self.mailbox).faults.push(format!("{target} {fault}"));
            announced = Some((Clock.now(), fault));
        });
        let recovered = disturbed.and_then(|()| self.workload.wait_for(1, self.heal));
        if let Some((began, fault)) = announced {
            self.timeline.fault(target, began, format!("{fault} (seed {seed})"));
        }
        let Err(error) = recovered else { return true };
        self.found(Finding::NeedsPerson(format!("{target}, seed {seed}: {error:#}")));
        false
    }

    /// The number of lost writes, unless they cannot be read.
    fn check(&self) -> Option<usize> {
        match self.workload.lost(self.heal) {
            Ok(lost) => {
                let count = lost.len();
                if count > 0 {
                    self.found(Finding::LostIn(self.target, lost));
                }
                Some(count)
            }
            Err(error) => {
                self.found(Finding::NotCompared(format!("{}: {error:#}", self.target)));
                None
            }
        }
    }

    fn found(&self, finding: Finding) {
        locked(&self.mailbox).findings.push(finding);
    }
}
