//! The writers of one engine in one round, and what they were promised.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{Scope, sleep};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::keys::{Access, Client, Engine};

const WRITERS: usize = 2;
const PACE: Duration = Duration::from_millis(40);
/// Writes have resumed once every writer has had this many acknowledged in a row, which reaches all shards and most volumes.
const STREAK: usize = 20;

pub(super) struct Ledger {
    pub(super) engine: Engine,
    access: Access,
    seed: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The last acknowledged and the last attempted version of each key. The key must have one of them.
    keys: BTreeMap<String, (Option<u64>, u64)>,
    acknowledged: usize,
    streaks: [usize; WRITERS],
    /// When each writer's last write was acknowledged, and the longest that any has waited for its next.
    acknowledged_at: [Moment; WRITERS],
    longest_gap: Duration,
    last_error: String,
}

impl Ledger {
    pub(super) fn new(engine: Engine, access: &Access, seed: u64) -> Self {
        Self {
            engine,
            access: access.clone(),
            seed,
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes until the result is dropped.
    pub(super) fn write_in<'a>(&'a self, scope: &'a Scope<'a, '_>) -> DropGuard {
        let stop = CancellationToken::new();
        for writer in 0..WRITERS {
            let stop = stop.clone();
            scope.spawn(move || {
                let mut next_key = 0;
                while let Err(error) = self.write(writer, &mut next_key, &stop) {
                    let mut state = self.state();
                    (state.streaks[writer], state.last_error) = (0, format!("{error:#}"));
                    drop(state);
                    sleep(PACE * 5);
                }
            });
        }
        stop.drop_guard()
    }

    /// Creates each key and overwrites it once. A key is not written again after an error, because that write may still arrive.
    fn write(&self, writer: usize, next_key: &mut u64, stop: &CancellationToken) -> Result<()> {
        if stop.is_cancelled() {
            return Ok(());
        }
        let mut client = Client::connect(self.engine, &self.access)?;
        while !stop.is_cancelled() {
            *next_key += 1;
            let key = format!("{}/{writer}/{next_key}", self.seed);
            for version in [*next_key * 2, *next_key * 2 + 1] {
                sleep(PACE);
                self.state().keys.entry(key.clone()).or_default().1 = version;
                client.write(&key, version)?;
                let mut state = self.state();
                state.keys.insert(key.clone(), (Some(version), version));
                state.acknowledged += 1;
                state.streaks[writer] += 1;
                let previous = std::mem::replace(&mut state.acknowledged_at[writer], Clock.now());
                state.longest_gap = state.longest_gap.max(Clock.now().since(previous));
            }
        }
        Ok(())
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.state().acknowledged
    }

    pub(super) fn verify(&self) -> Result<()> {
        let (engine, mut client) = (self.engine, Client::connect(self.engine, &self.access)?);
        for (key, (acknowledged, attempted)) in &self.state().keys {
            let found = client
                .read(key)
                .with_context(|| format!("{engine:?}: cannot read {key}"))?;
            ensure!(
                found == *acknowledged || found == Some(*attempted),
                "{engine:?}: {key} has version {found:?}, but {acknowledged:?} was acknowledged"
            );
        }
        Ok(())
    }
}

/// Waits until all writers have completed a streak. Returns each engine's longest time without an acknowledgement for a writer.
pub(super) fn await_writes(ledgers: &[Ledger], limit: Duration) -> Result<BTreeMap<Engine, Duration>> {
    let (begun, mut waits) = (Clock.now(), BTreeMap::new());
    for mut state in ledgers.iter().map(Ledger::state) {
        (state.streaks, state.acknowledged_at, state.longest_gap) = ([0; WRITERS], [begun; WRITERS], Duration::ZERO);
    }
    while waits.len() < ledgers.len() {
        sleep(PACE);
        for ledger in ledgers {
            let (state, engine, waited) = (ledger.state(), ledger.engine, Clock.now().since(begun));
            if state.streaks.iter().all(|streak| *streak >= STREAK) {
                waits.entry(engine).or_insert(state.longest_gap);
            }
            ensure!(
                waited < limit || waits.contains_key(&engine),
                "{engine:?} accepts no writes: {}",
                state.last_error
            );
        }
    }
    Ok(waits)
}
