//! The record of a swap, stored in the staging schema before the first step. It replicates and is backed up with the tables.
//!
//! The statement that exchanges the tables also renames the journal, so its name tells whether to undo or to finish.

use quorate_copy::{ErrorKind, Session};
use quorate_model::UnixMillis;
use quorate_model::backup::RestorePoint;
use quorate_model::cluster::JobId;
use quorate_sql::quote::{hex_upper, identifier};
use serde::{Deserialize, Serialize};

use super::Outcome;
use super::selection::{STAGING_PREFIX, is_retained, retained};
use super::swap::Swap;
use crate::{Context as _, Error, Result};

const PENDING: &str = "quorate_restore_pending";
const COMMITTED: &str = "quorate_restore_committed";
const CHUNK_BYTES: usize = 256 << 10;
const ER_LOCK_WAIT_TIMEOUT: u16 = 1205;
const ER_LOCK_DEADLOCK: u16 = 1213;
/// Each waits ten seconds for a table that a transaction holds.
const LOCK_ATTEMPTS: u32 = 60;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Journal {
    pub(super) job: JobId,
    pub(super) point: RestorePoint,
    pub(super) staging: String,
    pub(super) swap: Swap,
    pub(super) outcome: Outcome,
    /// Nothing was detached before this time. Earlier releases did not record it.
    #[serde(default)]
    pub(super) began: Option<UnixMillis>,
}

/// A swap that has been brought to an end.
pub(super) enum Settled {
    Finished(Journal),
    Undone(Journal),
}

impl Journal {
    /// Stores the journal and runs the swap up to its commit point. Whatever the result, [`settle`] must follow.
    pub(super) async fn commit(&self, session: &mut Session, detached: &mut Option<UnixMillis>) -> Result<()> {
        let (staging, document) = (
            &self.staging,
            serde_json::to_vec(self).context("cannot encode the journal")?,
        );
        let draft = format!("{staging}.quorate_restore_draft");
        session
            .run(format!(
                "CREATE OR REPLACE TABLE {draft} (id INT PRIMARY KEY, chunk LONGBLOB) ENGINE=InnoDB"
            ))
            .await?;
        for (id, chunk) in document.chunks(CHUNK_BYTES).enumerate() {
            session
                .run(format!("INSERT INTO {draft} VALUES ({id}, {})", hex_upper(chunk)))
                .await?;
        }
        session
            .run(format!("RENAME TABLE {draft} TO {staging}.{PENDING}"))
            .await?;
        let mark = format!("{staging}.{PENDING} TO {staging}.{COMMITTED}");
        Ok(self.swap.commit(session, staging, Some(mark), detached).await?)
    }

    /// The outcome of a finished swap.
    pub(super) fn conclude(mut self, detached: Option<UnixMillis>) -> Outcome {
        if let Some(warning) = self.swap.unguarded(detached) {
            self.outcome.warn(warning);
        }
        self.outcome
    }

    async fn load(session: &mut Session, staging: &str, table: &str) -> Result<Option<Self>> {
        match session
            .all::<Vec<u8>>(&format!(
                "SELECT chunk FROM {}.{table} ORDER BY id",
                identifier(staging)
            ))
            .await
        {
            Err(error) if error.is_missing_object() => Ok(None),
            chunks => {
                serde_json::from_slice(&chunks?.concat()).context(format!("cannot read the journal in {staging}"))
            }
        }
    }
}

/// The staging schemas that exist.
pub(super) async fn staging_schemas(session: &mut Session) -> Result<Vec<String>> {
    let mut schemas: Vec<String> = session.all("SHOW DATABASES").await?;
    schemas.retain(|name| name.starts_with(STAGING_PREFIX) && !is_retained(name));
    Ok(schemas)
}

/// Finishes a committed swap, or undoes a pending one and discards it.
pub(super) async fn settle(session: &mut Session, staging: &str) -> Result<Option<Settled>> {
    if let Some(mut journal) = Journal::load(session, staging, COMMITTED).await? {
        let omitted = run_patiently(session, &journal, true).await.map_err(|error| {
            Error::failed(format!(
                "the rows are restored, but not all definitions: {error}. Fix the cause and repeat the restore, or give up by dropping \
                 the database {staging}. The replaced tables are kept in {}",
                retained(staging)
            ))
        })?;
        omitted.iter().for_each(|note| journal.outcome.note(note));
        return Ok(Some(Settled::Finished(journal)));
    }
    if let Some(journal) = Journal::load(session, staging, PENDING).await? {
        run_patiently(session, &journal, false).await.map_err(|error| {
            Error::failed(format!(
                "the live tables have their rows, but lack a trigger or foreign key: {error}. Fix the cause and repeat the restore, or \
                 give up by dropping the database {staging}"
            ))
        })?;
        discard(session, staging).await?;
        return Ok(Some(Settled::Undone(journal)));
    }
    Ok(None)
}

async fn run_patiently(
    session: &mut Session,
    journal: &Journal,
    is_committed: bool,
) -> quorate_copy::Result<Vec<String>> {
    let (swap, mut attempt) = (&journal.swap, 1);
    loop {
        let result = if is_committed {
            swap.finish(session, &journal.staging).await
        } else {
            swap.undo(session).await.map(|()| Vec::new())
        };
        let is_blocked = result
            .as_ref()
            .is_err_and(|error| matches!(error.kind, ErrorKind::Server(ER_LOCK_WAIT_TIMEOUT | ER_LOCK_DEADLOCK)));
        if !is_blocked || attempt == LOCK_ATTEMPTS {
            return result;
        }
        attempt += 1;
    }
}

/// Drops the journal, the replaced tables and the staging schema. The journal goes first, so that it is never applied to later changes.
pub(super) async fn discard(session: &mut Session, staging: &str) -> Result<()> {
    let quoted = identifier(staging);
    session
        .run(format!("DROP TABLE IF EXISTS {quoted}.{PENDING}, {quoted}.{COMMITTED}"))
        .await?;
    for schema in [identifier(&retained(staging)), quoted] {
        session.run(format!("DROP DATABASE IF EXISTS {schema}")).await?;
    }
    Ok(())
}
