//! Operating system resources: the limit on open files, which includes connections, and disk space.

use std::io;
use std::path::Path;

use quorate_model::DiskSpace;
use rustix::fs::statvfs;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Enough for all connection limits together. It is no higher because `mariadbd` inherits it and reserves memory in
/// proportion.
const OPEN_FILES_TARGET: u64 = 65_536;

/// Raises the soft limit, which is 1,024 on most systems, as far as the hard limit allows. A failure leaves it as it is.
pub fn raise_file_limit() {
    let current_limit = getrlimit(Resource::Nofile);
    let wanted = current_limit
        .maximum
        .map_or(OPEN_FILES_TARGET, |most| most.min(OPEN_FILES_TARGET));
    if current_limit.current.is_none_or(|current| current >= wanted) {
        return;
    }
    let limit = Rlimit {
        current: Some(wanted),
        maximum: current_limit.maximum,
    };
    match setrlimit(Resource::Nofile, limit) {
        Ok(()) => tracing::debug!(files = wanted, "the limit of open files is raised"),
        Err(error) => tracing::warn!(%error, "the limit of open files cannot be raised"),
    }
}

/// The space on the file system of `folder`, as `df` counts it: blocks reserved for root are neither used nor free.
///
/// # Errors
/// If the directory does not exist.
pub fn disk_space(folder: &Path) -> io::Result<DiskSpace> {
    let found = statvfs(folder)?;
    let used = found.f_blocks.saturating_sub(found.f_bfree);
    Ok(DiskSpace {
        size: used.saturating_add(found.f_bavail).saturating_mul(found.f_frsize),
        free: found.f_bavail.saturating_mul(found.f_frsize),
    })
}
