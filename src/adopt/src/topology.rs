//! The roles of the old cluster's servers.

use mysql_async::Row;
use quorate_copy::Session;

use crate::binlog::position;
use crate::endpoint::Endpoint;
use crate::error::{Error, ErrorKind, Result};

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

/// The only reachable server that is writable and not a replica, and a warning for each unreachable one.
///
/// # Errors
/// A server rejects the account, or there is not exactly one primary.
pub async fn find_primary(servers: Vec<Endpoint>) -> Result<(Endpoint, Vec<String>)> {
    const REMEDY: &str = "name the primary with --from";
    let (mut primaries, mut warnings) = (Vec::new(), Vec::new());
    for server in servers {
        let mut session = match server.open("server").await {
            Ok(session) => session,
            Err(error) if error.kind == ErrorKind::Transient => {
                warnings.push(format!(
                    "{error}; check that it is a replica, and that no application writes to it"
                ));
                continue;
            }
            Err(error) => return Err(Error::refused(error.problem, REMEDY)),
        };
        if !session.one::<bool>("SELECT @@read_only").await? && !is_replica(&mut session).await? {
            // A detached replica looks like a primary while the real one is down, but has not written last.
            let own: u32 = session.one("SELECT @@server_id").await?;
            let last = position::parse(&session.one::<String>("SELECT @@gtid_current_pos").await?)?;
            primaries.push((server, last.iter().any(|gtid| gtid.server == own)));
        }
    }
    primaries.retain(|(_, has_written)| *has_written || warnings.is_empty());
    match <[_; 1]>::try_from(primaries) {
        Ok([(primary, _)]) => Ok((primary, warnings)),
        Err(found) => Err(Error::refused(
            [
                vec![format!(
                    "{} of the servers are writable primaries; expected 1",
                    found.len()
                )],
                warnings,
            ]
            .concat()
            .join(". "),
            REMEDY,
        )),
    }
}
