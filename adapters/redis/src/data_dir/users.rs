//! ACL users that a server's configuration defines.

use std::collections::BTreeMap;
use std::fs;
use std::time::UNIX_EPOCH;

use quorate_model::UnixMillis;

use super::DataDir;
use crate::peer::acl::text;

impl DataDir {
    /// The `user` lines of the configuration, its includes and the `aclfile`, by user name. They may contain passwords.
    #[must_use]
    pub fn configured_users(&self) -> BTreeMap<String, String> {
        let files: Vec<String> = self
            .config_files
            .iter()
            .flat_map(fs::read)
            .map(|it| text(&it))
            .collect();
        let user = |line: &str| {
            let mut words = line.split_ascii_whitespace();
            words.next().filter(|word| word.eq_ignore_ascii_case("user"))?;
            Some((
                words.next()?.trim_matches('"').to_owned(),
                words.collect::<Vec<_>>().join(" "),
            ))
        };
        files.iter().flat_map(|file| file.lines()).filter_map(user).collect()
    }

    /// The latest modification time of those files.
    #[must_use]
    pub fn configured_at(&self) -> Option<UnixMillis> {
        let latest = self
            .config_files
            .iter()
            .flat_map(fs::metadata)
            .flat_map(|it| it.modified())
            .max()?;
        latest
            .duration_since(UNIX_EPOCH)
            .ok()?
            .as_millis()
            .try_into()
            .ok()
            .map(UnixMillis)
    }
}
