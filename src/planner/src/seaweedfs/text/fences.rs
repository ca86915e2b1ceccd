//! The text of fences for bad disks and network faults.

use std::collections::BTreeSet;
use std::fmt;

use quorate_model::seaweedfs::StorageFinding;
use quorate_model::{Finding, FindingCode, Severity};

use crate::seaweedfs::Outlier;

impl fmt::Display for Outlier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk(server) => write!(f, "the disk of volume server {server} is much worse than the others"),
            Self::Host(host) => write!(f, "host {host} loses packets, or is at one end of a broken link"),
        }
    }
}

pub(in crate::seaweedfs) fn fenced_hosts_finding(
    hosts: &BTreeSet<&str>,
    stopped_filers: &BTreeSet<String>,
) -> Option<StorageFinding> {
    let hosts = hosts.iter().map(|host| format!("host {host} is fenced"));
    let filers = stopped_filers.iter().map(|filer| format!("filer {filer} is stopped"));
    let measures = Vec::from_iter(hosts.chain(filers));
    let problem = format!("because of packet loss or a broken link, {}", measures.join(" and "));
    let remedy = "repair the network. The volume server and the filer return after 30 s without loss, or after five \
        minutes following a relapse";
    let finding = Finding::new(FindingCode::NetworkLoss, Severity::Warning, problem, remedy.to_owned());
    (!measures.is_empty()).then(|| finding.into())
}
