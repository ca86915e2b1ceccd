//! Periodically checks the server settings and objects that the guarantees depend on, and restores those that it can.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_mariadb::Session;
use quorate_mariadb::doctor::{
    Connections, Role, binlog_filter, restore, restore_system_objects, run_checks, settings,
};
use quorate_mariadb::identity::Identity;
use quorate_mariadb::locks::BlockingSession;
use quorate_mariadb::metadata_locks::blocker;
use quorate_model::{Finding, FindingCode, Severity};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::ServerContext;
use super::connection_exhaustion::{self, ConnectionExhaustion};
use super::sizes::{memory_mib, sizes_finding};
use crate::mariadb::machine::Event;
use crate::mariadb::rebuild::lost_transactions_finding;

/// First check after a start.
const FIRST_AFTER: Duration = Duration::from_secs(2);
/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Delay before the next check after a repair, so that the finding clears quickly.
const AFTER_REPAIR: Duration = Duration::from_millis(500);
/// How long clients may wait for a table lock before it is reported.
const LOCKED_MAX: Duration = Duration::from_secs(5);
/// Timeout of one check.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the checks and reports the findings whenever they change.
pub(super) async fn work(context: Arc<ServerContext>) {
    // Always report the first result, because the findings of an earlier server process may no longer apply.
    let (mut reported, mut shared_settings) = (None, BTreeMap::new());
    let (mut session, mut prepared): (Option<Session>, _) = (None, None);
    let filter = read_filter(&context).await;
    sleep(FIRST_AFTER).await;
    loop {
        let role = context.snapshot.role();
        let mut active_session = match session.take() {
            Some(active_session) => Some(active_session),
            None => context.connector.connect(QUERY_TIMEOUT).await.ok(),
        };
        let mut events = Vec::new();
        let mut repaired = false;
        if let Some(active_session) = &mut active_session {
            if let Ok(mut found) = run_checks(active_session, role, &context.secrets, QUERY_TIMEOUT).await
                // If the role changed during the check, correct values would look wrong.
                && role == context.snapshot.role()
            {
                match restore(active_session, role, &found, QUERY_TIMEOUT).await {
                    Ok(restored) if restored.is_empty() => {}
                    Ok(restored) => {
                        tracing::warn!(?restored, "changed variables were restored");
                        repaired = true;
                    }
                    Err(error) => tracing::warn!(%error, "a changed variable cannot be restored"),
                }
                repair_system_objects(&context, active_session, role).await;
                if role.is_open() {
                    found.extend(lock_finding(active_session, &context.secrets.agent.user).await);
                }
                found.extend(socket_finding(&context));
                found.extend(context.durability.unlogged.finding().into_iter().chain(filter.clone()));
                found.extend(quarantine_finding(&context).await);
                // Transactions are normally prepared for a short time, so report only those seen in two consecutive
                // checks.
                let now = found
                    .iter()
                    .find(|finding| finding.code == FindingCode::TransactionPrepared)
                    .cloned();
                if now != prepared {
                    found.retain(|finding| finding.code != FindingCode::TransactionPrepared);
                    prepared = now;
                }
                let connections = Connections::read(active_session, QUERY_TIMEOUT).await;
                if let Ok(ConnectionExhaustion::Full(finding)) =
                    connections.map(|now| connection_exhaustion::classify(now, context.config.tuning.connections_max))
                {
                    found.push(finding);
                }
                let memory = memory_mib().filter(|_| !context.is_lab);
                found.extend(memory.and_then(|memory| sizes_finding(&context.config.tuning, memory)));
                if reported.as_ref() != Some(&found) {
                    found.iter().for_each(log);
                    reported = Some(found.clone());
                    events.push(Event::Findings(found));
                }
            }
            if let Ok(read) = settings(active_session, QUERY_TIMEOUT).await
                && read != shared_settings
            {
                shared_settings.clone_from(&read);
                events.push(Event::SharedSettings(read));
            }
        }
        for event in events {
            if context.events.send(event).await.is_err() {
                return;
            }
        }
        session = active_session.filter(|active_session| !active_session.is_broken());
        wait_for_next_check(&context, role, if repaired { AFTER_REPAIR } else { CHECK_INTERVAL }).await;
    }
}

async fn read_filter(context: &ServerContext) -> Option<Finding> {
    let mut session = context.connector.connect(QUERY_TIMEOUT).await.ok()?;
    let found = binlog_filter(&mut session, QUERY_TIMEOUT).await;
    session.close(QUERY_TIMEOUT).await;
    found
        .inspect_err(|error| tracing::warn!(%error, "cannot read the binlog filters"))
        .ok()?
}

/// Restores settings and system objects that failover needs and that a client changed or dropped.
async fn repair_system_objects(context: &ServerContext, session: &mut Session, role: Role) {
    let identity = Identity::read(&context.config.layout.datadir()).ok().flatten();
    let Some(Identity { server_id, .. }) = identity else {
        return;
    };
    match restore_system_objects(session, role, server_id, QUERY_TIMEOUT).await {
        Ok(restored) if restored.is_empty() => {}
        Ok(restored) => tracing::warn!(given = ?restored, "changed or dropped system objects were restored"),
        Err(error) => tracing::warn!(%error, "changed or dropped system objects cannot be restored"),
    }
}

/// A finding if the server's socket file was deleted. Open sessions keep working, but no new one can connect.
fn socket_finding(context: &ServerContext) -> Option<Finding> {
    let socket = context.config.layout.socket();
    (!socket.exists()).then(|| Finding {
        code: FindingCode::ServerSocket,
        severity: Severity::Critical,
        problem: format!("its socket was deleted: {}", socket.display()),
        lost_guarantee: "availability: this server accepts no logins and cannot become primary".to_owned(),
        remedy: "restart this node's agent, which recreates it; if it is the primary, `quorate switchover` first"
            .to_owned(),
    })
}

/// A finding about transactions that exist only in quarantine. It has a timeout because the disk may stall.
async fn quarantine_finding(context: &ServerContext) -> Option<Finding> {
    let home = context.config.layout.home().to_owned();
    timeout(QUERY_TIMEOUT, spawn_blocking(move || lost_transactions_finding(&home)))
        .await
        .ok()?
        .ok()?
}

/// A finding about statements blocked by a table lock, which otherwise pile up without an error.
async fn lock_finding(session: &mut Session, own: &str) -> Option<Finding> {
    let found = blocker(session, own, LOCKED_MAX, QUERY_TIMEOUT).await;
    let found = found.inspect_err(|error| tracing::debug!(%error, "the locks cannot be read"));
    let BlockingSession {
        connection,
        account,
        description,
        ..
    } = found.ok()??;
    Some(Finding {
        code: FindingCode::StatementsLocked,
        severity: Severity::Warning,
        problem: format!("statements wait for a lock: connection {connection} ({account}) {description}"),
        lost_guarantee: "speed: statements on that table wait. Nothing is lost, and no failover would help".to_owned(),
        remedy: format!("let it finish, or end it on the primary: KILL {connection}"),
    })
}

/// Waits for the next check. Returns early if the role changes, since other values then apply, or when a client first
/// disables the binlog.
async fn wait_for_next_check(context: &ServerContext, role: Role, span: Duration) {
    let until = Instant::now() + span;
    while Instant::now() < until && context.snapshot.role() == role {
        if timeout(AFTER_REPAIR, context.durability.unlogged.recorded.notified())
            .await
            .is_ok()
        {
            return;
        }
    }
}

fn log(finding: &Finding) {
    tracing::warn!(
        code = finding.code.as_str(),
        problem = finding.problem,
        lost = finding.lost_guarantee,
        "a health check failed"
    );
}
