//! Decides when the table of a bucket may be dropped.
//!
//! A filer sends `DROP TABLE` when it deletes a bucket, and again whenever it reads that deletion in a metadata log. It replays the
//! last minute of those logs at startup, when the table may belong to a new bucket of the same name. Only a real deletion goes on to
//! delete the bucket's row in `filemeta`, so the drop is deferred until that statement.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::Moment;

/// The two statements of a real deletion are consecutive, but a database failover may come between them.
const DEFERRED_FOR: Duration = Duration::from_mins(10);

/// The handling of a statement from the filer.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action<'a> {
    Forward,
    /// Report success without running it.
    Skip,
    /// Drop this table, then forward the statement.
    DropFirst(&'a str),
}

/// The deferred drops of one filer, across its connections.
#[derive(Debug, Default)]
pub(super) struct TableDrops {
    deferred: BTreeMap<String, Moment>,
}

impl TableDrops {
    pub(super) fn decide<'a>(&mut self, sql: &'a str, now: Moment) -> Action<'a> {
        let is_recent = |at: &Moment| now.since(*at) < DEFERRED_FOR;
        if let Some(table) = dropped_table(sql) {
            self.deferred.retain(|_, at| is_recent(at));
            self.deferred.insert(table.to_owned(), now);
            return Action::Skip;
        }
        // Filers with different store ids replay an update of a bucket as a delete and an insert, without a drop.
        match deleted_bucket(sql) {
            Some(bucket) if self.deferred.get(bucket).is_some_and(is_recent) => Action::DropFirst(bucket),
            _ => Action::Forward,
        }
    }

    /// Records that the database has dropped the table.
    pub(super) fn dropped(&mut self, table: &str) {
        self.deferred.remove(table);
    }
}

fn dropped_table(sql: &str) -> Option<&str> {
    let name = sql.strip_prefix("DROP TABLE ")?.trim_start_matches("IF EXISTS ");
    name.strip_prefix('`')?.strip_suffix('`')
}

fn deleted_bucket(sql: &str) -> Option<&str> {
    let condition = sql.strip_prefix("DELETE FROM `filemeta` WHERE `dirhash` = ")?;
    let (_, rest) = condition.split_once(" AND `name` = '")?;
    let name = rest.strip_suffix("' AND `directory` = '/buckets'")?;
    let is_plain = name.chars().all(|it| it.is_alphanumeric() || ".-_".contains(it));
    (is_plain && name != "filemeta").then_some(name)
}

#[cfg(test)]
mod tests {
    use quorate_api::clock::Clock;

    use super::*;

    fn delete(name: &str, directory: &str) -> String {
        format!("DELETE FROM `filemeta` WHERE `dirhash` = -7 AND `name` = '{name}' AND `directory` = '{directory}'")
    }

    #[test]
    fn a_table_is_dropped_only_together_with_its_bucket() {
        let (mut drops, now, row) = (TableDrops::default(), Clock.now(), delete("a.b", "/buckets"));
        for sql in ["DROP TABLE `a.b`", "DROP TABLE IF EXISTS `a.b`"] {
            assert_eq!(drops.decide(&row, now), Action::Forward);
            assert_eq!(drops.decide(sql, now), Action::Skip);
            assert_eq!(drops.decide(&delete("a.b", "/data"), now), Action::Forward);
            assert_eq!(drops.decide(&row, now), Action::DropFirst("a.b"));
            assert_eq!(drops.decide(&row, now.after(DEFERRED_FOR)), Action::Forward);
            drops.dropped("a.b");
        }
    }

    #[test]
    fn no_bucket_name_drops_another_table() {
        let (mut drops, now) = (TableDrops::default(), Clock.now());
        for name in ["filemeta", "a`, `b"] {
            assert_eq!(drops.decide(&format!("DROP TABLE `{name}`"), now), Action::Skip);
            assert_eq!(drops.decide(&delete(name, "/buckets"), now), Action::Forward);
        }
    }
}
