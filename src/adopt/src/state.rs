//! The migration's progress, stored in the tier so that it commits with the data and survives a failover.

use std::collections::BTreeSet;

use quorate_copy::Session;
use quorate_model::mariadb::GtidSet;
use quorate_sql::quote::literal;
use serde::{Deserialize, Serialize};

use crate::binlog::position;
use crate::error::{Error, Result};
use crate::fence::Fence;
use crate::tier_fence::TierFence;

/// Held by the session that writes to the tier.
pub(crate) const WRITER_LOCK: &str = "quorate_adopt";
/// Held during a cutover. A process that only follows releases [`WRITER_LOCK`] meanwhile.
pub(crate) const CUTOVER_LOCK: &str = "quorate_adopt_cutover";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Phase {
    #[default]
    Copying,
    Following,
    /// The source may be fenced, and the tier is closed.
    Fencing(Fence),
    /// The tier may have accepted writes, so the source must stay fenced.
    Opening(Fence),
    Done(Fence),
    /// The tier may be fenced, and the source is still fenced.
    Reverting(Fence, TierFence),
    /// The source may have accepted writes, so the tier must stay fenced. [`Self::Following`] comes next.
    Returning(Fence),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) phase: Phase,
    /// The source's address.
    pub(crate) source: String,
    /// The databases and user names that were copied, which a new copy may replace.
    pub(crate) databases: BTreeSet<String>,
    pub(crate) users: BTreeSet<String>,
    /// The quoted accounts that opening unlocks.
    pub(crate) unlock: Vec<String>,
    /// Those of them that a revert has locked, and that the source does not have.
    #[serde(default)]
    pub(crate) tier_accounts: Vec<String>,
    /// The last cutover, unless a release without `--revert` made it.
    #[serde(default)]
    pub(crate) opened: Option<Opened>,
}

/// Both servers at the moment at which they were proven equal.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Opened {
    pub(crate) tier: GtidSet,
    /// By server id.
    pub(crate) source: GtidSet,
    /// The tier's databases. The source may lack empty ones.
    pub(crate) databases: BTreeSet<String>,
}

impl State {
    pub(crate) async fn load(tier: &mut Session) -> Result<Option<Self>> {
        let documents: Vec<String> = match tier.all("SELECT document FROM quorate_adopt.state").await {
            Err(error) if error.is_missing_object() => return Ok(None),
            other => other?,
        };
        let state = documents
            .first()
            .map(|document| serde_json::from_str(document))
            .transpose();
        state.map_err(|error| Error::failed(format!("cannot parse quorate_adopt.state: {error}")))
    }

    pub(crate) async fn create_tables(tier: &mut Session) -> Result<()> {
        for sql in [
            "CREATE DATABASE IF NOT EXISTS quorate_adopt CHARACTER SET utf8mb4",
            "CREATE TABLE IF NOT EXISTS quorate_adopt.state (id INT PRIMARY KEY, document LONGTEXT NOT NULL) ENGINE=InnoDB",
            "CREATE TABLE IF NOT EXISTS quorate_adopt.progress (id INT PRIMARY KEY, gtid TEXT NOT NULL, ddl_after TEXT) ENGINE=InnoDB",
        ] {
            tier.run(sql).await?;
        }
        Ok(())
    }

    pub(crate) async fn save(&self, tier: &mut Session) -> Result<()> {
        let document = serde_json::to_string(self).map_err(|error| Error::failed(error.to_string()))?;
        tier.run(format!(
            "REPLACE INTO quorate_adopt.state VALUES (1, {})",
            literal(&document)
        ))
        .await?;
        Ok(())
    }

    pub(crate) async fn enter(&mut self, phase: Phase, tier: &mut Session) -> Result<()> {
        self.phase = phase;
        self.save(tier).await
    }
}

/// How far the other server's binlog is applied. It is stored on the server that applies it.
pub(crate) struct Progress {
    pub(crate) applied: GtidSet,
    /// While DDL is in flight, this server's own position before it. DDL cannot commit together with this record.
    pub(crate) ddl_after: Option<GtidSet>,
}

impl Progress {
    pub(crate) async fn load(session: &mut Session) -> Result<Self> {
        let (applied, ddl_after): (String, Option<String>) = session
            .one("SELECT gtid, ddl_after FROM quorate_adopt.progress")
            .await?;
        Ok(Self {
            applied: position::parse(&applied)?,
            ddl_after: ddl_after.as_deref().map(position::parse).transpose()?,
        })
    }

    pub(crate) async fn save(&self, session: &mut Session) -> Result<()> {
        let ddl_after = self
            .ddl_after
            .as_ref()
            .map_or_else(|| "NULL".to_owned(), |after| format!("'{after}'"));
        session
            .run(format!(
                "REPLACE INTO quorate_adopt.progress VALUES (1, '{}', {ddl_after})",
                self.applied
            ))
            .await?;
        Ok(())
    }
}
