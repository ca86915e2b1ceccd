//! Assigns clients to connection pools, by thread and login.

use std::sync::{Arc, Mutex, Weak};

use super::dial::Login;
use super::hub::{Around, Hub, locked};

/// All connection pools. A pool lives for as long as it is referenced elsewhere.
#[derive(Debug)]
pub(crate) struct Hubs {
    around: Around,
    hubs: Mutex<Vec<(tokio::runtime::Id, Weak<Hub>)>>,
}

impl Hubs {
    pub(crate) fn new(around: Around) -> Self {
        Self {
            around,
            hubs: Mutex::default(),
        }
    }

    /// The current thread's pool for `login`, created if needed.
    pub(crate) fn of(&self, login: &Login) -> Arc<Hub> {
        let thread = tokio::runtime::Handle::current().id();
        let mut hubs = locked(&self.hubs);
        hubs.retain(|(_, hub)| hub.strong_count() > 0);
        let here = hubs.iter().filter(|(id, _)| *id == thread);
        if let Some(hub) = here
            .filter_map(|(_, hub)| hub.upgrade())
            .find(|hub| hub.login == *login)
        {
            // Only the anonymous login needs this: every other one is first verified on a new connection.
            if *login == Login::default() {
                hub.admit_anonymous();
            }
            return hub;
        }
        let hub = Hub::start(self.around.clone(), login.clone());
        hubs.push((thread, Arc::downgrade(&hub)));
        hub
    }

    pub(crate) const fn around(&self) -> &Around {
        &self.around
    }
}
