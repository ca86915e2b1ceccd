//! The planned stop. A primary requests a handover and waits up to `handover_wait`; then the server is killed. It is
//! never shut down gracefully, because that would complete commits that no replica has acknowledged (I13 in
//! docs/protocol.md).

use super::server::{Role, Server};
use super::{Effect, Machine};

impl Machine {
    pub(super) fn on_terminate(&mut self) {
        let is_primary = matches!(self.role(), Some(Role::Primary(_)));
        self.stop_deadline = match self.stop_deadline {
            None if is_primary => Some(self.now.after(self.settings.handover_wait)),
            None | Some(_) => Some(self.now),
        };
        self.reports.send_now();
    }

    /// Whether a planned stop has nothing left to wait for: the role was handed over, or the time is up.
    pub(super) fn stopping_now(&self) -> bool {
        self.stop_deadline
            .is_some_and(|by| self.now >= by || !matches!(self.role(), Some(Role::Primary(_))))
    }

    /// Exits once the server is down. Called after the final report, which shows that.
    pub(super) fn finish_stop(&mut self) {
        if self.stopping_now() && matches!(self.server, Server::Down(_)) && !self.exited {
            self.exited = true;
            self.effects.push(Effect::Exit);
        }
    }
}
