//! An event loop as the watchdog sees it: a way to wait for its next sign of progress, and its thread's state.

use std::fmt;
use std::fs::File;

use futures_util::future::BoxFuture;
use tokio::sync::watch;

/// An event loop whose stall ends this supervisor's leadership.
pub(crate) struct WatchedLoop {
    /// For the log.
    pub(crate) name: &'static str,
    /// The `stat` file of the loop's thread. Without `/proc`, a thread that waits for a CPU counts as blocked.
    pub(crate) stat: Option<File>,
    /// Returns when the loop has made progress since the call, or has ended.
    pub(crate) ping: Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
}

impl WatchedLoop {
    /// The loop of the calling thread.
    pub(crate) fn new(name: &'static str, ping: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static) -> Self {
        Self {
            name,
            stat: File::open("/proc/thread-self/stat").ok(),
            ping: Box::new(ping),
        }
    }

    /// The loop of the calling thread, which publishes to `output` at least once a second.
    pub(crate) fn publishing<T: Send + Sync + 'static>(name: &'static str, output: watch::Receiver<T>) -> Self {
        Self::new(name, move || {
            let mut output = output.clone();
            output.mark_unchanged();
            Box::pin(async move {
                let _ended = output.changed().await;
            })
        })
    }
}

impl fmt::Debug for WatchedLoop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
