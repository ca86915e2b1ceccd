//! The roles of the old cluster's servers.

use mysql_async::Row;

use crate::error::{Error, Result};
use crate::session::{Endpoint, Session};

pub(crate) async fn is_replica(session: &mut Session) -> Result<bool> {
    let connections: Vec<Row> = session.all("SHOW ALL SLAVES STATUS").await?;
    Ok(connections
        .iter()
        .any(|row| text(row, "Slave_SQL_Running") != "No" || text(row, "Slave_IO_Running") != "No"))
}

/// A column of a status row; empty if it is missing or NULL.
pub(crate) fn text(row: &Row, column: &str) -> String {
    row.get_opt(column).and_then(Result::ok).unwrap_or_default()
}

/// The only server that is writable and not a replica.
///
/// # Errors
/// A server cannot be queried, or there is not exactly one primary.
pub async fn find_primary(servers: Vec<Endpoint>) -> Result<Endpoint> {
    const REMEDY: &str = "name the primary with --from";
    let mut primaries = Vec::new();
    for server in servers {
        let mut session = Session::open("server", &server)
            .await
            .map_err(|error| Error::refused(error.problem, REMEDY))?;
        if !session.one::<bool>("SELECT @@read_only").await? && !is_replica(&mut session).await? {
            primaries.push(server);
        }
    }
    match <[Endpoint; 1]>::try_from(primaries) {
        Ok([primary]) => Ok(primary),
        Err(found) => Err(Error::refused(
            format!("{} of the servers are writable primaries; expected 1", found.len()),
            REMEDY,
        )),
    }
}
