//! Backoff between the reconnection attempts of a persistent link.

use std::time::Duration;

use rand::RngExt as _;

/// First pause.
const FIRST: Duration = Duration::from_millis(50);
/// Longest pause.
const LONGEST: Duration = Duration::from_secs(1);
/// A link that lasted this long resets the backoff. It exceeds the longest pause on purpose. A supervisor keeps only a
/// peer's newest link, so two processes with one ID displace each other at every attempt, and would do so a hundred
/// times a second if each attempt counted as a success.
const STABLE_UPTIME: Duration = Duration::from_secs(2);

/// Exponential backoff with jitter in the upper half of each pause, so that peers that disconnect together do not
/// reconnect together.
#[derive(Debug)]
pub struct Backoff(Duration);

impl Backoff {
    /// Before the first attempt.
    #[must_use]
    pub const fn new() -> Self {
        Self(FIRST)
    }

    /// The pause after an attempt. `uptime` is how long the link was up, if it was established.
    pub fn after(&mut self, uptime: Option<Duration>) -> Duration {
        self.longest_after(uptime).mul_f64(rand::rng().random_range(0.5..1.0))
    }

    /// Whether an established link ended so quickly that it was probably closed deliberately.
    #[must_use]
    pub fn is_short(uptime: Duration) -> bool {
        uptime < STABLE_UPTIME
    }

    fn longest_after(&mut self, uptime: Option<Duration>) -> Duration {
        if uptime.is_some_and(|uptime| !Self::is_short(uptime)) {
            self.0 = FIRST;
        }
        let pause = self.0;
        self.0 = pause.saturating_mul(2).min(LONGEST);
        pause
    }
}

impl Default for Backoff {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_a_second_and_resets_after_a_good_link() {
        let mut backoff = Backoff::new();
        let pauses: Vec<_> = (0..7).map(|_| backoff.longest_after(None).as_millis()).collect();
        assert_eq!(pauses, [50, 100, 200, 400, 800, 1000, 1000]);
        assert_eq!(backoff.longest_after(Some(STABLE_UPTIME)), FIRST);
    }

    #[test]
    fn links_that_end_at_once_are_no_success() {
        let mut backoff = Backoff::new();
        let short = Some(Duration::from_millis(3));
        let total: Duration = (0..10).map(|_| backoff.longest_after(short)).sum();
        assert!(total > Duration::from_secs(5), "{total:?}");
        // However long the pauses get, a rival's next attempt does not make a link steady.
        assert!(Backoff::is_short(LONGEST));
    }

    #[test]
    fn a_pause_is_half_of_its_length_at_least() {
        let mut backoff = Backoff::new();
        for _ in 0..100 {
            let pause = backoff.after(Some(STABLE_UPTIME));
            assert!((FIRST / 2..FIRST).contains(&pause), "{pause:?}");
        }
    }
}
