//! When a request is sent once more.
//!
//! A gateway picks a volume server at random, so each try is a new chance to miss the one that hangs. With two copies, eight tries all go
//! there in one read of 256. Tries therefore go on for as long as the client waits, and get rarer: the store may only be slow.

use std::time::Duration;

/// Pause after a failure, doubled at each further one.
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Tries that follow each other closely, and are waited for to the end.
const FIRST: usize = 3;
/// Tries of one request at a time.
pub(super) const AT_ONCE_MAX: usize = 8;

/// The pause after so many failures, when no try is under way.
pub(super) fn after_failures(failures: u32) -> Duration {
    PAUSE.saturating_mul(1 << failures.min(16)).min(PAUSE_MAX)
}

/// The pause before a further read, beside `running` silent ones: 1, 2, 4, 4, … times `silence`.
pub(super) fn before_read(running: usize, silence: Duration) -> Duration {
    silence * (1 << (running.clamp(1, FIRST) - 1))
}

/// When that read is given up, to make room for further ones; none if never.
pub(super) fn read_limit(running: usize, silence: Duration) -> Option<Duration> {
    (running >= FIRST).then(|| silence * 16)
}

/// The same pause for an upload: 1, 1, 4, 8, … times. It costs more, and a fence soon keeps it from the server that hangs.
pub(super) fn before_upload(running: usize, silence: Duration) -> Duration {
    if running < FIRST {
        silence
    } else {
        silence * (1 << (running.min(AT_ONCE_MAX) - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_are_given_up_before_they_take_all_places() {
        let silence = Duration::from_millis(400);
        let further = read_limit(FIRST, silence).unwrap().as_millis() / before_read(FIRST, silence).as_millis();
        assert!(FIRST + usize::try_from(further).unwrap() < AT_ONCE_MAX);
    }
}
