//! The memory that this process may use.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

/// The smallest of the machine's memory and the cgroup limits, in MiB; 0 if none can be read.
pub(super) static LIMIT_MIB: LazyLock<usize> =
    LazyLock::new(|| limit_mib(|path| fs::read_to_string(path).unwrap_or_default()));

fn limit_mib(read: impl Fn(&Path) -> String) -> usize {
    let mib = |text: &str, per_mib: usize| text.trim().parse::<usize>().ok().map(|number| number / per_mib);
    let machine = read(Path::new("/proc/meminfo"));
    let machine = machine
        .lines()
        .find_map(|line| mib(line.strip_prefix("MemTotal:")?.strip_suffix("kB")?, 1024));
    let mut limits = vec![machine];
    let groups = read(Path::new("/proc/self/cgroup"));
    for (marker, root, file) in [
        ("0::/", "/sys/fs/cgroup", "memory.max"),
        (":memory:/", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
    ] {
        let (_, own) = groups
            .lines()
            .find_map(|line| line.split_once(marker))
            .unwrap_or_default();
        for group in Path::new(own).ancestors() {
            limits.push(mib(&read(&Path::new(root).join(group).join(file)), 1 << 20));
        }
    }
    limits.into_iter().flatten().min().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_any_enclosing_cgroup_applies() {
        for (limited, expected) in [
            ("/sys/fs/cgroup/memory.max", 256),
            ("/sys/fs/cgroup/a/b/memory.max", 256),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", 256),
            ("/sys/fs/cgroup/other/memory.max", 1024),
        ] {
            let found = limit_mib(|path| {
                String::from(match path.to_str().unwrap() {
                    "/proc/meminfo" => "MemTotal:  1048576 kB\n",
                    "/proc/self/cgroup" => "0::/a/b\n",
                    path if path == limited => "268435456\n",
                    _ => "max\n",
                })
            });
            assert_eq!(found, expected, "{limited}");
        }
    }
}
