//! Replaces a master that has exited or is frozen. Its agent is the first to know, and needs no quorum.
//!
//! A master that exits and is not replaced is marked, in a file, as ahead of its replicas until it runs again. If it
//! fails to restart from its AOF, the agent falls back to promoting the replica that was eligible at the crash.

use std::time::Duration;

use quorate_model::redis::{Observation, Observations, TakeoverCause};
use quorate_redis::Saved;
use tokio::time::sleep;
use tracing::warn;

use super::agent::{Agent, POLL_EVERY};
use super::decision::{AfterExit, Exit, WhileFrozen, owns_slots};
use super::recovery::{Recovery, has_all_data};
use crate::host::process::FreezeDetector;
use crate::host::ticks::next_tick;

/// The interval between samples of the server's replication offset.
const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// Samples the server's offset, so that a replica that has fallen behind is not promoted.
pub(super) async fn track_offset(agent: &Agent) -> ! {
    let (client, mut has_answered) = (agent.client.polling(), false);
    loop {
        sleep(if has_answered { SAMPLE_EVERY } else { POLL_EVERY }).await;
        let observation = client.poll_address(&agent.data_dir.address).await;
        if matches!(observation, Observation::Reachable(_)) {
            agent.record_offsets(&mut Observations::from([(agent.data_dir.address.clone(), observation)]));
            if !std::mem::replace(&mut has_answered, true) {
                agent.data_dir.clear_ahead();
            }
        }
    }
}

/// Returns whether the server is to be restarted from its AOF instead of being replaced.
pub(super) async fn after_exit(agent: &Agent, exit: Exit) -> bool {
    let (data_dir, recovery) = (&agent.data_dir, Recovery::new(agent));
    let Some((own, others)) = data_dir.membership().filter(|(own, _)| owns_slots(own)) else {
        return false;
    };
    // A server that is still marked as ahead has failed to start, so its offset was not observed.
    if (data_dir.is_ahead() && has_all_data(data_dir)) || recovery.fall_back(&own.id, &others).await {
        return false;
    }
    let mut observations = recovery.await_replica_drain(&own.id, &others).await;
    agent.record_offsets(&mut observations);
    let mut files = recovery.files();
    loop {
        match agent.decide(|rules| rules.after_exit(&own.id, exit, &files, &observations)) {
            AfterExit::Nothing => {}
            AfterExit::Restart(restart) if recovery.begin(&own.id, &restart, &observations).await => return true,
            AfterExit::Restart(_) => {
                files.may_restart = false;
                continue;
            }
            AfterExit::TakeOver(step) => {
                let outcome = agent.promote(&step, TakeoverCause::Exited, &observations).await;
                warn!("master {} has exited: {outcome}", own.id);
            }
            AfterExit::Forbidden(blocker) => {
                warn!("master {} has exited and is not replaced, because {blocker}", own.id);
            }
            AfterExit::KeepRole { why } => {
                warn!(
                    "master {} has exited and is not replaced ({why}). Start it again with its data",
                    own.id
                );
                let saved = match exit {
                    // The files alone do not show that: they may have been deleted while the server ran.
                    Exit::Saved if agent.stopped_without_keys.get() && !data_dir.has_data() => Saved::NoKeys,
                    Exit::Saved => Saved::All,
                    _ => Saved::Unknown,
                };
                if let Err(error) = data_dir.mark_ahead(saved) {
                    warn!("cannot record that for the next start: {error}");
                }
            }
        }
        return false;
    }
}

/// Returns once the server is frozen and may be killed. If it woke up, it would acknowledge writes that no other node receives.
pub(super) async fn until_frozen_and_replaced(agent: &Agent, pid: Option<u32>) {
    let (mut detector, mut logged) = (FreezeDetector::new(pid), None);
    loop {
        next_tick(POLL_EVERY).await;
        if !detector.is_frozen() {
            logged = None;
            continue;
        }
        let Some((own, others)) = agent.data_dir.membership().filter(|(own, _)| owns_slots(own)) else {
            continue;
        };
        let mut observations = agent.client.poll(&others).await;
        agent.record_offsets(&mut observations);
        let files = Recovery::new(agent).files();
        match agent.decide(|rules| rules.while_frozen(&own, &files, &observations)) {
            WhileFrozen::Kill { why } => return warn!("master {} is frozen and is killed: {why}", own.id),
            WhileFrozen::TakeOver(step) => {
                let outcome = agent.promote(&step, TakeoverCause::Frozen, &observations).await;
                warn!("master {} is frozen: {outcome}", own.id);
            }
            WhileFrozen::Forbidden(blocker) if logged.replace(blocker) != Some(blocker) => {
                warn!("master {} is frozen and is not replaced, because {blocker}", own.id);
            }
            WhileFrozen::Forbidden(_) | WhileFrozen::Wait => {}
        }
    }
}
