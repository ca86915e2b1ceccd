//! Compares both servers at the same GTID position, while the origin takes writes.

use std::time::Duration;

use quorate_copy::{Catalog, Comparison, Loading, Session, Table, sample};
use tokio::time::sleep;

use crate::binlog::position;
use crate::error::{Error, Result};
use crate::follow::{Direction, Follower};
use crate::migration::Migration;

const SNAPSHOT_ATTEMPTS: u32 = 100;
const REPRINT: &str = "quorate_adopt_reprint";

/// Returns what the caller must compare behind the fence: the non-transactional tables that differ, which may have changed since the
/// snapshot, and all sequences, which MariaDB 10.11 can advance without a binlog event.
pub(crate) async fn live(migration: &Migration, follower: &mut Follower<'_>) -> Result<Vec<Table>> {
    let mut reader = follower.open_origin().await?;
    let mut snapshot = follower.direction.shared(position::snapshot(&mut reader).await?);
    // A transaction reaches replicas before it becomes visible.
    for _ in 0..SNAPSHOT_ATTEMPTS {
        if snapshot.covers(follower.applied()) {
            break;
        }
        position::end_snapshot(&mut reader).await?;
        sleep(Duration::from_millis(100)).await;
        snapshot = follower.direction.shared(position::snapshot(&mut reader).await?);
    }
    let databases = follower.scope.databases(&mut follower.origin).await?;
    let expected = Catalog::read(&mut follower.origin, &databases).await?;
    follower.committed_position().await?;
    follower.reach(&snapshot).await?;
    follower.disconnect();
    require_position(follower, &snapshot)?;
    let actual = Catalog::read(&mut follower.target, &databases).await?;
    let Follower {
        origin,
        target,
        direction,
        ..
    } = follower;
    let mut different = match direction {
        Direction::ToTier => definitions(expected.clone(), actual, origin, target).await?,
        Direction::ToSource => definitions(actual, expected.clone(), target, origin).await?,
    };
    if !different.is_empty() {
        return Err(mismatch(
            *direction,
            &format!("the definition of {}", sample(&different)),
        ));
    }
    let (count, mut unsettled) = (expected.tables.len(), Vec::new());
    for table in expected.tables {
        position::release_tables(&mut reader).await?;
        migration.progress(format!("comparing checksums of {}", table.quoted()));
        match rows(&mut reader, target, &table).await? {
            Some(difference) if table.is_transactional() => different.push(difference),
            None if !table.is_sequence() => {}
            _ => unsettled.push(table),
        }
    }
    position::end_snapshot(&mut reader).await?;
    if !different.is_empty() {
        return Err(mismatch(*direction, &sample(&different)));
    }
    migration.step(format!(
        "definitions and checksums of {} tables are equal at GTID '{snapshot}'",
        count - unsettled.len()
    ));
    Ok(unsettled)
}

/// Compares tables while nothing writes to them. A sequence that differs is copied first.
pub(crate) async fn fenced(follower: &mut Follower<'_>, tables: &[Table]) -> Result<()> {
    for table in tables {
        if table.is_sequence() && rows(&mut follower.origin, &mut follower.target, table).await?.is_some() {
            table
                .copy_rows(&Loading::default(), &mut follower.origin, &mut follower.target, &|_| {})
                .await?;
        }
        if let Some(difference) = rows(&mut follower.origin, &mut follower.target, table).await? {
            return Err(mismatch(follower.direction, &difference));
        }
    }
    Ok(())
}

/// Names the differences between the source's definitions, `old`, and the tier's.
pub(crate) async fn definitions(
    mut old: Catalog,
    mut new: Catalog,
    source: &Session,
    tier: &mut Session,
) -> Result<Vec<String>> {
    if source.version != tier.version && !old.differences(&new).is_empty() {
        tier.run(format!("CREATE OR REPLACE DATABASE {REPRINT}")).await?;
        for table in &mut old.tables {
            *table = table.reprinted(tier, REPRINT).await?;
        }
        tier.run(format!("DROP DATABASE {REPRINT}")).await?;
        old.forget_spelling();
        new.forget_spelling();
    }
    Ok(old.differences(&new))
}

pub(crate) fn require_position(follower: &Follower<'_>, origin: &quorate_model::mariadb::GtidSet) -> Result<()> {
    if follower.applied() == origin {
        return Ok(());
    }
    Err(mismatch(
        follower.direction,
        &format!("their GTID positions, '{origin}' and '{}'", follower.applied()),
    ))
}

async fn rows(origin: &mut Session, target: &mut Session, table: &Table) -> Result<Option<String>> {
    Ok(match table.compare_rows(origin, target, &[]).await? {
        Comparison::Equal => None,
        Comparison::Different(what) => Some(format!("the checksum of {} ({what})", table.quoted())),
    })
}

fn mismatch(direction: Direction, what: &str) -> Error {
    let otherwise = match direction {
        Direction::ToTier => {
            "look for writes to the tier, or with sql_log_bin=0 on the source, and copy again with `quorate adopt --restart`"
        }
        Direction::ToSource => "correct the source with the migration's account and sql_log_bin=0",
    };
    Error::refused(
        format!("the source and the tier differ in {what}"),
        format!("if DDL ran during the comparison, repeat the command. Otherwise {otherwise}"),
    )
}
