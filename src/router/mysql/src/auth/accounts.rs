//! A cache of the servers' accounts, as an agent lists them.
//!
//! ```text
//!   login ── find ──► the latest snapshot (no I/O)
//!         ── fresh ─► requests a read that begins after now ──► refresh task, at most every 500 ms ──► snapshot
//! ```
//! A login that fails against the snapshot waits for a fresh one, so a changed password works at the next login.
//! Only the primary is authoritative. A replica is queried only while the router has no snapshot at all.

mod snapshot;
mod source;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

pub use snapshot::AccountsUnavailable;
pub(crate) use snapshot::Snapshot;
pub(crate) use source::AccountSource;
use source::ReadError;

/// Minimum interval between the starts of two reads, so that wrong passwords cannot flood the servers with queries.
const READ_EVERY_MIN: Duration = Duration::from_millis(500);
/// How long a failure must last before it is reported to the supervisors. A switchover may break one read.
const REPORTED_AFTER: Duration = Duration::from_secs(2);

/// A handle through which logins get the latest snapshot.
#[derive(Debug, Clone)]
pub struct Accounts {
    state: watch::Receiver<State>,
    refresh_requested: Arc<Notify>,
}

/// The task that refreshes the snapshot.
#[derive(Debug)]
pub(crate) struct AccountRefresher {
    state: watch::Sender<State>,
    refresh_requested: Arc<Notify>,
}

#[derive(Debug, Clone, Default)]
struct State {
    snapshot: Option<Arc<Snapshot>>,
    failure: Option<Failure>,
}

#[derive(Debug, Clone)]
struct Failure {
    begun: Instant,
    why: String,
    /// Whether the failure will persist until an operator intervenes.
    persistent: bool,
}

/// Creates the handle and its refresh task.
pub(crate) fn accounts() -> (Accounts, AccountRefresher) {
    let state = watch::Sender::default();
    let refresh_requested = Arc::new(Notify::new());
    let accounts = Accounts {
        state: state.subscribe(),
        refresh_requested: refresh_requested.clone(),
    };
    (
        accounts,
        AccountRefresher {
            state,
            refresh_requested,
        },
    )
}

impl Accounts {
    /// The persistent failure that prevents reading the accounts, if any.
    pub fn why_unavailable(&self) -> Option<AccountsUnavailable> {
        let state = self.state.borrow();
        let failure = state.failure.as_ref().filter(|failure| failure.persistent)?;
        Some(AccountsUnavailable(failure.why.clone()))
    }

    /// Keeps [`Self::why_unavailable`] in `fault`, for the supervisors.
    pub async fn report_fault(mut self, fault: watch::Sender<Option<String>>) {
        while self.state.changed().await.is_ok() {
            if self.why_unavailable().is_some() && fault.borrow().is_none() {
                sleep(REPORTED_AFTER).await;
            }
            fault.send_replace(self.why_unavailable().map(|why| why.to_string()));
        }
    }

    /// The latest snapshot; waits for the first.
    pub(crate) async fn latest(&self, limit: Duration) -> Result<Arc<Snapshot>, AccountsUnavailable> {
        self.begun_after(None, limit).await
    }

    /// A snapshot whose reading began after now.
    pub(crate) async fn fresh(&self, limit: Duration) -> Result<Arc<Snapshot>, AccountsUnavailable> {
        self.begun_after(Some(Instant::now()), limit).await
    }

    async fn begun_after(
        &self,
        moment: Option<Instant>,
        limit: Duration,
    ) -> Result<Arc<Snapshot>, AccountsUnavailable> {
        let mut state = self.state.clone();
        let usable_snapshot = |state: &State| {
            let snapshot = state.snapshot.as_ref();
            snapshot
                .filter(|it| moment.is_none_or(|moment| it.begun >= moment))
                .cloned()
        };
        if let Some(snapshot) = usable_snapshot(&state.borrow()) {
            return Ok(snapshot);
        }
        let requested_at = moment.unwrap_or_else(Instant::now);
        let has_failed_persistently = |state: &State| {
            state
                .failure
                .as_ref()
                .is_some_and(|it| it.persistent && it.begun >= requested_at)
        };
        self.refresh_requested.notify_one();
        let waited = timeout(
            limit,
            state.wait_for(|state| usable_snapshot(state).is_some() || has_failed_persistently(state)),
        )
        .await;
        match waited {
            Ok(Ok(state)) => usable_snapshot(&state).ok_or_else(|| unavailable(&state)),
            Ok(Err(_)) => Err(AccountsUnavailable("this router is being stopped".to_owned())),
            Err(_) => Err(unavailable(&self.state.borrow())),
        }
    }
}

fn unavailable(state: &State) -> AccountsUnavailable {
    let why = state.failure.as_ref().map(|failure| failure.why.clone());
    AccountsUnavailable(why.unwrap_or_else(|| "no server has answered yet".to_owned()))
}

impl AccountRefresher {
    /// Reads the accounts periodically and on demand, until `stop`.
    pub(crate) async fn run(self, source: AccountSource, stop: CancellationToken) {
        let mut connection = None;
        let mut last_logged = None;
        loop {
            let begun = Instant::now();
            let last = self.state.borrow().snapshot.clone();
            tokio::select! {
                () = stop.cancelled() => return,
                // The old epoch's server may never reply.
                () = source.agents.next_epoch() => {
                    connection = None;
                    continue;
                }
                outcome = source.read(&mut connection, last.as_deref()) => {
                    self.publish(outcome, begun, &mut last_logged);
                }
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = sleep_until(begun + source.refresh_interval) => {}
                () = self.wait_until_refresh_needed(&source, begun) => {}
            }
        }
    }

    /// Resolves when a read is wanted, or when a failed one may now succeed.
    async fn wait_until_refresh_needed(&self, source: &AccountSource, begun: Instant) {
        let mut routes = source.agents.routes.clone();
        routes.mark_unchanged();
        if self.state.borrow().failure.is_some() {
            tokio::select! {
                () = sleep_until(begun + READ_EVERY_MIN) => {}
                _ = routes.changed() => {}
            }
            return;
        }
        self.refresh_requested.notified().await;
        sleep_until(begun + READ_EVERY_MIN).await;
    }

    #[cfg(test)]
    pub(super) fn set_snapshot(&self, snapshot: Snapshot) {
        self.publish(Ok(snapshot), Instant::now(), &mut None);
    }

    fn publish(&self, outcome: Result<Snapshot, ReadError>, begun: Instant, last_logged: &mut Option<String>) {
        match outcome {
            Ok(snapshot) => {
                *last_logged = None;
                self.state.send_replace(State {
                    snapshot: Some(Arc::new(snapshot)),
                    failure: None,
                });
            }
            Err(ReadError { why, persistent }) => {
                if persistent && last_logged.as_ref() != Some(&why) {
                    tracing::error!(
                        why,
                        "the servers' accounts cannot be read; only passwords known so far are accepted"
                    );
                    *last_logged = Some(why.clone());
                }
                let failure = Failure { begun, why, persistent };
                self.state.send_modify(|state| state.failure = Some(failure));
            }
        }
    }
}
