//! Warnings and row counts of the previous statement, saved when its connection returns to the pool.

use bytes::Bytes;

use crate::auth::rows::{ResultSet, Row};
use crate::sql::diagnostics::Counter;

/// Reads the counters in the order of [`Counter`], without clearing the warnings.
pub(crate) const COUNTERS: &str = "SELECT ROW_COUNT(),FOUND_ROWS(),@@warning_count,@@error_count LIMIT 1";
/// Four times what a server keeps by default.
pub(crate) const CONDITIONS: &str = "SHOW WARNINGS LIMIT 256";

/// The location of the previous statement's diagnostics.
#[derive(Debug, Default)]
pub(crate) enum Diagnostics {
    /// On its connection, or nowhere if that was released.
    #[default]
    Clean,
    /// On its connection, with a warning or an error that the client may request.
    Conditions,
    Saved(Box<SavedDiagnostics>),
}

/// The replies to [`COUNTERS`] and [`CONDITIONS`].
#[derive(Debug)]
pub(crate) struct SavedDiagnostics {
    pub(crate) counters: Row,
    /// `None` if there were no warnings or errors.
    pub(crate) conditions: Option<ResultSet>,
}

impl SavedDiagnostics {
    pub(crate) fn counter(&self, counter: Counter) -> Option<Bytes> {
        self.counters.get(counter as usize).cloned().flatten()
    }

    /// Records that the router returned a result set, which sets `ROW_COUNT()` to -1.
    pub(crate) fn reset_row_count(&mut self) {
        if let Some(row_count) = self.counters.get_mut(Counter::RowCount as usize) {
            *row_count = Some(Bytes::from_static(b"-1"));
        }
    }

    /// The result of `SHOW WARNINGS` or `SHOW ERRORS`.
    pub(crate) fn conditions(&self, only_errors: bool, offset: u64, limit: u64) -> Option<ResultSet> {
        let all = self.conditions.as_ref()?;
        let is_error = |row: &Row| row.first().is_some_and(|level| level.as_deref() == Some(b"Error"));
        let [offset, limit] = [offset, limit].map(|count| usize::try_from(count).unwrap_or(usize::MAX));
        let rows = all.rows.iter().filter(|row| !only_errors || is_error(row));
        Some(ResultSet {
            definitions: all.definitions.clone(),
            rows: rows.skip(offset).take(limit).cloned().collect(),
        })
    }
}
