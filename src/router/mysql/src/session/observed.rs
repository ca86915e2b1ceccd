//! Where and when a session last saw data, so that its reads never go back in time when it changes servers.
//!
//! Replies to reads carry no position. The session records the time instead: a position requested later covers what it saw.

use std::sync::Arc;

use quorate_model::Moment;

use crate::fleet::positions::Server;

/// Tracks the data that a session has read, beyond its own commits.
#[derive(Debug, Default)]
pub(crate) struct ReadHistory {
    /// The last time it saw data.
    at: Option<Moment>,
    /// The replica known to have all data that the session has seen.
    replica: Option<Arc<Server>>,
    /// The time of the last read on a replica, until the primary is known to have committed everything that it could
    /// see.
    pub(crate) ahead_of_primary: Option<Moment>,
}

impl ReadHistory {
    pub(crate) fn on_primary(&mut self, now: Moment) {
        (self.at, self.replica) = (Some(now), None);
    }

    /// `caught_up` if the replica was made to apply everything that the session had seen before.
    pub(crate) fn on_replica(&mut self, server: &Arc<Server>, caught_up: bool, now: Moment) {
        let has_all = caught_up || self.last_read_elsewhere(server).is_none();
        self.replica = has_all.then(|| server.clone());
        (self.at, self.ahead_of_primary) = (Some(now), Some(now));
    }

    /// When the session last saw data that `server` may lack.
    pub(crate) fn last_read_elsewhere(&self, server: &Arc<Server>) -> Option<Moment> {
        let same = self
            .replica
            .as_ref()
            .is_some_and(|replica| Arc::ptr_eq(replica, server));
        self.at.filter(|_| !same)
    }

    /// The replica that can be read without a wait.
    pub(crate) fn replica(&self) -> Option<&Server> {
        self.replica.as_deref()
    }
}
