//! A common schedule for an agent's polling loops.
//!
//! Waking an idle thread costs more than most polls do. Loops that wait with [`next_tick`] wake at multiples of their
//! interval on one clock, so a single wake-up serves several of them.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

/// Each process has its own, so that the agents of one host do not all wake at once.
static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Waits for the next multiple of `interval`. That is never longer than `interval`, but can be much shorter, so this
/// does not suit a delay that must pass in full.
pub(crate) fn next_tick(interval: Duration) -> Sleep {
    let origin = *ORIGIN;
    sleep_until(origin + next_multiple(origin.elapsed(), interval))
}

fn next_multiple(elapsed: Duration, interval: Duration) -> Duration {
    let passed = elapsed.as_nanos().checked_rem(interval.as_nanos()).unwrap_or(0);
    elapsed + interval.saturating_sub(Duration::from_nanos_u128(passed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loops_meet_at_common_multiples_and_wait_at_most_their_interval() {
        let next = |elapsed, interval| next_multiple(Duration::from_millis(elapsed), Duration::from_millis(interval));
        assert_eq!(
            [next(401, 100), next(251, 250), next(0, 500)].map(|it| it.as_millis()),
            [500; 3]
        );
        assert_eq!(next(500, 100).as_millis(), 600);
    }
}
