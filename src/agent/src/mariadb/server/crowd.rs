//! Whether the server still lets anybody in.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_mariadb::Session;
use quorate_mariadb::doctor::Connections;
use quorate_model::{Finding, Severity};
use tokio::time::sleep;

use super::Site;
use super::kill::Kill;

/// For one login. Those who are logged in are answered several times meanwhile.
const LOGIN_MAX: Duration = Duration::from_secs(2);
/// Between two logins.
const EVERY: Duration = Duration::from_secs(1);
/// Logins in a row that nobody answers, while the server answers those who are in.
const UNANSWERED_MAX: u32 = 3;
/// ER_CON_COUNT_ERROR.
const TOO_MANY: u16 = 1040;
/// A server that lost it soon after its start would lose it again.
const SOON: Duration = Duration::from_secs(20);

/// Logs in again and again, as clients do. A server without file descriptors, or whose thread for new connections hangs, answers
/// everybody who is in, and nobody else: it is killed. One that refuses, for whatever reason, says so to its clients.
pub(super) async fn work(site: Arc<Site>, kill: Kill) {
    // Whoever is in can make room for others.
    let mut inside = site.connector.connect(LOGIN_MAX).await.ok();
    let (mut unanswered, began) = (0, Clock.now());
    loop {
        sleep(EVERY).await;
        unanswered = match site.connector.connect(LOGIN_MAX).await {
            // Ours may have been the one place that is kept for administrators.
            Ok(mut session) => {
                make_room(&site, &mut session).await;
                match &inside {
                    Some(inside) if !inside.is_broken() => session.close(LOGIN_MAX).await,
                    Some(_) | None => inside = Some(session),
                }
                0
            }
            Err(error) if error.server_code() == Some(TOO_MANY) => {
                if let Some(inside) = &mut inside {
                    make_room(&site, inside).await;
                }
                0
            }
            Err(error) if error.server_code().is_none() && site.mood.answers(LOGIN_MAX) => {
                tracing::warn!(error = %chain(&error), "the server answers existing connections but not new logins");
                unanswered + 1
            }
            // One that hangs altogether is judged by others.
            Err(_) => 0,
        };
        if unanswered >= UNANSWERED_MAX && Clock.now().since(began) > SOON {
            tracing::error!("the server accepts no new connections and is killed");
            kill.order("it accepted no new connections");
            return;
        }
    }
}

/// Lets clients in again if somebody has lowered the limit below those who are there.
async fn make_room(site: &Site, inside: &mut Session) {
    let configured = site.config.tuning.connections_max;
    if Connections::max(inside, LOGIN_MAX)
        .await
        .is_ok_and(|max| max >= configured)
    {
        return;
    }
    let Ok(now) = Connections::read(inside, LOGIN_MAX).await else {
        return;
    };
    if judge(now, configured) != Crowd::Lowered {
        return;
    }
    match Connections::allow(inside, configured, LOGIN_MAX).await {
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

/// What to do about a server whose connections are all in use.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Crowd {
    /// Others can log in.
    Room,
    /// Somebody has lowered `max_connections` below what is configured.
    Lowered,
    /// Applications need more, or keep what they do not need.
    Full(Finding),
}

/// `configured`: `max_connections` as the server was started.
pub(super) fn judge(now: Connections, configured: u32) -> Crowd {
    let Connections { used, max } = now;
    if used < max {
        return Crowd::Room;
    }
    if max < configured {
        return Crowd::Lowered;
    }
    Crowd::Full(Finding {
        code: "connections.full".to_owned(),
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
    fn a_limit_that_was_lowered_is_told_from_one_that_is_reached() {
        let of = |used, max| judge(Connections { used, max }, 500);
        assert_eq!(of(499, 500), Crowd::Room);
        assert_eq!(of(9, 10), Crowd::Room, "nobody is kept out");
        assert_eq!(of(10, 10), Crowd::Lowered);
        assert!(matches!(of(501, 500), Crowd::Full(finding) if finding.problem.contains("500")));
        assert!(matches!(of(800, 800), Crowd::Full(_)), "raised by hand");
    }
}
