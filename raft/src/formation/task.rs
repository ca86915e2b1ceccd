//! The formation task, which bootstraps the Raft group or joins it. It runs one step at a time until this node is a
//! member, and then checks periodically for removal, and after a log conflict for a rewound disk.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::sleep;

use super::request::PendingFormRequest;
use super::status::Formation;
use super::{bootstrap, joining, rewind};
use crate::config::VOTERS_MAX;
use crate::node::Inner;
use crate::types::RaftId;

/// Interval between steps while forming or joining.
const STEP_INTERVAL: Duration = Duration::from_millis(150);
/// Interval between steps once this node is a member, removed or refused.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// Runs until the node stops.
pub(crate) async fn run(inner: Arc<Inner>, mut requests: mpsc::Receiver<PendingFormRequest>) {
    loop {
        let next = tokio::select! {
            () = inner.cancel.cancelled() => return,
            next = step(&inner) => next,
        };
        let pause = match next {
            Formation::Member
            | Formation::Removed { .. }
            | Formation::Refused { .. }
            | Formation::Rewound { .. }
            | Formation::RejoinPending => IDLE_INTERVAL,
            Formation::Starting | Formation::Waiting { .. } | Formation::Joining { .. } => STEP_INTERVAL,
        };
        let (is_member, has_stopped) = (next == Formation::Member, next == Formation::RejoinPending);
        inner.formation.send_if_modified(|last| {
            let changed = *last != next;
            if changed {
                tracing::info!(status = ?next, "formation");
                *last = next;
            }
            changed
        });
        if has_stopped {
            return;
        }
        tokio::select! {
            () = inner.cancel.cancelled() => return,
            () = sleep(pause) => {}
            () = inner.rewind.conflict.notified(), if is_member => sleep(STEP_INTERVAL).await,
            pending = requests.recv() => match pending {
                Some(pending) => {
                    let answer = bootstrap::accept(&inner, pending.request).await;
                    // If the peer has timed out, it retries.
                    drop(pending.reply.send(answer));
                }
                None => return,
            },
        }
    }
}

async fn step(inner: &Arc<Inner>) -> Formation {
    let me = inner.identity();
    let Some(me) = me else {
        return bootstrap::form_or_join(inner).await;
    };
    if let Err(error) = inner.run_raft().await {
        return Formation::refused(&error);
    }
    if let Some(rewound) = rewind::check(inner, &me).await {
        return rewound;
    }
    if let Err(error) = inner.finish_membership_change().await {
        tracing::warn!(%error, "a membership change that a former leader began is not finished yet");
    }
    if inner.is_voter_in_final_config(me.node_id) {
        // A voter with recent contact from a leader has not been removed.
        if inner.leader().is_some() {
            return Formation::Member;
        }
        return joining::check_removal(inner, &me).await;
    }
    // Ids above `VOTERS_MAX` were assigned by a leader to a joining node.
    if me.node_id > VOTERS_MAX as RaftId {
        return joining::request_admission(inner, &me).await;
    }
    if inner.is_initialized().await {
        return joining::check_removal(inner, &me).await;
    }
    bootstrap::resume_bootstrap(inner, &me).await
}
