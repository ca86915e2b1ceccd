//! Opens agent sessions over the unix socket.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use mysql_async::{Conn, Opts, OptsBuilder};
use tokio::time::timeout;

use crate::error::SqlError;
use crate::layout::Layout;
use crate::local::LocalLog;
use crate::relay_logs::RelayLogs;
use crate::secrets::Account;
use crate::session::Session;

/// The `wait_timeout` of agent sessions, longer than the agent ever leaves one idle.
const IDLE_SECONDS: usize = 7 * 24 * 3600;

/// Opens sessions to one server, and holds the state of its log files that they share.
#[derive(Clone)]
pub struct Connector {
    socket: PathBuf,
    opts: Opts,
    relay_logs: Arc<RelayLogs>,
    local_log: Arc<LocalLog>,
}

impl Connector {
    /// Sessions of `account` on the server that `layout` describes.
    #[must_use]
    pub fn new(layout: &Layout, account: &Account) -> Self {
        let socket = layout.socket().to_owned();
        let opts = OptsBuilder::default()
            .socket(Some(socket.display().to_string()))
            .user(Some(account.user.clone()))
            .pass(Some(account.password.reveal().to_owned()))
            // Set explicitly to save the driver a query.
            .max_allowed_packet(Some(16 * 1024 * 1024))
            .wait_timeout(Some(IDLE_SECONDS))
            .prefer_socket(false)
            .setup(vec![format!(
                "SET SESSION wait_timeout={IDLE_SECONDS}, sql_mode='STRICT_TRANS_TABLES', sql_log_bin=0"
            )]);
        Self {
            socket,
            opts: opts.into(),
            relay_logs: RelayLogs::of(layout.datadir()),
            local_log: LocalLog::of(layout),
        }
    }

    /// The server's relay logs.
    #[must_use]
    pub const fn relay_logs(&self) -> &Arc<RelayLogs> {
        &self.relay_logs
    }

    /// Clears the cached log state. Call it after the data directory was replaced.
    pub async fn reset_log_state(&self) {
        self.relay_logs.clear_cache().await;
        self.local_log.clear_cache().await;
    }

    /// The tracker of this server's transactions in the local GTID domain.
    #[must_use]
    pub const fn local_log(&self) -> &Arc<LocalLog> {
        &self.local_log
    }

    /// Opens a session with `sql_log_bin=0`. An action that writes to the binlog must enable it.
    ///
    /// # Errors
    /// If the server is not listening, the login is refused, or `limit` expires.
    pub async fn connect(&self, limit: Duration) -> Result<Session, SqlError> {
        match timeout(limit, Conn::new(self.opts.clone())).await {
            Ok(Ok(conn)) => Ok(Session::new(conn, self.relay_logs.clone(), self.local_log.clone())),
            Ok(Err(source)) => Err(SqlError::Connect {
                socket: self.socket.clone(),
                source,
            }),
            Err(_) => Err(SqlError::ConnectTimeout {
                socket: self.socket.clone(),
                after: limit,
            }),
        }
    }
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector")
            .field("socket", &self.socket)
            .finish_non_exhaustive()
    }
}
