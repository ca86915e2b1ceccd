//! When a server stops waiting for a master.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::MasterRole;

/// The masters to which a server's connections are ended: silent ones, once another master leads. Without another leader a slow master
/// is still the best that there is, and leaving it would cost the server its place in the master's list.
#[must_use]
pub fn abandoned(masters: &BTreeMap<String, MasterRole>) -> BTreeSet<String> {
    let has_leader = masters.values().any(|role| *role == MasterRole::Leader);
    let silent = masters
        .iter()
        .filter(|(_, role)| has_leader && **role == MasterRole::Silent);
    silent.map(|(master, _)| master.clone()).collect()
}

#[cfg(test)]
mod tests {
    use MasterRole::{Down, Follower, Leader, Silent};

    use super::*;

    fn of(roles: [MasterRole; 3]) -> Vec<String> {
        let masters = ["a", "b", "c"].map(str::to_owned).into_iter().zip(roles);
        abandoned(&masters.collect()).into_iter().collect()
    }

    #[test]
    fn a_silent_master_is_left_only_for_another_leader() {
        assert_eq!(of([Silent, Leader, Follower]), ["a"]);
        assert_eq!(of([Down, Leader, Silent]), ["c"]);
        assert!(of([Silent, Follower, Follower]).is_empty());
        assert!(of([Silent, Silent, Silent]).is_empty());
    }
}
