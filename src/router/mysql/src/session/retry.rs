//! Decides what follows one attempt to run a request. No I/O.
//!
//! Inputs: the result of the exchange, where it ran, and what the earlier attempts have shown. Rule: a read that a
//! replica cannot serve moves to the primary. If the replica was only behind, the read is routed afresh instead when
//! `reads.primary` is `never` or the primary was lost during the wait. Invariant: a request whose connection was lost
//! is never retried from here, because it may have taken effect; recovery decides that.

use std::io;

use super::route::ServerRole;
use crate::backend::connection::ConnectionLost;
use crate::exchange::error::{Delivered, ExchangeError};
use crate::exchange::relay::Response;

/// The circumstances of one attempt.
#[derive(Debug, Clone, Copy)]
pub(super) struct Attempt {
    /// Where it ran.
    pub(super) server_role: ServerRole,
    /// `reads.primary` forbids falling back to the primary.
    pub(super) only_replicas: bool,
    /// The primary was lost while the replica waited for a position.
    pub(super) primary_lost: bool,
}

/// What the attempts so far have shown. No flag is ever cleared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct RetryState {
    /// The remaining attempts run on the primary.
    pub(super) only_primary: bool,
    /// Replicas were reached, but had not caught up, and the read may not run on the primary.
    pub(super) replicas_behind: bool,
    /// An unresponsive replica was abandoned.
    pub(super) left_unresponsive: bool,
}

/// What the session does after an attempt.
#[derive(Debug)]
pub(super) enum RetryDecision {
    /// The client has its reply, or the command has none.
    Done,
    Retry,
    /// Retry, and count a causal read that fell back to the primary.
    RetryAsFallback,
    /// Retry, and treat the statement as one that may write.
    RetryAsWrite,
    /// The server was lost. Recovery decides whether to retry.
    Recover(ConnectionLost, Delivered),
    /// Report that `KILL QUERY` has interrupted the wait for a position.
    ReportKilled,
    /// Refuse a write in a read-only transaction.
    RefuseWrite,
    /// Refuse a user lock that stored code took on a replica, and end the session.
    RefuseLock(Delivered),
    /// Report why no server accepts the session's state, and end the session.
    StateLost(String),
    /// End the session without a reply.
    ClientLost(io::Error),
}

/// Applies the rule in the module documentation. Also returns the state for the next attempt.
pub(super) fn decide_retry(
    result: Result<Response, ExchangeError>,
    attempt: Attempt,
    mut state: RetryState,
) -> (RetryDecision, RetryState) {
    let decision = match result {
        Ok(Response::Delivered { .. } | Response::None) => RetryDecision::Done,
        Ok(Response::ReplicaBehind) if attempt.only_replicas => {
            state.replicas_behind = true;
            RetryDecision::Retry
        }
        // The position may be that of a transaction that no replica will get.
        Ok(Response::ReplicaBehind) if attempt.primary_lost => RetryDecision::Retry,
        Ok(Response::ReplicaBehind) => {
            state.only_primary = true;
            RetryDecision::RetryAsFallback
        }
        Ok(Response::StateRefused(why)) if attempt.server_role == ServerRole::Primary || state.only_primary => {
            RetryDecision::StateLost(why)
        }
        Ok(Response::StateRefused(_) | Response::RetryOnPrimary { writes: false }) => {
            state.only_primary = true;
            RetryDecision::Retry
        }
        Ok(Response::RetryOnPrimary { writes: true }) => {
            state.only_primary = true;
            RetryDecision::RetryAsWrite
        }
        Ok(Response::Killed) => RetryDecision::ReportKilled,
        Ok(Response::ReadOnly) => RetryDecision::RefuseWrite,
        Ok(Response::TookUserLock(delivered)) => RetryDecision::RefuseLock(delivered),
        Err(ExchangeError::Client(error)) => RetryDecision::ClientLost(error),
        Err(ExchangeError::Server(lost, delivered)) => {
            state.left_unresponsive |= matches!(lost, ConnectionLost::Unresponsive);
            RetryDecision::Recover(lost, delivered)
        }
    };
    (decision, state)
}

#[cfg(test)]
mod tests {
    use super::RetryDecision::{
        ClientLost, Done, Recover, RefuseLock, RefuseWrite, ReportKilled, Retry, RetryAsFallback, RetryAsWrite,
        StateLost,
    };
    use super::*;
    use crate::backend::connection::ConnectionLost::{Closed, Unresponsive};

    const REPLICA: Attempt = Attempt {
        server_role: ServerRole::Replica,
        only_replicas: false,
        primary_lost: false,
    };
    const PRIMARY: Attempt = Attempt {
        server_role: ServerRole::Primary,
        ..REPLICA
    };
    /// `reads.primary` is `never`.
    const NEVER: Attempt = Attempt {
        only_replicas: true,
        ..REPLICA
    };
    const OUTAGE: Attempt = Attempt {
        primary_lost: true,
        ..REPLICA
    };
    const NEVER_IN_OUTAGE: Attempt = Attempt {
        primary_lost: true,
        ..NEVER
    };

    const FIRST: RetryState = RetryState {
        only_primary: false,
        replicas_behind: false,
        left_unresponsive: false,
    };
    const MOVED: RetryState = RetryState {
        only_primary: true,
        ..FIRST
    };
    const BEHIND: RetryState = RetryState {
        replicas_behind: true,
        ..FIRST
    };
    const LEFT: RetryState = RetryState {
        left_unresponsive: true,
        ..FIRST
    };
    const ALL: RetryState = RetryState {
        only_primary: true,
        replicas_behind: true,
        left_unresponsive: true,
    };

    #[test]
    fn each_result_has_its_decision_and_next_state() {
        let (why, partial) = (|| "unknown time zone".to_owned(), Delivered::MID_PACKET);
        let broken_pipe = || io::Error::from(io::ErrorKind::BrokenPipe);
        let refused = || Response::StateRefused(why());
        let on_primary = |writes| Response::RetryOnPrimary { writes };
        let lost = |cause| ExchangeError::Server(cause, partial);
        let client_lost = ExchangeError::Client(broken_pipe());
        // The result, the attempt and the state before it; then the decision and the state after it.
        let table = [
            (Ok(Response::None), PRIMARY, FIRST, Done, FIRST),
            (Ok(Response::ReplicaBehind), REPLICA, FIRST, RetryAsFallback, MOVED),
            (Ok(Response::ReplicaBehind), NEVER, FIRST, Retry, BEHIND),
            (Ok(Response::ReplicaBehind), OUTAGE, FIRST, Retry, FIRST),
            (Ok(Response::ReplicaBehind), NEVER_IN_OUTAGE, FIRST, Retry, BEHIND),
            (Ok(on_primary(false)), REPLICA, FIRST, Retry, MOVED),
            (Ok(on_primary(false)), NEVER, FIRST, Retry, MOVED),
            (Ok(on_primary(true)), REPLICA, FIRST, RetryAsWrite, MOVED),
            (Ok(refused()), REPLICA, FIRST, Retry, MOVED),
            (Ok(refused()), REPLICA, MOVED, StateLost(why()), MOVED),
            (Ok(refused()), PRIMARY, FIRST, StateLost(why()), FIRST),
            (Ok(Response::Killed), REPLICA, FIRST, ReportKilled, FIRST),
            (Ok(Response::ReadOnly), REPLICA, FIRST, RefuseWrite, FIRST),
            (
                Ok(Response::TookUserLock(partial)),
                REPLICA,
                FIRST,
                RefuseLock(partial),
                FIRST,
            ),
            (Err(client_lost), PRIMARY, FIRST, ClientLost(broken_pipe()), FIRST),
            (Err(lost(Closed)), PRIMARY, FIRST, Recover(Closed, partial), FIRST),
            (
                Err(lost(Unresponsive)),
                REPLICA,
                FIRST,
                Recover(Unresponsive, partial),
                LEFT,
            ),
            (Err(lost(Closed)), PRIMARY, ALL, Recover(Closed, partial), ALL),
        ];
        for (result, attempt, before, decision, after) in table {
            let case = format!("{result:?}, {attempt:?}, {before:?}");
            let (actual, state) = decide_retry(result, attempt, before);
            // A decision may hold an I/O error, which has no `PartialEq`.
            assert_eq!(format!("{actual:?}"), format!("{decision:?}"), "{case}");
            assert_eq!(state, after, "{case}");
        }
    }
}
