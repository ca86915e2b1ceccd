//! The worker threads that serve clients, separate from the thread that runs the state machine.
//!
//! Each has its own runtime and serves a session from start to end, so that no query wakes a second thread. This takes
//! a quarter less CPU per query than a work-stealing pool. Sessions are assigned when they are accepted: one listener
//! per thread on a shared port would leave threads idle, and would hide a second router that bound the port by mistake.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::JoinHandle;

use tokio::runtime::{Builder, Handle};
use tokio_util::sync::CancellationToken;

/// All worker threads. Dropping the pool stops them.
#[derive(Debug)]
pub struct WorkerPool {
    threads: Vec<Thread>,
    stop: CancellationToken,
}

#[derive(Debug)]
struct Thread {
    handle: Handle,
    sessions: Arc<AtomicUsize>,
    join_handle: JoinHandle<()>,
}

/// Counts a session on one worker thread until it is dropped.
#[derive(Debug)]
pub struct WorkerAssignment {
    handle: Handle,
    sessions: Arc<AtomicUsize>,
}

impl WorkerPool {
    /// Starts `threads` threads, at least one.
    pub fn start(threads: usize) -> io::Result<Self> {
        let stop = CancellationToken::new();
        let threads = (0..threads.max(1))
            .map(|nth| Thread::start(nth, stop.clone()))
            .collect::<io::Result<_>>()?;
        Ok(Self { threads, stop })
    }

    /// Assigns a session to the thread with the fewest. Returns `None` if there is no thread.
    pub fn assign(&self) -> Option<WorkerAssignment> {
        let thread = self
            .threads
            .iter()
            .min_by_key(|thread| thread.sessions.load(Ordering::Relaxed))?;
        thread.sessions.fetch_add(1, Ordering::Relaxed);
        Some(WorkerAssignment {
            handle: thread.handle.clone(),
            sessions: thread.sessions.clone(),
        })
    }

    /// Stops the threads and drops their remaining tasks.
    pub async fn end(mut self) {
        self.stop.cancel();
        let threads = std::mem::take(&mut self.threads);
        let joining = tokio::task::spawn_blocking(|| {
            for thread in threads {
                // A panic has already been reported by its thread.
                let _ = thread.join_handle.join();
            }
        });
        let _ = joining.await;
    }
}

impl Drop for WorkerPool {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl Thread {
    fn start(nth: usize, stop: CancellationToken) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let join_handle = std::thread::Builder::new()
            .name(format!("data-{nth}"))
            .spawn(move || runtime.block_on(stop.cancelled()))?;
        Ok(Self {
            handle,
            sessions: Arc::default(),
            join_handle,
        })
    }
}

impl WorkerAssignment {
    /// The runtime to serve the session on.
    pub const fn handle(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for WorkerAssignment {
    fn drop(&mut self) {
        self.sessions.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn sessions_go_to_the_least_loaded_thread() {
        let plane = WorkerPool::start(2).unwrap();
        let first = plane.assign().unwrap();
        let second = plane.assign().unwrap();
        assert_ne!(first.handle().id(), second.handle().id());
        let freed = second.handle().id();
        drop(second);
        assert_eq!(plane.assign().unwrap().handle().id(), freed);
        plane.end().await;
    }
}
