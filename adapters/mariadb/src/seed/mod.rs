//! Turns a copy of another server's data directory into the seed of a new cluster.

mod accounts;
mod source;

use std::time::Duration;

pub use source::SourceDirectory;

use crate::backup::{Adoption, BackupError};
use crate::config::ServerConfig;
use crate::doctor::{abbreviated_list, definers};
use crate::error::SqlError;
use crate::own_tables;
use crate::secrets::{Account, Secrets};
use crate::session::{Deadline, Session, cell};

/// The longest statement opens every table.
const STATEMENT_MAX: Duration = Duration::from_secs(3600);

/// The result of [`convert`].
#[derive(Debug, Default)]
pub struct Conversion {
    /// Why the copy cannot be used.
    pub obstacles: Vec<String>,
    /// What was changed, or needs the operator's attention.
    pub notes: Vec<String>,
}

/// Checks the copy's tables, and gives it Quorate's accounts and tables. [`crate::backup::adopt`] then sets its GTID
/// position.
///
/// # Errors
/// The server does not start on the copy, or a statement fails.
pub async fn convert(adoption: &Adoption<'_>, secrets: &Secrets, is_backup: bool) -> Result<Conversion, BackupError> {
    let account = Account {
        user: accounts::SETUP_USER.to_owned(),
        password: secrets.agent.password.clone(),
    };
    let config = ServerConfig {
        init_sql: accounts::setup_script(&account),
        ..adoption.config.clone()
    };
    let setup = Adoption {
        config: &config,
        account: &account,
        ..*adoption
    };
    // Otherwise the server would not load accounts at host names, and could not alter them.
    let (server, mut session) = setup.open(is_backup, &["--skip-name-resolve=0"]).await?;
    let obstacles = obstacles(&mut session).await?;
    reset_own_tables(&mut session).await?;
    let mut notes = accounts::convert(&mut session, secrets).await?;
    notes.extend(event_notes(&mut session).await?);
    let missing = definers::check(&mut session, Deadline::after(STATEMENT_MAX)).await?;
    notes.extend(missing.map(|finding| format!("{}; later, {}", finding.problem, finding.remedy)));
    let drop_setup = format!("DROP USER {}@localhost", accounts::SETUP_USER);
    session
        .execute("drop the setup account", &drop_setup, STATEMENT_MAX)
        .await?;
    Adoption::close(server, session).await?;
    Ok(Conversion { obstacles, notes })
}

async fn first_column(session: &mut Session, operation: &'static str, sql: &str) -> Result<Vec<String>, SqlError> {
    let rows = session.rows(operation, sql, STATEMENT_MAX).await?;
    Ok(rows.iter().map(|row| cell(row, 0).unwrap_or_default()).collect())
}

async fn obstacles(session: &mut Session) -> Result<Vec<String>, SqlError> {
    let mut obstacles = Vec::new();
    // Unlike ENGINE, ROW_FORMAT makes the server open each table's data.
    let sql = "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME, ' (', TABLE_COMMENT, ')') FROM information_schema.TABLES \
               WHERE ROW_FORMAT IS NULL AND TABLE_TYPE <> 'VIEW' AND TABLE_SCHEMA NOT IN ('information_schema', 'performance_schema', 'sys')";
    let unreadable = first_column(session, "open all tables", sql).await?;
    if !unreadable.is_empty() {
        obstacles.push(format!(
            "tables cannot be opened: {}. Put the old server's plugins and encryption settings into `server.include`, or drop the tables",
            abbreviated_list(&unreadable)
        ));
    }
    let prepared = first_column(session, "list XA transactions", "XA RECOVER").await?.len();
    if prepared > 0 {
        obstacles.push(format!(
            "{prepared} XA transactions are prepared. Commit or roll them back on the old server"
        ));
    }
    Ok(obstacles)
}

/// The data may come from another Quorate cluster, whose epochs and positions mean nothing here. Its list of enabled events is kept.
async fn reset_own_tables(session: &mut Session) -> Result<(), SqlError> {
    let mut statements = vec!["DROP TABLE IF EXISTS quorate.epoch, quorate.heartbeat, quorate.probe".to_owned()];
    statements.extend(own_tables::statements());
    statements.push("UPDATE quorate.schedule SET position = ''".to_owned());
    for sql in &statements {
        session
            .execute("reset Quorate's own tables", sql, STATEMENT_MAX)
            .await?;
    }
    Ok(())
}

async fn event_notes(session: &mut Session) -> Result<Vec<String>, SqlError> {
    let mut notes = Vec::new();
    for (condition, note) in [
        ("status = 'ENABLED'", "events that run as soon as the cluster opens"),
        (
            "status = 'SLAVESIDE_DISABLED' AND NOT EXISTS (SELECT 1 FROM quorate.schedule)",
            "replicated events that stay off until you run ALTER EVENT ... ENABLE",
        ),
    ] {
        let sql = format!("SELECT CONCAT(db, '.', name) FROM mysql.event WHERE {condition} ORDER BY 1");
        let events = first_column(session, "list the events", &sql).await?;
        if !events.is_empty() {
            notes.push(format!("{note}: {}", abbreviated_list(&events)));
        }
    }
    Ok(notes)
}
