//! Chooses the time zone in which a table is loaded.
//!
//! A generated column cannot be inserted. The server computes it, and `DATE(timestamp)` depends on the session's zone. The zone of
//! the original writers is not recorded, so candidates are tested against the stored values.
//!
//! From MariaDB 11.2, the applier computes such columns again, in the zone of the last DDL that it ran. No zone is safe then.

use quorate_sql::quote::{identifier, literal};

use crate::column::{Column, Storage};
use crate::error::Result;
use crate::refusal::Refusal;
use crate::session::{LONG, Session};
use crate::table::Table;
use crate::{syntax, zone};

/// Offsets in use that are not whole hours.
const ODD_OFFSETS_MINUTES: [i32; 10] = [330, 570, 630, 345, 210, 270, 390, 525, -210, -570];
/// The rows that are examined closely for each candidate. The comparison after the load covers all.
const SUSPECTS_MAX: u32 = 100_000;

/// How to load a table, and what will change nevertheless.
#[derive(Debug, Clone, Default)]
pub struct Loading {
    /// The target's name for the zone, if a generated column can depend on one.
    pub(crate) zone: Option<String>,
    /// Empty if the rows can be reproduced.
    pub refusals: Vec<Refusal>,
}

impl Loading {
    /// Scans the table if it has stored or indexed generated columns. Changes nothing.
    pub async fn plan(table: &Table, origin: &mut Session, target: &mut Session) -> Result<Self> {
        let stored = Vec::from_iter(table.columns.iter().filter(|column| column.storage == Storage::Stored));
        let mut best = None::<Self>;
        let (indexes, mut default_result) = (virtual_indexes(origin, table).await?, None);
        for (name, zone) in candidates(table, origin, target).await? {
            let mut refusals = Vec::new();
            for (column, index) in &indexes {
                let refusal = Refusal::VirtualIndex {
                    column: identifier(column),
                };
                if !refusals.contains(&refusal) && !is_index_reproduced(origin, table, column, index, &name).await? {
                    refusals.push(refusal);
                }
            }
            // Replicas maintain such an index in the default zone, so no other zone may put different values into it.
            let is_default_wrong = *default_result.get_or_insert(!refusals.is_empty());
            if best.is_some() && (is_default_wrong || !refusals.is_empty()) {
                continue;
            }
            for column in &stored {
                if !is_reproduced(origin, table, column, &name).await? {
                    refusals.push(Refusal::GeneratedValues {
                        column: column.name.clone(),
                    });
                }
            }
            let is_exact = refusals.is_empty();
            if best.as_ref().is_none_or(|best| refusals.len() < best.refusals.len()) {
                best = Some(Self { zone, refusals });
            }
            if is_exact {
                break;
            }
        }
        let mut best = best.unwrap_or_default();
        for column in table.recomputed_columns(target) {
            if best.refusals.iter().all(|it| it.column() != Some(&column)) {
                best.refusals.push(Refusal::Recomputed { column });
            }
        }
        for Column { name, .. } in zone_dependent(table) {
            let is_indexed = indexes.iter().any(|(column, _)| identifier(column) == *name);
            let is_refused = best.refusals.contains(&Refusal::VirtualIndex { column: name.clone() });
            if target.recomputes_columns() && is_indexed && !is_refused {
                best.refusals.push(Refusal::RecomputedIndex { column: name.clone() });
            }
        }
        best.refusals
            .extend(table.transaction_ids().map(|column| Refusal::TransactionHistory {
                column: column.name.clone(),
            }));
        Ok(best)
    }
}

impl Table {
    /// The quoted names of the stored generated columns whose values can change when `server` applies a binlog.
    #[must_use]
    pub fn recomputed_columns(&self, server: &Session) -> Vec<String> {
        zone_dependent(self)
            .into_iter()
            .filter(|column| column.storage == Storage::Stored && server.recomputes_columns())
            .map(|column| column.name.clone())
            .collect()
    }

    /// The quoted name and the definition of each index on a virtual column that can depend on the session's time zone.
    #[must_use]
    pub fn zone_dependent_indexes(&self) -> Vec<[String; 2]> {
        let is_virtual = |name: &[u8]| {
            self.columns
                .iter()
                .any(|it| it.storage == Storage::Virtual && it.name.as_bytes() == name)
        };
        let indexes = self
            .keys
            .iter()
            .filter(|key| depends_on_zone(self) && (key.starts_with(b"KEY") || key.starts_with(b"UNIQUE")));
        let found = indexes.filter_map(|key| {
            let mut names = syntax::tokens(key)
                .map(|(token, ..)| token.text)
                .filter(|text| text.starts_with(b"`"));
            let name = names.next()?;
            names
                .any(is_virtual)
                .then(|| [name, key].map(|text| String::from_utf8_lossy(text).into_owned()))
        });
        found.collect()
    }
}

/// Zones by their names on the origin and the target. The default comes first: indexes on virtual columns must suit its sessions.
async fn candidates(
    table: &Table,
    origin: &mut Session,
    target: &mut Session,
) -> Result<Vec<(String, Option<String>)>> {
    if !depends_on_zone(table) {
        return Ok(vec![(zone::offset(0), None)]);
    }
    let mut candidates = Vec::new();
    for name in [zone::default(target).await?, "SYSTEM".to_owned()] {
        candidates.extend(
            zone::translate(target, origin, &name)
                .await?
                .map(|there| (there, Some(name))),
        );
    }
    let offsets = (0..=13)
        .chain(-12..0)
        .map(|hours| hours * 60)
        .chain(ODD_OFFSETS_MINUTES);
    candidates.extend(offsets.map(zone::offset).map(|name| (name.clone(), Some(name))));
    Ok(candidates)
}

fn depends_on_zone(table: &Table) -> bool {
    !zone_dependent(table).is_empty()
}

/// The generated columns that can depend on the zone. One can use another only if that comes before it.
fn zone_dependent(table: &Table) -> Vec<&Column> {
    let timestamps = Vec::from_iter(table.columns.iter().filter(|column| column.data_type == "timestamp"));
    let mut found = Vec::<&Column>::new();
    for column in &table.columns {
        let is_dependent = matches!(column.storage, Storage::Stored | Storage::Virtual)
            && syntax::tokens(&column.definition).any(|(token, ..)| {
                token.is("UNIX_TIMESTAMP")
                    || token.is("FROM_UNIXTIME")
                    || timestamps
                        .iter()
                        .chain(&found)
                        .any(|used| used.name.as_bytes() == token.text)
            });
        found.extend(is_dependent.then_some(column));
    }
    found
}

/// The indexed virtual columns that can depend on the zone, with their indexes.
async fn virtual_indexes(session: &mut Session, table: &Table) -> Result<Vec<(String, String)>> {
    if !depends_on_zone(table) {
        return Ok(Vec::new());
    }
    let sql = format!(
        "SELECT column_name, index_name FROM information_schema.statistics WHERE table_schema = {} AND table_name = {} \
         AND index_type = 'BTREE' /*M!100600 AND ignored = 'NO' */",
        literal(&table.schema),
        literal(&table.name)
    );
    let mut indexes: Vec<(String, String)> = session.all(&sql).await?;
    indexes.retain(|(name, _)| {
        table
            .columns
            .iter()
            .any(|it| it.storage == Storage::Virtual && it.name == identifier(name))
    });
    Ok(indexes)
}

/// A scan of the index returns the values as their writers computed them, and one of the table computes them again.
async fn is_index_reproduced(
    session: &mut Session,
    table: &Table,
    column: &str,
    index: &str,
    zone: &str,
) -> Result<bool> {
    let sum = format!("SELECT SUM(CRC32({}))", identifier(column));
    let sql = format!(
        "SET STATEMENT time_zone={} FOR SELECT ({sum} {}) <=> ({sum} {})",
        literal(zone),
        table.all_rows(),
        table.all_rows_with(&format!("FORCE INDEX ({})", identifier(index)))
    );
    session.one_within(LONG, &sql).await
}

/// A value can differ from its expression merely by the conversion to the column's type, which a variable of that type repeats.
async fn is_reproduced(session: &mut Session, table: &Table, column: &Column, zone: &str) -> Result<bool> {
    let expression = syntax::expression(&column.definition).ok_or_else(|| session.unexpected("SHOW CREATE TABLE"))?;
    let (name, quoted, rows) = (&column.name, table.quoted(), table.all_rows());
    let parts = [
        format!(
            "BEGIN NOT ATOMIC DECLARE quorate_old, quorate_new TYPE OF {quoted}.{name}; DECLARE quorate_equal INT DEFAULT 1; \
             suspects: FOR quorate_row IN (SELECT {name} AS old_value, "
        ),
        format!(" AS new_value {rows} WHERE NOT (BINARY {name} <=> BINARY ("),
        format!(
            ")) LIMIT {SUSPECTS_MAX}) DO SET quorate_old = quorate_row.old_value, quorate_new = quorate_row.new_value; \
             IF NOT (quorate_old <=> quorate_new) THEN SET quorate_equal = 0; LEAVE suspects; END IF; END FOR; SELECT quorate_equal; END"
        ),
    ];
    session.run(format!("SET time_zone={}", literal(zone))).await?;
    let equal = session
        .all_within::<bool>(LONG, parts.map(String::into_bytes).join(expression))
        .await;
    session.reset().await?;
    Ok(equal? == [true])
}
