//! Detects divergence caused by transactions that a server logged while it was not the primary.
//!
//! Input: the binlog's transactions in the local GTID domain ([`quorate_model::mariadb::LOCAL_DOMAIN`]). They are not
//! replicated, so they neither stop replication nor appear in positions. Rule: each is read before a position of this
//! server is reported, and any that is not known to be harmless marks the data as diverged. The result of this check,
//! called the *verdict* here, is stored in the data directory, because binlogs are purged. See
//! docs/decisions/mariadb-gtids.md.

mod harmless;
mod reading;
#[cfg(test)]
mod tests;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_model::mariadb::GtidSet;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use crate::layout::Layout;
use crate::parse::LogError;
use reading::{Bookmark, read};

/// The name of the verdict file in the data directory.
pub const LOCAL_LOG_FILE: &str = "quorate-local.json";

/// Tracks the local-domain transactions of one data directory.
#[derive(Debug)]
pub struct LocalLog {
    /// An async mutex, as for the relay logs, so that callers blocked behind a hung disk can time out.
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    datadir: PathBuf,
    index: PathBuf,
    verdict: Option<Verdict>,
    /// The last write of the verdict failed, so that only this process knows it.
    is_unsaved: bool,
    bookmark: Option<Bookmark>,
}

/// The result of checking the local transactions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Verdict {
    /// All local transactions up to this position have been checked.
    #[serde(rename = "seen")]
    checked_up_to: GtidSet,
    /// The first cause of divergence, as a phrase that begins with a verb.
    #[serde(rename = "strayed")]
    divergence: Option<String>,
}

impl Verdict {
    fn write(&self, path: &Path) -> io::Result<()> {
        quorate_fs::replace(
            path,
            &serde_json::to_vec_pretty(self)?,
            quorate_fs::Options::mode(0o640),
        )
    }
}

impl LocalLog {
    /// Creates the tracker. The data directory need not exist yet.
    #[must_use]
    pub fn of(layout: &Layout) -> Arc<Self> {
        Arc::new(Self {
            state: Arc::new(Mutex::new(State {
                datadir: layout.datadir(),
                index: layout.binlog_index(),
                verdict: None,
                is_unsaved: false,
                bookmark: None,
            })),
        })
    }

    /// Clears the cached state after the data directory was replaced.
    pub(crate) async fn clear_cache(&self) {
        let mut state = self.state.lock().await;
        (state.verdict, state.is_unsaved, state.bookmark) = (None, false, None);
    }

    /// Checks the local transactions of `server` up to `end`. Returns the cause of divergence, if any, such as
    /// `carried out 1000000000-12-7: …`.
    ///
    /// # Errors
    /// If the binlog or the stored verdict cannot be read, or the binlog does not have those transactions yet.
    pub(crate) async fn check(&self, server: u32, end: &GtidSet) -> Result<Option<String>, LogError> {
        let mut state = self.state.clone().lock_owned().await;
        if let Some(verdict) = &state.verdict
            && verdict.checked_up_to.covers(end)
            && !state.is_unsaved
        {
            return Ok(verdict.divergence.clone());
        }
        let end = end.clone();
        run_blocking(move || state.check(server, &end)).await
    }

    /// The known cause of divergence, without reading the binlog.
    ///
    /// # Errors
    /// If the stored verdict cannot be read.
    pub async fn divergence(&self) -> Result<Option<String>, LogError> {
        let mut state = self.state.clone().lock_owned().await;
        run_blocking(move || state.load_verdict().map(|verdict| verdict.divergence)).await
    }

    /// Marks the data as diverged. `why` gives the cause as a phrase that begins with a verb. Returns false if the data
    /// was already marked. A mark that cannot be written applies nevertheless, and each check retries the write.
    ///
    /// # Errors
    /// If the stored verdict cannot be read.
    pub async fn mark_diverged(&self, why: &str) -> Result<bool, LogError> {
        let mut state = self.state.clone().lock_owned().await;
        let why = why.to_owned();
        run_blocking(move || {
            let verdict = state.load_verdict()?;
            let is_newly_marked = verdict.divergence.is_none();
            if is_newly_marked {
                state.store_verdict(Verdict {
                    divergence: Some(why),
                    ..verdict
                });
            }
            Ok(is_newly_marked)
        })
        .await
    }

    /// Like [`Self::mark_diverged`], for a mark that must be on disk before the caller changes the data.
    ///
    /// # Errors
    /// If the verdict cannot be read or written. The data is then not marked.
    pub async fn mark_diverged_durably(&self, why: &str) -> Result<bool, LogError> {
        let mut state = self.state.clone().lock_owned().await;
        let why = why.to_owned();
        run_blocking(move || {
            let mut verdict = state.load_verdict()?;
            if verdict.divergence.is_some() {
                return Ok(false);
            }
            verdict.divergence = Some(why);
            let path = state.datadir.join(LOCAL_LOG_FILE);
            let written = verdict.write(&path);
            // A failed write may still have replaced the file, so the next check rewrites it.
            state.is_unsaved = written.is_err();
            written.map_err(|source| LogError::Write { path, source })?;
            state.verdict = Some(verdict);
            Ok(true)
        })
        .await
    }

    /// Clears the divergence mark, either because this server became the primary and its data is authoritative, or
    /// because a [`Self::mark_diverged`] was disproved.
    ///
    /// # Errors
    /// If the stored verdict cannot be read.
    pub async fn clear_divergence(&self) -> Result<(), LogError> {
        let mut state = self.state.clone().lock_owned().await;
        run_blocking(move || {
            let verdict = state.load_verdict()?;
            if verdict.divergence.is_none() {
                return Ok(());
            }
            state.store_verdict(Verdict {
                divergence: None,
                ..verdict
            });
            Ok(())
        })
        .await
    }
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LogError> + Send + 'static,
) -> Result<T, LogError> {
    let failed = |error| LogError::Read {
        path: PathBuf::from(LOCAL_LOG_FILE),
        source: io::Error::other(error),
    };
    tokio::task::spawn_blocking(work).await.map_err(failed)?
}

impl State {
    fn check(&mut self, server: u32, end: &GtidSet) -> Result<Option<String>, LogError> {
        let mut verdict = self.load_verdict()?;
        if !verdict.checked_up_to.covers(end) {
            let found = read(&self.index, server, &verdict.checked_up_to, end, self.bookmark.as_ref())?;
            if verdict.divergence.is_none() {
                verdict.divergence = found.divergence;
            }
            // An unread transaction may have changed data. That is irrelevant only if the data has diverged anyway.
            if let (Some(gtid), None) = (found.missing, &verdict.divergence) {
                let why = format!("the server reports {gtid}, which is not in its binlog yet");
                return Err(LogError::Read {
                    path: self.index.clone(),
                    source: io::Error::new(io::ErrorKind::UnexpectedEof, why),
                });
            }
            if let Some(divergence) = &verdict.divergence {
                tracing::error!(
                    strayed = divergence,
                    "this server's data differ from the others': it must be rebuilt"
                );
            }
            // The scan may have read beyond `end`.
            verdict.checked_up_to = end.iter().chain(found.reached.iter()).collect();
            self.bookmark = found.bookmark;
            self.store_verdict(verdict.clone());
        } else if self.is_unsaved {
            self.store_verdict(verdict.clone());
        }
        Ok(verdict.divergence)
    }

    fn load_verdict(&mut self) -> Result<Verdict, LogError> {
        if let Some(verdict) = &self.verdict {
            return Ok(verdict.clone());
        }
        let path = self.datadir.join(LOCAL_LOG_FILE);
        let verdict = match fs::read(&path) {
            // A damaged file is ignored, and the binlogs are read again.
            Ok(text) => serde_json::from_slice(&text).unwrap_or_default(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Verdict::default(),
            Err(source) => return Err(LogError::Read { path, source }),
        };
        self.verdict = Some(verdict);
        Ok(self.verdict.clone().unwrap_or_default())
    }

    /// Adopts the verdict and writes it. A failed write is retried by each check: a mark has no trace in the binlogs, so
    /// a restart could not derive it again.
    fn store_verdict(&mut self, verdict: Verdict) {
        let path = self.datadir.join(LOCAL_LOG_FILE);
        let written = verdict.write(&path);
        if let (Err(error), false) = (&written, self.is_unsaved) {
            tracing::warn!(%error, path = %path.display(), "the verdict on local statements cannot be kept");
        }
        (self.verdict, self.is_unsaved) = (Some(verdict), written.is_err());
    }
}
