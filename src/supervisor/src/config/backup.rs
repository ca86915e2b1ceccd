//! The schedule and retention of backups.

use std::collections::BTreeSet;

use quorate_model::backup::{Retention, Spec};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

const DAY_S: u32 = 86_400;

/// When backups run and how long they are kept. The repository is configured in the backup worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BackupConfig {
    /// Seconds between backups. With 0, backups, pruning and drills run only on request.
    pub interval_s: u32,
    /// A time of day in UTC, such as "03:00", to which backups are aligned. The first backup starts at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// Seconds between restore drills; 0 turns them off.
    pub drill_interval_s: u32,
    /// How many backups of each cluster are kept, whatever their age.
    pub keep: u32,
    /// How many days stay restorable.
    pub keep_days: u32,
    /// Archive MariaDB's binlogs for point-in-time restore.
    pub archive: bool,
    /// Clusters that are backed up only on request, such as caches.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub exclude: BTreeSet<String>,
}

impl Default for BackupConfig {
    fn default() -> Self {
        let Retention { keep, keep_days } = Retention::default();
        Self {
            interval_s: DAY_S,
            at: None,
            drill_interval_s: 7 * DAY_S,
            keep,
            keep_days,
            archive: true,
            exclude: BTreeSet::new(),
        }
    }
}

impl BackupConfig {
    /// Checks the section on its own.
    ///
    /// # Errors
    /// Names the key that is wrong, and the allowed values.
    pub fn check(&self) -> Result<(), String> {
        if self.keep == 0 {
            return Err("backup.keep is 0; keep at least 1 backup".to_owned());
        }
        let Some(at) = &self.at else { return Ok(()) };
        if time_of_day(at).is_none() {
            return Err(format!(
                "backup.at: `{at}` is not a time of day; use \"00:00\" to \"23:59\", in UTC"
            ));
        }
        let interval = self.interval_s;
        if interval.is_multiple_of(DAY_S) || DAY_S.is_multiple_of(interval) {
            return Ok(());
        }
        Err(format!(
            "backup.interval_s is {interval}; with `at`, it must be a divisor or a multiple of {DAY_S}"
        ))
    }

    pub(crate) fn spec(&self) -> Spec {
        Spec {
            interval_s: self.interval_s,
            at_s: self.at.as_deref().and_then(time_of_day),
            drill_interval_s: self.drill_interval_s,
            retention: Retention {
                keep: self.keep,
                keep_days: self.keep_days,
            },
            archive: self.archive,
            exclude: self.exclude.clone(),
        }
    }
}

/// Reads an empty `backup:` as the defaults. YAML makes it null, which would silently turn backups off.
pub(super) fn section<'de, D: Deserializer<'de>>(from: D) -> Result<Option<BackupConfig>, D::Error> {
    Ok(Some(Option::<BackupConfig>::deserialize(from)?.unwrap_or_default()))
}

/// `HH:MM` in seconds after midnight.
fn time_of_day(text: &str) -> Option<u32> {
    let number = |digits: &str, end: u32| {
        digits
            .parse::<u32>()
            .ok()
            .filter(|it| *it < end && !digits.starts_with('+'))
    };
    let (hours, minutes) = text.split_once(':').filter(|(_, minutes)| minutes.len() == 2)?;
    Some(number(hours, 24)? * 3600 + number(minutes, 60)? * 60)
}
