//! Predicts which volumes and buckets the loss of each host would affect.
//!
//! Inputs: the topology, the policies and the host of each volume server. Rule: a volume is unreadable if all its
//! copies are on the host. A bucket is unwritable if the replication that the planner would choose without the host
//! fits neither an existing volume nor a new one.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{Placement, Policies, Policy, Topology, VolumeId};

use super::coverage::EMPTY_VOLUME_BYTES;
use super::policy::{WritableLayouts, can_place_volume, rules};

/// The effect of losing one host's volume servers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Outlook {
    /// The volumes with data that have no copy elsewhere.
    pub unreadable: usize,
    /// How many of them have a replication of one copy.
    pub unreplicated: usize,
    /// The buckets that could not be written.
    pub unwritable: usize,
    /// Whether they could not be written even if all other servers had room.
    pub lacks_servers: bool,
}

/// The outlook for each host. `hosts` has the host of each volume server, by address.
#[must_use]
pub fn outlooks<'a>(
    topology: &Topology,
    policies: &Policies,
    hosts: &BTreeMap<&str, &'a str>,
) -> BTreeMap<&'a str, Outlook> {
    let needs = needs(policies);
    let mut all = BTreeMap::new();
    for host in BTreeSet::from_iter(hosts.values().copied()) {
        let remains = |address: &String| hosts.get(address.as_str()) != Some(&host);
        let fits = |placement: &Placement| can_place_volume(topology, *placement, remains);
        let mut outlook = Outlook::default();
        // This check does not read the volumes, and nearly always succeeds.
        if !needs.iter().all(|choices| choices.iter().any(fits)) {
            let mut rest = topology.clone();
            rest.servers.retain(|address, _| remains(address));
            let buckets = topology.collections();
            outlook.unwritable = unwritable(&rest, policies, &buckets);
            rest.servers.values_mut().for_each(|server| server.free = 1);
            outlook.lacks_servers = unwritable(&rest, policies, &buckets) > 0;
        }
        all.insert(host, outlook);
    }
    for (host, is_unreplicated) in on_one_host(topology, hosts) {
        let outlook = all.entry(host).or_default();
        outlook.unreadable += 1;
        outlook.unreplicated += usize::from(is_unreplicated);
    }
    all
}

/// For each distinct policy, the placements with its minimum number of copies.
fn needs(policies: &Policies) -> Vec<Vec<Placement>> {
    let mut distinct: Vec<&Policy> = Vec::new();
    for policy in policies.by_collection.values().chain(&policies.default) {
        let kind = |it: &Policy| (it.minimum, it.failure_domain);
        if distinct.iter().all(|it| kind(it) != kind(policy)) {
            distinct.push(policy);
        }
    }
    let without_policy = policies.default.is_none().then(|| vec![policies.base_replication]);
    let placements = distinct.into_iter().map(|it| it.placements(it.minimum).collect());
    placements.chain(without_policy).collect()
}

fn unwritable(topology: &Topology, policies: &Policies, buckets: &BTreeSet<&str>) -> usize {
    let (layouts, rules) = (WritableLayouts::of(topology), rules(topology, policies));
    let default = super::default_rule(topology, policies).unwrap_or(policies.base_replication);
    let all = buckets.iter().copied().chain(rules.keys().map(String::as_str));
    let managed = BTreeSet::from_iter(all.filter(|bucket| !policies.exempt.contains(*bucket)));
    let is_refused = |bucket: &&str| !layouts.accepts(bucket, rules.get(*bucket).copied().unwrap_or(default));
    managed.into_iter().filter(is_refused).count()
}

/// The host of each volume with data whose copies are all on one, and whether its replication is one copy.
///
/// A copy counts even if it looks empty: each server reports its sizes at its own heartbeat, seconds after the others.
fn on_one_host<'a>(topology: &Topology, hosts: &BTreeMap<&str, &'a str>) -> impl Iterator<Item = (&'a str, bool)> {
    let mut found: BTreeMap<VolumeId, (bool, Option<_>)> = BTreeMap::new();
    for (address, server) in &topology.servers {
        let host = hosts.get(address.as_str()).copied();
        for (id, copy) in server.volumes.iter() {
            let (has_data, only) = found
                .entry(*id)
                .or_insert_with(|| (false, host.zip(Some(copy.placement.copies() == 1))));
            *has_data |= copy.size > EMPTY_VOLUME_BYTES;
            only.take_if(|(first, _)| Some(*first) != host);
        }
    }
    found
        .into_values()
        .filter_map(|(has_data, only)| only.filter(|_| has_data))
}

#[cfg(test)]
mod tests {
    use quorate_model::seaweedfs::{Volume, VolumeServer};

    use super::*;

    /// Servers `a` to `d` with a volume of this replication on the `holders`. Only `a` and `b` share a host.
    fn predicted(replication: u32, holders: &str, free: u64) -> BTreeMap<&'static str, Outlook> {
        let hosts = BTreeMap::from([("a", "db1"), ("b", "db1"), ("c", "db2"), ("d", "db3")]);
        let placement = Placement::from_number(replication);
        let mut topology = Topology::default();
        for address in hosts.keys() {
            let copy = Volume {
                placement,
                size: 1 << 20,
                ..Volume::default()
            };
            let server = VolumeServer {
                free,
                volumes: holders.contains(address).then_some((1, copy)).into_iter().collect(),
                ..VolumeServer::default()
            };
            topology.servers.insert((*address).to_owned(), server);
        }
        let policies = Policies {
            base_replication: placement,
            ..Policies::default()
        };
        outlooks(&topology, &policies, &hosts)
    }

    #[test]
    fn copies_on_two_servers_of_one_host_are_lost_together() {
        let lost = |found: Outlook| (found.unreadable, found.unreplicated);
        assert_eq!(lost(predicted(1, "ab", 1)["db1"]), (1, 0));
        assert_eq!(lost(predicted(0, "a", 1)["db1"]), (1, 1));
        assert!(predicted(1, "ac", 1).values().all(|it| *it == Outlook::default()));
    }

    #[test]
    fn a_copy_whose_first_write_is_not_reported_yet_counts() {
        let hosts = BTreeMap::from([("a", "db1"), ("c", "db2")]);
        let mut topology = Topology::default();
        for (address, size) in [("a", 1 << 20), ("c", EMPTY_VOLUME_BYTES)] {
            let copy = Volume {
                placement: Placement::from_number(1),
                size,
                ..Volume::default()
            };
            let server = topology.servers.entry(address.to_owned()).or_default();
            server.volumes.insert(1, copy);
        }
        assert_eq!(on_one_host(&topology, &hosts).count(), 0);
        topology.servers.remove("c");
        assert_eq!(Vec::from_iter(on_one_host(&topology, &hosts)), [("db1", false)]);
    }

    #[test]
    fn writes_need_a_whole_volume_or_room_for_a_new_one() {
        let refused = |found: Outlook| (found.unwritable, found.lacks_servers);
        let full = predicted(1, "ac", 0);
        assert_eq!([full["db2"], full["db3"]].map(refused), [(1, false), (0, false)]);
        assert_eq!(refused(predicted(2, "acd", 1)["db1"]), (1, true));
    }
}
