//! Makes the deletion of an empty directory safe against concurrent uploads.
//!
//! A filer deletes a directory in three statements, without a transaction: it lists the children, deletes all children, and deletes
//! the directory's row. The empty-folder cleaner does so, and so does `DELETE prefix/`. These rules keep a concurrent upload:
//!
//! | Statement | Rule |
//! |---|---|
//! | delete the children | skipped if the listing was empty |
//! | then delete the directory | only if it is still empty |
//! | insert an entry | afterwards, restore any directory above it that has just been deleted |
//! | the cleaner counts the children | fails unless the path is a directory, because the cleaner would delete an object of that name |

use std::collections::VecDeque;
use std::time::Duration;

use quorate_model::Moment;

use super::directory::Directory;

/// The `LIMIT` that identifies the listing before a deletion, and the cleaner's count.
const DELETION_LIMIT: &str = "1026";
const CLEANER_LIMIT: &str = "1002";
/// The statements of a deletion are consecutive, but a database failover may come between them.
const STEP_TIMEOUT: Duration = Duration::from_mins(10);
/// A client's listing can have the cleaner's limit too, and passes when it is retried. The cleaner runs only every 10 s.
const RETRY_WITHIN: Duration = Duration::from_secs(5);
/// The most entries per queue: far more than a filer has connections.
const PENDING_MAX: usize = 4096;

/// The handling of a statement from the filer.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Guard {
    /// Forward it, and call [`DirectoryDeletes::record_empty_listing`] if it returns no row.
    WatchListing(Directory),
    /// Report success without running it.
    Skip,
    DeleteIfEmpty(Directory),
    /// Forward it, and restore this directory and its ancestors before the reply.
    RestoreAncestors(Directory),
    /// Forward it only if the path is a directory; otherwise call [`DirectoryDeletes::refused`].
    RequireDirectory(Directory),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    ListedEmpty,
    KeptChildren,
}

/// The deletions in progress at one filer, across its connections.
#[derive(Debug, Default)]
pub(super) struct DirectoryDeletes {
    pending: VecDeque<(Directory, Step, Moment)>,
    refused: VecDeque<(Directory, Moment)>,
}

impl DirectoryDeletes {
    /// `sql` may be only the start of an `INSERT`. None if the statement needs no guard.
    pub(super) fn decide(&mut self, sql: &str, now: Moment) -> Option<Guard> {
        if let Some(rest) = sql.strip_prefix("SELECT `name`, `meta` FROM `") {
            return self.listing(rest, now);
        }
        if let Some(rest) = sql.strip_prefix("DELETE FROM `") {
            return self.deletion(rest, now);
        }
        // `upsertQuery` is the user's text, but its values are always the hash, the name, the directory and the entry.
        let (verb, rest) = sql.split_once('`')?;
        let verb = verb.split_whitespace().next()?.to_ascii_uppercase();
        let (table, rest) = rest.split_once('`').filter(|_| verb == "INSERT" || verb == "REPLACE")?;
        let (_name, rest) = next_string(rest)?;
        Directory::new(table, &next_string(rest)?.0).map(Guard::RestoreAncestors)
    }

    fn listing(&self, sql: &str, now: Moment) -> Option<Guard> {
        let (table, rest) = table_and_condition(sql)?;
        let (path, rest) = next_string(rest.strip_prefix("`name` > '' AND `directory` = ")?)?;
        let directory = Directory::new(table, &path)?;
        let is_retry = |(known, at): &(Directory, Moment)| *known == directory && now.since(*at) < RETRY_WITHIN;
        let rest = rest
            .strip_prefix(" AND `name` LIKE '%'")?
            .trim_start_matches(" ESCAPE '!'");
        match rest.strip_prefix(" ORDER BY `name` ASC LIMIT ")? {
            DELETION_LIMIT => Some(Guard::WatchListing(directory)),
            CLEANER_LIMIT if !self.refused.iter().any(is_retry) => Some(Guard::RequireDirectory(directory)),
            _ => None,
        }
    }

    fn deletion(&mut self, sql: &str, now: Moment) -> Option<Guard> {
        let (table, condition) = table_and_condition(sql)?;
        let (first, rest) = next_string(condition)?;
        if condition.starts_with("`directory`") {
            let directory = Directory::new(table, &first)?;
            let Some(directory) = self.take(&directory, Step::ListedEmpty, now) else {
                // A recursive deletion removes the rows of empty subdirectories with this statement, and not one by one.
                self.pending
                    .retain(|(child, step, _)| *step == Step::ListedEmpty || !child.is_in(&directory));
                return None;
            };
            push(&mut self.pending, (directory, Step::KeptChildren, now));
            return Some(Guard::Skip);
        }
        let path = format!("{}/{first}", next_string(rest)?.0.trim_end_matches('/'));
        let directory = Directory::new(table, &path)?;
        // From 4.42 on, a filer deletes no children after an empty listing.
        let mut steps = [Step::KeptChildren, Step::ListedEmpty].into_iter();
        steps
            .find_map(|step| self.take(&directory, step, now))
            .map(Guard::DeleteIfEmpty)
    }

    fn take(&mut self, directory: &Directory, step: Step, now: Moment) -> Option<Directory> {
        self.pending.retain(|(.., at)| now.since(*at) < STEP_TIMEOUT);
        let index = self.pending.iter().position(|it| it.0 == *directory && it.1 == step)?;
        self.pending.remove(index).map(|(directory, ..)| directory)
    }

    pub(super) fn record_empty_listing(&mut self, directory: Directory, now: Moment) {
        push(&mut self.pending, (directory, Step::ListedEmpty, now));
    }

    pub(super) fn refused(&mut self, directory: Directory, now: Moment) {
        push(&mut self.refused, (directory, now));
    }
}

fn push<T>(queue: &mut VecDeque<T>, item: T) {
    if queue.len() >= PENDING_MAX {
        queue.pop_front();
    }
    queue.push_back(item);
}

/// The table, and the condition after that on `dirhash`.
fn table_and_condition(sql: &str) -> Option<(&str, &str)> {
    let (table, rest) = sql.split_once("` WHERE `dirhash` = ")?;
    Some((table, rest.split_once(" AND ")?.1))
}

/// The value of the first string literal, and the text after it.
fn next_string(sql: &str) -> Option<(String, &str)> {
    let (mut value, mut rest) = (String::new(), sql.split_once('\'')?.1.chars());
    loop {
        value.push(match rest.next()? {
            '\'' if rest.as_str().starts_with('\'') => rest.next()?,
            '\'' => return Some((value, rest.as_str())),
            '\\' => match rest.next()? {
                '0' => '\0',
                'n' => '\n',
                'r' => '\r',
                'Z' => '\x1a',
                escaped => escaped,
            },
            plain => plain,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHILDREN: &str = r"DELETE FROM `b` WHERE `dirhash` = -7 AND `directory` = '/a/it\'s'";
    const ROW: &str = "DELETE FROM `b` WHERE `dirhash` = 3 AND `name` = 'it''s' AND `directory` = '/a'";

    fn directory() -> Directory {
        Directory::new("b", "/a/it's").unwrap()
    }

    #[test]
    fn only_a_deletion_that_saw_no_children_spares_them() {
        let (mut deletes, now) = (DirectoryDeletes::default(), Moment::ZERO);
        for concurrent in 0..3 {
            (0..concurrent).for_each(|_| deletes.record_empty_listing(directory(), now));
            for _ in 0..concurrent {
                assert_eq!(deletes.decide(CHILDREN, now), Some(Guard::Skip));
                assert_eq!(deletes.decide(ROW, now), Some(Guard::DeleteIfEmpty(directory())));
            }
            assert_eq!([CHILDREN, ROW].map(|sql| deletes.decide(sql, now)), [None, None]);
        }
    }

    #[test]
    fn a_deletion_by_seaweedfs_4_53_is_guarded() {
        let (mut deletes, now) = (DirectoryDeletes::default(), Moment::ZERO);
        let listing = "SELECT `name`, `meta` FROM `b` WHERE `dirhash` = -7 AND `name` > '' AND `directory` = '/a/it''s' \
                       AND `name` LIKE '%' ESCAPE '!' ORDER BY `name` ASC LIMIT 1026";
        assert_eq!(deletes.decide(listing, now), Some(Guard::WatchListing(directory())));
        deletes.record_empty_listing(directory(), now);
        assert_eq!(deletes.decide(ROW, now), Some(Guard::DeleteIfEmpty(directory())));
        assert_eq!(deletes.decide(ROW, now), None);
    }

    #[test]
    fn a_name_cannot_be_mistaken_for_the_directory() {
        let sql =
            r"INSERT INTO `b` (`dirhash`,`name`,`directory`,`meta`) VALUES (1,'x\',\'/y\\','/a/it\'s',_binary'cut";
        assert_eq!(
            DirectoryDeletes::default().decide(sql, Moment::ZERO),
            Some(Guard::RestoreAncestors(directory()))
        );
    }
}
