//! What a process has used, by its own account.

use std::fs;

use anyhow::{Context as _, Result};

/// CPU time of all its threads, in nanoseconds. `/proc/PID/stat` counts in hundredths of a second, which is the time of
/// three hundred queries.
#[cfg(feature = "bench")]
pub(in crate::bench) fn cpu_ns(pid: i32) -> Result<u64> {
    let mut total = 0_u64;
    for thread in fs::read_dir(format!("/proc/{pid}/task")).with_context(|| format!("process {pid} is gone"))? {
        // A thread may exit during the scan.
        let Ok(text) = fs::read_to_string(thread?.path().join("schedstat")) else {
            continue;
        };
        let spent = text.split_whitespace().next().context("empty schedstat")?;
        total = total.saturating_add(spent.parse()?);
    }
    Ok(total)
}

/// Its CPU time in clock ticks: outside the kernel, and inside.
#[cfg(feature = "bench")]
pub(in crate::bench) fn ticks(pid: i32) -> Result<[u32; 2]> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).with_context(|| format!("process {pid} is gone"))?;
    // `utime` and `stime` of proc(5); the name before them may have spaces.
    let mut fields = stat.rsplit_once(") ").context("no name")?.1.split(' ').skip(11);
    let mut next = || anyhow::Ok(fields.next().context("no times")?.parse()?);
    Ok([next()?, next()?])
}

/// Clock ticks of all processors since the machine's start: those at work, and all.
#[cfg(feature = "bench")]
pub(in crate::bench) fn machine_ticks() -> Result<[u64; 2]> {
    let stat = fs::read_to_string("/proc/stat")?;
    // The first line of proc_stat(5), without the guests, which count twice.
    let ticks = stat.split_whitespace().skip(1).take(8).map(str::parse);
    let ticks: Vec<u64> = ticks.collect::<Result<_, _>>()?;
    let (all, idle) = (ticks.iter().sum::<u64>(), ticks.iter().skip(3).take(2).sum::<u64>());
    Ok([all - idle, all])
}

/// Resident memory in KiB.
pub(in crate::bench) fn resident_kib(pid: i32) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).with_context(|| format!("process {pid} is gone"))?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))
        .context("no VmRSS")?;
    Ok(line.trim().trim_end_matches("kB").trim().parse()?)
}
