//! Ends a Triton that only a restart can repair, as after a CUDA error. Whatever runs Triton then starts it again.
//!
//! Triton has no API for this, and is usually in another container. So the syncer loads a Python model that signals the
//! process which started it.

use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::UnixMillis;
use tokio::time::timeout;
use tracing::warn;

use super::context::Context;
use super::drain::Drained;
use super::state::{Action, CANDIDATE_PREFIX};

const PAUSE: Duration = Duration::from_mins(10);
/// Longer than Triton waits for its requests when it stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const CONFIG: &str = r#"backend: "python"
input [{name: "IN" data_type: TYPE_BOOL dims: [1]}]
output [{name: "OUT" data_type: TYPE_BOOL dims: [1]}]
instance_group [{kind: KIND_CPU}]
"#;
const PROGRAM: &str = include_str!("restart.py");

/// Restarts Triton because of `model`, unless that was done within the last ten minutes.
pub(super) async fn run(context: &Context, model: &str) {
    let mut is_due = false;
    context.update(|state| {
        is_due = context.config.restart_triton && may_restart(state.saved.restarted, Clock.unix());
        if is_due {
            state.saved.restarted = Some(Clock.unix());
        }
    });
    if !is_due {
        warn!(%model, "the model still fails a sample that another pod passes; Triton may need a restart");
        return;
    }
    warn!(%model, "the model still fails a sample that another pod passes; restarting Triton");
    context.save().await;
    let _drained = Drained::pod(context).await;
    // The loader removes such a directory, but not while it is in a running action.
    let name = format!("{CANDIDATE_PREFIX}restart_{}", Clock.unix().0);
    let action = Action::Remove(name.clone());
    context.update(|state| state.running.push(action.clone()));
    if let Err(error) = end_triton(context, &name).await {
        warn!(%error, "cannot restart Triton; restart it by hand");
    }
    let _the_loader_retries = context.disk(move |repository| repository.unstage(&name)).await;
    context.update(|state| state.running.retain(|other| *other != action));
}

async fn end_triton(context: &Context, name: &str) -> Result<(), String> {
    let directory = name.to_owned();
    let staged = context.disk(move |repository| repository.stage_program(&directory, CONFIG, PROGRAM));
    staged.await.map_err(|failure| failure.detail)?;
    let is_down = || context.wait(|state| (!state.report().triton_up).then_some(()));
    let mut refusal = None;
    let ending = async {
        tokio::select! {
            () = is_down() => {}
            result = context.triton.load(name) => {
                refusal = result.err();
                is_down().await;
            }
        }
    };
    let ended = timeout(STOP_TIMEOUT, ending).await;
    ended.map_err(|elapsed| refusal.map_or_else(|| elapsed.to_string(), |error| error.to_string()))
}

/// A clock that was set back must not forbid restarts until it has caught up.
fn may_restart(last: Option<UnixMillis>, now: UnixMillis) -> bool {
    last.is_none_or(|last| Duration::from_millis(now.0.abs_diff(last.0)) >= PAUSE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarts_are_ten_minutes_apart() {
        let last = Some(UnixMillis(1_000_000));
        let allowed = [1_000_001, 1_599_999, 1_600_000, 0].map(|now| may_restart(last, UnixMillis(now)));
        assert_eq!(allowed, [false, false, true, true]);
    }
}
