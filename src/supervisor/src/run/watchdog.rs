//! Hands over the leadership when the main event loop (`Core`) stalls.
//!
//! Raft has its own thread, so its heartbeats would keep a leader in office that no longer decides anything. The
//! watchdog, on a third thread, sends the leader's loop a request every second. Rule: see [`StallDetector`] for when
//! the leadership is handed over, and [`successor`] for to whom. A pause does not apply, as it does not to elections.

mod detector;
mod successor;

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use quorate_api::clock::Clock;
use quorate_api::tls::Tls;
use quorate_raft::{Node, Role};
use rustix::param::clock_ticks_per_second;
use tokio::runtime::Builder;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tracing::{error, warn};

use crate::mariadb::core::Input;
use crate::runner::Environment;
use detector::{SAMPLE_INTERVAL, StallDetector, ThreadSample};

struct Watchdog {
    node: Node,
    tls: Arc<Tls>,
    core: mpsc::Sender<Input>,
    /// The `stat` file of the loop's thread. Without `/proc`, a thread that waits for a CPU counts as blocked.
    stat: Option<File>,
    detector: StallDetector,
}

/// Starts the watchdog's thread. Call it on the thread of the main event loop.
pub(super) fn start(environment: &Environment, tls: &Arc<Tls>, core: &mpsc::Sender<Input>) -> io::Result<()> {
    let watchdog = Watchdog {
        node: environment.node.clone(),
        tls: tls.clone(),
        core: core.clone(),
        stat: File::open("/proc/thread-self/stat").ok(),
        detector: StallDetector::default(),
    };
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let (stop, tracked) = (environment.stop.clone(), environment.tasks.token());
    let body = move || {
        runtime.block_on(stop.run_until_cancelled(Box::pin(watchdog.run())));
        drop(tracked);
    };
    thread::Builder::new().name("watchdog".to_owned()).spawn(body)?;
    Ok(())
}

impl Watchdog {
    async fn run(mut self) {
        loop {
            sleep(SAMPLE_INTERVAL).await;
            if !self.leads() {
                continue;
            }
            self.detector.begin(self.sample());
            let mut answer = Box::pin(ping(self.core.clone()));
            while timeout(SAMPLE_INTERVAL, &mut answer).await.is_err() {
                if self.detector.is_handover_due(Clock.now(), self.sample()) && self.leads() {
                    self.hand_over().await;
                }
            }
        }
    }

    fn leads(&self) -> bool {
        self.node.leadership().borrow().role == Role::Leader
    }

    fn sample(&self) -> ThreadSample {
        let mut text = [0; 1024];
        let length = self.stat.as_ref().and_then(|file| file.read_at(&mut text, 0).ok());
        parse_stat(&String::from_utf8_lossy(&text[..length.unwrap_or_default()])).unwrap_or_default()
    }

    async fn hand_over(&mut self) {
        let stalled = self.detector.stalled();
        let Some((id, to)) = successor::find(&self.node, &self.tls).await else {
            return error!(
                ?stalled,
                "the main loop is stalled, and no other supervisor can take over"
            );
        };
        error!(?stalled, to, "the main loop is stalled: handing over the leadership");
        match self.node.transfer_leadership(id).await {
            Ok(()) => self.detector.handed_over(Clock.now()),
            Err(error) => warn!(%error, "the leadership was not handed over; trying again"),
        }
    }
}

/// Returns when the loop has handled a request, or has ended.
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
    use super::*;

    #[test]
    fn the_state_and_cpu_time_of_a_thread_are_read() {
        let ticks = clock_ticks_per_second();
        let blocked = parse_stat(&format!("7 (a) R) D 1 7 7 0 -1 64 11 12 13 14 {ticks} {ticks} 15 16")).unwrap();
        assert_eq!((blocked.is_runnable, blocked.cpu), (false, Duration::from_secs(2)));
        let own = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        assert!(parse_stat(&own).unwrap().is_runnable);
    }
}
