//! The recent connection attempts to one peer, and when the next is due. No I/O.

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::agent::LinkProbe;

/// The interval between attempts while nothing is lost. After a loss, there is one at each tick.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval while the peer answers none.
const DOWN_INTERVAL: Duration = Duration::from_millis(500);
/// This many consecutive losses are an outage...
const OUTAGE_MIN: usize = 3;
/// ...which is forgotten after this many consecutive answers: a link that is back needs no action.
const RECOVERY_MIN: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Answered,
    Lost,
    /// Still pending, or failed for a local reason such as a lack of file descriptors. It is not counted.
    Unknown,
}

/// The attempts within [`LinkProbe::WINDOW`], in the order of their starts.
#[derive(Debug, Default)]
pub(super) struct Attempts(Vec<(Moment, Outcome)>);

impl Attempts {
    pub(super) fn start(&mut self, at: Moment) {
        self.0.push((at, Outcome::Unknown));
    }

    pub(super) fn finish(&mut self, started: Moment, outcome: Outcome) {
        if let Some(attempt) = self.0.iter_mut().find(|(at, _)| *at == started) {
            attempt.1 = outcome;
        }
    }

    /// Forgets old attempts, and outages that have ended.
    pub(super) fn expire(&mut self, now: Moment) {
        self.0.retain(|(at, _)| now.since(*at) <= LinkProbe::WINDOW);
        let runs = Vec::from_iter(self.0.chunk_by(|a, b| a.1 == b.1));
        let is_run = |nth: usize, outcome, min| runs.get(nth).is_some_and(|it| it[0].1 == outcome && it.len() >= min);
        let has_ended =
            |nth| is_run(nth, Outcome::Lost, OUTAGE_MIN) && is_run(nth + 1, Outcome::Answered, RECOVERY_MIN);
        let kept = (0..runs.len()).filter(|nth| !has_ended(*nth));
        self.0 = kept.flat_map(|nth| runs[nth]).copied().collect();
    }

    /// Whether some attempts were lost and others answered.
    pub(super) fn is_lossy(&self) -> bool {
        self.count(Outcome::Lost) > 0 && self.count(Outcome::Answered) > 0
    }

    pub(super) fn latest_start(&self) -> Option<Moment> {
        self.0.last().map(|(at, _)| *at)
    }

    /// `is_alert`: the link to some peer [is lossy](Self::is_lossy).
    pub(super) fn is_due(&self, is_alert: bool, now: Moment) -> bool {
        let interval = match (self.count(Outcome::Answered), self.count(Outcome::Lost)) {
            (0, 1..) => DOWN_INTERVAL,
            _ if is_alert => Duration::ZERO,
            _ => IDLE_INTERVAL,
        };
        self.latest_start().is_none_or(|at| now.since(at) >= interval)
    }

    pub(super) fn summary(&self, peer: &str) -> LinkProbe {
        let lost = self.count(Outcome::Lost);
        LinkProbe {
            peer: peer.to_owned(),
            sent: lost.saturating_add(self.count(Outcome::Answered)),
            lost,
        }
    }

    fn count(&self, outcome: Outcome) -> u8 {
        u8::try_from(self.0.iter().filter(|(_, it)| *it == outcome).count()).unwrap_or(u8::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sent and lost counts after `ticks` ticks of 100 ms, of which `is_lost` selects the bad ones.
    fn counts(ticks: u64, is_lost: impl Fn(u64) -> bool) -> (u8, u8) {
        let mut attempts = Attempts::default();
        for tick in 0..ticks {
            let now = Moment::from_micros(tick * 100_001);
            attempts.expire(now);
            if attempts.is_due(attempts.is_lossy(), now) {
                attempts.start(now);
                attempts.finish(
                    now,
                    if is_lost(tick) {
                        Outcome::Lost
                    } else {
                        Outcome::Answered
                    },
                );
            }
        }
        let summary = attempts.summary("peer");
        (summary.sent, summary.lost)
    }

    #[test]
    fn only_a_lossy_peer_is_probed_at_every_tick() {
        assert_eq!(counts(100, |_| false), (4, 0));
        assert_eq!(counts(100, |_| true), (8, 8));
        assert_eq!(counts(100, |tick| tick >= 10 && tick % 5 == 0), (40, 8));
    }

    #[test]
    fn an_outage_is_forgotten_soon_after_it_ends() {
        let outage = |tick| (10..25).contains(&tick);
        assert_eq!(counts(25, outage).1, 15);
        assert_eq!(counts(31, outage).1, 0);
    }
}
