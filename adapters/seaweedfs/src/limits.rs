//! The memory and time limits that repairs and scrubs share.

use std::time::Duration;

/// The size of a *window*, the index entries of one copy that are in memory at a time: 6 MiB.
pub(crate) const WINDOW_ENTRIES: usize = 1 << 18;
/// The same for a window that is kept during slow work, and does not count towards `BUDGET_ENTRIES`.
pub(crate) const SMALL_WINDOW_ENTRIES: usize = 1 << 15;
/// The entries that may be read at a time. This also limits the transport's buffers.
pub(crate) const BUDGET_ENTRIES: usize = 3 * WINDOW_ENTRIES;
/// The timeout for reading or writing one object.
pub(crate) const OBJECT_TIMEOUT: Duration = Duration::from_secs(60);
