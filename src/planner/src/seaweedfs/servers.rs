//! Findings about servers: volume servers that hang, are gone or are full, and failures of masters, filers and
//! gateways.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{Disk, StorageFinding, Topology};
use quorate_model::{Bytes, Finding, FindingCode, Severity};

pub(super) fn none_registered() -> StorageFinding {
    StorageFinding {
        finding: Finding::new(
            FindingCode::ServersUnheard,
            Severity::Critical,
            "no volume server is registered with the leading master".to_owned(),
            "they register within a minute of an election; otherwise start them".to_owned(),
        ),
        steps: Vec::new(),
    }
}

/// The finding for hung volume servers, which count as lost.
#[must_use]
pub fn hangs(silent: &BTreeSet<String>) -> Option<StorageFinding> {
    let names: Vec<&str> = silent.iter().map(String::as_str).collect();
    (!silent.is_empty()).then(|| StorageFinding {
        finding: Finding::new(
            FindingCode::ServersHang,
            Severity::Warning,
            format!("volume servers that do not answer: {}", names.join(", ")),
            "check their hosts and disks; `quorate storage serve` restarts a frozen server".to_owned(),
        ),
        steps: Vec::new(),
    })
}

/// The finding for unresponsive masters. `all` is the number of masters.
#[must_use]
pub fn masters(silent: &BTreeSet<String>, all: usize) -> Option<StorageFinding> {
    let names: Vec<&str> = silent.iter().map(String::as_str).collect();
    (!silent.is_empty()).then(|| {
        StorageFinding {
finding: Finding::new(
FindingCode::MastersHang,
Severity::Warning,
format!("{} of {all} masters do not answer: {}", names.len(), names.join(", ")),
"check their hosts and restart them. Servers that do not run under `quorate storage serve` stay with a hung master for \
                 over a minute, and their uploads wait"
            .to_owned(),
),
steps: Vec::new(),
}
    })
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
pub fn scripts(text: &str, servers: usize) -> Option<StorageFinding> {
    let commands = text
        .split(['\n', ';'])
        .filter_map(|line| line.split_whitespace().next());
    // With three servers, one holds five of the 14 shards, but only four may be lost.
    let harms = |command: &&str| COMPETING.contains(command) || *command == "ec.encode" && servers < 4;
    let found: Vec<&str> = commands.filter(harms).collect();
    (!found.is_empty()).then(|| {
        StorageFinding {
finding: Finding::new(
FindingCode::MastersScripts,
Severity::Warning,
format!(
            "the masters' maintenance scripts move or delete copies without a grace period or quarantine: {}",
            found.join(", ")
        ),
"take these lines out of `[master.maintenance]` in master.toml, and restart the masters one after the other"
                .to_owned(),
),
steps: Vec::new(),
}
    })
}

/// The finding for known volume servers that have disappeared. Their volumes are re-replicated after `grace_s` seconds.
#[must_use]
pub fn gone_servers(gone: &BTreeSet<String>, grace_s: u32) -> Option<StorageFinding> {
    let names: Vec<&str> = gone.iter().map(String::as_str).collect();
    (!gone.is_empty()).then(|| StorageFinding {
finding: Finding::new(
FindingCode::ServersGone,
Severity::Warning,
format!("volume servers that are gone: {}", names.join(", ")),
format!(
            "restart them with their data. Missing copies are replaced after {grace_s} s or their bucket's grace; a server that is gone \
             for good is forgotten after an hour"
        ),
),
steps: Vec::new(),
})
}

/// The finding for running volume servers that have not registered with the leading master. After an election they
/// register one by one.
#[must_use]
pub fn unregistered_finding(running: &BTreeSet<String>) -> StorageFinding {
    let names: Vec<&str> = running.iter().map(String::as_str).collect();
    StorageFinding {
        finding: Finding::new(
            FindingCode::ServersUnheard,
            Severity::Warning,
            format!(
                "running volume servers have not registered with the leading master: {}",
                names.join(", ")
            ),
            "wait: they register within a minute of an election, and repairs are suspended until then".to_owned(),
        ),
        steps: Vec::new(),
    }
}

/// The equivalent for a one-off check, which cannot know which servers are running.
#[must_use]
pub fn new_leader() -> StorageFinding {
    StorageFinding {
        finding: Finding::new(
            FindingCode::MastersNew,
            Severity::Notice,
            "the leading master was just elected, and may not list all volume servers".to_owned(),
            "if copies seem to be missing, check again in 15 seconds".to_owned(),
        ),
        steps: Vec::new(),
    }
}

/// Volume servers with less than their minimum free space. SeaweedFS stops writing there too, but checks only once a
/// minute.
#[must_use]
pub fn exhausted(disks_by_server: &BTreeMap<String, Disk>) -> BTreeSet<String> {
    let full = disks_by_server.iter().filter(|(_, disk)| disk.free < disk.reserve);
    full.map(|(server, _)| server.clone()).collect()
}

/// Reports the volume servers without disk space for another copy. In `topology`, it clears their free slots and marks
/// the copies of [`exhausted`] ones as read-only.
#[must_use]
pub fn disks(topology: &mut Topology, disks_by_server: &BTreeMap<String, Disk>) -> Option<StorageFinding> {
    let volumes = topology.servers.values().flat_map(|server| server.volumes.values());
    let largest = volumes.map(|volume| volume.size).max().unwrap_or_default();
    let full = disks_by_server
        .iter()
        .filter(|(_, disk)| disk.usable() < largest.max(1));
    let named: Vec<String> = full
        .clone()
        .map(|(server, disk)| {
            format!(
                "{server} ({} of {} free, minimum {})",
                Bytes(disk.free),
                Bytes(disk.total),
                Bytes(disk.reserve)
            )
        })
        .collect();
    let exhausted = exhausted(disks_by_server);
    for (server, _) in full {
        if let Some(known) = topology.servers.get_mut(server) {
            known.free = 0;
            let is_exhausted = exhausted.contains(server);
            known
                .volumes
                .values_mut()
                .for_each(|copy| copy.read_only |= is_exhausted);
        }
    }
    (!named.is_empty()).then(|| StorageFinding {
        finding: Finding::new(
            FindingCode::ServersDisk,
            Severity::Warning,
            format!("volume servers without room for another volume: {}", named.join(", ")),
            "free space there or enlarge the file system; no copies are made there until then".to_owned(),
        ),
        steps: Vec::new(),
    })
}

/// A failed read from the filers, with its error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FilerReadError {
    /// Object names: the metadata store is unavailable.
    Names(String),
    /// A file with replication settings.
    Rules(String),
}

/// The finding for the filers, which hold all object names. `responsive`: whether each filer that the masters list
/// responds. `read_error`: a failed read from one that does.
#[must_use]
pub fn filers(responsive: &BTreeMap<String, bool>, read_error: Option<&FilerReadError>) -> Option<StorageFinding> {
    let silent = responsive.iter().filter(|(_, responds)| !**responds);
    let silent: Vec<&str> = silent.map(|(address, _)| address.as_str()).collect();
    let machines = "check their hosts and logs, and restart them";
    let (code, severity, problem, remedy) = if responsive.is_empty() {
        let problem = "no filer is running: all S3 requests fail";
        (
            FindingCode::FilersNone,
            Severity::Critical,
            problem.to_owned(),
            machines,
        )
    } else if silent.len() == responsive.len() {
        let problem = format!("no filer answers, and so no S3 gateway: {} hang", silent.join(", "));
        (FindingCode::FilersHang, Severity::Critical, problem, machines)
    } else if let Some(FilerReadError::Names(why)) = read_error {
        let problem = format!("the filers cannot query their metadata store: {why}");
        let remedy = "check that database and the filers' logs";
        (FindingCode::FilersNames, Severity::Critical, problem, remedy)
    } else if let Some(FilerReadError::Rules(why)) = read_error {
        let problem = format!("the replication settings in the filers are unreadable: {why}");
        (
            FindingCode::FilersRules,
            Severity::Warning,
            problem,
            "correct or delete that file; policies cannot be edited until then",
        )
    } else if silent.is_empty() {
        return None;
    } else {
        let problem = format!("filers that do not answer: {}", silent.join(", "));
        (FindingCode::FilersHang, Severity::Warning, problem, machines)
    };
    Some(StorageFinding {
        finding: Finding::new(code, severity, problem, remedy.to_owned()),
        steps: Vec::new(),
    })
}

/// The finding for the S3 gateways. `responsive`: whether each gateway that the masters list responds. Having none is a
/// problem only if there were some before.
#[must_use]
pub fn gateways(responsive: &BTreeMap<String, bool>, existed_before: bool) -> Option<StorageFinding> {
    let silent = responsive.iter().filter(|(_, responds)| !**responds);
    let silent: Vec<&str> = silent.map(|(address, _)| address.as_str()).collect();
    let (code, severity, problem) = match (responsive.len(), silent.len()) {
        (0, _) if existed_before => {
            let problem = "no S3 gateway is running".to_owned();
            (FindingCode::GatewaysNone, Severity::Critical, problem)
        }
        (_, 0) => return None,
        (all, hang) if all == hang => {
            let problem = format!("no S3 gateway answers: {} hang", silent.join(", "));
            (FindingCode::GatewaysHang, Severity::Critical, problem)
        }
        _ => {
            let problem = format!("S3 gateways that do not answer: {}", silent.join(", "));
            (FindingCode::GatewaysHang, Severity::Warning, problem)
        }
    };
    Some(StorageFinding {
        finding: Finding::new(
            code,
            severity,
            problem,
            "check their hosts and logs, and restart them".to_owned(),
        ),
        steps: Vec::new(),
    })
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
pub fn single_frontend(
    front: FrontendKind,
    responsive: &BTreeMap<String, bool>,
    largest_set: &BTreeSet<String>,
) -> Option<StorageFinding> {
    let (left, _) = responsive
        .first_key_value()
        .filter(|_| responsive.len() == 1 && largest_set.len() > 1)?;
    let lost: Vec<&str> = largest_set
        .iter()
        .filter(|it| *it != left)
        .map(String::as_str)
        .collect();
    let (code, what) = match front {
        FrontendKind::Filers => (FindingCode::FilersOne, "filers"),
        FrontendKind::Gateways => (FindingCode::GatewaysOne, "S3 gateways"),
    };
    Some(StorageFinding {
        finding: Finding::new(
            code,
            Severity::Warning,
            format!(
                "{what} that are gone: {}. Only {left} is left, and its failure would stop S3",
                lost.join(", ")
            ),
            "restart them; a server that was removed on purpose is forgotten after a day".to_owned(),
        ),
        steps: Vec::new(),
    })
}
