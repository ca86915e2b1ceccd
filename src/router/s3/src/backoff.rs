//! The timing of retries and hedged attempts.
//!
//! A gateway picks a volume server at random, so each attempt is another chance to avoid a hung one. With two copies,
//! eight attempts all hit it in one read out of 256. Attempts therefore continue for as long as the client waits, at
//! growing intervals, because SeaweedFS may only be slow.

use std::time::Duration;

/// Pause after a failure, doubled at each further one.
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The number of initial attempts, which follow each other closely and are never abandoned.
const INITIAL_ATTEMPTS: usize = 3;
/// A read gets time for about this many further attempts, however slow SeaweedFS is.
const TRIES_MIN: u32 = 32;
/// Maximum number of concurrent attempts of one request.
pub(super) const CONCURRENT_ATTEMPTS_MAX: usize = 8;

/// The pause after `failures` failed attempts, when none is in flight.
pub(super) fn after_failures(failures: u32) -> Duration {
    PAUSE.saturating_mul(1 << failures.min(16)).min(PAUSE_MAX)
}

/// The delay before hedging a read that has `running` unanswered attempts: 1, 2, 4, 4, … times `hedge_delay`. Later delays
/// are capped so that enough attempts fit into `wait`, since by then a hung server is the likely cause.
pub(super) fn read_hedge_delay(running: usize, hedge_delay: Duration, wait: Duration) -> Duration {
    let pause = hedge_delay * (1 << (running.clamp(1, INITIAL_ATTEMPTS) - 1));
    if running < INITIAL_ATTEMPTS {
        pause.min((wait / 4).max(hedge_delay))
    } else {
        pause.min((wait / TRIES_MIN).max(PAUSE_MAX))
    }
}

/// The time after which a hedged read is abandoned to make room for further ones; `None` if it never is.
pub(super) fn read_abandon_after(running: usize, hedge_delay: Duration, wait: Duration) -> Option<Duration> {
    (running >= INITIAL_ATTEMPTS).then(|| read_hedge_delay(running, hedge_delay, wait) * 4)
}

/// The delay before hedging an upload: 1, 1, 2, 4, … times `hedge_delay`. Uploads cost more, and a hung volume server
/// is soon excluded from writes.
pub(super) fn upload_hedge_delay(running: usize, hedge_delay: Duration) -> Duration {
    hedge_delay * (1 << (running.clamp(2, CONCURRENT_ATTEMPTS_MAX) - 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Duration = Duration::from_secs(60);

    /// With two copies and one hung server, six attempts would fail one read in 64, so a slow store must leave more.
    #[test]
    fn a_slow_store_leaves_a_read_enough_attempts() {
        for hedge_delay in [400, 4000, 15_000].map(Duration::from_millis) {
            let pauses = (1..=16).map(|running| read_hedge_delay(running, hedge_delay, WAIT));
            assert!(pauses.sum::<Duration>() < WAIT, "{hedge_delay:?}");
            assert_eq!(read_hedge_delay(1, hedge_delay, WAIT), hedge_delay);
        }
    }

    #[test]
    fn reads_are_abandoned_before_they_reach_the_attempt_limit() {
        let hedge_delay = Duration::from_millis(400);
        let extra_headers = read_abandon_after(INITIAL_ATTEMPTS, hedge_delay, WAIT)
            .unwrap()
            .as_millis()
            / read_hedge_delay(INITIAL_ATTEMPTS, hedge_delay, WAIT).as_millis();
        assert!(INITIAL_ATTEMPTS + usize::try_from(extra_headers).unwrap() < CONCURRENT_ATTEMPTS_MAX);
    }
}
