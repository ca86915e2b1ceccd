//! `backup list`, `verify` and `find`. They only read the repository, so they work in the worker and without a tier.

use std::path::Path;

use quorate_model::backup::Find;
use serde::{Deserialize, Serialize};

use crate::mariadb::archive::{self, Chain, Filter};
use crate::repository::{Kind, Lineage, Repository};
use crate::verify::Verified;
use crate::{Error, Progress, Result, rfc3339};

/// The default for the fewest rows of a reported delete or update.
pub const LARGE_CHANGE_ROWS: u64 = 100;
/// The most changes that one search returns.
const CHANGES_MAX: usize = 500;

/// The content of a repository, oldest first. Times are in RFC 3339.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Listing {
    /// The base backups and snapshots.
    pub backups: Vec<ListedBackup>,
    /// The ranges in which MariaDB can be restored to any transaction.
    pub windows: Vec<ListedWindow>,
    /// Whether the oldest entries were left out.
    pub truncated: bool,
}

/// A base backup or snapshot.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ListedBackup {
    /// The tier incarnation that wrote it.
    pub lineage: String,
    /// Its id.
    pub id: String,
    /// Its engine.
    pub kind: Kind,
    /// Its cluster.
    pub cluster: String,
    /// The time of its data.
    pub time: String,
    /// The node that it was read from.
    pub source: Option<String>,
    /// The last transaction of a MariaDB backup.
    pub gtid: Option<String>,
    /// Its size in the repository, without the objects that SeaweedFS snapshots share.
    pub stored_bytes: u64,
}

/// A range of the binlog archive without a gap, from a base backup on.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ListedWindow {
    /// The tier incarnation that wrote it.
    pub lineage: String,
    /// Its cluster.
    pub cluster: String,
    /// The earliest time.
    pub from: String,
    /// The latest time.
    pub to: String,
    /// The last transaction.
    pub to_gtid: String,
}

/// The destructive statements in a binlog archive, oldest first.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Changes {
    /// The statements.
    pub changes: Vec<ListedChange>,
    /// Whether the oldest were left out.
    pub truncated: bool,
}

/// A DROP, TRUNCATE, or large delete or update.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ListedChange {
    /// A time just before it, for `--to-time`.
    pub time: String,
    /// Its transaction.
    pub gtid: String,
    /// The previous transaction, for `--to-gtid`.
    pub before: String,
    /// `drop`, `truncate` or `delete`.
    pub kind: String,
    /// Its default database.
    pub schema: String,
    /// The start of the statement.
    pub statement: String,
    /// The rows that were deleted or updated.
    pub rows: Option<u64>,
}

/// Lists all lineages. Needs no key.
pub async fn list(repository: &Repository) -> Result<Listing> {
    let mut listing = Listing::default();
    for lineage in repository.lineages().await? {
        let manifests = lineage.all_manifests().await?;
        listing.backups.extend(manifests.into_iter().map(|it| ListedBackup {
            lineage: lineage.id().to_owned(),
            stored_bytes: it.stored_bytes(),
            time: rfc3339(it.time),
            gtid: it.gtid.map(|gtid| gtid.to_string()),
            id: it.id,
            kind: it.kind,
            cluster: it.cluster,
            source: it.source,
        }));
        for cluster in lineage.clusters(Kind::Mariadb).await? {
            let windows = Chain::load(&lineage, &cluster).await?.windows();
            listing.windows.extend(windows.iter().map(|it| ListedWindow {
                lineage: lineage.id().to_owned(),
                cluster: cluster.clone(),
                from: rfc3339(it.from.time),
                to: rfc3339(it.to.time),
                to_gtid: it.to.gtid.to_string(),
            }));
        }
    }
    Ok(listing)
}

/// Fails if a file is missing or damaged, if a binlog archive has a gap, or if there is nothing to verify.
pub async fn verify(lineage: &Lineage, progress: &Progress) -> Result<Verified> {
    let mut verified = crate::verify::verify(lineage, progress).await?;
    for cluster in lineage.clusters(Kind::Mariadb).await? {
        let gaps = Chain::load(lineage, &cluster).await?.gaps();
        verified.problem_count += gaps.len() as u64;
        verified.problems.extend(gaps);
    }
    if verified.files == 0 && verified.problem_count == 0 {
        return Err(Error::missing(format!(
            "lineage {} has no backup. Run `quorate backup create`",
            lineage.id()
        )));
    }
    verified.into_result()
}

/// Searches one cluster's archive. `spool` takes temporary files.
pub async fn find(lineage: &Lineage, query: &Find, spool: &Path, progress: &Progress) -> Result<Changes> {
    let cluster = mariadb_cluster(lineage, query.cluster.as_deref()).await?;
    let filter = Filter {
        since: query.since,
        until: query.until,
        min_rows: query.min_rows.unwrap_or(LARGE_CHANGE_ROWS),
        limit: CHANGES_MAX,
    };
    let found = archive::find(lineage, &cluster, &filter, spool, progress).await?;
    let changes = found.changes.into_iter().map(|it| ListedChange {
        time: rfc3339(it.time),
        gtid: it.gtid.to_string(),
        before: it.before.to_string(),
        kind: it.kind.to_string(),
        schema: it.schema,
        statement: it.statement,
        rows: it.rows,
    });
    Ok(Changes {
        changes: changes.collect(),
        truncated: found.truncated,
    })
}

/// The named MariaDB cluster of a lineage, or its only one.
pub async fn mariadb_cluster(lineage: &Lineage, wanted: Option<&str>) -> Result<String> {
    let (names, id) = (lineage.clusters(Kind::Mariadb).await?, lineage.id());
    match (wanted, names.as_slice()) {
        (_, []) => Err(Error::missing(format!(
            "lineage {id} has no MariaDB backup. See `quorate backup list`"
        ))),
        (None, [only]) => Ok(only.clone()),
        (Some(name), _) if names.iter().any(|it| it == name) => Ok(name.to_owned()),
        _ => Err(Error::invalid(format!(
            "lineage {id} has the MariaDB clusters {}. Select one with --cluster",
            names.join(", ")
        ))),
    }
}
