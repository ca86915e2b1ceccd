//! What this server logged for itself while it was not the primary, and whether that left its data as they were.
//!
//! It stands in a GTID domain that nobody replicates ([`quorate_model::mariadb::LOCAL_DOMAIN`]), so it stops no replication; but positions
//! do not show it either. So each such statement is read from the binlog before a position of this server is reported. The
//! verdict is kept in the data directory, since binlogs are purged. See docs/decisions/mariadb-gtids.md.

mod harmless;
mod reading;

use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_model::mariadb::GtidSet;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use crate::layout::Layout;
use crate::parse::LogError;
use reading::{Bookmark, read};

/// The verdict's name inside the data directory.
pub const LOCAL_LOG_FILE: &str = "quorate-local.json";

/// The local statements of one data directory.
#[derive(Debug)]
pub struct LocalLog {
    /// Asynchronous, as for the relay logs: behind a disk that hangs nothing waits but what may be given up.
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    datadir: PathBuf,
    index: PathBuf,
    verdict: Option<Verdict>,
    bookmark: Option<Bookmark>,
}

/// What is known of the local statements.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Verdict {
    /// Everything up to here was looked at.
    seen: GtidSet,
    /// What it alone did, beginning with the verb: the first that was not harmless.
    strayed: Option<String>,
}

impl LocalLog {
    /// Of a server that need not be there yet.
    #[must_use]
    pub fn of(layout: &Layout) -> Arc<Self> {
        Arc::new(Self {
            state: Arc::new(Mutex::new(State {
                datadir: layout.datadir(),
                index: layout.binlog_index(),
                verdict: None,
                bookmark: None,
            })),
        })
    }

    /// The data directory was replaced: what was known of the old one says nothing of the new one.
    pub(crate) async fn forget(&self) {
        let mut state = self.state.lock().await;
        (state.verdict, state.bookmark) = (None, None);
    }

    /// What `server` alone did up to `end` that left a difference, if anything: `carried out 1000000000-12-7: …`.
    ///
    /// # Errors
    /// The binlog or the verdict of earlier runs cannot be read.
    pub(crate) async fn judge(&self, server: u32, end: &GtidSet) -> Result<Option<String>, LogError> {
        let mut state = self.state.clone().lock_owned().await;
        if let Some(verdict) = &state.verdict
            && verdict.seen.covers(end)
        {
            return Ok(verdict.strayed.clone());
        }
        let end = end.clone();
        off_thread(move || state.judge(server, &end)).await
    }

    /// What makes the data different, as far as is known.
    ///
    /// # Errors
    /// The verdict of earlier runs cannot be read.
    pub async fn strayed(&self) -> Result<Option<String>, LogError> {
        let mut state = self.state.clone().lock_owned().await;
        off_thread(move || state.remembered().map(|verdict| verdict.strayed)).await
    }

    /// Marks the data as different: `why` says what this server alone did or has, beginning with the verb. False if they are marked already.
    ///
    /// # Errors
    /// The verdict of earlier runs cannot be read.
    pub async fn suspect(&self, why: &str) -> Result<bool, LogError> {
        let mut state = self.state.clone().lock_owned().await;
        let why = why.to_owned();
        off_thread(move || {
            let verdict = state.remembered()?;
            let fresh = verdict.strayed.is_none();
            if fresh {
                state.keep(Verdict {
                    strayed: Some(why),
                    ..verdict
                });
            }
            Ok(fresh)
        })
        .await
    }

    /// This server leads and its data are the cluster's now: what only it had is no difference any more. Or a [`Self::suspect`] was cleared.
    ///
    /// # Errors
    /// The verdict of earlier runs cannot be read.
    pub async fn adopt(&self) -> Result<(), LogError> {
        let mut state = self.state.clone().lock_owned().await;
        off_thread(move || {
            let verdict = state.remembered()?;
            if verdict.strayed.is_none() {
                return Ok(());
            }
            state.keep(Verdict {
                strayed: None,
                ..verdict
            });
            Ok(())
        })
        .await
    }
}

async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LogError> + Send + 'static,
) -> Result<T, LogError> {
    let failed = |error| LogError::Read {
        path: PathBuf::from(LOCAL_LOG_FILE),
        source: io::Error::other(error),
    };
    tokio::task::spawn_blocking(work).await.map_err(failed)?
}

impl State {
    fn judge(&mut self, server: u32, end: &GtidSet) -> Result<Option<String>, LogError> {
        let mut verdict = self.remembered()?;
        if !verdict.seen.covers(end) {
            let found = read(&self.index, server, &verdict.seen, end, self.bookmark.as_ref())?;
            if verdict.strayed.is_none() {
                verdict.strayed = found.strayed;
            }
            if let Some(strayed) = &verdict.strayed {
                tracing::error!(
                    strayed,
                    "this server's data differ from the others': it must be rebuilt"
                );
            }
            // It may have read further than it was asked to.
            verdict.seen = end.iter().chain(found.reached.iter()).collect();
            self.bookmark = found.bookmark;
            self.keep(verdict.clone());
        }
        Ok(verdict.strayed)
    }

    fn remembered(&mut self) -> Result<Verdict, LogError> {
        if let Some(verdict) = &self.verdict {
            return Ok(verdict.clone());
        }
        let path = self.datadir.join(LOCAL_LOG_FILE);
        let verdict = match fs::read(&path) {
            // One that is damaged says nothing; the binlogs are read again.
            Ok(text) => serde_json::from_slice(&text).unwrap_or_default(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Verdict::default(),
            Err(source) => return Err(LogError::Read { path, source }),
        };
        self.verdict = Some(verdict);
        Ok(self.verdict.clone().unwrap_or_default())
    }

    /// Not being able to write it down costs another reading after the next start.
    fn keep(&mut self, verdict: Verdict) {
        let path = self.datadir.join(LOCAL_LOG_FILE);
        let written = serde_json::to_vec_pretty(&verdict)
            .map_err(io::Error::from)
            .and_then(|text| quorate_fs::replace(&path, &text, quorate_fs::Options::mode(0o640)));
        if let Err(error) = written {
            tracing::warn!(%error, path = %path.display(), "the verdict on local statements cannot be kept");
        }
        self.verdict = Some(verdict);
    }
}
