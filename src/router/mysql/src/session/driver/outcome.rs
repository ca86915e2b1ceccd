//! Looks up an interrupted write in the binlog, and meanwhile connects to the next primary, so that a retry need not queue for a
//! connection. A session that is killed meanwhile ends without a reply, because the outcome is unknown; `KILL QUERY` has no effect.

use std::pin::{Pin, pin};

use quorate_model::Epoch;
use quorate_router_core::hold::HoldGuard;

use super::session::Session;
use crate::backend::pooled::Backend;
use crate::exchange::error::SessionEnd;
use crate::fleet::registry::Kill;
use crate::recover::plan::{Action, NextStep, OutcomeLookup, after_verdict};
use crate::recover::verdict::OutcomeQuery;
use crate::session::route::ServerRole;

/// The result of an attempt to connect.
enum Attempt {
    Connected(Box<Backend>),
    /// The lookup has finished, or a connection of an ended epoch must be closed first.
    Interrupted,
    /// The login was refused or took too long. The retry reports that.
    Failed,
}

/// Waits for the verdict and returns the next step.
pub(super) async fn look_up(
    session: &mut Session,
    resolution: OutcomeLookup,
    outcome_query: OutcomeQuery,
) -> Result<NextStep, SessionEnd> {
    let (listener, epoch) = (session.listener.clone(), outcome_query.epoch);
    let mut lookup = pin!(async { after_verdict(resolution, listener.resolver.resolve(outcome_query).await) });
    // A session with an essential pin, whose state it cannot continue without, ends here and needs no other server.
    let mut hold_guard = session
        .state
        .pins
        .first_essential()
        .is_none()
        .then(|| listener.hold_queue.enter())
        .flatten();
    let mut next = None;
    loop {
        session.backends.close_ended_replica(&mut session.state);
        let connecting = hold_guard
            .as_ref()
            .filter(|_| !session.backends.has(ServerRole::Primary));
        if let Some(next) = next.take_if(|next| connecting.is_none() || !needs_server(next)) {
            return Ok(next);
        }
        if let Some(active_hold) = connecting {
            match connect(session, active_hold, epoch, lookup.as_mut(), &mut next).await? {
                Attempt::Connected(backend) => session.backends.attach(*backend, &mut session.identity),
                Attempt::Interrupted => {}
                Attempt::Failed => hold_guard = None,
            }
            continue;
        }
        tokio::select! {
            biased;
            () = listener.stopped.cancelled() => return Err(SessionEnd::Stopped),
            Kill::Connection = session.info.killed() => return Err(SessionEnd::Killed),
            decided = &mut lookup => next = Some(decided),
            server_role = session.backends.unusable() => session.backends.close(server_role, &mut session.state),
        }
    }
}

/// Connects to the primary while polling the lookup. Until that has finished, the primary of the interrupted `epoch` is
/// not dialled, because it is probably failing.
async fn connect(
    session: &Session,
    hold_guard: &HoldGuard,
    epoch: Epoch,
    mut lookup: Pin<&mut impl Future<Output = NextStep>>,
    next: &mut Option<NextStep>,
) -> Result<Attempt, SessionEnd> {
    let (listener, is_decided) = (&session.listener, next.is_some());
    let mut connecting = pin!(async {
        if !is_decided {
            listener.fleet.wait_for_epoch_after(epoch).await;
        }
        let database = session.state.database.as_deref();
        listener.connect_primary(&session.identity, database, &mut None).await
    });
    loop {
        tokio::select! {
            biased;
            () = listener.stopped.cancelled() => return Err(SessionEnd::Stopped),
            Kill::Connection = session.info.killed() => return Err(SessionEnd::Killed),
            decided = &mut lookup, if next.is_none() => {
                if !needs_server(next.insert(decided)) || listener.fleet.view().epoch <= epoch {
                    return Ok(Attempt::Interrupted);
                }
            }
            result = &mut connecting => return Ok(result.map_or(Attempt::Failed, |it| Attempt::Connected(Box::new(it)))),
            () = session.backends.replica_epoch_ended() => return Ok(Attempt::Interrupted),
            () = hold_guard.expired() => return Ok(Attempt::Failed),
        }
    }
}

const fn needs_server(next: &NextStep) -> bool {
    matches!(next, NextStep::Do(Action::Reattach | Action::Repeat | Action::Replay))
}
