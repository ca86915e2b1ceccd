//! Decides whether a pod or a version is at fault. Ejection, repair, rollouts and findings all rest on [`compare`].
//!
//! Inputs: the outcomes of one model's calls at a pod, and those of like traffic at its peers. *Like traffic* is calls
//! that chance alone assigned to a pod. Rule: a pod that is clearly worse than its peers is at fault. If all are equally
//! bad, the client or the load is.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// This many proven failures need no further evidence, if the peers have failed nothing.
const PROVEN_MIN: u64 = 3;
/// A pod is slow if it takes this many times as long as its peers, and at least [`Outcomes::SLOW`].
const SLOW_FACTOR: u32 = 10;
/// The successful calls that a mean latency needs: of the pod, and of its peers.
const OWN_TIMED_MIN: u64 = 8;
const PEER_TIMED_MIN: u64 = 3;

/// The outcomes of some calls of one model.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outcomes {
    /// The calls that got a result or an error.
    pub calls: u64,
    /// Those that got an error.
    pub failed: u64,
    /// The failed calls that a peer, or the previous version, then answered.
    pub proven: u64,
    /// The total duration of the successful calls, in microseconds.
    pub duration_us: u64,
    /// How long calls have now been waiting without any response, in microseconds.
    pub waiting_us: u64,
}

/// One model's calls at one or more pods.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tally {
    /// All calls, except malformed and declined ones.
    pub all: Outcomes,
    /// The like traffic among them.
    pub alike: Outcomes,
    /// The calls that Triton declined because of overload.
    pub declined: u64,
}

/// One model's calls at a pod, and at its peers in the same time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Comparison {
    /// At the pod.
    pub own: Tally,
    /// At all other pods.
    pub peers: Tally,
}

/// How a pod is worse than its peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// It fails more calls.
    Errors,
    /// It hangs, or is many times slower.
    Latency,
}

/// How much worse an error rate may be.
#[derive(Debug, Clone, Copy)]
pub struct Tolerance {
    /// The accepted difference of the rates.
    margin: f64,
    /// The required logarithm of the likelihood ratio between different and equal rates.
    evidence: f64,
    failures_min: u64,
}

impl Tolerance {
    /// For ejecting a pod. Ten failures against ten successes are enough, which chance produces once in 200,000 times.
    pub const POD: Self = Self {
        margin: 0.2,
        evidence: 13.0,
        failures_min: 3,
    };
    /// For a pod whose peers serve a newer version, which may accept more inputs: it must fail nearly everything.
    pub const OLDER_POD: Self = Self {
        margin: 0.95,
        ..Self::POD
    };
    /// For a new version, which is tested again and again while calls arrive.
    pub const VERSION: Self = Self {
        margin: 0.01,
        ..Self::POD
    };
    /// For the last test of a new version. Five failures against five successes are enough.
    pub const LAST_TEST: Self = Self {
        evidence: 6.5,
        ..Self::VERSION
    };
    /// For waiting for more calls. One failure against one success is enough.
    pub const DOUBT: Self = Self {
        evidence: 1.3,
        failures_min: 1,
        ..Self::VERSION
    };
}

impl Outcomes {
    /// No shorter latency is a fault.
    pub const SLOW: Duration = Duration::from_millis(1500);

    /// One successful call.
    #[must_use]
    pub fn success(duration: Duration) -> Self {
        Self {
            calls: 1,
            duration_us: u64::try_from(duration.as_micros()).unwrap_or(u64::MAX),
            ..Self::default()
        }
    }

    /// One failed call.
    #[must_use]
    pub fn failure(is_proven: bool) -> Self {
        Self {
            calls: 1,
            failed: 1,
            proven: is_proven.into(),
            ..Self::default()
        }
    }

    /// Includes further calls.
    pub fn add(&mut self, other: Self) {
        *self = self.combine(other, u64::saturating_add);
    }

    /// The calls that were added to `earlier`.
    #[must_use]
    pub fn since(self, earlier: Self) -> Self {
        self.combine(earlier, u64::saturating_sub)
    }

    /// The share of failed calls; 0 without calls.
    #[must_use]
    pub fn error_rate(self) -> f64 {
        self.failed as f64 / self.calls.max(1) as f64
    }

    /// The mean latency of the successful calls.
    #[must_use]
    pub fn latency(self) -> Option<Duration> {
        self.duration_us.checked_div(self.passed()).map(Duration::from_micros)
    }

    const fn passed(self) -> u64 {
        self.calls.saturating_sub(self.failed)
    }

    fn combine(self, other: Self, operation: fn(u64, u64) -> u64) -> Self {
        Self {
            calls: operation(self.calls, other.calls),
            failed: operation(self.failed, other.failed),
            proven: operation(self.proven, other.proven),
            duration_us: operation(self.duration_us, other.duration_us),
            waiting_us: operation(self.waiting_us, other.waiting_us),
        }
    }

    /// The logarithm of the likelihood of these outcomes at their own error rate.
    fn likelihood(self) -> f64 {
        let term = |count: u64| count as f64 * (count.max(1) as f64 / self.calls.max(1) as f64).ln();
        term(self.failed) + term(self.passed())
    }
}

impl Comparison {
    /// Includes further calls.
    pub fn add(&mut self, other: &Self) {
        for (own, other) in [(&mut self.own, other.own), (&mut self.peers, other.peers)] {
            own.all.add(other.all);
            own.alike.add(other.alike);
            own.declined = own.declined.saturating_add(other.declined);
        }
    }

    /// The calls that were added to `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let since = |later: Tally, earlier: Tally| Tally {
            all: later.all.since(earlier.all),
            alike: later.alike.since(earlier.alike),
            declined: later.declined.saturating_sub(earlier.declined),
        };
        Self {
            own: since(self.own, earlier.own),
            peers: since(self.peers, earlier.peers),
        }
    }
}

/// How `own` is clearly worse than `peers`, if it is.
#[must_use]
pub fn compare(own: Outcomes, peers: Outcomes, tolerance: Tolerance) -> Option<Fault> {
    let mut both = own;
    both.add(peers);
    let is_certain = (own.proven >= PROVEN_MIN && peers.failed == 0)
        || own.likelihood() + peers.likelihood() - both.likelihood() >= tolerance.evidence;
    if is_certain && own.failed >= tolerance.failures_min && own.error_rate() > peers.error_rate() + tolerance.margin {
        return Some(Fault::Errors);
    }
    let usual = peers.latency().filter(|_| peers.passed() >= PEER_TIMED_MIN)?;
    let mean = own.latency().filter(|_| own.passed() >= OWN_TIMED_MIN);
    let latency = mean.unwrap_or_default().max(Duration::from_micros(own.waiting_us));
    (latency >= Outcomes::SLOW.max(usual.saturating_mul(SLOW_FACTOR))).then_some(Fault::Latency)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts((failed, calls): (u64, u64)) -> Outcomes {
        Outcomes {
            calls,
            failed,
            ..Outcomes::default()
        }
    }

    #[test]
    fn only_a_clearly_higher_error_rate_is_a_fault() {
        for (own, peers, tolerance, expected) in [
            ((10, 10), (0, 10), Tolerance::POD, true),
            ((5, 5), (0, 5), Tolerance::POD, false),
            ((500, 500), (0, 0), Tolerance::POD, false),
            ((500, 500), (64, 64), Tolerance::POD, false),
            ((50, 1000), (0, 1000), Tolerance::POD, false),
            ((50, 64), (0, 64), Tolerance::OLDER_POD, false),
            ((50, 1000), (0, 1000), Tolerance::VERSION, true),
            ((10, 1000), (0, 1000), Tolerance::VERSION, false),
            ((2, 2), (0, 1000), Tolerance::VERSION, false),
            ((6, 10), (300, 1000), Tolerance::VERSION, false),
            ((60, 100), (300, 1000), Tolerance::VERSION, true),
            ((0, 100), (100, 100), Tolerance::VERSION, false),
            ((5, 5), (0, 5), Tolerance::LAST_TEST, true),
            ((1, 1), (0, 1), Tolerance::DOUBT, true),
        ] {
            let fault = compare(counts(own), counts(peers), tolerance);
            assert_eq!(
                fault,
                expected.then_some(Fault::Errors),
                "{own:?} {peers:?} {tolerance:?}"
            );
        }
    }

    #[test]
    fn proven_failures_suffice_unless_the_peers_fail_too() {
        let own = Outcomes {
            proven: 3,
            ..counts((3, 3))
        };
        assert_eq!(compare(own, counts((0, 3)), Tolerance::POD), Some(Fault::Errors));
        assert_eq!(compare(own, counts((1, 4)), Tolerance::POD), None);
    }

    #[test]
    fn a_wait_is_judged_against_the_latency_of_the_peers() {
        for (waiting_ms, peer_ms, peer_calls, expected) in [
            (1500, 10, 3, true),
            (1400, 10, 3, false),
            (9000, 1000, 3, false),
            (9000, 10, 2, false),
        ] {
            let own = Outcomes {
                waiting_us: waiting_ms * 1000,
                ..Outcomes::default()
            };
            let mut peers = Outcomes::default();
            (0..peer_calls).for_each(|_| peers.add(Outcomes::success(Duration::from_millis(peer_ms))));
            assert_eq!(compare(own, peers, Tolerance::POD), expected.then_some(Fault::Latency));
        }
    }
}
