//! Decides when an agent closes its server's connections to a hung peer.
//!
//! Inputs: the agent's probes of the masters, volume servers and filers. Rule: a silent master is abandoned once
//! another leads, and another member after three missed probes. Invariant: at most half of the members of one kind
//! count as hung.
//!
//! The probe of a volume server or filer connects to its gRPC port and closes the sending half; it is missed if the
//! process does not react in time.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{MasterRole, Member};

/// The number of consecutive missed probes after which a member counts as hung.
const MISSES_MAX: u32 = 3;
/// After this many missed probes, normally a day, a member that the masters do not list is forgotten.
const FORGET_AFTER_MISSES: u32 = 43_200;

/// The masters from which to disconnect a server: the silent ones, once another master leads. Without another leader a
/// slow master is still the best choice, and disconnecting would remove the server from its topology.
#[must_use]
pub fn masters_to_disconnect(masters: &BTreeMap<String, MasterRole>) -> BTreeSet<String> {
    let has_leader = masters.values().any(|role| *role == MasterRole::Leader);
    let silent = masters
        .iter()
        .filter(|(_, role)| has_leader && **role == MasterRole::Silent);
    silent.map(|(master, _)| master.clone()).collect()
}

/// Detects hung volume servers and filers from successive probes.
#[derive(Debug, Clone, Default)]
pub struct FailureDetector {
    /// The consecutive probes that each member has missed.
    misses: BTreeMap<Member, u32>,
}

impl FailureDetector {
    /// The members to probe. Servers keep calling a member that the masters have dropped, so it is probed for as long
    /// as it is silent.
    #[must_use]
    pub fn targets(&self, listed: &BTreeSet<Member>) -> BTreeSet<Member> {
        let silent = self.misses.iter().filter(|(_, misses)| **misses < FORGET_AFTER_MISSES);
        listed.iter().chain(silent.map(|(member, _)| member)).cloned().collect()
    }

    /// Records a round of probes, and returns the hung members. If more than half of one kind are silent, none of them
    /// counts: they are more likely all slow, and the rest could not take over their work.
    pub fn record_probes(
        &mut self,
        targets: &BTreeSet<Member>,
        is_silent: impl Fn(&Member) -> bool,
    ) -> BTreeSet<Member> {
        let count = |member: &Member| {
            (
                member.clone(),
                self.misses.get(member).map_or(1, |it| it.saturating_add(1)),
            )
        };
        self.misses = targets.iter().filter(|member| is_silent(member)).map(count).collect();
        let is_minority = |member: &Member| {
            let is_same_kind = |other: &&Member| other.kind == member.kind;
            self.misses.keys().filter(is_same_kind).count() * 2 <= targets.iter().filter(is_same_kind).count()
        };
        let hung = self
            .misses
            .iter()
            .filter(|(member, misses)| **misses >= MISSES_MAX && is_minority(member));
        hung.map(|(member, _)| member.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use MasterRole::{Down, Follower, Leader, Silent};

    use quorate_model::seaweedfs::MemberKind;

    use super::*;

    /// The hung members after each round. A round is the listed and the silent members. Filers are capitals.
    fn hung(rounds: &[(&str, &str)]) -> Vec<String> {
        let member = |name: char| Member {
            kind: if name.is_uppercase() {
                MemberKind::Filer
            } else {
                MemberKind::VolumeServer
            },
            address: name.to_string(),
        };
        let mut detector = FailureDetector::default();
        let round = |(listed, silent): &(&str, &str)| {
            let targets = detector.targets(&listed.chars().map(member).collect());
            let hung = detector.record_probes(&targets, |it| silent.contains(&it.address));
            hung.into_iter().map(|it| it.address).collect()
        };
        rounds.iter().map(round).collect()
    }

    #[test]
    fn a_member_hangs_from_its_third_miss_until_it_answers_listed_or_not() {
        let rounds = [
            ("ab", "a"),
            ("ab", "a"),
            ("ab", "a"),
            ("b", "a"),
            ("b", ""),
            ("ab", "a"),
        ];
        assert_eq!(hung(&rounds), ["", "", "a", "a", "", ""]);
    }

    #[test]
    fn most_of_a_kind_are_not_given_up() {
        assert_eq!(hung(&[("abcdFG", "aFG"); 3]), ["", "", "a"]);
    }

    fn of(roles: [MasterRole; 3]) -> Vec<String> {
        let masters = ["a", "b", "c"].map(str::to_owned).into_iter().zip(roles);
        masters_to_disconnect(&masters.collect()).into_iter().collect()
    }

    #[test]
    fn a_silent_master_is_left_only_for_another_leader() {
        assert_eq!(of([Silent, Leader, Follower]), ["a"]);
        assert_eq!(of([Down, Leader, Silent]), ["c"]);
        assert!(of([Silent, Follower, Follower]).is_empty());
        assert!(of([Silent, Silent, Silent]).is_empty());
    }
}
