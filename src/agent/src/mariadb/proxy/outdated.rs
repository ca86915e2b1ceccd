//! Detects routers that check passwords by reading `mysql.global_priv`. The routers' account may no longer read it, so such a
//! router refuses every login after its next restart.
//!
//! These routers cannot report the fault, and their link to the supervisors looks like that of later ones. At the proxy
//! port they differ: they log in with the routers' account without declaring the kind of login. A router whose
//! configuration has no `service` account checks no passwords and keeps working, so it is not reported.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::{Finding, FindingCode, Moment, RouterId, Severity};

/// How long a router is reported after its last connection closed. It reconnects within two seconds.
const LINGER: Duration = Duration::from_secs(3);
/// Routers named in the finding; the rest are counted.
const NAMES_MAX: usize = 8;

/// The outdated routers that use this node.
#[derive(Debug, Default)]
pub(super) struct OutdatedRouters {
    routers: Mutex<BTreeMap<RouterId, Presence>>,
}

#[derive(Debug, Default)]
struct Presence {
    connections: usize,
    last_closed: Moment,
}

/// One open connection of an outdated router.
#[derive(Debug)]
pub(super) struct OutdatedLogin<'a> {
    all: &'a OutdatedRouters,
    router: RouterId,
}

impl OutdatedRouters {
    /// Reports `router` until shortly after the result is dropped.
    pub(super) fn track(&self, router: RouterId) -> OutdatedLogin<'_> {
        self.lock().entry(router.clone()).or_default().connections += 1;
        OutdatedLogin { all: self, router }
    }

    /// `status` prints a finding without its remedy, so the problem names the fix too.
    pub(super) fn finding(&self, now: Moment) -> Option<Finding> {
        let mut routers = self.lock();
        routers.retain(|_, it| it.connections > 0 || now.since(it.last_closed) < LINGER);
        let names: Vec<&str> = routers.keys().take(NAMES_MAX).map(RouterId::as_str).collect();
        let names = names.join(", ");
        let who = match routers.len() {
            0 => return None,
            1 => format!("router {names} is"),
            2..=NAMES_MAX => format!("routers {names} are"),
            count => format!("routers {names} and {} more are", count - NAMES_MAX),
        };
        Some(Finding {
            code: FindingCode::RouterOutdated,
            severity: Severity::Critical,
            problem: format!("{who} too old to check passwords with this agent and must be upgraded"),
            lost_guarantee: "while this node is the primary, such a router misses password changes, and after a restart it refuses \
                             every login"
                .to_owned(),
            remedy: "upgrade each named router to the agents' version; `quorate route --take-over` keeps its clients connected"
                .to_owned(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<RouterId, Presence>> {
        self.routers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for OutdatedLogin<'_> {
    fn drop(&mut self) {
        if let Some(presence) = self.all.lock().get_mut(&self.router) {
            presence.connections = presence.connections.saturating_sub(1);
            presence.last_closed = Clock.now();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_router_is_reported_until_shortly_after_its_last_connection() {
        let routers = OutdatedRouters::default();
        let (first, second) = (routers.track("r1".into()), routers.track("r1".into()));
        drop(first);
        assert!(routers.finding(Clock.now().after(LINGER)).is_some());
        let before = Clock.now();
        drop(second);
        assert!(routers.finding(before.after(LINGER / 2)).is_some());
        assert_eq!(routers.finding(Clock.now().after(LINGER)), None);
    }

    #[test]
    fn many_routers_are_counted() {
        let routers = OutdatedRouters::default();
        let _logins = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].map(|n| routers.track(RouterId::new(format!("r{n}"))));
        let problem = routers.finding(Clock.now()).unwrap().problem;
        assert!(problem.contains("r6, r7 and 2 more"), "{problem}");
    }
}
