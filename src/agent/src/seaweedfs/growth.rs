//! Limits how many volumes a master creates when a bucket has no writable one.
//!
//! SeaweedFS creates up to seven. That can happen after each failure, because volumes under repair take no writes,
//! and a volume keeps its slots permanently. One is enough: the supervisors add those needed to survive the loss of a
//! server.

use std::fs;

use toml::Table;

use super::filer_config::locate_named;

/// The keys of `[master.volume_growth]` for replicated volumes, and the variables that override them.
const COUNTS: [(&str, &str); 2] = [
    ("copy_2", "WEED_MASTER_VOLUME_GROWTH_COPY_2"),
    ("copy_3", "WEED_MASTER_VOLUME_GROWTH_COPY_3"),
];

/// Variables for the counts that `master.toml` does not set. Servers other than masters ignore them.
pub(super) fn defaults(command: &[String]) -> Vec<(&'static str, &'static str)> {
    // The master itself reports a file that is unreadable or invalid. Its keys are case-insensitive.
    let text = locate_named(command, "master.toml").and_then(|file| fs::read_to_string(file).ok());
    let Ok(file) = text.unwrap_or_default().to_lowercase().parse::<Table>() else {
        return Vec::new();
    };
    let configured = |key: &str| file.get("master")?.get("volume_growth")?.get(key);
    let unset = COUNTS.into_iter().filter(|(key, _)| configured(key).is_none());
    unset.map(|(_, variable)| (variable, "1")).collect()
}
