//! Polls `quorate status`, as the operator runs it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{Scope, sleep};
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_api::clock::Clock;
use serde_json::Value;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::judge::Poll;
use super::site::Operator;

const EVERY: Duration = Duration::from_millis(700);
/// The status notices a failure with a delay, so it counts as healthy only after this many such answers in a row.
const SETTLED: usize = 4;

pub(super) struct Watch {
    operator: Operator,
    polls: Mutex<Vec<Poll>>,
}

impl Watch {
    pub(super) fn new(operator: Operator) -> Self {
        Self {
            operator,
            polls: Mutex::default(),
        }
    }

    pub(super) fn polls(&self) -> MutexGuard<'_, Vec<Poll>> {
        self.polls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Polls until the result is dropped.
    pub(super) fn poll_in<'a>(&'a self, scope: &'a Scope<'a, '_>) -> DropGuard {
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        scope.spawn(move || {
            while !stopped.is_cancelled() {
                let poll = self.poll();
                self.polls().push(poll);
                sleep(EVERY);
            }
        });
        stop.drop_guard()
    }

    fn poll(&self) -> Poll {
        let requested = Clock.now();
        let (is_healthy, causes) = match self.operator.json::<Value>(&["status"]) {
            Ok(status) if status["overview"].is_object() => (status["overview"]["state"] == "healthy", causes(&status)),
            Ok(error) => (false, format!("no status: {}", error["error"]["code"])),
            Err(_) => (false, "no status".to_owned()),
        };
        Poll {
            requested,
            answered: Clock.now(),
            is_healthy,
            causes,
        }
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.polls()
            .iter()
            .rev()
            .take(SETTLED)
            .filter(|it| it.is_healthy)
            .count()
            == SETTLED
    }

    /// Whether one of the latest answers is not healthy, and has one of these names among its causes.
    pub(super) fn has_named(&self, names: &[String]) -> bool {
        self.polls().iter().rev().take(SETTLED).any(|poll| poll.blames(names))
    }

    /// Waits until the status has settled as healthy, in polls that follow this call.
    pub(super) fn await_healthy(&self, limit: Duration) -> Result<()> {
        let (begun, earlier) = (Clock.now(), self.polls().len());
        while self.polls().len() <= earlier + SETTLED || !self.is_healthy() {
            ensure!(
                Clock.now().since(begun) < limit,
                "not healthy after {limit:?}: {:?}",
                self.polls().last().map(|it| it.causes.clone())
            );
            sleep(EVERY / 4);
        }
        Ok(())
    }
}

/// The headline, and the summary of each cluster that is not healthy. The tables below them name every host anyway.
fn causes(status: &Value) -> String {
    let overview = &status["overview"];
    let clusters = overview["clusters"].as_array().into_iter().flatten();
    let headline = overview["summary"].as_str().unwrap_or_default();
    let summaries = clusters
        .filter(|it| it["state"] != "healthy")
        .filter_map(|it| it["summary"].as_str());
    let others = summaries.filter(|summary| !headline.contains(summary));
    Vec::from_iter([headline].into_iter().chain(others)).join(" | ")
}
