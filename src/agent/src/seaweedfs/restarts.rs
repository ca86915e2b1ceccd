//! Waits for a reason to restart the server that the supervisors' order allows. The order can forbid automatic
//! restarts, as during a pause.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::try_join_all;
use quorate_api::clock::Clock;
use quorate_model::agent::AutomationBlocker;
use quorate_model::seaweedfs::AgentReport;
use tokio::time::sleep;

use super::decision::{Trigger, may_restart};
use super::gateway;
use crate::host::error::ServeError;
use crate::host::node::Node;
use crate::host::process::FreezeDetector;
use crate::host::ticks::next_tick;

/// The interval between checks of the server's process.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// After a suspension this long, other servers may have taken over this one's requests.
const SUSPENDED_MIN: Duration = Duration::from_secs(5);
/// The interval between reads of the files of `--restart-for`.
const FILE_EVERY: Duration = Duration::from_secs(2);

/// The files of `--restart-for`, as the server found them at its start.
pub(super) struct WatchedFiles<'a> {
    paths: &'a [PathBuf],
    contents: Vec<Vec<u8>>,
}

impl<'a> WatchedFiles<'a> {
    pub(super) async fn read(paths: &'a [PathBuf]) -> Result<Self, ServeError> {
        let contents = try_join_all(paths.iter().map(async |path| {
            let content = tokio::fs::read(path).await;
            content.map_err(|source| ServeError::WatchedFile {
                path: path.clone(),
                source,
            })
        }));
        Ok(Self {
            paths,
            contents: contents.await?,
        })
    }

    /// Returns when a restart is due. The random delay begins after any pause, so that a resume does not restart all servers at once.
    pub(super) async fn changed(&self, node: &Node<AgentReport>, within: Duration) {
        let mut logged = None;
        loop {
            next_tick(FILE_EVERY).await;
            if self.has_changed().await && is_allowed(node, Trigger::FileChanged, &mut logged) {
                let seconds = rand::random_range(0..=within.as_secs());
                tracing::info!("a file of --restart-for has changed: the server restarts in {seconds} s");
                sleep(Duration::from_secs(seconds)).await;
                if self.has_changed().await && is_allowed(node, Trigger::FileChanged, &mut logged) {
                    return;
                }
            }
        }
    }

    /// Whether a file differs. A missing or empty file does not count, since the server could not start with it.
    async fn has_changed(&self) -> bool {
        let now = Self::read(self.paths).await;
        now.is_ok_and(|now| !now.contents.iter().any(Vec::is_empty) && now.contents != self.contents)
    }
}

/// Returns once the server is frozen: stopped by a signal or a debugger.
pub(super) async fn wait_until_frozen(node: &Node<AgentReport>, pid: Option<u32>) {
    let (mut detector, mut logged) = (FreezeDetector::new(pid), None);
    while !(detector.is_frozen() && is_allowed(node, Trigger::Frozen, &mut logged)) {
        next_tick(POLL_EVERY).await;
    }
}

/// Returns once the agent continues after a suspension, as in a paused container.
pub(super) async fn wait_until_resumed(node: &Node<AgentReport>) {
    let mut before = Clock.now();
    loop {
        next_tick(POLL_EVERY).await;
        let now = Clock.now();
        if now.since(before) >= SUSPENDED_MIN && is_allowed(node, Trigger::Suspended, &mut None) {
            return;
        }
        before = now;
    }
}

/// Returns the unreachable filers once the server's gateway is stuck on one of them.
pub(super) async fn wait_until_gateway_stuck(
    node: &Node<AgentReport>,
    gateway: &gateway::Monitor<'_>,
    pid: Option<u32>,
) -> BTreeSet<String> {
    let mut logged = None;
    Box::pin(gateway.wait_until_stuck(pid, move || is_allowed(node, Trigger::StuckGateway, &mut logged))).await
}

fn is_allowed(node: &Node<AgentReport>, trigger: Trigger, logged: &mut Option<AutomationBlocker>) -> bool {
    let Err(blocker) = may_restart(trigger, node.automation_blocker()) else {
        return true;
    };
    if logged.replace(blocker) != Some(blocker) {
        tracing::warn!(?trigger, "the server is not restarted, because {blocker}");
    }
    false
}
