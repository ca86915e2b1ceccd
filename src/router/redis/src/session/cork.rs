//! Batches the replies to a pipeline into one write, as a single server does.
//!
//! The masters reply at different times, and one socket write costs as much as routing six commands.

use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

use tokio::time::{Sleep, sleep};

use crate::replies::is_large;

/// Longest wait of a reply for the later ones of its pipeline.
const WAIT_MAX: Duration = Duration::from_millis(2);

/// Holds back the first replies to requests that came in one read.
#[derive(Debug, Default)]
pub(super) struct ReplyBatcher {
    /// The number after that of the pipeline's last request.
    end: u64,
    /// Starts with the first reply.
    timer: Option<Pin<Box<Sleep>>>,
}

impl ReplyBatcher {
    /// Records that an idle client has sent the requests up to `end`. The replies to a client that never pauses are not
    /// delayed.
    pub(super) fn set(&mut self, end: u64) {
        *self = Self { end, timer: None };
    }

    /// Whether replies are being held back.
    pub(super) const fn is_delaying(&self) -> bool {
        self.timer.is_some()
    }

    /// Whether `bytes` of replies wait for more. `next` is the number of the first request that is not answered.
    pub(super) fn should_delay(&mut self, next: u64, bytes: usize, cx: &mut Context<'_>) -> bool {
        if bytes == 0 {
            return false;
        }
        let should_delay = next < self.end && !is_large(bytes) && {
            let timer = self.timer.get_or_insert_with(|| Box::pin(sleep(WAIT_MAX)));
            timer.as_mut().poll(cx).is_pending()
        };
        if !should_delay {
            *self = Self::default();
        }
        should_delay
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[tokio::test]
    async fn replies_wait_for_the_last_one_but_not_for_long() {
        let cx = &mut Context::from_waker(Waker::noop());
        let mut reply_batcher = ReplyBatcher::default();
        reply_batcher.set(16);
        assert!(reply_batcher.should_delay(3, 15, cx) && !reply_batcher.should_delay(16, 80, cx));
        reply_batcher.set(32);
        assert!(reply_batcher.should_delay(17, 5, cx));
        sleep(2 * WAIT_MAX).await;
        assert!(!reply_batcher.should_delay(17, 5, cx) && !reply_batcher.should_delay(18, 5, cx));
    }
}
