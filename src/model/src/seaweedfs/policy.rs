//! A bucket's replication policy: its target and minimum number of copies.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Placement;

/// The highest number of copies that a policy can require.
pub const COPIES_MAX: usize = 5;

/// The replication policy of a bucket or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// The target number of copies, kept as long as there are enough servers.
    pub copies: usize,
    /// Writes fail if fewer copies than this can be made.
    pub minimum: usize,
    /// The failure domain that no two copies may share.
    #[serde(default)]
    #[serde(rename = "apart")]
    pub failure_domain: FailureDomain,
    /// Seconds for which a server may be down before its volumes are re-replicated; none: the cluster's setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_s: Option<u32>,
    /// The rate limit of one copy operation in MiB/s; 0: no limit; none: the cluster's setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_mib: Option<u32>,
}

/// The failure domain that no two copies may share.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureDomain {
    /// Copies are on different servers, and in different racks where possible.
    #[default]
    Servers,
    /// Copies are in different racks.
    Racks,
    /// Copies are in different data centres.
    Centers,
}

impl Policy {
    /// Whether SeaweedFS can express the target, and the minimum is from 1 to the target.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.copies <= COPIES_MAX
            && (1..=self.copies).contains(&self.minimum)
            && self.placements(self.copies).next().is_some()
    }

    /// The placements with this number of copies, best first.
    pub fn placements(&self, copies: usize) -> impl Iterator<Item = Placement> {
        // A volume stores its placement in one byte, so codes above 255 are impossible.
        let digits = || 0..COPIES_MAX as u32;
        let all = digits().flat_map(move |x| digits().flat_map(move |y| digits().map(move |z| (x, y, z))));
        let all = all.filter(|(x, y, z)| x * 100 + y * 10 + z <= u32::from(u8::MAX));
        let failure_domain = self.failure_domain;
        let mut matching: Vec<_> = all
            .filter(|(x, y, z)| (x + y + z + 1) as usize == copies)
            .filter(|(_, y, z)| match failure_domain {
                FailureDomain::Servers => true,
                FailureDomain::Racks => *z == 0,
                FailureDomain::Centers => *y == 0 && *z == 0,
            })
            .collect();
        // Prefer other racks: another data centre adds latency, and the same rack shares failures.
        matching.sort_unstable_by_key(|(x, _, z)| (*x, *z));
        matching
            .into_iter()
            .map(|(x, y, z)| Placement::from_number(x * 100 + y * 10 + z))
    }
}

impl fmt::Display for FailureDomain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Servers => "servers",
            Self::Racks => "racks",
            Self::Centers => "centers",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_stand_as_far_apart_as_wanted_and_no_further_than_needed() {
        let placements = |copies: usize, failure_domain| {
            let policy = Policy {
                copies,
                minimum: 1,
                failure_domain,
                grace_s: None,
                rate_mib: None,
            };
            policy.placements(copies).map(|it| it.to_string()).collect::<Vec<_>>()
        };
        assert_eq!(placements(1, FailureDomain::Centers), ["000"]);
        assert_eq!(placements(2, FailureDomain::Servers), ["010", "001", "100"]);
        assert_eq!(placements(3, FailureDomain::Racks), ["020", "110", "200"]);
        assert_eq!(placements(3, FailureDomain::Centers), ["200"]);
        assert_eq!(placements(COPIES_MAX, FailureDomain::Racks), ["040", "130", "220"]);
        assert!(placements(4, FailureDomain::Centers).is_empty());
    }
}
