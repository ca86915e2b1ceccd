//! Runs a cluster and its supervisors together, by script or with random faults.

use std::fmt::Debug;
use std::time::Duration;

use quorate_supervisor::runner::{Controller, Operation};

use super::{MS, SECOND, Supervisors, VOTERS};
use crate::{Breach, Outcome};

/// The servers, agents and clients of one engine, and its oracles.
pub trait Cluster: Debug + Sized {
    /// The engine's real controller.
    type Controller: Controller;
    /// The time in which the cluster must recover after the last fault.
    const RECOVERY: u64;

    /// Advances to the supervisors' current time, and checks the invariants.
    fn step(&mut self, tier: &mut Supervisors<Self::Controller>);
    /// Injects a random fault of the servers, or makes a random request.
    fn disturb(world: &mut World<Self>);
    /// Starts and thaws all servers.
    fn restore(&mut self, tier: &mut Supervisors<Self::Controller>);
    /// A remaining fault of the servers or their data, if any.
    fn unhealthy(&self, tier: &Supervisors<Self::Controller>) -> Option<String>;
    /// The number of failovers or repairs so far.
    fn repairs(&self) -> u64;
    /// The number of writes that must never be lost.
    fn acknowledged(&self) -> usize;
}

/// One run. Time stops at the first broken invariant.
#[derive(Debug)]
pub struct World<E: Cluster> {
    /// The supervisors.
    pub tier: Supervisors<E::Controller>,
    /// The servers.
    pub cluster: E,
}

impl<E: Cluster> World<E> {
    /// Runs until `is_done`, for at most `limit`. Returns whether it was reached.
    pub fn run_until(&mut self, limit: u64, mut is_done: impl FnMut(&Self) -> bool) -> bool {
        let end = self.tier.now + limit;
        while !is_done(self) {
            if self.tier.now >= end || self.tier.breach.is_some() {
                return false;
            }
            let next = self.tier.now + self.tier.rng.range(20 * MS, 60 * MS);
            self.tier.advance(next.min(end));
            self.cluster.step(&mut self.tier);
        }
        true
    }

    /// Runs for `span` microseconds.
    pub fn run_for(&mut self, span: u64) {
        self.run_until(span, |_| false);
    }

    /// Runs only the supervisors for `span` microseconds; the servers and clients do nothing.
    pub fn skip(&mut self, span: u64) {
        self.tier.advance(self.tier.now + span);
    }

    /// Replaces a supervisor with an empty one, which becomes the leader as soon as it has a vote.
    pub fn replace_supervisor(&mut self, at: usize) {
        self.tier.wipe(at);
        self.run_until(3 * SECOND, |world| world.tier.voters[at].disk.is_some());
        self.tier.elect(at);
    }

    /// The first broken invariant.
    #[must_use]
    pub const fn breach(&self) -> Option<&Breach> {
        self.tier.breach.as_ref()
    }

    /// The log of the run.
    pub fn lines(&self) -> impl Iterator<Item = &String> {
        self.tier.trace.lines()
    }

    /// Ends all faults, pauses and maintenance, and requires the cluster to recover with every acknowledged write.
    pub fn recover(&mut self) {
        self.tier.log(|| "all faults end".to_owned());
        self.tier.network.heal();
        for at in 0..VOTERS {
            self.tier.thaw(at);
            self.tier.start(at);
        }
        self.cluster.restore(&mut self.tier);
        let (deadline, acknowledged) = (self.tier.now + E::RECOVERY, self.cluster.acknowledged());
        while self.tier.breach.is_none() {
            let is_halted = self.end_halts();
            self.run_for(SECOND);
            let fault = (self.cluster.unhealthy(&self.tier))
                .or_else(|| {
                    self.tier
                        .record
                        .active_jobs()
                        .next()
                        .map(|job| format!("job `{}` has not ended", job.what))
                })
                .or_else(|| is_halted.then(|| "a pause or maintenance cannot be ended".to_owned()))
                .or_else(|| {
                    (self.cluster.acknowledged() == acknowledged).then(|| "no write is acknowledged".to_owned())
                });
            let Some(fault) = fault else { return };
            if self.tier.now > deadline {
                let status = self.tier.snapshot().and_then(|it| it.status);
                self.tier.log(|| format!("{status:?}"));
                self.tier.fail(
                    "liveness",
                    format!("{} s after the last fault, {fault}", E::RECOVERY / SECOND),
                );
            }
        }
    }

    /// Requests the end of the pause and of all maintenance, and returns whether there was any.
    fn end_halts(&mut self) -> bool {
        let record = self.tier.record.clone();
        for node in record.maintenance.keys().cloned() {
            self.tier.submit(Operation::Maintenance {
                node,
                on: false,
                duration: None,
            });
        }
        if record.paused.is_some() {
            self.tier.submit(Operation::Resume);
        }
        record.paused.is_some() || !record.maintenance.is_empty()
    }

    /// Injects a random fault of the supervisors, most often of the leader.
    pub(crate) fn disturb_supervisors(&mut self) {
        let tier = &mut self.tier;
        let (any, span) = (tier.rng.index(VOTERS), tier.span());
        let at = tier.leader().filter(|_| tier.rng.chance(600)).unwrap_or(any);
        match tier.rng.below(10) {
            0 => tier.restart(at, span),
            1 | 2 => tier.restart_all(span / 4),
            3 => tier.freeze(at, span),
            4 => tier.isolate(&[at], span),
            5 => tier.partition(&[at], &Vec::from_iter(0..VOTERS), span),
            6 | 7 => tier.elect(any),
            _ => self.replace_supervisor(at),
        }
    }

    /// Runs overlapping random faults, and then the recovery.
    pub(crate) fn run_random(mut self, seed: u64) -> Outcome {
        for _ in 0..self.tier.rng.range(2, 6) {
            if self.tier.rng.chance(200) {
                let duration = self
                    .tier
                    .rng
                    .chance(500)
                    .then(|| Duration::from_micros(3 * self.tier.span()));
                self.tier.submit(Operation::Pause { duration });
                self.run_for(2 * SECOND);
            }
            E::disturb(&mut self);
            let (before, after) = (self.tier.span() / 3, self.tier.span());
            self.run_for(before);
            if self.tier.rng.chance(600) {
                self.disturb_supervisors();
            }
            let job = self.tier.record.active_jobs().next().map(|job| job.id);
            if let Some(job) = job.filter(|_| self.tier.rng.chance(250)) {
                self.tier.submit(Operation::CancelJob(job));
            }
            self.run_for(after);
            if self.tier.rng.chance(500) {
                self.end_halts();
                self.cluster.restore(&mut self.tier);
                self.run_for(before);
            }
        }
        self.recover();
        Outcome {
            seed,
            breach: self.tier.breach,
            hash: self.tier.trace.hash(),
            events: self.tier.trace.events,
            span: self.tier.now,
            repairs: self.cluster.repairs(),
            acknowledged_writes: self.cluster.acknowledged(),
            lines: self.tier.trace.into_lines(),
        }
    }
}
