//! The agent's latest promotions. They are stored, because the agent exits with its server and no supervisor may be up.

use std::sync::Arc;

use quorate_api::clock::Clock;
use quorate_model::UnixMillis;
use quorate_model::redis::{AgentReport, Observations, Step, Takeover, TakeoverCause};
use quorate_planner::redis::replicas_of;

use crate::host::node::Node;
use crate::host::state_file::{self, StateFile};

const FILE: &str = "quorate-takeovers.json";
/// The number of promotions that are kept. Every report repeats them all.
const KEPT_MAX: usize = 16;

/// This agent's latest promotions, kept on disk.
pub(super) struct Takeovers {
    node: Arc<Node<AgentReport>>,
    /// An agent that is configured without supervisors keeps none.
    file: Option<StateFile<Vec<Takeover>>>,
}

impl Takeovers {
    pub(super) fn load(node: Arc<Node<AgentReport>>) -> Self {
        let file = node.state_dir().map(|directory| {
            let path = directory.join(FILE);
            let stored: Option<Vec<Takeover>> = state_file::read(&path).unwrap_or_else(|error| {
                tracing::warn!(
                    "cannot read `{}`, so earlier takeovers are not reported: {error}",
                    path.display()
                );
                None
            });
            let file = StateFile::new(path, stored.unwrap_or_default());
            node.update(|report| report.takeovers = file.get());
            file
        });
        Self { node, file }
    }

    /// Records a promotion. `observations` is the poll from before it.
    pub(super) fn record(&self, step: &Step, cause: TakeoverCause, observations: &Observations) {
        let (Step::TakeOver { node, from } | Step::HandOver { node, from }) = step else {
            return;
        };
        let replication = replicas_of(from, observations)
            .find(|it| it.id == *node)
            .map(|it| &it.replication);
        // A handover, which is a planned failover, waits for the replica to catch up.
        let replication = replication.filter(|_| matches!(step, Step::TakeOver { .. }));
        self.node.update(|report| {
            let next = report.takeovers.last().map_or(0, |last| last.at.0.saturating_add(1));
            report.takeovers.push(Takeover {
                at: Clock.unix().max(UnixMillis(next)),
                node: node.clone(),
                from: from.clone(),
                cause,
                gap_bytes: replication.map_or(0, |it| it.awaited_bytes.max(it.behind_bytes.unwrap_or(0))),
            });
            let surplus = report.takeovers.len().saturating_sub(KEPT_MAX);
            report.takeovers.drain(..surplus);
            if let Some(file) = &self.file {
                file.set(report.takeovers.clone());
            }
        });
    }

    /// Saves the promotions that `work` makes.
    pub(super) async fn save_during<T>(&self, work: impl Future<Output = T>) -> T {
        let Some(file) = &self.file else { return work.await };
        let work = async {
            let outcome = work.await;
            file.flush().await;
            outcome
        };
        tokio::select! {
            outcome = work => outcome,
            never = file.keep_saved() => never,
        }
    }
}
