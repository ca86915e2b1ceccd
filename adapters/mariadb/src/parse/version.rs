//! Parses the output of `mariadbd --version`, and decides whether the failover protocol is safe on that version.

use quorate_model::mariadb::ServerVersion;

/// The tested series, oldest first. Each entry is the first release that truncates unacknowledged transactions when
/// started with `--init-rpl-role=SLAVE` (MDEV-33465).
pub const SUPPORTED: [ServerVersion; 3] = [
    ServerVersion::new(10, 11, 9),
    ServerVersion::new(11, 4, 3),
    ServerVersion::new(11, 8, 1),
];

/// Whether the failover protocol was verified on a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// A tested series, in a release that has the fix.
    Verified,
    /// Newer than all tested series. It may work.
    Untested,
    /// A release that breaks the durability guarantee, or one of a discontinued series.
    Refused,
}

/// Finds the version in the output of `mariadbd --version`; `None` if this is no MariaDB.
#[must_use]
pub fn from_banner(banner: &str) -> Option<ServerVersion> {
    let after = banner.split("Ver ").nth(1)?;
    let word = after.split_whitespace().next()?;
    let (numbers, rest) = word.split_once('-')?;
    if !rest.starts_with("MariaDB") {
        return None;
    }
    let mut parts = numbers.splitn(3, '.').map(|part| part.parse().ok());
    Some(ServerVersion::new(parts.next()??, parts.next()??, parts.next()??))
}

/// Whether a version may be used.
#[must_use]
pub fn support(version: ServerVersion) -> Support {
    let [.., newest] = SUPPORTED;
    if version.series() > newest.series() {
        return Support::Untested;
    }
    let known = SUPPORTED
        .iter()
        .find(|supported| supported.series() == version.series());
    match known {
        Some(oldest) if version >= *oldest => Support::Verified,
        _ => Support::Refused,
    }
}

/// [`SUPPORTED`], formatted for a message.
#[must_use]
pub fn supported() -> String {
    let [first, second, third] = SUPPORTED;
    format!("{first}, {second}, {third} or a later release of one of these series")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(banner: &str) -> Option<String> {
        from_banner(banner).map(|version| version.to_string())
    }

    #[test]
    fn reads_debian_and_upstream_banners() {
        let debian = "mariadbd  Ver 10.11.19-MariaDB-0+deb12u1 for debian-linux-gnu on x86_64 (Debian 12)";
        assert_eq!(version(debian).as_deref(), Some("10.11.19"));
        assert_eq!(
            version("mysqld  Ver 11.4.2-MariaDB for Linux").as_deref(),
            Some("11.4.2")
        );
    }

    #[test]
    fn other_servers_are_not_mistaken_for_mariadb() {
        assert_eq!(
            version("mysqld  Ver 8.0.36 for Linux on x86_64 (MySQL Community Server)"),
            None
        );
        assert_eq!(version(""), None);
    }

    #[test]
    fn the_debian_13_version_is_supported_and_versions_that_cannot_truncate_are_refused() {
        let of = |major, minor, patch| support(ServerVersion::new(major, minor, patch));
        for (minor, patch) in [(4, 3), (4, 10), (8, 2), (8, 9)] {
            assert_eq!(of(11, minor, patch), Support::Verified, "11.{minor}.{patch}");
        }
        assert_eq!(of(10, 11, 9), Support::Verified);
        assert_eq!(of(12, 1, 2), Support::Untested);
        for (major, minor, patch) in [(10, 6, 21), (10, 11, 8), (11, 4, 2), (11, 2, 6), (11, 7, 2)] {
            assert_eq!(of(major, minor, patch), Support::Refused, "{major}.{minor}.{patch}");
        }
    }
}
