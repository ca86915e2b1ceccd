//! The cache and its threads.
//!
//! `getaddrinfo` cannot be cancelled and blocks for ten seconds or more in an outage. It runs on detached threads, because on Tokio's
//! blocking pool it would delay file IO and shutdown.
//!
//! A name is *deleted* if DNS answers that it has no address.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use std::{io, thread};

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::file::{self, Hosts};
use crate::record::{Failure, Freshness, Record};

/// Names in the cache. Beyond that, the least recently used one is evicted.
pub(crate) const NAMES_MAX: usize = 4096;
/// Concurrent lookups. The others are queued, at most one for each name.
pub(crate) const THREADS_MAX: usize = 32;
/// The longest wait for a name that has no usable address.
const LOOKUP_MAX: Duration = Duration::from_secs(30);
/// How often idle names are checked and changes are saved.
const TICK: Duration = Duration::from_secs(1);

type Lookup = dyn Fn(&str) -> Result<Vec<IpAddr>, Failure> + Send + Sync;

/// A cache in front of a blocking lookup function.
pub(crate) struct Resolver {
    lookup: Box<Lookup>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    records: BTreeMap<String, watch::Sender<Record>>,
    queue: VecDeque<(String, watch::Sender<Record>)>,
    threads: usize,
    is_ticking: bool,
    path: Option<PathBuf>,
}

impl State {
    fn record(&mut self, host: &str, now: Instant) -> watch::Sender<Record> {
        if let Some(record) = self.records.get(host) {
            return record.clone();
        }
        if self.records.len() >= NAMES_MAX
            && let Some((oldest, _)) = self.records.iter().min_by_key(|(_, record)| record.borrow().used)
        {
            let oldest = oldest.clone();
            self.records.remove(&oldest);
            self.queue.retain(|(host, _)| *host != oldest);
        }
        let record = watch::Sender::new(Record::new(now));
        self.records.insert(host.to_owned(), record.clone());
        record
    }

    /// Deleted names are left out, or a restart would make their addresses valid again.
    fn snapshot(&self) -> Hosts {
        let usable = self.records.iter().filter_map(|(host, record)| {
            let record = record.borrow();
            let is_usable = record.is_usable(Freshness::CURRENT);
            is_usable.then(|| (host.clone(), record.addresses.iter().copied().collect()))
        });
        usable.collect()
    }
}

impl Resolver {
    pub(crate) fn new(lookup: impl Fn(&str) -> Result<Vec<IpAddr>, Failure> + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self {
            lookup: Box::new(lookup),
            state: Mutex::default(),
        })
    }

    /// Loads the addresses of an earlier run, and saves changes there from now on.
    pub(crate) fn persist(&self, path: PathBuf) {
        let saved = file::load(&path);
        let mut state = self.state();
        for (host, addresses) in saved.into_iter().take(NAMES_MAX) {
            state.record(&host, Instant::now()).send_modify(|record| {
                if record.addresses.is_empty() {
                    record.addresses.extend(addresses);
                }
            });
        }
        state.path = Some(path);
    }

    /// Notes a use of `host`, starts a lookup if one is due, and subscribes to the results.
    pub(crate) fn watch(self: &Arc<Self>, host: &str) -> watch::Receiver<Record> {
        let (mut state, now) = (self.state(), Instant::now());
        let record = state.record(host, now);
        let updates = record.subscribe();
        if record.send_if_modified(|record| record.on_use(now)) {
            // Ahead of idle names: a caller may be waiting.
            state.queue.push_front((host.to_owned(), record));
            self.add_thread(&mut state);
        }
        if !state.is_ticking {
            let resolver = Arc::downgrade(self);
            state.is_ticking = spawn("dns-refresh", move || Self::maintain(&resolver));
        }
        updates
    }

    /// Callers repeat this at every poll, so a name that resolves is left to the periodic refresh.
    pub(crate) fn prefetch(self: &Arc<Self>, host: &str) {
        let state = self.state();
        let record = state.records.get(host).filter(|_| state.is_ticking);
        let is_known = record.is_some_and(|record| record.borrow().is_usable(Freshness::CURRENT));
        drop(state);
        if !is_known {
            self.watch(host);
        }
    }

    pub(crate) async fn resolve(self: &Arc<Self>, host: &str, freshness: Freshness) -> io::Result<Vec<IpAddr>> {
        if let Ok(ip) = host.parse() {
            return Ok(vec![ip]);
        }
        let mut record = self.watch(host);
        let is_usable = record.borrow().is_usable(freshness);
        let deadline = if is_usable {
            record.borrow().wait_until(freshness)
        } else {
            Some(Instant::now() + LOOKUP_MAX)
        };
        if let Some(deadline) = deadline {
            // The result of the wait is irrelevant: after a timeout too, the record holds the best available answer.
            drop(timeout_at(deadline, record.wait_for(|record| record.pending.is_none())).await);
        }
        record.borrow().answer(host, freshness)
    }

    fn add_thread(self: &Arc<Self>, state: &mut State) {
        let resolver = self.clone();
        if state.threads < THREADS_MAX && spawn("dns-lookup", move || resolver.drain_queue()) {
            state.threads += 1;
        }
    }

    fn drain_queue(&self) {
        loop {
            let mut state = self.state();
            let Some((host, record)) = state.queue.pop_front() else {
                state.threads -= 1;
                return;
            };
            drop(state);
            let result = (self.lookup)(&host);
            let failure = result.as_ref().err().cloned();
            let had_failed = record.borrow().failure.is_some();
            record.send_modify(|record| record.on_result(result, Instant::now()));
            let last_good = record.borrow().addresses.clone();
            match (had_failed, failure) {
                (false, Some(failure)) => {
                    tracing::warn!(host, reason = failure.reason(), ?last_good, "DNS lookup failed");
                }
                (true, None) => tracing::info!(host, addresses = ?last_good, "DNS lookup succeeds again"),
                _ => {}
            }
        }
    }

    /// Refreshes idle names and saves changes, until the resolver is dropped.
    fn maintain(resolver: &Weak<Self>) {
        let mut writer = file::Writer::default();
        loop {
            thread::sleep(TICK);
            let Some(resolver) = resolver.upgrade() else { return };
            resolver.refresh(Instant::now());
            let state = resolver.state();
            if let Some(path) = state.path.clone() {
                let hosts = state.snapshot();
                drop(state);
                writer.save(&path, hosts);
            }
        }
    }

    pub(crate) fn refresh(self: &Arc<Self>, now: Instant) {
        let state = &mut *self.state();
        state.records.retain(|_, record| !record.borrow().is_expired(now));
        for (host, record) in &state.records {
            if record.send_if_modified(|record| record.on_tick(now)) {
                state.queue.push_back((host.clone(), record.clone()));
            }
        }
        // One thread is enough for idle names. This also recovers from a failure to start one.
        if !state.queue.is_empty() {
            self.add_thread(state);
        }
    }

    /// The number of names, queued lookups and lookup threads.
    #[cfg(test)]
    pub(crate) fn sizes(&self) -> (usize, usize, usize) {
        let state = self.state();
        (state.records.len(), state.queue.len(), state.threads)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether the thread started.
fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> bool {
    thread::Builder::new().name(name.to_owned()).spawn(work).is_ok()
}
