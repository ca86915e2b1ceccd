//! Findings about servers: volume servers that hang, are gone or are full, and failures of masters, filers and
//! gateways.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{Disk, StorageFinding, Topology};

use super::problems::{ServerProblem, ServiceProblem, finding_without_steps};

/// The finding for hung volume servers, which count as lost.
#[must_use]
pub fn hung_servers_finding(silent: &BTreeSet<String>) -> Option<StorageFinding> {
    (!silent.is_empty()).then(|| finding_without_steps(ServerProblem::Hung(silent)))
}

/// The finding for unresponsive masters. `all` is the number of masters.
#[must_use]
pub fn masters_finding(silent: &BTreeSet<String>, all: usize) -> Option<StorageFinding> {
    (!silent.is_empty()).then(|| finding_without_steps(ServiceProblem::MastersHung { hung: silent, all }))
}

/// Commands of `weed shell` that copy, move or delete copies independently of Quorate.
const COMPETING: [&str; 4] = [
    "volume.fix.replication",
    "volume.balance",
    "volume.check.disk",
    "volume.fsck",
];

/// The finding for harmful commands in the masters' periodic maintenance scripts. `text` has one command per line, and
/// `servers` is the number of volume servers.
#[must_use]
pub fn scripts_finding(text: &str, servers: usize) -> Option<StorageFinding> {
    let commands = text
        .split(['\n', ';'])
        .filter_map(|line| line.split_whitespace().next());
    // With three servers, one holds five of the 14 shards, but only four may be lost.
    let is_harmful = |command: &&str| COMPETING.contains(command) || *command == "ec.encode" && servers < 4;
    let found: Vec<&str> = commands.filter(is_harmful).collect();
    (!found.is_empty()).then(|| finding_without_steps(ServiceProblem::HarmfulScripts(found)))
}

/// The finding for known volume servers that have disappeared. Their volumes are re-replicated after `grace_s` seconds.
#[must_use]
pub fn gone_servers_finding(gone: &BTreeSet<String>, grace_s: u32) -> Option<StorageFinding> {
    (!gone.is_empty()).then(|| finding_without_steps(ServerProblem::Gone { servers: gone, grace_s }))
}

/// The finding for running volume servers that have not registered with the leading master. After an election they
/// register one by one.
#[must_use]
pub fn unregistered_finding(running: &BTreeSet<String>) -> StorageFinding {
    finding_without_steps(ServerProblem::Unregistered(running))
}

/// The equivalent for a one-off check, which cannot know which servers are running.
#[must_use]
pub fn new_leader_finding() -> StorageFinding {
    finding_without_steps(ServiceProblem::LeaderJustElected)
}

/// The finding for running volume servers that stay unlisted, each with its host if that is known.
#[must_use]
pub fn refused_servers_finding(refused: &BTreeMap<String, Option<String>>) -> Option<StorageFinding> {
    (!refused.is_empty()).then(|| finding_without_steps(ServerProblem::Refused(refused)))
}

/// Volume servers with less than their minimum free space. SeaweedFS stops writing there too, but checks only once a
/// minute.
#[must_use]
pub fn out_of_space(disks_by_server: &BTreeMap<String, Disk>) -> BTreeSet<String> {
    let full = disks_by_server.iter().filter(|(_, disk)| disk.free < disk.reserve);
    full.map(|(server, _)| server.clone()).collect()
}

/// Reports the volume servers without disk space for another copy. In `topology`, it clears their free slots and marks
/// the copies of [`out_of_space`] ones as read-only.
#[must_use]
pub fn mark_full_disks(topology: &mut Topology, disks_by_server: &BTreeMap<String, Disk>) -> Option<StorageFinding> {
    let volumes = topology.servers.values().flat_map(|server| server.volumes.values());
    let largest = volumes.map(|volume| volume.size).max().unwrap_or_default();
    let full: Vec<_> = disks_by_server
        .iter()
        .filter(|(_, disk)| disk.usable() < largest.max(1))
        .collect();
    let exhausted = out_of_space(disks_by_server);
    for &(server, _) in &full {
        if let Some(known) = topology.servers.get_mut(server) {
            known.free = 0;
            let is_exhausted = exhausted.contains(server);
            known
                .volumes
                .values_mut()
                .for_each(|copy| copy.read_only |= is_exhausted);
        }
    }
    (!full.is_empty()).then(|| finding_without_steps(ServerProblem::DisksFull(full)))
}

/// A failed read from the filers, with its error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FilerReadError {
    /// Object names: the metadata store is unavailable.
    MetadataStore(String),
    /// A file with replication settings.
    SettingsFile(String),
}

/// The finding for the filers, which hold all object names. `responsive`: whether each filer that the masters list
/// responds. `read_error`: a failed read from one that does.
#[must_use]
pub fn filers_finding(
    responsive: &BTreeMap<String, bool>,
    read_error: Option<&FilerReadError>,
) -> Option<StorageFinding> {
    let silent = responsive.iter().filter(|(_, responds)| !**responds);
    let silent: Vec<&str> = silent.map(|(address, _)| address.as_str()).collect();
    let problem = match read_error {
        _ if responsive.is_empty() => ServiceProblem::NoFiler,
        _ if silent.len() == responsive.len() => ServiceProblem::AllFilersHung(silent),
        Some(FilerReadError::MetadataStore(error)) => ServiceProblem::MetadataStoreUnavailable { error },
        Some(FilerReadError::SettingsFile(error)) => ServiceProblem::SettingsUnreadable { error },
        None if silent.is_empty() => return None,
        None => ServiceProblem::SomeFilersHung(silent),
    };
    Some(finding_without_steps(problem))
}

/// The finding for the S3 gateways. `responsive`: whether each gateway that the masters list responds. Having none is a
/// problem only if there were some before.
#[must_use]
pub fn gateways_finding(responsive: &BTreeMap<String, bool>, existed_before: bool) -> Option<StorageFinding> {
    let silent = responsive.iter().filter(|(_, responds)| !**responds);
    let silent: Vec<&str> = silent.map(|(address, _)| address.as_str()).collect();
    let problem = match (responsive.len(), silent.len()) {
        (0, _) if existed_before => ServiceProblem::NoGateway,
        (_, 0) => return None,
        (all, hung) if all == hung => ServiceProblem::AllGatewaysHung(silent),
        _ => ServiceProblem::SomeGatewaysHung(silent),
    };
    Some(finding_without_steps(problem))
}

/// A kind of stateless server, of which any one can do the work of all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrontendKind {
    /// Filers.
    Filers,
    /// S3 gateways.
    Gateways,
}

/// The finding for a single remaining filer or gateway. The masters forget a dead server, so it is missed only by
/// comparison with `largest_set`, the largest set that responded at the same time.
#[must_use]
pub fn single_frontend_finding(
    kind: FrontendKind,
    responsive: &BTreeMap<String, bool>,
    largest_set: &BTreeSet<String>,
) -> Option<StorageFinding> {
    let (left, _) = responsive
        .first_key_value()
        .filter(|_| responsive.len() == 1 && largest_set.len() > 1)?;
    let gone: Vec<&str> = largest_set
        .iter()
        .filter(|it| *it != left)
        .map(String::as_str)
        .collect();
    Some(finding_without_steps(match kind {
        FrontendKind::Filers => ServiceProblem::OneFilerLeft { left, gone },
        FrontendKind::Gateways => ServiceProblem::OneGatewayLeft { left, gone },
    }))
}
