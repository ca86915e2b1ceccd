//! Checks that the server still accepts new connections.
//!
//! Rule: a server that answers existing sessions but not three consecutive logins is killed. So is a primary on
//! which the agent has lost every session, and for 20 seconds neither a login nor a commit probe gets an answer: its
//! replicas still receive heartbeats, so the supervisors would not replace it. If `max_connections` was lowered below
//! the configured value and blocks logins, it is restored.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_mariadb::Session;
use quorate_mariadb::doctor::Connections;
use quorate_model::{Finding, FindingCode, Moment, Severity};
use tokio::time::sleep;

use super::ServerContext;
use super::kill::KillRequest;

/// Timeout of one login. The agent's existing sessions query the server several times within it.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between logins.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The number of consecutive unanswered logins, while existing sessions work, at which the server is killed.
const UNANSWERED_MAX: u32 = 3;
/// How long a primary may answer neither sessions nor logins while its commit probes fail.
const LOCKOUT_MAX: Duration = Duration::from_secs(20);
/// ER_CON_COUNT_ERROR.
const ER_CON_COUNT_ERROR: u16 = 1040;
/// A server is not killed this soon after its start, because a restart would probably hit the same fault.
const UPTIME_MIN: Duration = Duration::from_secs(20);

/// The outcome of one login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Login {
    /// It succeeded, or the server returned an error.
    Answered,
    /// No answer, while existing sessions work.
    Unanswered,
    /// No answer on any session either, and the commit probe has lost its own.
    LockedOut,
    /// No answer on any session either. That is left to the supervisors' failure detection.
    ServerHangs,
}

/// The current run of failed logins.
#[derive(Debug, Default)]
struct LoginHistory {
    unanswered: u32,
    locked_out_since: Option<Moment>,
}

impl LoginHistory {
    /// Adds a login, and returns whether the server must be killed.
    fn is_kill_due(&mut self, now: Moment, login: Login) -> bool {
        self.unanswered = if login == Login::Unanswered {
            self.unanswered + 1
        } else {
            0
        };
        self.locked_out_since = (login == Login::LockedOut).then(|| self.locked_out_since.unwrap_or(now));
        self.unanswered >= UNANSWERED_MAX || self.locked_out_since.is_some_and(|it| now.since(it) >= LOCKOUT_MAX)
    }
}

/// Logs in periodically, as a client would. A server that is out of file descriptors, or whose accept thread hangs,
/// serves existing sessions but no new ones, and is killed. A server that refuses logins with an error is not.
pub(super) async fn work(context: Arc<ServerContext>, kill: KillRequest) {
    // Keep one session open, so that `max_connections` can be raised when logins fail.
    let mut open_session = context.connector.connect(LOGIN_TIMEOUT).await.ok();
    let (mut history, began) = (LoginHistory::default(), Clock.now());
    // The flag may be that of an earlier server process.
    context.snapshot.set_commit_probe_locked_out(false);
    loop {
        sleep(CHECK_INTERVAL).await;
        let login = match context.connector.connect(LOGIN_TIMEOUT).await {
            // The login may have succeeded only through the extra slot that is reserved for administrators.
            Ok(mut session) => {
                context.snapshot.set_commit_probe_locked_out(false);
                restore_max_connections(&context, &mut session).await;
                match &open_session {
                    Some(open_session) if !open_session.is_broken() => session.close(LOGIN_TIMEOUT).await,
                    Some(_) | None => open_session = Some(session),
                }
                Login::Answered
            }
            Err(error) if error.server_code() == Some(ER_CON_COUNT_ERROR) => {
                if let Some(open_session) = &mut open_session {
                    restore_max_connections(&context, open_session).await;
                }
                Login::Answered
            }
            Err(error) if error.server_code().is_some() => Login::Answered,
            Err(error) if context.snapshot.responded_within(LOGIN_TIMEOUT) => {
                tracing::warn!(error = %chain(&error), "the server answers existing connections but not new logins");
                Login::Unanswered
            }
            Err(error) if context.snapshot.is_commit_probe_locked_out() => {
                tracing::warn!(error = %chain(&error), "the agent has no session on the primary and cannot log in");
                Login::LockedOut
            }
            Err(_) => Login::ServerHangs,
        };
        if history.is_kill_due(Clock.now(), login) && Clock.now().since(began) > UPTIME_MIN {
            tracing::error!("the server accepts no new connections and is killed");
            kill.request("it accepted no new connections");
            return;
        }
    }
}

/// Restores `max_connections` if it was lowered and all connections are in use.
async fn restore_max_connections(context: &ServerContext, open_session: &mut Session) {
    let configured = context.config.tuning.connections_max;
    if Connections::max(open_session, LOGIN_TIMEOUT)
        .await
        .is_ok_and(|max| max >= configured)
    {
        return;
    }
    let Ok(now) = Connections::read(open_session, LOGIN_TIMEOUT).await else {
        return;
    };
    if classify(now, configured) != ConnectionExhaustion::Lowered {
        return;
    }
    match Connections::set_max(open_session, configured, LOGIN_TIMEOUT).await {
        Ok(()) => tracing::warn!(
            was = now.max,
            configured,
            "max_connections blocked all logins and was restored"
        ),
        Err(error) => {
            tracing::warn!(error = %chain(&error), "max_connections blocks all logins and cannot be restored");
        }
    }
}

/// Whether and why the server's connections are exhausted.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ConnectionExhaustion {
    /// New logins are possible.
    Available,
    /// `max_connections` was lowered below the configured value.
    Lowered,
    /// All configured connections are in use.
    Full(Finding),
}

/// Classifies the connection usage. `configured` is the `max_connections` with which the server started.
pub(super) fn classify(now: Connections, configured: u32) -> ConnectionExhaustion {
    let Connections { used, max } = now;
    if used < max {
        return ConnectionExhaustion::Available;
    }
    if max < configured {
        return ConnectionExhaustion::Lowered;
    }
    ConnectionExhaustion::Full(Finding {
        code: FindingCode::ConnectionsFull,
        severity: Severity::Critical,
        problem: format!("all {max} connections are in use"),
        lost_guarantee: "new clients wait until others leave, and then get an error".to_owned(),
        remedy: "see who has them with SHOW PROCESSLIST; if they are all needed, raise server.sizes.connections_max in the agent's \
                 configuration on all nodes"
            .to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which the server is killed, if within two minutes. The logins repeat, one a second.
    fn killed_at(logins: &[Login]) -> Option<u64> {
        let mut history = LoginHistory::default();
        let at = |second| Moment::ZERO.after(Duration::from_secs(second));
        let mut timeline = (0..120).zip(logins.iter().cycle());
        timeline.find_map(|(second, login)| history.is_kill_due(at(second), *login).then_some(second))
    }

    #[test]
    fn only_an_unbroken_run_of_failed_logins_kills_the_server() {
        assert_eq!(killed_at(&[Login::Unanswered]), Some(2));
        assert_eq!(killed_at(&[Login::LockedOut]), Some(20));
        assert_eq!(killed_at(&[Login::ServerHangs]), None);
        let overloaded = [[Login::LockedOut; 19].as_slice(), &[Login::Answered]].concat();
        assert_eq!(killed_at(&overloaded), None);
    }

    #[test]
    fn a_lowered_limit_is_distinguished_from_a_reached_one() {
        let of = |used, max| classify(Connections { used, max }, 500);
        assert_eq!(of(499, 500), ConnectionExhaustion::Available);
        assert_eq!(of(9, 10), ConnectionExhaustion::Available, "no client is refused");
        assert_eq!(of(10, 10), ConnectionExhaustion::Lowered);
        assert!(matches!(of(501, 500), ConnectionExhaustion::Full(finding) if finding.problem.contains("500")));
        assert!(matches!(of(800, 800), ConnectionExhaustion::Full(_)), "raised manually");
    }
}
