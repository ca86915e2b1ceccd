//! Hands over the leadership when the main event loop (`Core`) or a cluster's loop stalls.
//!
//! Raft has its own thread, so its heartbeats would keep a leader in office that no longer decides anything. The
//! watchdog, on another thread, checks each of the leader's loops every second. Rule: see [`StallDetector`] for when
//! the leadership is handed over, and [`successor`] for to whom. A pause does not apply, as it does not to elections.

mod detector;
mod successor;

use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use quorate_api::clock::Clock;
use quorate_api::tls::Tls;
use quorate_raft::{Node, Role};
use rustix::param::clock_ticks_per_second;
use tokio::runtime::Builder;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tracing::{error, warn};

use crate::mariadb::core::Input;
use crate::runner::{Environment, WatchedLoop};
use detector::{SAMPLE_INTERVAL, StallDetector, ThreadSample};

/// Cluster threads that can wait for the watchdog to take up their loop.
pub(super) const REGISTRATIONS_MAX: usize = 16;

struct Watchdog {
    node: Node,
    tls: Arc<Tls>,
}

/// Starts the watchdog's thread, for the main event loop and for `loops`. Call it on the thread of the former.
pub(super) fn start(
    environment: &Environment,
    tls: &Arc<Tls>,
    core: &mpsc::Sender<Input>,
    loops: mpsc::Receiver<WatchedLoop>,
) -> io::Result<()> {
    let watchdog = Watchdog {
        node: environment.node.clone(),
        tls: tls.clone(),
    };
    let core = core.clone();
    let main = WatchedLoop::new("main", move || Box::pin(ping(core.clone())));
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let (stop, tracked) = (environment.stop.clone(), environment.tasks.token());
    let body = move || {
        let loops = stream::iter([main]).chain(ReceiverStream::new(loops));
        let watching = loops.for_each_concurrent(None, |watched| watchdog.watch(watched));
        runtime.block_on(stop.run_until_cancelled(Box::pin(watching)));
        drop(tracked);
    };
    thread::Builder::new().name("watchdog".to_owned()).spawn(body)?;
    Ok(())
}

impl Watchdog {
    async fn watch(&self, watched: WatchedLoop) {
        let mut detector = StallDetector::default();
        loop {
            sleep(SAMPLE_INTERVAL).await;
            if !self.leads() {
                continue;
            }
            detector.begin(sample(&watched));
            let mut answer = (watched.ping)();
            while is_stalled(&watched, &mut detector, &mut answer).await {
                if self.leads() {
                    self.hand_over(watched.name, &mut detector).await;
                }
            }
        }
    }

    fn leads(&self) -> bool {
        self.node.leadership().borrow().role == Role::Leader
    }

    async fn hand_over(&self, name: &str, detector: &mut StallDetector) {
        let stalled = detector.stalled();
        let Some((id, to)) = successor::find(&self.node, &self.tls).await else {
            return error!(
                ?stalled,
                "the {name} loop is stalled, and no other supervisor can take over"
            );
        };
        error!(?stalled, to, "the {name} loop is stalled: handing over the leadership");
        match self.node.transfer_leadership(id).await {
            Ok(()) => detector.handed_over(Clock.now()),
            Err(error) => warn!(%error, "the leadership was not handed over; trying again"),
        }
    }
}

/// Waits until the loop answers, or a handover is due. Returns whether it is.
async fn is_stalled(watched: &WatchedLoop, detector: &mut StallDetector, answer: &mut BoxFuture<'static, ()>) -> bool {
    while timeout(SAMPLE_INTERVAL, &mut *answer).await.is_err() {
        if detector.is_handover_due(Clock.now(), sample(watched)) {
            return true;
        }
    }
    false
}

fn sample(watched: &WatchedLoop) -> ThreadSample {
    let mut text = [0; 1024];
    let length = watched.stat.as_ref().and_then(|file| file.read_at(&mut text, 0).ok());
    parse_stat(&String::from_utf8_lossy(&text[..length.unwrap_or_default()])).unwrap_or_default()
}

/// Returns when the main loop has handled a request, or has ended.
async fn ping(core: mpsc::Sender<Input>) {
    let (answer, answered) = oneshot::channel::<()>();
    if core.send(Input::Inspect(Box::new(|_, _| drop(answer)))).await.is_ok() {
        let _dropped = answered.await;
    }
}

/// Reads the fields `state`, `utime` and `stime` of proc_pid_stat(5).
fn parse_stat(text: &str) -> Option<ThreadSample> {
    // The name before them may itself contain parentheses.
    let mut fields = text.rsplit_once(") ")?.1.split(' ');
    let is_runnable = fields.next()? == "R";
    let ticks = fields.nth(10)?.parse::<u64>().ok()? + fields.next()?.parse::<u64>().ok()?;
    Some(ThreadSample {
        is_runnable,
        cpu: Duration::from_millis((ticks * 1000).checked_div(clock_ticks_per_second())?),
    })
}

#[cfg(test)]
mod tests {
    use tokio::sync::watch;

    use super::*;

    #[tokio::test]
    async fn a_cluster_thread_is_stalled_while_it_is_blocked_and_publishes_nothing() {
        let (publisher, output) = watch::channel(0);
        let ((register, registered), (wake, woken)) = (oneshot::channel(), oneshot::channel::<()>());
        publisher.send_replace(1);
        let cluster = thread::spawn(move || {
            register.send(WatchedLoop::publishing("redis", output)).unwrap();
            woken.blocking_recv().unwrap();
            publisher.send_replace(2);
            publisher
        });
        let (watched, mut detector) = (registered.await.unwrap(), StallDetector::default());
        detector.begin(sample(&watched));
        let mut answer = (watched.ping)();
        assert!(is_stalled(&watched, &mut detector, &mut answer).await);
        wake.send(()).unwrap();
        let _publisher = cluster.join().unwrap();
        assert!(!is_stalled(&watched, &mut detector, &mut answer).await);
    }

    #[test]
    fn the_state_and_cpu_time_of_a_thread_are_read() {
        let ticks = clock_ticks_per_second();
        let blocked = parse_stat(&format!("7 (a) R) D 1 7 7 0 -1 64 11 12 13 14 {ticks} {ticks} 15 16")).unwrap();
        assert_eq!((blocked.is_runnable, blocked.cpu), (false, Duration::from_secs(2)));
        let own = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        assert!(parse_stat(&own).unwrap().is_runnable);
    }
}
