//! Checks that the server still accepts new connections.
//!
//! Rule: a server that answers existing sessions but not three consecutive logins is killed. If `max_connections` was
//! lowered below the configured value and blocks logins, it is restored.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_mariadb::Session;
use quorate_mariadb::doctor::Connections;
use quorate_model::{Finding, FindingCode, Severity};
use tokio::time::sleep;

use super::ServerContext;
use super::kill::KillRequest;

/// Timeout of one login. The agent's existing sessions query the server several times within it.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between logins.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The number of consecutive unanswered logins, while existing sessions work, at which the server is killed.
const UNANSWERED_MAX: u32 = 3;
/// ER_CON_COUNT_ERROR.
const ER_CON_COUNT_ERROR: u16 = 1040;
/// A server is not killed this soon after its start, because a restart would probably hit the same fault.
const UPTIME_MIN: Duration = Duration::from_secs(20);

/// Logs in periodically, as a client would. A server that is out of file descriptors, or whose accept thread hangs,
/// serves existing sessions but no new ones, and is killed. A server that refuses logins with an error is not.
pub(super) async fn work(context: Arc<ServerContext>, kill: KillRequest) {
    // Keep one session open, so that `max_connections` can be raised when logins fail.
    let mut open_session = context.connector.connect(LOGIN_TIMEOUT).await.ok();
    let (mut unanswered, began) = (0, Clock.now());
    loop {
        sleep(CHECK_INTERVAL).await;
        unanswered = match context.connector.connect(LOGIN_TIMEOUT).await {
            // The login may have succeeded only through the extra slot that is reserved for administrators.
            Ok(mut session) => {
                restore_max_connections(&context, &mut session).await;
                match &open_session {
                    Some(open_session) if !open_session.is_broken() => session.close(LOGIN_TIMEOUT).await,
                    Some(_) | None => open_session = Some(session),
                }
                0
            }
            Err(error) if error.server_code() == Some(ER_CON_COUNT_ERROR) => {
                if let Some(open_session) = &mut open_session {
                    restore_max_connections(&context, open_session).await;
                }
                0
            }
            Err(error) if error.server_code().is_none() && context.snapshot.responded_within(LOGIN_TIMEOUT) => {
                tracing::warn!(error = %chain(&error), "the server answers existing connections but not new logins");
                unanswered + 1
            }
            // A server that hangs completely is left to the supervisors' failure detection.
            Err(_) => 0,
        };
        if unanswered >= UNANSWERED_MAX && Clock.now().since(began) > UPTIME_MIN {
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
