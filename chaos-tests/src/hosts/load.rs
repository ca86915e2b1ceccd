//! Writers of all three engines. Each writes new keys, one at a time and without retries, and records every attempt.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, Scope, sleep};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::judge::Attempt;
use crate::keys::{Access, Client, Engine};

/// The writers' key prefixes. The hash tags select one shard each, so that no shard hides the outage of another.
const WRITERS: [(&str, Engine); 5] = [
    ("row", Engine::Mariadb),
    ("{a}", Engine::Redis),
    ("{b}", Engine::Redis),
    ("{c}", Engine::Redis),
    ("object", Engine::S3),
];
const PACE: Duration = Duration::from_millis(100);
/// A writer is served once this many writes in a row have succeeded. One success can precede a stall.
const STREAK: usize = 10;
/// The connections on which a ledger is read back.
const READERS: usize = 4;

pub(super) struct Load {
    access: Access,
    pub(super) writers: Vec<Writer>,
}

pub(super) struct Writer {
    pub(super) name: &'static str,
    pub(super) engine: Engine,
    /// An attempt's index is in its key, and is its value.
    attempts: Mutex<Vec<Attempt>>,
}

impl Load {
    pub(super) fn new(access: Access) -> Self {
        let writer = |(name, engine)| Writer {
            name,
            engine,
            attempts: Mutex::default(),
        };
        Self {
            access,
            writers: WRITERS.map(writer).into(),
        }
    }

    /// Writes until the result is dropped.
    pub(super) fn write_in<'a>(&'a self, scope: &'a Scope<'a, '_>) -> DropGuard {
        let stop = CancellationToken::new();
        for writer in &self.writers {
            let stop = stop.clone();
            scope.spawn(move || writer.write(&self.access, &stop));
        }
        stop.drop_guard()
    }

    /// Waits until every writer has a streak of acknowledged writes that began after this call.
    pub(super) fn await_writes(&self, limit: Duration) -> Result<()> {
        let (begun, mut waiting) = (Clock.now(), Vec::from_iter(&self.writers));
        while let Some(writer) = waiting.first() {
            ensure!(
                Clock.now().since(begun) < limit,
                "{:?} ({}) accepts no writes: {:?}",
                writer.engine,
                writer.name,
                writer.attempts().last().and_then(|it| it.error.clone())
            );
            sleep(PACE);
            waiting.retain(|writer| !writer.is_served_since(begun));
        }
        Ok(())
    }

    /// The indexes of the writer's acknowledged attempts whose keys are missing.
    pub(super) fn missing(&self, writer: &Writer) -> Result<Vec<usize>> {
        let attempts = writer.attempts();
        let acknowledged = Vec::from_iter((0..attempts.len()).filter(|index| attempts[*index].error.is_none()));
        let read = |indexes: &[usize]| -> Result<Vec<usize>> {
            let (mut client, mut missing) = (Client::connect(writer.engine, &self.access)?, Vec::new());
            for index in indexes {
                let key = writer.key(*index);
                match client.read(&key).with_context(|| format!("cannot read {key}"))? {
                    None => missing.push(*index),
                    Some(value) => ensure!(value == *index as u64, "{key} has the value {value}"),
                }
            }
            Ok(missing)
        };
        thread::scope(|scope| {
            let parts = acknowledged.chunks(acknowledged.len().div_ceil(READERS).max(1));
            let readers = Vec::from_iter(parts.map(|part| scope.spawn(|| read(part))));
            let parts = readers
                .into_iter()
                .map(|it| it.join().map_err(|_| anyhow!("a reader panicked"))?);
            Ok(parts.collect::<Result<Vec<_>>>()?.concat())
        })
    }
}

impl Writer {
    pub(super) fn attempts(&self) -> MutexGuard<'_, Vec<Attempt>> {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn key(&self, index: usize) -> String {
        format!("{}-{index}", self.name)
    }

    fn write(&self, access: &Access, stop: &CancellationToken) {
        let mut connection = None;
        for index in (0..).take_while(|_| !stop.is_cancelled()) {
            let begun = Clock.now();
            let client = connection
                .take()
                .map_or_else(|| Client::connect(self.engine, access), Ok);
            let result = client.and_then(|mut client| client.write(&self.key(index), index as u64).map(|()| client));
            let error = result.as_ref().err().map(|error| format!("{error:#}"));
            connection = result.ok();
            let ended = Clock.now();
            self.attempts().push(Attempt { begun, ended, error });
            sleep(PACE);
        }
    }

    pub(super) fn is_served_since(&self, since: Moment) -> bool {
        let is_good = |it: &&Attempt| it.begun > since && it.error.is_none();
        self.attempts().iter().rev().take(STREAK).filter(is_good).count() == STREAK
    }
}
