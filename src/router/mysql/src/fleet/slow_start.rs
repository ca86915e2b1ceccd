//! Limits concurrent connection attempts (dials) to one server, like TCP slow start.
//!
//! A dial costs the server a TLS handshake, a thread and a login. Thousands of sessions reconnecting to a new primary
//! at once would all time out. The window starts small in each epoch, grows by one per success and halves on a failure.
//! When it is full, sessions queue in the pool, where a released connection may serve them first. A dial that has
//! finished its handshake and waits for the agent's proxy to open counts only towards `MAX`.

use quorate_model::Epoch;

/// The window at the start of an epoch.
const START: u32 = 8;
/// The smallest window.
const MIN: u32 = 2;
/// The largest window: enough to keep two server cores busy with handshakes, and far below any listen backlog.
const MAX: u32 = 64;

/// The number of concurrent handshakes allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Window(u32);

impl Window {
    /// The window at the start of an epoch.
    const START: Self = Self(START);

    /// Grows by one after a success, so that a full window of successes doubles it.
    const fn grown(self) -> Self {
        if self.0 < MAX {
            Self(self.0.saturating_add(1))
        } else {
            self
        }
    }

    /// Halves after a failure.
    const fn shrunk(self) -> Self {
        if self.0 / 2 > MIN { Self(self.0 / 2) } else { Self(MIN) }
    }
}

/// How a dial ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DialOutcome {
    /// It succeeded, including the login.
    Succeeded,
    /// It failed in a way that more concurrent dials could worsen: a timeout, a refusal or no reply.
    Failed,
    /// It ended without indicating anything about the server's capacity.
    Abandoned,
}

/// The dials in progress to one server.
#[derive(Debug)]
pub(super) struct Dials {
    /// The newest epoch that was dialled in.
    epoch: Epoch,
    window: Window,
    /// Dials in their handshake.
    handshaking: u32,
    /// Dials that have finished the handshake with the agent.
    waiting: u32,
}

impl Dials {
    /// No dials in progress.
    pub(super) const fn new() -> Self {
        Self {
            epoch: Epoch::ZERO,
            window: Window::START,
            handshaking: 0,
            waiting: 0,
        }
    }

    /// Starts a dial if the window has room. A new epoch resets the window.
    pub(super) fn begin(&mut self, epoch: Epoch) -> bool {
        if epoch > self.epoch {
            self.epoch = epoch;
            self.window = Window::START;
        }
        let has_room = self.has_room();
        if has_room {
            self.handshaking += 1;
        }
        has_room
    }

    /// Whether another dial may start.
    pub(super) const fn has_room(&self) -> bool {
        self.handshaking < self.window.0 && self.count() < MAX
    }

    /// Records that a dial has finished its handshake and waits for the proxy to open.
    pub(super) const fn wait(&mut self) {
        self.handshaking = self.handshaking.saturating_sub(1);
        self.waiting = self.waiting.saturating_add(1);
    }

    /// Records the end of a dial. `waited` is whether `wait` was called for it.
    pub(super) const fn end(&mut self, outcome: DialOutcome, waited: bool) {
        if waited {
            self.waiting = self.waiting.saturating_sub(1);
        } else {
            self.handshaking = self.handshaking.saturating_sub(1);
        }
        self.window = match outcome {
            DialOutcome::Succeeded => self.window.grown(),
            DialOutcome::Failed => self.window.shrunk(),
            DialOutcome::Abandoned => self.window,
        };
    }

    /// The number of concurrent handshakes allowed.
    pub(super) const fn window_size(&self) -> u32 {
        self.window.0
    }

    /// Dials in progress, including waiting ones.
    pub(super) const fn count(&self) -> u32 {
        self.handshaking.saturating_add(self.waiting)
    }
}

#[cfg(test)]
#[path = "slow_start_test.rs"]
mod tests;
