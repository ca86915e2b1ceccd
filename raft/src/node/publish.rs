//! Publishes leadership changes to subscribers.

use std::sync::Arc;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::inner::Inner;
use super::leadership::{Leadership, Role};
use crate::machine::Raft;

/// Publishes every change until the node or its Raft stops.
pub(super) async fn publish(inner: Arc<Inner>, raft: Raft, changes: watch::Sender<Leadership>) {
    let mut metrics = raft.metrics();
    // Losing contact with the leader changes no metric, so it has to be polled.
    // The `profile` is the preset of heartbeat and election timeouts.
    let poll_interval = inner.config.profile.election_max();
    loop {
        let now = read(&inner, &raft);
        let stopped = now.role == Role::Stopped;
        changes.send_if_modified(|last| {
            let changed = !last.same(&now);
            if changed {
                *last = now;
            }
            changed
        });
        if stopped {
            return;
        }
        tokio::select! {
            () = inner.cancel.cancelled() => return,
            () = sleep(poll_interval) => {}
            changed = metrics.changed() => if changed.is_err() {
                changes.send_modify(|last| last.role = Role::Stopped);
                return;
            },
        }
    }
}

fn read(inner: &Inner, raft: &Raft) -> Leadership {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let role = match metrics.state {
        _ if metrics.running_state.is_err() => Role::Stopped,
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Stopped,
    };
    Leadership {
        role,
        term: metrics.current_term,
        leader: metrics.current_leader.filter(|id| inner.has_recent_contact(*id)),
        since: Instant::now(),
    }
}
