//! The resolver task, which determines from the current primary's binlog whether interrupted writes committed. Each
//! request is an `OutcomeQuery`. The task runs one scan at a time for all waiting sessions, and returns `Unprovable`
//! when a query times out.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::primary::{Limits, Primary};
use super::resolver_batch::{Pending, round};
use super::verdict::{OutcomeQuery, Verdict};

/// The most queries in one scan. Further senders wait.
const QUERIES_MAX: usize = 1024;
/// The interval between rounds while queries are pending.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The initial backoff after the primary could not be queried; it doubles up to [`POLL_INTERVAL`]. It is short because the
/// agent's proxy opens a few milliseconds after the route table changes, and clients are waiting.
const INITIAL_BACKOFF: Duration = Duration::from_millis(2);

/// A handle to the resolver task; cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Resolver {
    outcome_queries: mpsc::Sender<ResolveRequest>,
}

#[derive(Debug)]
struct ResolveRequest {
    outcome_query: OutcomeQuery,
    answer: oneshot::Sender<Verdict>,
}

impl Resolver {
    /// Starts the task that reads binlogs.
    pub(crate) fn start<P: Primary>(primary: P, limits: Limits, tasks: &TaskTracker, stop: CancellationToken) -> Self {
        let (outcome_queries, received) = mpsc::channel(QUERIES_MAX);
        tasks.spawn(stop.run_until_cancelled_owned(serve(primary, limits, received)));
        Self { outcome_queries }
    }

    /// Waits for the verdict. Dropping the future withdraws the query.
    pub(crate) async fn resolve(&self, outcome_query: OutcomeQuery) -> Verdict {
        let (answer, receiver) = oneshot::channel();
        let shutting_down = || Verdict::Unprovable {
            why: "the router is shutting down".to_owned(),
        };
        if self
            .outcome_queries
            .send(ResolveRequest { outcome_query, answer })
            .await
            .is_err()
        {
            return shutting_down();
        }
        receiver.await.unwrap_or_else(|_| shutting_down())
    }
}

/// Runs rounds while queries are pending, and otherwise sleeps.
async fn serve<P: Primary>(primary: P, limits: Limits, mut received: mpsc::Receiver<ResolveRequest>) {
    let mut pending: Vec<Pending> = Vec::new();
    let to_pending = |ResolveRequest { outcome_query, answer }| Pending {
        outcome_query,
        answer,
        until: Instant::now() + limits.timeout,
        why: "no primary was open, or there was no time to read its binlog".to_owned(),
    };
    let (mut backoff, mut previous_epoch) = (INITIAL_BACKOFF, None);
    loop {
        if pending.is_empty() {
            let Some(first) = received.recv().await else {
                return;
            };
            pending.push(to_pending(first));
        }
        let first_deadline = pending.iter().map(|pending| pending.until).min();
        let epoch = tokio::select! {
            biased;
            epoch = primary.wait_until_open() => Some(epoch),
            Some(next) = received.recv(), if pending.len() < QUERIES_MAX => {
                pending.push(to_pending(next));
                continue;
            }
            () = sleep_until(first_deadline.unwrap_or_else(Instant::now)) => None,
        };
        while pending.len() < QUERIES_MAX
            && let Ok(next) = received.try_recv()
        {
            pending.push(to_pending(next));
        }
        pending.retain(|pending| !pending.answer.is_closed());
        if epoch != previous_epoch {
            (backoff, previous_epoch) = (INITIAL_BACKOFF, epoch);
        }
        let mut delay = POLL_INTERVAL;
        if let Some(epoch) = epoch {
            // Use only a third of the timeout, so that a hung connection leaves time for another attempt.
            let received = timeout(limits.timeout / 3, round(&primary, epoch, limits, &mut pending)).await;
            if let Err(why) = received.unwrap_or_else(|_| Err("reading the binlog took too long".to_owned())) {
                (delay, backoff) = (backoff, (backoff * 2).min(POLL_INTERVAL));
                for pending in &mut pending {
                    pending.why.clone_from(&why);
                }
            }
        }
        let now = Instant::now();
        for expired in pending.extract_if(.., |pending| pending.until <= now) {
            let why = expired.why;
            let _withdrawn = expired.answer.send(Verdict::Unprovable { why });
        }
        if pending.is_empty() {
            backoff = INITIAL_BACKOFF;
        } else if epoch.is_some() {
            sleep(delay).await;
        }
    }
}
