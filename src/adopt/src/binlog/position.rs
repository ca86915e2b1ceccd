//! Binlog positions, with one GTID for each replication domain.

use quorate_copy::Session;
use quorate_model::mariadb::{Gtid, GtidSet};
use quorate_sql::quote::literal;

use crate::error::{Error, Result};

pub(crate) fn parse(text: &str) -> Result<GtidSet> {
    text.parse()
        .map_err(|error| Error::failed(format!("invalid GTID position: {error}")))
}

pub(crate) fn advance(position: &mut GtidSet, gtid: Gtid) {
    *position = position
        .iter()
        .filter(|old| old.domain != gtid.domain)
        .chain([gtid])
        .collect();
}

pub(crate) async fn current(session: &mut Session) -> Result<GtidSet> {
    parse(&session.one::<String>("SELECT @@gtid_binlog_pos").await?)
}

/// The last GTID of each server id in each domain.
pub(crate) async fn by_server(session: &mut Session) -> Result<GtidSet> {
    parse(&session.one::<String>("SELECT @@gtid_binlog_state").await?)
}

/// A position of a tier, as valid on the node that is at `current`. Each node has its own local domain.
pub(crate) fn on_node(position: &GtidSet, current: &GtidSet) -> GtidSet {
    let (history, local) = (position.clone().split_local().0, current.clone().split_local().1);
    history.iter().chain(local.iter()).collect()
}

/// Starts a transaction and returns the position that its snapshot corresponds to. Takes no lock.
pub(crate) async fn snapshot(session: &mut Session) -> Result<GtidSet> {
    session
        .run("START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT")
        .await?;
    session.run("SAVEPOINT unlocked").await?;
    let (_, file): (String, String) = session.one("SHOW STATUS LIKE 'binlog_snapshot_file'").await?;
    let (_, offset): (String, u64) = session.one("SHOW STATUS LIKE 'binlog_snapshot_position'").await?;
    parse(
        &session
            .one::<String>(&format!("SELECT BINLOG_GTID_POS({}, {offset})", literal(&file)))
            .await?,
    )
}

/// Keeps the snapshot, but releases the metadata locks of the tables read so far, which would block DDL.
pub(crate) async fn release_tables(session: &mut Session) -> Result<()> {
    Ok(session.run("ROLLBACK TO unlocked").await?)
}

/// COMMIT would write the savepoint to the source's binlog.
pub(crate) async fn end_snapshot(session: &mut Session) -> Result<()> {
    Ok(session.run("ROLLBACK").await?)
}
