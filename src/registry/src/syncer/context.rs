//! What the syncer's loops share.

use std::io;
use std::sync::Arc;

use tokio::sync::{Mutex, watch};
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use tracing::warn;

use super::Config;
use super::repository::Repository;
use super::state::{Saved, State};
use crate::client::Client;
use crate::rollout::{Cause, Failure};
use crate::triton::Triton;

pub(super) struct Context {
    pub(super) config: Config,
    pub(super) pod: String,
    pub(super) triton: Triton,
    /// Replaced when the token changes.
    pub(super) client: watch::Sender<Client>,
    pub(super) state: watch::Sender<State>,
    pub(super) repository: Arc<Repository>,
    /// Held during a poll of Triton, so that an older index never replaces a newer one.
    pub(super) polling: Mutex<()>,
    /// Held while versions are downloaded or deleted.
    pub(super) storing: Mutex<()>,
    /// Held during a drain.
    pub(super) draining: Mutex<()>,
    pub(super) started: Instant,
    /// The content of the state file.
    pub(super) written: Mutex<Saved>,
}

impl Context {
    pub(super) fn read<T>(&self, query: impl FnOnce(&State) -> T) -> T {
        query(&self.state.borrow())
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut State)) {
        self.state.send_modify(change);
    }

    /// Waits until `query` returns a value. It runs again after each update, which includes each poll of Triton.
    pub(super) async fn wait<T>(&self, query: impl Fn(&State) -> Option<T>) -> T {
        let mut updates = self.state.subscribe();
        loop {
            if let Some(value) = self.read(&query) {
                return value;
            }
            let _sender_is_alive = updates.changed().await;
        }
    }

    pub(super) fn client(&self) -> Client {
        self.client.borrow().clone()
    }

    /// Runs blocking work on the repository.
    pub(super) async fn disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Repository) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let repository = Arc::clone(&self.repository);
        let result = spawn_blocking(move || work(&repository))
            .await
            .unwrap_or_else(|error| Err(error.into()));
        result.map_err(|error| {
            Failure::new(
                Cause::Download,
                format!("in `{}`: {error}", self.config.directory.display()),
            )
        })
    }

    /// Writes the state file if it is out of date. A full disk must not stop Triton from serving, so errors are logged.
    pub(super) async fn save(&self) {
        let mut written = self.written.lock().await;
        let saved = self.read(|state| state.saved.clone());
        if saved == *written {
            return;
        }
        match self
            .disk(move |repository| repository.save(&saved).map(|()| saved))
            .await
        {
            Ok(saved) => *written = saved,
            Err(failure) => warn!(error = %failure.detail, "cannot save the syncer's state"),
        }
    }
}
