//! The cached state of one name, and the schedule for refreshing it.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

/// A name in use is looked up at most this often. This is all that the cache adds to the time to find a pod that moved.
const REFRESH_IN_USE: Duration = Duration::from_millis(200);
/// Refresh interval of an idle name. Thousands of routers may share one DNS server.
const REFRESH_IDLE: Duration = Duration::from_secs(60);
/// Retry interval of an idle name whose lookup failed.
const RETRY_IDLE: Duration = Duration::from_secs(10);
/// A name that no longer exists is dropped after this long without use. Other idle names stay: a connection may last for months.
const EXPIRY: Duration = Duration::from_hours(24);

/// How current an address must be. An old address may have passed to another pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// Use the last good address at once, even if its name was deleted. For peers that prove their identity in the handshake.
    LastGood,
    /// Wait this long for a lookup, unless DNS is known to be down, then use the last good address. A deleted name is an error.
    Wait(Duration),
}

impl Freshness {
    /// For peers that only their address identifies. The wait suffices for a healthy DNS server and is below every dial timeout.
    pub const CURRENT: Self = Self::Wait(Duration::from_millis(50));
}

/// Why a lookup returned no address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    /// DNS answered that the name has none.
    NoSuchName,
    /// DNS did not answer, or reported an error of its own.
    Unavailable(String),
}

/// The cache entry of one name.
#[derive(Debug)]
pub(crate) struct Record {
    /// The last good answer, in the system's order of preference.
    pub(crate) addresses: Vec<IpAddr>,
    /// The result of the last lookup, if it failed.
    pub(crate) failure: Option<Failure>,
    /// When the running or queued lookup was requested.
    pub(crate) pending: Option<Instant>,
    pub(crate) used: Instant,
    /// The last answer was [`Failure::NoSuchName`]. A later outage does not undo that.
    is_deleted: bool,
    completed: Option<Instant>,
}

impl Failure {
    pub(crate) fn reason(&self) -> &str {
        match self {
            Self::NoSuchName => "no such host",
            Self::Unavailable(reason) => reason,
        }
    }
}

impl Record {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            addresses: Vec::new(),
            failure: None,
            pending: None,
            used: now,
            is_deleted: false,
            completed: None,
        }
    }

    /// Notes a use. Returns whether the caller must start a lookup.
    pub(crate) fn on_use(&mut self, now: Instant) -> bool {
        self.used = now;
        self.begin_after(REFRESH_IN_USE, now)
    }

    /// Returns whether the caller must start a periodic lookup.
    pub(crate) fn on_tick(&mut self, now: Instant) -> bool {
        self.begin_after(
            if self.failure.is_some() {
                RETRY_IDLE
            } else {
                REFRESH_IDLE
            },
            now,
        )
    }

    fn begin_after(&mut self, interval: Duration, now: Instant) -> bool {
        let is_due = self.pending.is_none() && self.completed.is_none_or(|at| now >= at + interval);
        if is_due {
            self.pending = Some(now);
        }
        is_due
    }

    pub(crate) fn on_result(&mut self, result: Result<Vec<IpAddr>, Failure>, now: Instant) {
        (self.pending, self.completed) = (None, Some(now));
        match result {
            Ok(addresses) => (self.addresses, self.failure, self.is_deleted) = (addresses, None, false),
            Err(failure) => {
                self.is_deleted |= failure == Failure::NoSuchName;
                self.failure = Some(failure);
            }
        }
    }

    pub(crate) fn is_expired(&self, now: Instant) -> bool {
        self.is_deleted && self.pending.is_none() && now >= self.used + EXPIRY
    }

    pub(crate) fn is_usable(&self, freshness: Freshness) -> bool {
        !self.addresses.is_empty() && (freshness == Freshness::LastGood || !self.is_deleted)
    }

    /// Until when a caller that has a usable address waits for a newer one.
    pub(crate) fn wait_until(&self, freshness: Freshness) -> Option<Instant> {
        match freshness {
            Freshness::Wait(limit) if self.failure.is_none() => self.pending.map(|since| since + limit),
            Freshness::Wait(_) | Freshness::LastGood => None,
        }
    }

    pub(crate) fn answer(&self, host: &str, freshness: Freshness) -> io::Result<Vec<IpAddr>> {
        if self.is_usable(freshness) {
            return Ok(self.addresses.clone());
        }
        let reason = self.failure.as_ref().map_or("the lookup timed out", Failure::reason);
        Err(io::Error::other(format!(
            "cannot resolve {host:?}: {reason}; check the name and the DNS server"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(now: Instant) -> Record {
        let mut record = Record::new(now);
        record.on_result(Ok(vec![[127, 0, 0, 1].into()]), now);
        record
    }

    fn outage() -> Result<Vec<IpAddr>, Failure> {
        Err(Failure::Unavailable("timeout".to_owned()))
    }

    #[test]
    fn lookups_are_rate_limited_and_never_overlap() {
        let now = Instant::now();
        let mut record = resolved(now);
        assert!(!record.on_use(now) && !record.on_tick(now + RETRY_IDLE));
        assert!(record.on_use(now + REFRESH_IN_USE));
        assert!(!record.on_use(now + EXPIRY) && !record.on_tick(now + EXPIRY));
        record.on_result(outage(), now);
        assert!(record.on_tick(now + RETRY_IDLE));
        assert!(resolved(now).on_tick(now + REFRESH_IDLE));
    }

    #[test]
    fn only_the_first_lookup_of_an_outage_is_awaited() {
        let now = Instant::now();
        let mut record = resolved(now);
        assert!(record.on_use(now + REFRESH_IN_USE));
        assert!(record.wait_until(Freshness::CURRENT).is_some());
        assert_eq!(record.wait_until(Freshness::LastGood), None);
        record.on_result(outage(), now);
        assert!(record.on_use(now + REFRESH_IN_USE));
        assert_eq!(record.wait_until(Freshness::CURRENT), None);
        assert!(record.is_usable(Freshness::CURRENT));
    }

    #[test]
    fn a_deleted_name_serves_only_peers_that_prove_their_identity() {
        let now = Instant::now();
        let mut record = resolved(now);
        assert!(!record.is_expired(now + EXPIRY));
        for result in [Err(Failure::NoSuchName), outage()] {
            record.on_result(result, now);
            assert!(record.is_usable(Freshness::LastGood) && !record.is_usable(Freshness::CURRENT));
        }
        assert!(!record.is_expired(now) && record.is_expired(now + EXPIRY));
        record.on_result(Ok(vec![[127, 0, 0, 2].into()]), now);
        assert!(record.is_usable(Freshness::CURRENT));
    }
}
