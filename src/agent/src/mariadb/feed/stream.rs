//! Tracks whether the replication stream from the primary is connected, and when it last delivered data.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio::sync::{Notify, mpsc};

use crate::mariadb::machine::Event;

/// The stream's status, shared by the relay's connections and the task that owns the state machine.
#[derive(Debug)]
pub(crate) struct StreamStatus {
    open: AtomicUsize,
    last_byte: AtomicU64,
    events: mpsc::Sender<Event>,
    /// Notified when the stream becomes idle, which is the time to read the received position from the server.
    pub(super) observe_now: Arc<Notify>,
}

impl StreamStatus {
    pub(crate) fn new(events: mpsc::Sender<Event>, observe_now: Arc<Notify>) -> Arc<Self> {
        Arc::new(Self {
            open: AtomicUsize::new(0),
            last_byte: AtomicU64::new(0),
            events,
            observe_now,
        })
    }

    /// When data last arrived, or `None` if no stream is connected.
    pub(crate) fn last_byte(&self) -> Option<Moment> {
        (self.open.load(Ordering::Acquire) > 0).then(|| Moment::from_micros(self.last_byte.load(Ordering::Acquire)))
    }

    pub(super) fn touch(&self) {
        self.last_byte.store(Clock.now().as_micros(), Ordering::Release);
    }

    pub(super) async fn opened(self: &Arc<Self>) -> StreamGuard {
        self.touch();
        self.open.fetch_add(1, Ordering::AcqRel);
        let _agent_is_stopping = self.events.send(Event::Stream(self.last_byte())).await;
        StreamGuard(self.clone())
    }
}

/// Counts a stream as connected until it is dropped.
#[derive(Debug)]
pub(super) struct StreamGuard(Arc<StreamStatus>);

impl Drop for StreamGuard {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::AcqRel);
        // If the queue is full, the status is delivered before the next event anyway.
        let _full = self.0.events.try_send(Event::Stream(self.0.last_byte()));
    }
}
