//! Tells the operator what a restore means for the tables that it does not include.

use std::collections::BTreeSet;

use quorate_copy::{Key, KeyColumn, Session, list, sample};
use quorate_sql::quote::{identifier, qualified};

use super::foreign_keys::ForeignKey;
use super::swap::Swap;
use super::{Outcome, Selection};
use crate::{Error, Result};

/// Names the tables outside the selection that a delete in it reaches. Their rows went without a trace in the binlog.
pub(super) async fn note_cascades(scratch: &mut Session, selection: &Selection, outcome: &mut Outcome) -> Result<()> {
    let sql = "SELECT unique_constraint_schema, referenced_table_name, constraint_schema, table_name, delete_rule \
        FROM information_schema.referential_constraints WHERE delete_rule IN ('CASCADE', 'SET NULL')";
    let reached = cascades(&scratch.texts(sql).await?, |schema, table| {
        schema == selection.from.schema && selection.from.includes(table)
    });
    if !reached.is_empty() {
        outcome.note(format!(
            "deletes in {} cascade to {}, whose lost rows this does not bring back. To get them, also restore those tables \
             with --to-gtid {}",
            selection.from,
            sample(&reached),
            outcome.gtid
        ));
    }
    Ok(())
}

/// Each key is a parent's schema and name, a child's, and the rule.
fn cascades(keys: &[[String; 5]], is_selected: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let (mut deleted, mut reached) = (BTreeSet::new(), BTreeSet::new());
    loop {
        let known = deleted.len();
        for [parent_schema, parent, schema, table, rule] in keys {
            let is_source = is_selected(parent_schema, parent) || deleted.contains(&(parent_schema, parent));
            if is_source && !is_selected(schema, table) {
                reached.insert(qualified(schema, table));
                deleted.extend((rule == "CASCADE").then_some((schema, table)));
            }
        }
        if deleted.len() == known {
            return reached.into_iter().collect();
        }
    }
}

/// A foreign key between a restored table, which is in the scratch server's staging schema, and a live one.
struct Link<'a> {
    key: &'a ForeignKey,
    restored: Key<'a>,
    live: Key<'a>,
    is_inbound: bool,
}

fn links<'a>(swap: &'a Swap, schema: &'a str) -> Vec<Link<'a>> {
    let inbound = swap
        .inbound
        .iter()
        .map(|key| (key, key.parent_key(), key.child_key(), true));
    let outbound = swap
        .outbound
        .iter()
        .map(|key| (key, key.child_key(), key.parent_key(), false));
    let links = inbound.chain(outbound).map(|(key, restored, live, is_inbound)| Link {
        key,
        restored: Key { schema, ..restored },
        live,
        is_inbound,
    });
    links.collect()
}

/// Refuses a foreign key whose two ends would differ in type. The server would report a missing index.
pub(super) async fn check_types(scratch: &mut Session, live: &mut Session, staging: &str, swap: &Swap) -> Result<()> {
    let describe = |key: Key<'_>, columns: &[KeyColumn]| {
        let typed = key.columns.iter().zip(columns).map(|(name, it)| {
            let column = format!("{} {} {}", identifier(name), it.column_type, it.collation);
            column.trim_end().to_owned()
        });
        format!("{} ({})", identifier(key.table), list(typed))
    };
    for link in links(swap, staging) {
        if let Some(old) = link.restored.definition(scratch).await?
            && let Some(new) = link.live.definition(live).await?
            && old.iter().zip(&new).any(|(old, new)| !old.fits(new))
        {
            return Err(Error::exists(format!(
                "the key of {} has changed its type, and nothing was changed: the backup has {}, but the cluster has {}. \
                 Restore both tables with --database, drop that foreign key, or restore with --as",
                link.key,
                describe(link.restored, &old),
                describe(link.live, &new)
            )));
        }
    }
    Ok(())
}

/// Counts the rows that the swap leaves without a parent, on either side.
pub(super) async fn note_orphans(
    scratch: &mut Session,
    live: &mut Session,
    staging: &str,
    swap: &Swap,
    outcome: &mut Outcome,
) -> Result<()> {
    let mut tables = Vec::new();
    for link in links(swap, staging) {
        let count = if link.is_inbound {
            link.live.count_orphans(live, link.restored, scratch).await?
        } else {
            link.restored.count_orphans(scratch, link.live, live).await?
        };
        outcome.orphans += count;
        tables.extend((count > 0).then(|| format!("{count} by {}", link.key)));
    }
    if !tables.is_empty() {
        let (orphans, tables) = (outcome.orphans, sample(&tables));
        outcome.warn(format!("{orphans} row(s) are left without a parent: {tables}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_deleted_rows_cascade_further() {
        let keys = [
            ("c", "d", "CASCADE"),
            ("a", "c", "CASCADE"),
            ("d", "a", "CASCADE"),
            ("a", "e", "SET NULL"),
            ("e", "f", "CASCADE"),
        ];
        let keys = keys.map(|(parent, child, rule)| ["s", parent, "s", child, rule].map(str::to_owned));
        assert_eq!(
            cascades(&keys, |_, table| table == "a"),
            ["`s`.`c`", "`s`.`d`", "`s`.`e`"]
        );
    }
}
