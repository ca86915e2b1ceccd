//! Signal handling.

use std::io;
use std::sync::Arc;

use quorate_api::tls::Tls;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::mariadb::machine::Event;
use quorate_api::chain;

/// The signals that the agent handles.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hang_up: Signal,
}

impl Signals {
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hang_up: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for a stop request. Used during startup, before the state machine runs.
    pub(crate) async fn stop_requested(&mut self, shutdown: &CancellationToken) {
        tokio::select! {
            () = shutdown.cancelled() => {}
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Turns signals into events until `stop`. A first request to stop may come as a signal, as `shutdown`, or as both.
    pub(crate) async fn run(
        mut self,
        tls: Arc<Tls>,
        events: mpsc::Sender<Event>,
        shutdown: CancellationToken,
        stop: CancellationToken,
    ) {
        let mut stop_requested = false;
        // The signal that made the caller cancel `shutdown` also arrives here, and must not count as a second request.
        let mut duplicate_expected = false;
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                () = shutdown.cancelled(), if !stop_requested => duplicate_expected = true,
                _ = self.terminate.recv() => if std::mem::take(&mut duplicate_expected) { continue },
                _ = self.interrupt.recv() => if std::mem::take(&mut duplicate_expected) { continue },
                _ = self.hang_up.recv() => {
                    reload(&tls);
                    continue;
                }
            }
            stop_requested = true;
            tracing::info!("asked to stop");
            if events.send(Event::Terminate).await.is_err() {
                return;
            }
        }
    }
}

fn reload(tls: &Tls) {
    match tls.reload() {
        Ok(changed) => tracing::info!(changed, "certificates reloaded"),
        Err(error) => {
            tracing::error!(error = %chain(&error), "cannot reload the certificates; the old ones stay in use");
        }
    }
}
