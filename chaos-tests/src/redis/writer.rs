//! A client that continuously writes new keys and records the replies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use quorate_api::clock::Clock;

use super::server::send;
use crate::standalone::Connection;
use crate::wait::until;

/// Between writes: one client is no load.
const PAUSE: Duration = Duration::from_millis(2);
/// This many keys in a row reach every shard.
const ROUND: u64 = 30;

/// Writes until it is stopped or dropped, or gets an error.
#[derive(Debug)]
pub struct Writer {
    address: String,
    stop: Arc<AtomicBool>,
    confirmed: Arc<AtomicU64>,
    thread: Option<JoinHandle<Result<Duration>>>,
}

/// What became of its writes.
#[derive(Debug, Clone, Copy)]
pub struct Written {
    /// Keys that were confirmed and are not there.
    pub lost: u64,
    /// The longest time from one confirmation to the next.
    pub longest: Duration,
}

impl Writer {
    /// Starts it, and returns when every shard has confirmed something.
    ///
    /// # Errors
    /// If nothing is confirmed.
    pub fn start(address: &str) -> Result<Self> {
        let mut connection = Connection::open(address)?;
        let (stop, confirmed) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let (stopped, count) = (stop.clone(), confirmed.clone());
        let thread = spawn(move || {
            let (mut longest, mut last) = (Duration::ZERO, Clock.now());
            while !stopped.load(Ordering::Relaxed) {
                send(
                    &mut connection,
                    &format!("SET written{} 1", count.load(Ordering::Relaxed)),
                )?;
                count.fetch_add(1, Ordering::Relaxed);
                longest = longest.max(Clock.now().since(last));
                last = Clock.now();
                sleep(PAUSE);
            }
            Ok(longest)
        });
        let writer = Self {
            address: address.to_owned(),
            stop,
            confirmed,
            thread: Some(thread),
        };
        writer.goes_on()?;
        Ok(writer)
    }

    /// Returns when every shard has confirmed another write, or the writer has ended.
    ///
    /// # Errors
    /// If it waits for too long.
    pub fn goes_on(&self) -> Result<()> {
        let wanted = self.confirmed.load(Ordering::Relaxed) + ROUND;
        let has_ended = || self.thread.as_ref().is_none_or(JoinHandle::is_finished);
        until("writes", || {
            Ok(self.confirmed.load(Ordering::Relaxed) >= wanted || has_ended())
        })
    }

    /// Ends it after some more writes, and reads all keys back.
    ///
    /// # Errors
    /// If it got an error.
    pub fn finish(mut self) -> Result<Written> {
        self.goes_on()?;
        self.stop.store(true, Ordering::Relaxed);
        let thread = self.thread.take().context("it has ended before")?;
        let longest = thread
            .join()
            .map_err(|_| anyhow!("the writer panicked"))?
            .context("a write failed")?;
        let confirmed = self.confirmed.load(Ordering::Relaxed);
        let keys: String = (0..confirmed).map(|nth| format!(" written{nth}")).collect();
        let found: u64 = super::call(&self.address, &format!("EXISTS{keys}"))?.parse()?;
        Ok(Written {
            lost: confirmed - found,
            longest,
        })
    }

    /// The same, and nothing may be lost.
    ///
    /// # Errors
    /// If it got an error, or a key is missing.
    pub fn lost_nothing(self) -> Result<()> {
        let Written { lost, .. } = self.finish()?;
        ensure!(lost == 0, "{lost} confirmed writes are lost");
        Ok(())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}
