//! Compares the source and the tier at the same GTID position, while the source takes writes.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use crate::binlog::position;
use crate::catalog::{Catalog, Table, databases};
use crate::error::{Error, Result};
use crate::follow::Follower;
use crate::migration::Migration;
use crate::session::{LONG, Session, list, sample};

const SNAPSHOT_ATTEMPTS: u32 = 100;

/// Returns what the caller must compare behind the fence: the non-transactional tables that differ, which may have changed since the
/// snapshot, and all sequences, which MariaDB 10.11 can advance without a binlog event.
pub(crate) async fn compare_live(
    migration: &Migration,
    source: &mut Session,
    follower: &mut Follower,
) -> Result<BTreeMap<String, Table>> {
    let mut snapshot = position::snapshot(source).await?;
    // A transaction reaches replicas before it becomes visible.
    for _ in 0..SNAPSHOT_ATTEMPTS {
        if snapshot.covers(follower.applied()) {
            break;
        }
        position::end_snapshot(source).await?;
        sleep(Duration::from_millis(100)).await;
        snapshot = position::snapshot(source).await?;
    }
    let databases = databases(source).await?;
    let expected = Catalog::read(source, &databases).await?;
    follower.reach(&snapshot).await?;
    follower.disconnect();
    require_position(follower, &snapshot)?;
    let actual = Catalog::read(&mut follower.tier, &databases).await?;
    let mut different: Vec<String> = expected
        .objects
        .symmetric_difference(&actual.objects)
        .cloned()
        .collect();
    let mut unsettled = BTreeMap::new();
    for (name, table) in expected.tables {
        position::release_tables(source).await?;
        migration.progress(format!("comparing checksums of {name}"));
        if actual
            .tables
            .get(&name)
            .is_none_or(|other| other.columns != table.columns)
        {
            different.push(format!("the columns of {name}"));
        } else if table.is_sequence || !is_equal(source, &mut follower.tier, &name, &table).await? {
            if table.transactional {
                different.push(format!("the checksum of {name}"));
            } else {
                unsettled.insert(name, table);
            }
        }
    }
    position::end_snapshot(source).await?;
    if !different.is_empty() {
        return Err(mismatch(&sample(&different)));
    }
    migration.step(format!(
        "checksums of {} tables are equal at GTID '{snapshot}'",
        actual.tables.len() - unsettled.len()
    ));
    Ok(unsettled)
}

/// Compares tables while nothing writes to them.
pub(crate) async fn compare_fenced(
    source: &mut Session,
    tier: &mut Session,
    tables: &BTreeMap<String, Table>,
) -> Result<()> {
    for (name, table) in tables {
        if !is_equal(source, tier, name, table).await? {
            return Err(mismatch(&format!("the checksum of {name}")));
        }
    }
    Ok(())
}

pub(crate) fn require_position(follower: &Follower, source: &quorate_model::mariadb::GtidSet) -> Result<()> {
    if follower.applied() == source {
        return Ok(());
    }
    Err(mismatch(&format!(
        "their GTID positions, '{source}' and '{}'",
        follower.applied()
    )))
}

/// Unlike CHECKSUM TABLE, the result does not depend on the row format or the server version.
async fn is_equal(source: &mut Session, tier: &mut Session, name: &str, table: &Table) -> Result<bool> {
    let columns = list(
        table
            .columns
            .iter()
            .map(|column| format!("IFNULL(MD5({}), '-')", column.exact())),
    );
    let sql =
        format!("SELECT COUNT(*), SUM(CAST(CONV(LEFT(MD5(CONCAT({columns})), 16), 16, 10) AS UNSIGNED)) FROM {name}");
    let (expected, actual) = tokio::try_join!(
        source.all_within::<(u64, Option<String>)>(LONG, &sql),
        tier.all_within::<(u64, Option<String>)>(LONG, &sql)
    )?;
    Ok(expected == actual)
}

fn mismatch(what: &str) -> Error {
    Error::refused(
        format!("the source and the tier differ in {what}"),
        "if DDL ran during the comparison, repeat the command. Otherwise look for writes to the tier, or with sql_log_bin=0 \
         on the source, and copy again with `quorate adopt --restart`",
    )
}
