//! SQL queries to the primary for determining whether interrupted writes committed: running threads, the binlog
//! position and table definitions.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::Epoch;
use quorate_model::mariadb::Gtid;
use quorate_sql::quote::hex_lower;
use tokio::io::{AsyncRead, AsyncWrite};

use super::binlog::binlog_search::{BinlogSearch, LoggedAs};
use super::binlog::tally::{AutoIncrementColumn, TableInfo};
use super::marker::TargetTable;
use super::one_row::{KeyColumn, Kind};
use super::verdict::OutcomeQuery;
use crate::auth::rows::{QueryError, Row, query};

/// The primary's binlog position.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    /// The last transaction's sequence number.
    pub(super) last: u64,
    /// Each server id's last sequence number in domain 0.
    servers: Vec<(u32, u64)>,
}

/// The table definitions looked up in this round, or why each is unavailable.
pub(super) type TableDefinitions = BTreeMap<Key, Result<TableInfo, &'static str>>;
/// A table's schema, name and column count.
pub(super) type Key = (Vec<u8>, Vec<u8>, usize);

/// The reason given when the visible columns do not match the logged rows.
pub(super) const COLUMNS_MISMATCH: &str =
    "the table was changed since, or the router's account does not see all of its columns (it needs REFERENCES on *.*)";

/// The `threads` that still exist on the server; `None` if the account lacks the PROCESS privilege. The query reports
/// that privilege as an extra id of 0.
pub(super) async fn running_threads<S: AsyncRead + AsyncWrite + Unpin>(
    connection: &mut S,
    threads: &[u32],
) -> Result<Option<Vec<u64>>, QueryError> {
    let threads: Vec<_> = threads.iter().map(u32::to_string).collect();
    let sql = format!(
        "SELECT ID FROM information_schema.PROCESSLIST WHERE ID IN ({}) UNION ALL \
         SELECT 0 FROM information_schema.USER_PRIVILEGES WHERE PRIVILEGE_TYPE = 'PROCESS' \
         AND REPLACE(GRANTEE, '''', '') = CURRENT_USER()",
        threads.join(",")
    );
    let rows = query(connection, &sql).await?;
    let ids: Vec<u64> = rows.iter().filter_map(|row| text(row, 0)?.parse().ok()).collect();
    Ok(ids.contains(&0).then_some(ids))
}

/// The end of the binlog, and the last sequence number of each server that wrote to it.
pub(super) async fn position<S: AsyncRead + AsyncWrite + Unpin>(connection: &mut S) -> Result<Position, QueryError> {
    let rows = query(
        connection,
        "SELECT @@GLOBAL.gtid_binlog_pos, @@GLOBAL.gtid_binlog_state",
    )
    .await?;
    let gtids = |column| {
        rows.first()
            .and_then(|row| text(row, column))
            .map_or_else(Vec::new, gtids)
    };
    Ok(Position {
        last: gtids(0).iter().map(|(_, seq)| *seq).max().unwrap_or(0),
        servers: gtids(1),
    })
}

/// Whether the last sequence number is beyond the range of the newest epoch, which is `epoch` or later. Sequence
/// numbers then do not identify their epoch.
pub(super) async fn has_foreign_sequence_numbers<S: AsyncRead + AsyncWrite + Unpin>(
    connection: &mut S,
    position: &Position,
    epoch: Epoch,
) -> Result<bool, QueryError> {
    if position.last < epoch.next().first_seq() {
        return Ok(false);
    }
    let rows = query(connection, "SELECT MAX(epoch) FROM quorate.epoch").await?;
    let newest = rows.first().and_then(|row| text(row, 0)?.parse().ok()).map(Epoch);
    Ok(newest.is_some_and(|newest| position.last >= newest.next().first_seq()))
}

/// Looks up the definitions of the tables that are needed to reconstruct results.
pub(super) async fn look_up_tables<S: AsyncRead + AsyncWrite + Unpin>(
    connection: &mut S,
    search: &BinlogSearch,
    ready: &[OutcomeQuery],
) -> Result<TableDefinitions, QueryError> {
    let mut columns = TableDefinitions::new();
    for outcome_query in ready {
        let Some(LoggedAs::Rows(tally)) = search
            .found(outcome_query.marker())
            .and_then(|found| found.logged.as_ref())
        else {
            continue;
        };
        let Some((schema, name, count)) = tally.table_to_look_up(outcome_query.counts_matched_rows()) else {
            continue;
        };
        let key = table_key((schema, name, count));
        if columns.contains_key(&key) {
            continue;
        }
        let sql = format!(
            "SELECT COLUMN_NAME, EXTRA LIKE '%auto_increment%', COLUMN_TYPE, COLUMN_KEY FROM information_schema.COLUMNS \
             WHERE TABLE_SCHEMA = CONVERT({} USING utf8mb3) AND TABLE_NAME = CONVERT({} USING utf8mb3) \
             ORDER BY ORDINAL_POSITION",
            hex_lower(schema),
            hex_lower(name)
        );
        let rows = query(connection, &sql).await?;
        columns.insert(key, table_info(&rows, count));
    }
    Ok(columns)
}

/// Extracts the auto-increment column and the unique keys from a table's column list.
fn table_info(rows: &[Row], count: usize) -> Result<TableInfo, &'static str> {
    if rows.len() != count {
        return Err(COLUMNS_MISMATCH);
    }
    let name = |row: &Row| text(row, 0).unwrap_or_default().as_bytes().to_vec();
    let auto_increment_column = rows.iter().enumerate().find(|(_, row)| text(row, 1) == Some("1"));
    let key = |row: &Row| KeyColumn {
        name: name(row),
        kind: Kind::of(text(row, 2).unwrap_or_default()),
    };
    let of = |kind| rows.iter().filter(move |row| text(row, 3) == Some(kind)).map(key);
    // `COLUMN_KEY` does not identify multi-column unique keys, so they are not used.
    let unique = of("UNI").map(|column| vec![column]);
    let primary: Vec<KeyColumn> = of("PRI").collect();
    Ok(TableInfo {
        auto_increment: auto_increment_column.map(|(column, row)| AutoIncrementColumn {
            column,
            name: name(row),
            unsigned: text(row, 2).and_then(unsigned),
        }),
        keys: unique.chain((!primary.is_empty()).then_some(primary)).collect(),
    })
}

/// The width in bits of an unsigned integer type, such as `int(10) unsigned`; `None` if it is signed.
fn unsigned(column_type: &str) -> Option<u32> {
    let name = column_type.split(['(', ' ']).next()?;
    let bits = match name.to_ascii_lowercase().as_str() {
        "tinyint" => 8,
        "smallint" => 16,
        "mediumint" => 24,
        "int" => 32,
        _ => 64,
    };
    column_type.to_ascii_lowercase().contains("unsigned").then_some(bits)
}

impl Position {
    /// Candidate GTIDs after which to start the dump, best first.
    ///
    /// Only one server id can have written sequence number `after`, and a strict server refuses the others. If that
    /// transaction is gone because it was never acknowledged, an older one will do: another server's last, or `first`,
    /// the start of the epoch.
    pub(super) fn start_candidates(&self, after: u64, first: u64) -> Vec<Gtid> {
        let mut servers: Vec<_> = self.servers.iter().filter(|(_, seq)| *seq >= after).collect();
        servers.sort_unstable_by_key(|(_, seq)| *seq);
        let older = self.servers.iter().filter(|(_, seq)| *seq < after);
        let older = older.max_by_key(|(_, seq)| *seq).filter(|(_, seq)| *seq >= first);
        let gtid = |server: u32, seq: u64| Gtid { domain: 0, server, seq };
        let at = |seq: u64| servers.iter().map(move |(server, _)| gtid(*server, seq));
        at(after)
            .chain(older.map(|(server, seq)| gtid(*server, *seq)))
            .chain(at(first))
            .collect()
    }
}

/// The server id and sequence number of each GTID in domain 0.
fn gtids(list: &str) -> Vec<(u32, u64)> {
    let parse = |gtid: &str| {
        let (server, seq) = gtid.trim().strip_prefix("0-")?.split_once('-')?;
        Some((server.parse().ok()?, seq.parse().ok()?))
    };
    list.split(',').filter_map(parse).collect()
}

fn text(row: &Row, column: usize) -> Option<&str> {
    std::str::from_utf8(row.get(column)?.as_deref()?).ok()
}

pub(super) fn table_key((schema, name, count): (&[u8], &[u8], usize)) -> Key {
    (schema.to_vec(), name.to_vec(), count)
}

/// The names of all base tables, and of views and other objects that resemble tables.
#[derive(Debug, Default)]
pub(super) struct TableNames {
    tables: BTreeSet<TargetTable>,
    views: BTreeSet<TargetTable>,
}

impl TableNames {
    /// Reads all names. Needed only if the binlog has an event group that may contain a write without its marker.
    pub(super) async fn read<S: AsyncRead + AsyncWrite + Unpin>(connection: &mut S) -> Result<Self, QueryError> {
        let sql = "SELECT TABLE_NAME, TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') FROM information_schema.TABLES";
        let mut names = Self::default();
        for row in query(connection, sql).await? {
            let target = TargetTable::named(row.first().and_then(Option::as_deref).unwrap_or_default());
            if text(&row, 1) == Some("1") {
                names.tables.insert(target);
            } else {
                names.views.insert(target);
            }
        }
        Ok(names)
    }

    /// Keeps `target` if it names a base table and no view. Otherwise returns `TargetTable::ANY`, since a view writes tables
    /// with other names.
    pub(super) fn resolve_target(&self, target: TargetTable) -> TargetTable {
        if self.tables.contains(&target) && !self.views.contains(&target) {
            target
        } else {
            TargetTable::ANY
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_begins_at_a_position_known_to_exist() {
        let position = Position {
            last: 3_000_000_000_007,
            servers: gtids("0-7-2000000000005, 1-9-3, 0-8-3000000000007,0-9-1000000000100"),
        };
        let first = 2_000_000_000_001;
        let start_candidates = |after| -> Vec<String> {
            let gtids = position.start_candidates(after, first);
            gtids.iter().map(ToString::to_string).collect()
        };
        assert_eq!(
            start_candidates(2_000_000_000_003),
            [
                "0-7-2000000000003",
                "0-8-2000000000003",
                "0-7-2000000000001",
                "0-8-2000000000001"
            ]
        );
        // Never acknowledged, lost with its server; its last one is still known.
        let lost = start_candidates(2_000_000_000_006);
        assert_eq!(lost.first().map(String::as_str), Some("0-8-2000000000006"));
        assert_eq!(lost.get(1).map(String::as_str), Some("0-7-2000000000005"));
    }

    #[test]
    fn a_column_is_only_named_if_all_are_seen() {
        let row = |name: &'static str, is: &'static str| -> Row {
            let key = if is == "1" { "PRI" } else { "UNI" };
            let cells = [name, is, "smallint(5) unsigned", key];
            cells.into_iter().map(|text| Some(text.into())).collect()
        };
        let rows = [row("a", "0"), row("id", "1")];
        let found = table_info(&rows, 2).unwrap();
        let generated = found.auto_increment.unwrap();
        assert_eq!((generated.column, generated.name.as_slice()), (1, &b"id"[..]));
        assert_eq!((generated.unsigned, unsigned("int(11)")), (Some(16), None));
        let keys = found.keys.iter().map(|key| (key.len(), key[0].kind));
        assert_eq!(keys.collect::<Vec<_>>(), [(1, Kind::Integer), (1, Kind::Integer)]);
        assert_eq!(table_info(&rows, 3), Err(COLUMNS_MISMATCH));
        assert_eq!(table_info(&[row("a", "0")], 1).unwrap().auto_increment, None);
    }
}
