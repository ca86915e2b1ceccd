//! Clients that write and read objects, and remember what was confirmed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::s3::Client;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tokio_util::task::TaskTracker;

use crate::world::until;

/// Clients at a time.
const CLIENTS: usize = 8;
/// Keys of each; they are written again and again.
const KEYS: usize = 20;
/// In memory, in one piece, in a file of the router's, in several chunks of the store.
const SIZES: [usize; 4] = [10, 9_000, 400_000, 9_000_000];

/// The interval between a client's writes while the test is not waiting for them. These writes are small, because
/// repairs share the machine and copy all the data.
const TICK: Duration = Duration::from_millis(250);

/// How far the clients are, together.
#[derive(Debug, Default)]
struct Pace {
    stop: AtomicBool,
    written: AtomicUsize,
    wanted: AtomicUsize,
}

/// The outcomes of one client's requests.
#[derive(Debug, Default)]
struct Outcomes {
    /// The last content that was confirmed of each key.
    confirmed: BTreeMap<String, Vec<u8>>,
    failures: Vec<String>,
    writes: usize,
}

/// All clients.
#[derive(Debug)]
pub(crate) struct Load {
    client: Client,
    pace: Arc<Pace>,
    running: Vec<JoinHandle<Outcomes>>,
}

impl Load {
    pub(crate) fn start(client: &Client) -> Self {
        let (pace, tasks) = (Arc::<Pace>::default(), TaskTracker::new());
        let running = (0..CLIENTS).map(|nth| tasks.spawn(work(client.clone(), nth, pace.clone())));
        Self {
            client: client.clone(),
            running: running.collect(),
            pace,
        }
    }

    /// Returns once so many more writes were confirmed as make a fault likely to meet some.
    pub(crate) async fn goes_on(&self) -> Result<()> {
        let wanted = self.pace.written.load(Ordering::Relaxed) + 10 * CLIENTS;
        self.pace.wanted.store(wanted, Ordering::Relaxed);
        until("further writes", async || {
            Ok(self.pace.written.load(Ordering::Relaxed) >= wanted)
        })
        .await
    }

    /// Ends the clients. No request may have failed, and every object must have the content that was confirmed last.
    pub(crate) async fn end(mut self) -> Result<()> {
        self.pace.stop.store(true, Ordering::Relaxed);
        for running in std::mem::take(&mut self.running) {
            let outcomes = running.await?;
            ensure!(outcomes.failures.is_empty(), "{:?}", outcomes.failures);
            for (key, content) in outcomes.confirmed {
                let found = self.client.get(&key).await?;
                ensure!(
                    found == content,
                    "{key} holds write {:?}, and {:?} was confirmed after it",
                    found.get(..8),
                    content.get(..8)
                );
            }
        }
        Ok(())
    }
}

/// A failing test must not leave writers running.
impl Drop for Load {
    fn drop(&mut self) {
        self.pace.stop.store(true, Ordering::Relaxed);
    }
}

async fn work(client: Client, nth: usize, pace: Arc<Pace>) -> Outcomes {
    let mut outcomes = Outcomes::default();
    while !pace.stop.load(Ordering::Relaxed) {
        let key = format!("load/{nth}/{}", outcomes.writes % KEYS);
        let waited_for = pace.written.load(Ordering::Relaxed) < pace.wanted.load(Ordering::Relaxed);
        // Mostly small ones.
        let size = if waited_for {
            SIZES[[0, 1, 1, 2, 1, 0, 1, 2, 1, 3][outcomes.writes % 10]]
        } else {
            SIZES[1]
        };
        // Unoptimised, `resize` fills a large object byte by byte.
        let mut content = vec![7; size.max(8)];
        content[..8].copy_from_slice(&outcomes.writes.to_le_bytes());
        match client.put(&key, content.clone()).await {
            Ok(()) => drop(outcomes.confirmed.insert(key.clone(), content.clone())),
            Err(error) => outcomes.failures.push(format!("{error:#}")),
        }
        outcomes.writes += 1;
        pace.written.fetch_add(1, Ordering::Relaxed);
        match client.get(&key).await {
            Ok(found) if found == content => {}
            Ok(found) => outcomes
                .failures
                .push(format!("{key}: {} bytes, not {size}", found.len())),
            Err(error) => outcomes.failures.push(format!("{error:#}")),
        }
        if !waited_for {
            sleep(TICK).await;
        }
    }
    outcomes
}
