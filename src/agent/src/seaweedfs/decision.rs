//! Decides when a SeaweedFS agent may restart its server. The planner's `masters_to_disconnect` and `FailureDetector`
//! decide which peers it disconnects.
//!
//! Inputs: the trigger, and any blocker in the supervisors' order: a pause, maintenance mode or `repair: manual`. Rule:
//! a blocker defers the restart, except after a suspension, and for a changed file under `repair: manual`. Invariant:
//! no blocker prevents the restart that fences a resumed filer or gateway.

use quorate_model::agent::AutomationBlocker;

/// A reason to restart the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// The server is stopped by a signal or a debugger.
    Frozen,
    /// A file that it reads only at startup has changed.
    FileChanged,
    /// A filer or gateway was suspended together with its agent, as in a paused container.
    Suspended,
    /// A gateway is stuck on a lost filer.
    StuckGateway,
    /// The supervisors have fenced the host of a filer, which then stays stopped.
    HostFenced,
}

/// Decides on a restart, given the order's [`restart_blocker`](quorate_model::seaweedfs::AgentOrder::restart_blocker).
///
/// # Errors
///
/// Returns the blocker if the restart must wait for its end.
pub const fn may_restart(trigger: Trigger, blocker: Option<AutomationBlocker>) -> Result<(), AutomationBlocker> {
    match (trigger, blocker) {
        // After a suspension the restart is a fence: the server would apply old requests over newer ones.
        // `repair: manual` has no end, so a certificate would expire while its restart waited.
        (_, None) | (Trigger::Suspended, _) | (Trigger::FileChanged, Some(AutomationBlocker::Manual)) => Ok(()),
        (_, Some(blocker)) => Err(blocker),
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::UnixMillis;
    use quorate_model::mariadb::Pause;
    use quorate_model::seaweedfs::AgentOrder;

    use super::*;

    #[test]
    fn an_order_defers_restarts_but_not_the_fence() {
        let allowed = |order: &AgentOrder, node, now| {
            let blocker = order.restart_blocker(node, "host:8080", UnixMillis(now));
            [Trigger::Frozen, Trigger::FileChanged, Trigger::Suspended].map(|it| may_restart(it, blocker).is_ok())
        };
        let pause = Pause {
            by: "admin".to_owned(),
            why: "test".to_owned(),
            at: UnixMillis(0),
            until: Some(UnixMillis(9)),
        };
        let mut order = AgentOrder::default();
        order.maintenance.insert("v1".to_owned(), pause.clone());
        assert_eq!(allowed(&order, "v1", 8), [false, false, true]);
        assert_eq!(allowed(&order, "v2", 8), [true; 3]);
        order.paused = Some(pause);
        assert_eq!(allowed(&order, "v2", 8), [false, false, true]);
        assert_eq!(allowed(&order, "v1", 9), [true; 3]);
        order.manual = true;
        assert_eq!(allowed(&order, "v1", 9), [false, true, true]);
    }
}
