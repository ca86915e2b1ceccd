//! Parses the parts of `weed`'s command line that the agent needs. The server itself rejects invalid values.

use std::collections::BTreeSet;

use quorate_model::seaweedfs::ServerRole;
use quorate_seaweedfs::option_values;

/// Each role's subcommand, which is also its switch in `weed server`, and its default port. The first role of a process names it.
const ROLES: [(ServerRole, &str, u16); 4] = [
    (ServerRole::Volume, "volume", 8080),
    (ServerRole::Master, "master", 9333),
    (ServerRole::Filer, "filer", 8888),
    (ServerRole::Gateway, "s3", 8333),
];
/// The default distance between a server's HTTP and gRPC ports.
const GRPC_OFFSET: u16 = 10_000;

#[derive(Debug, Clone, Copy)]
pub(super) struct CommandLine<'a>(pub(super) &'a [String]);

impl CommandLine<'_> {
    /// Whether it has one of these subcommands.
    pub(super) fn has_subcommand(self, subcommands: &[&str]) -> bool {
        self.0.iter().any(|word| subcommands.contains(&word.as_str()))
    }

    pub(super) fn value(self, option: &str) -> Option<String> {
        self.values(option).into_iter().next()
    }

    pub(super) fn values(self, option: &str) -> Vec<String> {
        let mut values = option_values(self.0, &[option]);
        values.retain(|value| !value.is_empty());
        values
    }

    fn bool_flag(self, name: &str) -> Option<bool> {
        self.0.iter().rev().find_map(|word| {
            match word.strip_prefix('-')?.trim_start_matches('-').strip_prefix(name)? {
                "" => Some(true),
                rest => Some(matches!(
                    rest.strip_prefix('=')?.to_lowercase().as_str(),
                    "true" | "t" | "1"
                )),
            }
        })
    }

    pub(super) fn roles(self) -> BTreeSet<ServerRole> {
        // A later word, such as the host in `-ip master`, is no subcommand.
        let mut words = self.0.iter().map(String::as_str);
        let subcommand = words.find(|word| *word == "server" || ROLES.iter().any(|(_, name, _)| name == word));
        let has_gateway = self.bool_flag("s3") == Some(true);
        let roles = ROLES.into_iter().filter(|(role, name, _)| match (subcommand, role) {
            (Some("server" | "filer"), ServerRole::Gateway) => has_gateway,
            (Some("server"), ServerRole::Filer) => has_gateway || self.bool_flag(name) == Some(true),
            (Some("server"), _) => self.bool_flag(name) != Some(false),
            _ => subcommand == Some(*name),
        });
        roles.map(|(role, ..)| role).collect()
    }

    /// The HTTP and gRPC ports of each role.
    pub(super) fn ports(self) -> Vec<(u16, u16)> {
        let roles = self.roles();
        let present = ROLES.into_iter().filter(|(role, ..)| roles.contains(role));
        let ports = present.enumerate().map(|(nth, (_, name, default))| {
            let port = |option: &str| {
                let own = || self.value(option).filter(|_| nth == 0);
                let value = self.value(&format!("{name}.{option}")).or_else(own)?;
                value.parse::<u16>().ok().filter(|port| *port != 0)
            };
            let http = port("port").unwrap_or(default);
            (
                http,
                port("port.grpc").unwrap_or_else(|| http.saturating_add(GRPC_OFFSET)),
            )
        });
        ports.collect()
    }

    /// Defaults that differ from those of recent releases. `weed` reads each flag from the environment too, and ignores variables that it
    /// does not know; a flag takes precedence.
    pub(super) fn defaults(self) -> Vec<(&'static str, &'static str)> {
        let mut variables = vec![("TELEMETRY", "false"), ("MASTER_TELEMETRY", "false")];
        // A gateway without the Iceberg catalog gets no Lance catalog either.
        for (flag, variable) in [("port.iceberg", "PORT_LANCE"), ("s3.port.iceberg", "S3_PORT_LANCE")] {
            variables.extend((self.value(flag).as_deref() == Some("0")).then_some((variable, "0")));
        }
        variables
    }

    /// The data directories.
    pub(super) fn directories(self) -> Vec<String> {
        [self.values("dir"), self.values("mdir")].concat()
    }

    /// The directories that a volume server keeps its indexes in, if not beside the data.
    pub(super) fn index_directories(self) -> Vec<String> {
        [self.values("dir.idx"), self.values("volume.dir.idx")].concat()
    }

    /// The free space below which the volumes in the `nth` directory turn read-only, on a file system of `total` bytes.
    pub(super) fn min_free_bytes(self, nth: usize, total: u64) -> u64 {
        if !self.roles().contains(&ServerRole::Volume) {
            return 0;
        }
        let options = [
            "minFreeSpace",
            "volume.minFreeSpace",
            "minFreeSpacePercent",
            "volume.minFreeSpacePercent",
        ];
        let values = options
            .into_iter()
            .map(|it| self.values(it))
            .find(|it| !it.is_empty())
            .unwrap_or_default();
        // A single value applies to every directory.
        let value = values.get(nth).or_else(|| values.first());
        value.and_then(|value| threshold(value, total)).unwrap_or(total / 100)
    }
}

/// A plain number is a percentage. `G` and `GB` are powers of 1000, `Gi` and `GiB` of 1024.
fn threshold(text: &str, total: u64) -> Option<u64> {
    if let Ok(percent) = text.parse::<f64>() {
        return Some((total as f64 * percent / 100.0) as u64);
    }
    let text = text.to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let unit = unit.trim_end().trim_end_matches('b');
    let (prefix, base) = unit
        .strip_suffix('i')
        .map_or((unit, 1000.0_f64), |prefix| (prefix, 1024.0));
    let (power, _) = (0..)
        .zip(["", "k", "m", "g", "t", "p", "e"])
        .find(|(_, it)| *it == prefix)?;
    Some((number.trim().parse::<f64>().ok()? * base.powi(power)) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn the_minimum_free_space_is_read_for_each_directory() {
        for (line, expected) in [
            ("weed volume", [10, 10]),
            ("weed volume -minFreeSpacePercent 7.5 -minFreeSpace=", [75, 75]),
            (
                "weed volume -minFreeSpace=20,1.5KiB -minFreeSpacePercent=5",
                [200, 1536],
            ),
            ("weed server -volume.minFreeSpace=2G,300B", [2_000_000_000, 300]),
            ("weed master", [0, 0]),
        ] {
            assert_eq!(
                [0, 1].map(|nth| CommandLine(&words(line)).min_free_bytes(nth, 1000)),
                expected,
                "{line}"
            );
        }
    }

    #[test]
    fn the_lance_catalog_is_disabled_with_the_iceberg_catalog() {
        let is_disabled = |line| CommandLine(&words(line)).defaults().contains(&("S3_PORT_LANCE", "0"));
        assert!(is_disabled("weed filer -s3 -s3.port.iceberg=0") && !is_disabled("weed filer -s3"));
    }

    #[test]
    fn each_role_has_its_ports() {
        let ports = |line| CommandLine(&words(line)).ports();
        assert_eq!(ports("weed -v=1 volume -master master -port=1 -port.grpc=2"), [(1, 2)]);
        assert_eq!(ports("weed filer -port 1 -s3"), [(1, 10_001), (8333, 18_333)]);
        assert_eq!(
            ports("weed server -master=false -volume.port=1 -filer"),
            [(1, 10_001), (8888, 18_888)]
        );
    }
}
