//! Diagnoses why a replica lags.

use std::sync::Arc;
use std::time::Duration;

use quorate_mariadb::Session;
use quorate_mariadb::applier::{ApplierWork, DelayCause, current_work as applier_work};
use quorate_mariadb::locks::BlockingSession;
use quorate_model::{Finding, FindingCode, Severity};
use tokio::time::sleep;

use super::ServerContext;
use super::locks::{clock_time, ensure_session};
use crate::mariadb::machine::Event;

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The lag above which the cause is diagnosed. The supervisors use the same threshold.
const LAG_THRESHOLD: Duration = Duration::from_secs(5);
/// A transaction shorter than this is not the cause; the lag then comes from the number of transactions.
const LONG_TRANSACTION: Duration = Duration::from_secs(2);
/// Maximum number of sessions named in a finding.
const NAMED_MAX: usize = 8;
/// Timeout of one check, which reads only in-memory tables.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Inspects the applier while the replica lags, and reports each change of cause.
pub(super) async fn work(context: Arc<ServerContext>) {
    let mut session: Option<Session> = None;
    let mut reported: Option<Reason> = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        let found = if context.snapshot.lag().is_some_and(|lag| lag > LAG_THRESHOLD) {
            read_applier_work(&context, &mut session)
                .await
                .filter(|work| work.running_for > LONG_TRANSACTION)
        } else {
            None
        };
        let reason = found.as_ref().map(Reason::of);
        if reason == reported {
            continue;
        }
        reported = reason;
        let finding = found.as_ref().map(finding);
        if let Some(finding) = &finding {
            tracing::warn!(problem = finding.problem, "this replica falls behind");
        }
        if context.events.send(Event::Lagging(finding)).await.is_err() {
            return;
        }
    }
}

/// The identity of a cause, without its duration.
#[derive(Debug, PartialEq, Eq)]
struct Reason {
    thread: u64,
    statement: Option<String>,
    locked_by: Vec<u64>,
    lacks_key: bool,
    is_delayed: bool,
}

impl Reason {
    fn of(work: &ApplierWork) -> Self {
        Self {
            thread: work.thread,
            statement: work.statement.clone(),
            locked_by: match &work.delay_cause {
                Some(DelayCause::Lock(lock_holder)) => vec![lock_holder.connection],
                Some(DelayCause::PossibleLockHolders(all)) => all.iter().map(|it| it.connection).collect(),
                _ => Vec::new(),
            },
            lacks_key: matches!(work.delay_cause, Some(DelayCause::NoKey(_))),
            is_delayed: matches!(work.delay_cause, Some(DelayCause::Delay)),
        }
    }
}

async fn read_applier_work(context: &ServerContext, session: &mut Option<Session>) -> Option<ApplierWork> {
    let found = applier_work(
        ensure_session(context, session).await?,
        &context.secrets.agent.user,
        QUERY_TIMEOUT,
    )
    .await;
    found
        .inspect_err(|error| tracing::debug!(%error, "cannot read the applier's state"))
        .ok()?
}

fn finding(work: &ApplierWork) -> Finding {
    let statement = match &work.statement {
        Some(text) => format!("`{text}`"),
        None => "a transaction".to_owned(),
    };
    let since = clock_time(work.running_for);
    let (code, problem, remedy) = match &work.delay_cause {
        Some(DelayCause::Lock(lock_holder)) => (
            FindingCode::ApplierLocked,
            format!(
                "its applier waits for a lock with {statement}: connection {} ({}) {}, since {}",
                lock_holder.connection,
                lock_holder.account,
                lock_holder.description,
                clock_time(lock_holder.held_for)
            ),
            format!(
                "let it finish, or end it on this server: KILL {}",
                lock_holder.connection
            ),
        ),
        Some(DelayCause::PossibleLockHolders(all)) => (
            FindingCode::ApplierLocked,
            format!(
                "its applier waits for a lock with {statement}: {}",
                describe_candidates(all)
            ),
            "let these transactions finish, or KILL them one by one on this server until replication continues"
                .to_owned(),
        ),
        Some(DelayCause::NoKey(table)) => (
            FindingCode::ApplierNoKey,
            format!("for each row of {statement} its applier searches {table}, which has no unique key, since {since}"),
            format!(
                "wait, or copy the result from another node: `quorate rebuild` with this node's name. Then give {table} a primary key"
            ),
        ),
        Some(DelayCause::Delay) => (
            FindingCode::ApplierDelayed,
            format!("MASTER_DELAY is set: its applier has delayed all transactions since {since}"),
            "restart its agent to clear the delay".to_owned(),
        ),
        None => (
            FindingCode::ApplierLong,
            format!("its applier has been busy with {statement} since {since}"),
            "wait; use smaller transactions, which can be applied in parallel".to_owned(),
        ),
    };
    Finding {
        code,
        severity: Severity::Warning,
        problem,
        lost_guarantee: "speed: reads go to other nodes, and if it took over it would first have to apply its backlog"
            .to_owned(),
        remedy,
    }
}

/// Describes the sessions that may hold the lock, as in "one of the connections 7 (a@h), 9 (b@h) has locked rows of
/// app.t; …".
fn describe_candidates(candidates: &[BlockingSession]) -> String {
    let named = candidates.iter().take(NAMED_MAX);
    let mut names: Vec<String> = named.map(|it| format!("{} ({})", it.connection, it.account)).collect();
    if candidates.len() > NAMED_MAX {
        names.push(format!("{} more", candidates.len() - NAMED_MAX));
    }
    let what = candidates.first().map_or("", |it| it.description.as_str());
    format!(
        "one of the connections {} {what}; the server does not report which",
        names.join(", ")
    )
}
