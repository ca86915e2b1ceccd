//! The text of findings about volume servers and their capacity.

use quorate_model::seaweedfs::collection_label;
use quorate_model::{Bytes, Finding};

use super::joined;
use crate::seaweedfs::problems::{DiskProblem, ServerProblem};

/// The remedy for a lack of volume slots.
const ADD_SLOTS: &str = "start volume servers that are down, add one, free space where a disk is nearly full, raise \
                         their `-max`, or lower the masters' `-volumeSizeLimitMB`";

impl From<ServerProblem<'_>> for Finding {
    fn from(found: ServerProblem<'_>) -> Self {
        let (code, severity) = found.classify();
        Self::new(code, severity, problem(&found), remedy(&found))
    }
}

fn problem(found: &ServerProblem<'_>) -> String {
    match found {
        ServerProblem::NoneRegistered => "no volume server is registered with the leading master".to_owned(),
        ServerProblem::Unregistered(servers) => format!(
            "running volume servers have not registered with the leading master: {}",
            joined(*servers)
        ),
        ServerProblem::Refused(servers) => {
            let named = servers.iter().map(|(server, host)| match host {
                Some(host) => format!("{server} (host {host})"),
                None => server.clone(),
            });
            format!(
                "volume servers that run, but that the masters do not accept: {}",
                joined(named)
            )
        }
        ServerProblem::BadDisks { problem, disks } => {
            let what = match problem {
                DiskProblem::RefusesWrites => "servers whose disk refuses writes",
                DiskProblem::Stalled => "servers whose disk hangs or is very slow",
                DiskProblem::NoDescriptors => {
                    "servers whose agent is out of file descriptors, and cannot probe the disk"
                }
            };
            let named = disks
                .iter()
                .map(|(server, disk)| format!("{server} (host {}, `{}`)", disk.host, disk.directory));
            format!("{what}: {}", joined(named))
        }
        ServerProblem::Hung(servers) => format!("volume servers that do not answer: {}", joined(*servers)),
        ServerProblem::Gone { servers, .. } => format!("volume servers that are gone: {}", joined(*servers)),
        ServerProblem::DisksFull(disks) => {
            let named = disks.iter().map(|(server, disk)| {
                let [free, total, reserve] = [disk.free, disk.total, disk.reserve].map(Bytes);
                format!("{server} ({free} of {total} free, minimum {reserve})")
            });
            format!("volume servers without room for another volume: {}", joined(named))
        }
        ServerProblem::NoSlotsForNewBuckets {
            with_free_slots,
            servers,
            copies,
        } => format!(
            "{with_free_slots} of {servers} volume servers have room for further volumes, and {copies} copies need \
             {copies}: new buckets cannot be written to"
        ),
        ServerProblem::WritesDependOnServer {
            buckets,
            collection,
            server,
        } => format!(
            "if one more server were lost, {buckets} of the buckets could not be written to: {}, for example, without \
             {server}",
            collection_label(collection)
        ),
        ServerProblem::NoSlotsForRepair { server, volumes } => {
            format!("if {server} were lost, the other servers would lack the slots to repair {volumes} of its volumes")
        }
    }
}

fn remedy(found: &ServerProblem<'_>) -> String {
    match found {
        ServerProblem::NoneRegistered => {
            "they register within a minute of an election; otherwise start them".to_owned()
        }
        ServerProblem::Unregistered(_) => {
            "wait: they register within a minute of an election, and repairs are suspended until then".to_owned()
        }
        ServerProblem::Refused(_) => "see their logs. After `bad certificate`, give them a valid certificate from the \
             cluster's CA and check their clocks; otherwise check their list of masters and the network"
            .to_owned(),
        ServerProblem::BadDisks {
            problem: DiskProblem::NoDescriptors,
            ..
        } => "raise the agent's limit of open files (`LimitNOFILE`), or the host's `fs.file-max`".to_owned(),
        ServerProblem::BadDisks { .. } => {
            "see the kernel's log and what else writes to the disk; repair or replace it. \
             A volume server that is much worse than the others is fenced, and counts as lost, until its disk has \
             worked for 30 s, or for five minutes after a relapse within five minutes"
                .to_owned()
        }
        ServerProblem::Hung(_) => {
            "check their hosts and disks; `quorate storage serve` restarts a frozen server".to_owned()
        }
        ServerProblem::Gone { grace_s, .. } => format!(
            "restart them with their data. Missing copies are replaced after {grace_s} s or their bucket's grace; a \
             server that is gone for good is forgotten after an hour, or by `quorate storage drain`"
        ),
        ServerProblem::DisksFull(_) => {
            "free space there or enlarge the file system; no copies are made there until then".to_owned()
        }
        ServerProblem::NoSlotsForNewBuckets { .. } => format!("{ADD_SLOTS}, or delete buckets"),
        ServerProblem::WritesDependOnServer { .. } | ServerProblem::NoSlotsForRepair { .. } => ADD_SLOTS.to_owned(),
    }
}
