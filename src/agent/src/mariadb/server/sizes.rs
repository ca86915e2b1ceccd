//! Detects a server that still has the small default sizes on a machine with much more memory.

use std::fs;

use quorate_mariadb::config::Tuning;
use quorate_model::{Finding, FindingCode, Severity};

/// Where a container finds its memory limit: cgroup v2, then v1.
const LIMITS: [&str; 2] = [
    "/sys/fs/cgroup/memory.max",
    "/sys/fs/cgroup/memory/memory.limit_in_bytes",
];
/// Smaller machines have no memory to spare.
const LARGE_MIB: u64 = 4 * 1024;
/// A buffer pool smaller than the memory divided by this is probably unintentional. Half to three quarters is usual.
const SHARE_MIN: u64 = 16;

/// A finding if the buffer pool is far too small for the machine.
pub(super) fn sizes_finding(tuning: &Tuning, memory_mib: u64) -> Option<Finding> {
    let pool = u64::from(tuning.buffer_pool_mib);
    if memory_mib < LARGE_MIB || pool.saturating_mul(SHARE_MIN) >= memory_mib {
        return None;
    }
    let redo = tuning.redo_log_mib;
    Some(Finding {
        code: FindingCode::SizesLaboratory,
        severity: Severity::Warning,
        problem: format!("the buffer pool has {pool} MiB and the redo log {redo} MiB, of {memory_mib} MiB of memory"),
        lost_guarantee:
            "speed: rows are read from disk again and again, and a replica may not keep up with its primary".to_owned(),
        remedy:
            "raise the buffer pool to about half of the memory available to MariaDB: set mariadb.buffer_pool_mib in \
             hosts.yaml, then rerun `quorate init` and install.sh. Without `quorate init`, set \
             server.sizes.buffer_pool_mib in each agent's configuration, and redo_log_mib to a quarter of it. \
             Restart the replicas' agents one at a time, switch over, then restart the former primary's"
                .to_owned(),
    })
}

/// The memory of this machine, or of this container if it has a limit.
pub(crate) fn memory_mib() -> Option<u64> {
    let machine = fs::read_to_string("/proc/meminfo").ok()?;
    let limit = LIMITS.iter().find_map(|path| fs::read_to_string(path).ok());
    memory(&machine, &limit.unwrap_or_default())
}

fn memory(machine: &str, limit: &str) -> Option<u64> {
    let total = machine.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let total: u64 = total.trim().strip_suffix("kB")?.trim().parse().ok()?;
    let limit: Option<u64> = limit.trim().parse().ok();
    Some(limit.map_or(total / 1024, |limit| (limit / (1024 * 1024)).min(total / 1024)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_found_on_a_large_machine_only() {
        let lab = Tuning::lab();
        assert_eq!(sizes_finding(&lab, 2 * 1024), None);
        let found = sizes_finding(&lab, 64 * 1024).unwrap();
        assert!(
            found.problem.contains("48 MiB") && found.problem.contains("65536 MiB"),
            "{found:?}"
        );
        let chosen = Tuning {
            buffer_pool_mib: 32 * 1024,
            ..lab
        };
        assert_eq!(sizes_finding(&chosen, 64 * 1024), None);
    }

    #[test]
    fn a_container_has_no_more_than_its_limit() {
        let machine = "MemTotal:       24615936 kB\nMemFree: 1 kB\n";
        assert_eq!(memory(machine, "max\n"), Some(24_039));
        assert_eq!(memory(machine, "2147483648\n"), Some(2048));
        assert_eq!(memory("", ""), None);
    }
}
