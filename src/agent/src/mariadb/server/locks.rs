//! Reports the session whose lock blocks commits, and kills sessions whose locks block the applier during a failover.
//!
//! Both conditions are read from `context.snapshot`, which is updated with each report of the agent's state machine.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_mariadb::Session;
use quorate_mariadb::applier::{DelayCause, current_work as applier_work};
use quorate_mariadb::locks::{BlockingSession, blocking_session, kill};
use quorate_model::{Finding, FindingCode, Moment, Severity};
use tokio::time::sleep;

use super::ServerContext;
use crate::mariadb::machine::Event;

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a failover waits for the applier before the lock's holder is killed. All writes are waiting too, whereas a
/// backup can be repeated.
const KILL_HOLDER_AFTER: Duration = Duration::from_secs(2);
/// The same when the holder is one of several sessions. It is longer, so that a replica that knows its holder is ready
/// first and no unrelated session is killed.
const KILL_CANDIDATES_AFTER: Duration = Duration::from_secs(4);
/// Timeout of one check, which reads only in-memory tables.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Finds the lock holder while commits are blocked, and reports each change of holder.
pub(super) async fn work(context: Arc<ServerContext>) {
    let mut session: Option<Session> = None;
    let mut reported: Option<u64> = None;
    let mut waiting_since: Option<Moment> = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        let now = Clock.now();
        waiting_since = context
            .snapshot
            .failover_awaits_applier()
            .then(|| waiting_since.unwrap_or(now));
        let waited = waiting_since.map(|since| now.since(since)).unwrap_or_default();
        if waited > KILL_HOLDER_AFTER {
            kill_applier_blockers(&context, &mut session, waited).await;
        }
        let found = if context.snapshot.commits_blocked() {
            find_holder(&context, &mut session).await
        } else {
            None
        };
        let connection = found.as_ref().map(|lock_holder| lock_holder.connection);
        if connection == reported {
            continue;
        }
        reported = connection;
        let finding = found.map(|lock_holder| finding(&lock_holder));
        if let Some(finding) = &finding {
            tracing::warn!(problem = finding.problem, "commits are held up");
        }
        if context.events.send(Event::CommitsBlocked(finding)).await.is_err() {
            return;
        }
    }
}

/// Kills the session whose lock the applier waits for, if any, such as a backup or a long query on a table that is to
/// be altered.
async fn kill_applier_blockers(context: &ServerContext, session: &mut Option<Session>, waited: Duration) {
    let Some(active_session) = ensure_session(context, session).await else {
        return;
    };
    let delay_cause = match applier_work(active_session, &context.secrets.agent.user, QUERY_TIMEOUT).await {
        Ok(work) => work.and_then(|work| work.delay_cause),
        Err(error) => return tracing::debug!(%error, "cannot determine what the applier waits for"),
    };
    let (lock_holders, why) = match delay_cause {
        Some(DelayCause::Lock(lock_holder)) => (vec![lock_holder], "a failover waited for its lock"),
        Some(DelayCause::PossibleLockHolders(all)) if waited > KILL_CANDIDATES_AFTER => {
            (all, "a failover waited for a row lock that it may have held")
        }
        Some(DelayCause::PossibleLockHolders(_) | DelayCause::NoKey(_) | DelayCause::Delay) | None => return,
    };
    for lock_holder in &lock_holders {
        let BlockingSession {
            connection, account, ..
        } = lock_holder;
        match kill(active_session, lock_holder, QUERY_TIMEOUT).await {
            Ok(()) => tracing::warn!(
                connection,
                who = account,
                what = lock_holder.description,
                "ended: {why}"
            ),
            Err(error) => tracing::debug!(%error, connection, "it cannot be ended"),
        }
    }
}

/// Returns the cached session, reconnecting if it is missing or broken.
pub(super) async fn ensure_session<'a>(
    context: &ServerContext,
    session: &'a mut Option<Session>,
) -> Option<&'a mut Session> {
    if session.as_ref().is_none_or(Session::is_broken) {
        *session = context.connector.connect(QUERY_TIMEOUT).await.ok();
    }
    session.as_mut()
}

async fn find_holder(context: &ServerContext, session: &mut Option<Session>) -> Option<BlockingSession> {
    let found = blocking_session(
        ensure_session(context, session).await?,
        &context.secrets.agent.user,
        QUERY_TIMEOUT,
    )
    .await;
    found
        .inspect_err(|error| tracing::debug!(%error, "the locks cannot be read"))
        .ok()?
}

/// The UTC time of day at `lasted` before now.
pub(super) fn clock_time(lasted: Duration) -> String {
    let lasted = u64::try_from(lasted.as_millis()).unwrap_or(u64::MAX);
    let began = Clock.unix().0.saturating_sub(lasted) / 1000;
    let (hour, minute, second) = (began / 3600 % 24, began / 60 % 60, began % 60);
    format!("{hour:02}:{minute:02}:{second:02} UTC")
}

fn finding(lock_holder: &BlockingSession) -> Finding {
    let BlockingSession {
        connection,
        account,
        description,
        held_for,
    } = lock_holder;
    let since = clock_time(*held_for);
    Finding {
        code: FindingCode::CommitsLocked,
        severity: Severity::Warning,
        problem: format!("writes wait for a lock: connection {connection} ({account}) {description}, since {since}"),
        lost_guarantee: "no write is confirmed until the lock is released; nothing is lost, and no failover would help"
            .to_owned(),
        remedy: format!("let it finish, or end it on the primary: KILL {connection}"),
    }
}
