//! The findings that the state machine adds to those of the periodic health check (`doctor`): disk faults, blocked
//! commits, and semi-sync clients that bypass the proxy (`SemiSyncStranger`).

use std::time::Duration;

use quorate_model::mariadb::{ServerFacts, recommended_free_space, space_for_copy};
use quorate_model::{Bytes, Finding, FindingCode, Moment, Severity};

use super::server::Role;
use super::{DiskStatus, Machine};

/// The server can still count a replica for this long after its stream through the proxy ended.
const STALE_MAX: Duration = Duration::from_secs(1);
/// A disk write that takes this long is reported.
const STALLED_AFTER: Duration = Duration::from_secs(1);

/// Detects semi-sync clients that can acknowledge commits but are not replicas connected through the proxy.
#[derive(Debug, Default)]
pub(super) struct UnknownSemiSyncClients {
    /// The number of replicas connected through the proxy.
    pub(super) proxied_replicas: u64,
    since: Option<Moment>,
}

impl UnknownSemiSyncClients {
    pub(super) fn count(&mut self, observation: &ServerFacts, now: Moment) {
        let has_unknown_clients =
            observation.semi_sync_primary_on && observation.semi_sync_clients > self.proxied_replicas;
        self.since = has_unknown_clients.then(|| self.since.unwrap_or(now));
    }

    fn finding(&self, now: Moment) -> Option<Finding> {
        self.since.filter(|since| now.since(*since) >= STALE_MAX)?;
        Some(Finding {
            code: FindingCode::SemiSyncStranger,
            severity: Severity::Critical,
            problem: "a client that is not a replica of this cluster bypasses the agent's proxy and acknowledges commits".to_owned(),
            lost_guarantee: "writes are confirmed to clients although no other node holds them".to_owned(),
            remedy: "on the server's unix socket, find the connections with the command `Binlog Dump` in `SHOW PROCESSLIST` and kill the one \
                     that does not use the replication account; let readers of the binlog connect through a router"
                .to_owned(),
        })
    }
}

impl Machine {
    /// The findings of the health check and those of the state machine.
    pub(super) fn all_findings(&self) -> Vec<Finding> {
        // A deposed primary is killed only once the promise is on disk, which may hang. Until then it correctly has a
        // primary's variables.
        let deposed = self
            .primary()
            .is_some_and(|primary| primary.epoch < self.highest_epoch());
        let doctor_findings = self
            .findings
            .iter()
            .filter(|finding| !(deposed && matches!(finding.code, FindingCode::Variable(_))));
        let machine_findings = [
            self.disk_finding(),
            self.rebuild_space_finding(),
            // A server that is about to be killed still counts replicas that have disconnected.
            self.unknown_semi_sync_clients
                .finding(self.now)
                .filter(|_| !deposed && matches!(self.role(), Some(Role::Primary(_)))),
            self.probes.is_in_disk_wait(self.now).then(disk_wait_finding),
            self.commits_blocked.clone(),
            self.lagging.clone(),
            self.memory_rows_missing.clone(),
            self.self_fence_finding.clone(),
        ];
        machine_findings
            .into_iter()
            .flatten()
            .chain(doctor_findings.cloned())
            .collect()
    }

    fn disk_finding(&self) -> Option<Finding> {
        let stalled = self.probes.report(self.now).disk_stalled;
        let (code, problem, remedy) = match self.probes.disk_fault() {
            Some(DiskStatus::Full(why)) => (
                FindingCode::DiskFull,
                why.clone(),
                "free space there, or enlarge the file system",
            ),
            Some(DiskStatus::Failing(why)) => (
                FindingCode::DiskRefuses,
                why.clone(),
                "see the kernel's log; repair or replace the disk",
            ),
            _ if self.probes.lacks_descriptors => (
                FindingCode::AgentDescriptors,
                "the agent is out of file descriptors".to_owned(),
                "raise its limit of open files (`LimitNOFILE`), or the host's `fs.file-max`",
            ),
            _ if stalled >= STALLED_AFTER => (
                FindingCode::DiskStalled,
                "the disk's write probe timed out".to_owned(),
                "see the kernel's log and what else writes to the disk",
            ),
            Some(DiskStatus::Writable | DiskStatus::NoDescriptors) | None => return self.disk_filling_finding(),
        };
        Some(Finding {
            code,
            severity: Severity::Critical,
            problem,
            lost_guarantee: "this node cannot reliably accept or replicate writes".to_owned(),
            remedy: remedy.to_owned(),
        })
    }

    fn rebuild_space_finding(&self) -> Option<Finding> {
        let free = self.probes.space?.free.saturating_add(self.reclaimable_bytes);
        (self.data_bytes > 0 && free < recommended_free_space(self.data_bytes)).then(|| Finding {
            code: FindingCode::DiskRebuild,
            severity: Severity::Warning,
            problem: format!(
                "a rebuild of this node needs {}, and {} is free",
                Bytes(space_for_copy(self.data_bytes)),
                Bytes(free)
            ),
            lost_guarantee: "recovery: once a copy no longer fits, this node cannot be rebuilt".to_owned(),
            remedy: "enlarge the file system to three times the data; see docs/sizing.md".to_owned(),
        })
    }

    fn disk_filling_finding(&self) -> Option<Finding> {
        let space = self.probes.space.filter(|space| space.is_filling())?;
        Some(Finding {
            code: FindingCode::DiskFilling,
            severity: Severity::Warning,
            problem: format!("the disk with data and binlogs is {} % full", space.used_percent()),
            lost_guarantee: "none yet; once it is full, this node can neither accept nor replicate writes".to_owned(),
            remedy: "enlarge the file system, or free space: delete old data directories in `quarantine`, or keep binlogs for fewer days \
                     (`server.sizes.binlog_days`)"
                .to_owned(),
        })
    }
}

/// Commits are blocked because server threads still sleep in MariaDB's disk-full wait.
fn disk_wait_finding() -> Finding {
    Finding {
        code: FindingCode::CommitsAsleep,
        severity: Severity::Warning,
        problem: "its disk was full, and the server checks for free space only once a minute".to_owned(),
        lost_guarantee: "no write is confirmed until then; nothing is lost".to_owned(),
        remedy: "wait for up to a minute; with a majority of the supervisors it is started again at once".to_owned(),
    }
}
