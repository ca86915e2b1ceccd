//! Copies `LAST_INSERT_ID()` into the session's state when only the server knows it.

use crate::backend::connection::{Connection, ConnectionLost, Stream};
use crate::session::last_insert_id::LastInsertId;
use crate::session::state::SessionState;

/// Reads `LAST_INSERT_ID()` from the primary's connection.
pub(super) async fn read_last_insert_id<S: Stream>(
    connection: &mut Connection<S>,
    state: &mut SessionState,
) -> Result<(), ConnectionLost> {
    if let Ok(outcome) = connection.query(b"SELECT LAST_INSERT_ID()").await? {
        let id = outcome.first_value.and_then(|first| first.unsigned());
        state.last_insert_id = LastInsertId::current(id.unwrap_or_default());
    }
    Ok(())
}
