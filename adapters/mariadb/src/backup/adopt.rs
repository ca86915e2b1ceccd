//! Turns a prepared backup into a node's data directory ("adopts" it): starts a server on it behind the boot gate, sets
//! its GTID position, and stops it. Rebuilds use this too, not only the adoption of an existing server.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_model::mariadb::{Gtid, GtidSet};

use super::BackupError;
use crate::config::ServerConfig;
use crate::connect::Connector;
use crate::durable;
use crate::identity::Identity;
use crate::install::sync_tree;
use crate::owner;
use crate::process::{Launch, ProcessError, Server};
use crate::secrets::Account;
use crate::session::{Session, cell};
use crate::sql::literal;

/// The timeout of statements that normally take milliseconds.
const STATEMENT_MAX: Duration = Duration::from_secs(60);
/// The timeout of a clean shutdown, which flushes the buffer pool.
const STOP_MAX: Duration = Duration::from_secs(600);

/// The parameters for starting a server on a copied data directory.
#[derive(Debug)]
pub struct Adoption<'a> {
    /// How to start the server. The layout's data directory is the copy.
    pub launch: &'a Launch,
    /// The server's configuration, with its new `server_id`.
    pub config: &'a ServerConfig,
    /// An account that must be able to log in.
    pub account: &'a Account,
    /// The binlog state at the point of the copy.
    pub state: &'a GtidSet,
    /// The startup timeout.
    pub limit: Duration,
}

/// Verifies that a server starts on the copy and accepts the agent's login, then sets the source's binlog state and
/// position. A copy has no binlog, and a copy of a primary has no `gtid_slave_pos`.
///
/// # Errors
/// If the copy is unusable.
pub async fn adopt(adoption: Adoption<'_>) -> Result<(), BackupError> {
    // Strict mode would compare the position with the binlog that is about to be deleted.
    let (server, mut session) = adoption.open(true, &["--gtid-strict-mode=0"]).await?;
    set_gtid_state(&mut session, adoption.state).await?;
    Adoption::close(server, session).await
}

impl Adoption<'_> {
    /// Starts the server on the copy. Prepared transactions are rolled back in a backup, and are an error elsewhere.
    pub(crate) async fn open(&self, is_backup: bool, options: &[&str]) -> Result<(Server, Session), BackupError> {
        let layout = &self.launch.layout;
        let datadir = layout.datadir();
        let files = |source| BackupError::Files {
            path: datadir.clone(),
            source,
        };
        self.config.write().map_err(files)?;
        chown_tree(self.launch.run_as.as_deref(), &datadir).map_err(files)?;
        let connector = Connector::new(layout, self.account);
        Ok(match start(self, &connector, options).await {
            Err(error) if is_backup && error.has_prepared_transactions() => {
                // A replica prepares transactions before their turn to commit. They are not in the copy's binlog state,
                // so they are replicated again.
                Server::roll_back_prepared(self.launch, self.limit).await?;
                start(self, &connector, options).await?
            }
            started => started?,
        })
    }

    /// Shuts the server down.
    pub(crate) async fn close(server: Server, session: Session) -> Result<(), BackupError> {
        session.close(STATEMENT_MAX).await;
        // Semi-sync and replication are off, so there is no waiting commit that a clean shutdown would complete.
        server.terminate()?;
        tokio::time::timeout(STOP_MAX, server.exited())
            .await
            .map_err(|_| BackupError::ShutdownTimeout { after: STOP_MAX })?;
        Ok(())
    }
}

async fn start(
    adoption: &Adoption<'_>,
    connector: &Connector,
    options: &[&str],
) -> Result<(Server, Session), ProcessError> {
    let server = Server::start_with(adoption.launch, options)?;
    let session = server.ready(connector, adoption.limit).await?;
    Ok((server, session))
}

/// The last step: syncs the directory and writes its identity. From then on it counts as complete, even after a power
/// failure.
///
/// # Errors
/// If a file operation fails.
pub fn mark_complete(datadir: &Path, identity: &Identity, run_as: Option<&str>) -> Result<(), BackupError> {
    let files = |source| BackupError::Files {
        path: datadir.to_owned(),
        source,
    };
    sync_tree(datadir).map_err(files)?;
    identity.write(datadir)?;
    chown_tree(run_as, datadir)
        .and_then(|()| durable::sync_parent(datadir))
        .map_err(files)
}

async fn set_gtid_state(session: &mut Session, state: &GtidSet) -> Result<(), BackupError> {
    let wanted = in_order(state);
    let statements = [
        // First, because its commit flushes the redo log. RESET MASTER would wait up to a second for that.
        (
            "set the position",
            format!(
                "SET GLOBAL gtid_slave_pos={}",
                literal(&text(&last_per_domain(&wanted)))
            ),
        ),
        ("begin a new binlog", "RESET MASTER".to_owned()),
        (
            "set the binlog state",
            format!("SET GLOBAL gtid_binlog_state={}", literal(&text(&wanted))),
        ),
    ];
    for (what, statement) in &statements {
        session.execute(what, statement, STATEMENT_MAX).await?;
    }
    let query = "SELECT CAST(@@gtid_binlog_state AS CHAR), CAST(@@gtid_slave_pos AS CHAR)";
    let row = session.row("report its position", query, STATEMENT_MAX).await?;
    let found = |column| cell::<String>(&row, column).unwrap_or_default();
    let same = |found: &str, wanted: &[Gtid]| {
        found
            .parse::<GtidSet>()
            .is_ok_and(|found| found == wanted.iter().copied().collect())
    };
    if same(&found(0), &wanted) && same(&found(1), &last_per_domain(&wanted)) {
        return Ok(());
    }
    Err(BackupError::Position {
        wanted: text(&wanted),
        found: format!("{} and {}", found(0), found(1)),
    })
}

/// Sorts by sequence number, because the server treats the last listed GTID of a domain as the newest.
fn in_order(state: &GtidSet) -> Vec<Gtid> {
    let mut gtids: Vec<Gtid> = state.iter().collect();
    gtids.sort_by_key(|gtid| (gtid.domain, gtid.seq));
    gtids
}

fn last_per_domain(ordered: &[Gtid]) -> Vec<Gtid> {
    let next = ordered.iter().skip(1).map(|gtid| Some(gtid.domain)).chain([None]);
    ordered
        .iter()
        .zip(next)
        .filter(|(gtid, next)| *next != Some(gtid.domain))
        .map(|(gtid, _)| *gtid)
        .collect()
}

fn text(gtids: &[Gtid]) -> String {
    gtids.iter().map(Gtid::to_string).collect::<Vec<_>>().join(",")
}

/// Changes the owner of the whole directory to the user that the server runs as.
fn chown_tree(run_as: Option<&str>, datadir: &Path) -> io::Result<()> {
    if run_as.is_none() {
        return Ok(());
    }
    let mut files: Vec<PathBuf> = vec![datadir.to_owned()];
    let mut at = 0;
    while let Some(path) = files.get(at).cloned() {
        if path.is_dir() {
            for entry in std::fs::read_dir(&path)? {
                files.push(entry?.path());
            }
        }
        at = at.saturating_add(1);
    }
    let files: Vec<&Path> = files.iter().map(PathBuf::as_path).collect();
    owner::chown_files(run_as, &files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_of_a_domain_comes_last_and_is_the_position() {
        let state: GtidSet = "0-11-900,0-12-700,0-13-800,101-11-4".parse().unwrap();
        let ordered = in_order(&state);
        assert_eq!(text(&ordered), "0-12-700,0-13-800,0-11-900,101-11-4");
        assert_eq!(text(&last_per_domain(&ordered)), "0-11-900,101-11-4");
        assert!(last_per_domain(&[]).is_empty());
    }
}
