//! SeaweedFS's replica placement codes.

use std::collections::BTreeMap;
use std::fmt;

/// The location of a volume server.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServerLocation {
    /// Its data centre.
    pub center: String,
    /// Its rack in that data centre.
    pub rack: String,
}

/// A replication code such as `010`: the number of additional copies in other data centres, in other racks, and on
/// other servers of the same rack.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Placement {
    centers: usize,
    racks: usize,
    servers: usize,
}

impl Placement {
    /// Decodes the number that is stored in a volume: 10 for `010`.
    #[must_use]
    pub const fn from_number(number: u32) -> Self {
        Self {
            centers: (number / 100 % 10) as usize,
            racks: (number / 10 % 10) as usize,
            servers: (number % 10) as usize,
        }
    }

    /// The total number of copies.
    #[must_use]
    pub const fn copies(self) -> usize {
        1 + self.centers + self.racks + self.servers
    }

    /// The additional copies in other data centres, in other racks of the same data centre, and on other servers of the
    /// same rack.
    #[must_use]
    pub const fn digits(self) -> (usize, usize, usize) {
        (self.centers, self.racks, self.servers)
    }

    /// Whether copies at `places` satisfy this placement, or can once more are added. Each entry is a different server.
    #[must_use]
    pub fn allows(self, places: &[&ServerLocation]) -> bool {
        let centers = count_by_name(places.iter().map(|place| &place.center));
        let Some(main_center) = most_common(&centers) else {
            return true;
        };
        let in_main_center = places.iter().filter(|place| place.center == main_center);
        let racks = count_by_name(in_main_center.map(|place| &place.rack));
        let in_main_rack = racks.values().max().copied().unwrap_or_default();
        at_most_one_shared(&centers)
            && centers.len() <= self.centers + 1
            && at_most_one_shared(&racks)
            && racks.len() <= self.racks + 1
            && in_main_rack <= self.servers + 1
    }
}

fn count_by_name<'a>(names: impl Iterator<Item = &'a String>) -> BTreeMap<&'a str, usize> {
    let mut counts = BTreeMap::new();
    for name in names {
        *counts.entry(name.as_str()).or_default() += 1;
    }
    counts
}

fn most_common<'a>(counts: &BTreeMap<&'a str, usize>) -> Option<&'a str> {
    counts.iter().max_by_key(|(_, count)| **count).map(|(name, _)| *name)
}

/// Whether at most one data centre or rack has more than one copy.
fn at_most_one_shared(counts: &BTreeMap<&str, usize>) -> bool {
    counts.values().filter(|count| **count > 1).count() <= 1
}

impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.centers, self.racks, self.servers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(number: u32, places: &[(&str, &str)]) -> bool {
        let places: Vec<ServerLocation> = places
            .iter()
            .map(|(center, rack)| ServerLocation {
                center: (*center).to_owned(),
                rack: (*rack).to_owned(),
            })
            .collect();
        Placement::from_number(number).allows(&places.iter().collect::<Vec<_>>())
    }

    #[test]
    fn copies_are_placed_according_to_the_replication_digits() {
        assert_eq!(Placement::from_number(10).copies(), 2);
        assert_eq!(Placement::from_number(110).to_string(), "110");
        // Another rack of the same data centre.
        assert!(allows(10, &[("a", "1")]) && allows(10, &[("a", "1"), ("a", "2")]));
        assert!(!allows(10, &[("a", "1"), ("a", "1")]) && !allows(10, &[("a", "1"), ("b", "1")]));
        assert!(!allows(10, &[("a", "1"), ("a", "2"), ("a", "3")]));
        // Another server of the same rack.
        assert!(allows(1, &[("a", "1"), ("a", "1")]) && !allows(1, &[("a", "1"), ("a", "2")]));
        // Three: another rack, another data centre.
        assert!(
            allows(110, &[("a", "1"), ("a", "2"), ("b", "1")]) && !allows(110, &[("a", "1"), ("b", "2"), ("c", "1")])
        );
        assert!(allows(0, &[("a", "1")]) && !allows(0, &[("a", "1"), ("a", "2")]));
    }
}
