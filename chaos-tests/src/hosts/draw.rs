//! What happens in a round, decided by a seed.

use std::fmt;

use clap::ValueEnum;
use quorate_testkit::Rng;
use serde::Serialize;

/// The hosts with servers. The clients and their router are on a fourth.
pub(super) const DATA_HOSTS: [&str; 3] = ["db1", "db2", "db3"];

/// A fault of one host, or of one link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// The disk answers no request.
    HungDisk,
    /// The disk takes 5 s for each flush.
    SlowDisk,
    /// The disk fails writes, and its file system becomes read-only.
    ReadOnlyDisk,
    /// The host loses 10 to 30 % of its packets.
    PacketLoss,
    /// The link between two hosts drops all packets, in one direction or both.
    BrokenLink,
    /// The host's link goes down and up every few seconds.
    FlappingLink,
    /// The router cannot reach the host, although all other hosts can.
    RouterLink,
    /// The host's clock is 5 s off, and the Redis servers of another host crash.
    WrongClock,
    /// The logs of the leading supervisor's host are not read, and the MariaDB primary crashes.
    StalledLog,
    /// The host returns from an old snapshot of its disk.
    OldSnapshot,
    /// A supervisor is replaced by one with a new name.
    NewSupervisor,
    /// All servers of the host crash.
    Crash,
    /// All processes of the host stand still.
    Freeze,
    /// Some of the host's services are stopped, and a second host is lost for a while, as its forecast says.
    SecondLoss,
    /// All data hosts lose power.
    PowerCut,
    /// Each data host in turn enters maintenance and reboots. No request may fail.
    Patching,
    /// No fault, but ten minutes of CPU overload, in which the supervisors must not act. Drawn only if selected.
    Overload,
}

impl Fault {
    /// The faults of a run that selects none.
    #[must_use]
    pub fn defaults() -> Vec<Self> {
        let all = Self::value_variants().iter().copied();
        all.filter(|fault| *fault != Self::Overload).collect()
    }
}

/// Everything that a seed decides.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Draw {
    pub(super) fault: Fault,
    /// The host with the fault.
    pub(super) host: &'static str,
    /// Another host, for faults that need two.
    pub(super) other: &'static str,
    /// Selects the fault's strength or direction, from 0 to 2.
    pub(super) variant: u64,
    /// Whether Redis has the lossless settings instead of the default ones.
    pub(super) is_lossless: bool,
    /// The host that is cut off once the site is healthy again.
    pub(super) cut: &'static str,
}

impl Draw {
    /// Consecutive seeds take the `faults` in turn. All else depends on the seed alone.
    pub(super) fn of(seed: u64, faults: &[Fault]) -> Option<Self> {
        let turn = usize::try_from(seed).ok()?.checked_rem(faults.len())?;
        let mut rng = Rng::new(seed);
        let host = rng.index(DATA_HOSTS.len());
        Some(Self {
            fault: faults[turn],
            host: DATA_HOSTS[host],
            other: DATA_HOSTS[(host + 1 + rng.index(2)) % DATA_HOSTS.len()],
            variant: rng.below(3),
            is_lossless: rng.chance(333),
            cut: DATA_HOSTS[rng.index(DATA_HOSTS.len())],
        })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.pad(value.get_name()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_can_be_repeated_with_its_fault_alone() {
        let faults = Fault::defaults();
        let draws = Vec::from_iter((7..47).map(|seed| (seed, Draw::of(seed, &faults).unwrap())));
        for (seed, draw) in &draws {
            assert_ne!(draw.host, draw.other);
            assert_eq!(Draw::of(*seed, &[draw.fault]).as_ref(), Some(draw));
        }
        assert!(
            faults
                .iter()
                .all(|fault| draws.iter().any(|(_, it)| it.fault == *fault))
        );
        assert_eq!(Draw::of(1, &[]), None);
    }
}
