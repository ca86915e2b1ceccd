//! Reads the server's state in one round trip.
//!
//! Only variables, status counters and the replication status are read. A DDL statement that is waiting for an
//! acknowledgement holds metadata locks, which would block any query on tables or `information_schema`.
//!
//! Invariant: a position is returned only after the relay logs that hold it are synced and the local GTID domain is
//! checked.

use std::io;
use std::time::Duration;

use mysql_async::Row;
use quorate_model::mariadb::{GtidSet, IoThread, ReplicationError};
use tokio::time::timeout;

use crate::error::SqlError;
use crate::filters;
use crate::parse::LogError;
use crate::session::{Session, cell, column};
use crate::sql::masked;

const OBSERVE: &str = "observe the server";
/// The longest kept text of a replication error, which quotes the statement.
const ERROR_TEXT_MAX: usize = 1000;

const QUERY: &str = "SELECT @@server_id AS server_id, @@gtid_binlog_pos AS binlog_pos, @@gtid_binlog_state AS binlog_state, \
    @@gtid_slave_pos AS slave_pos, @@GLOBAL.gtid_domain_id AS domain, @@read_only AS read_only, @@event_scheduler AS event_scheduler, \
    @@GLOBAL.slave_exec_mode AS exec_mode, \
    @@rpl_semi_sync_master_enabled AS master_enabled, @@rpl_semi_sync_slave_enabled AS slave_enabled; \
    SHOW GLOBAL STATUS WHERE Variable_name IN ('Uptime', 'Threads_connected', 'Rpl_semi_sync_master_status', \
    'Rpl_semi_sync_master_clients', 'Rpl_semi_sync_master_no_tx', 'Rpl_semi_sync_master_yes_tx', \
    'Rpl_semi_sync_master_wait_sessions', 'Rpl_semi_sync_slave_status'); \
    SHOW ALL SLAVES STATUS";

/// A server's state at one poll. Positions exclude the local GTID domain, which has its own fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Observation {
    /// `server_id`.
    pub server_id: u32,
    /// The time since the server started.
    pub uptime: Duration,
    /// `Threads_connected`, including the agent's sessions.
    pub threads_connected: u64,
    /// `gtid_binlog_pos`.
    pub binlog_pos: GtidSet,
    /// `gtid_binlog_state`: the last GTID of each domain and server.
    pub binlog_state: GtidSet,
    /// `gtid_slave_pos`.
    pub slave_pos: GtidSet,
    /// The global `gtid_domain_id`, which new sessions inherit.
    pub domain: u32,
    /// The local part of `gtid_binlog_pos`.
    pub local: GtidSet,
    /// The local part of `gtid_slave_pos`: where the server starts reading its source's local domain.
    pub source_local: GtidSet,
    /// Why this server's data has diverged, as a phrase that begins with a verb.
    pub divergence: Option<String>,
    /// `read_only`.
    pub read_only: bool,
    /// Whether the applier ignores conflicting row changes: `slave_exec_mode` is not `STRICT`.
    pub ignores_conflicts: bool,
    /// Whether the event scheduler is on.
    pub event_scheduler: bool,
    /// The semi-sync state, as a primary and as a replica.
    pub semi_sync: SemiSync,
    /// The replication status. `None` if no source is configured.
    pub replication: Option<Replication>,
}

/// Semi-sync variables and counters.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SemiSync {
    /// `rpl_semi_sync_master_enabled`.
    pub master_enabled: bool,
    /// `Rpl_semi_sync_master_status`.
    pub master_on: bool,
    /// `rpl_semi_sync_slave_enabled`.
    pub slave_enabled: bool,
    /// `Rpl_semi_sync_slave_status`.
    pub slave_on: bool,
    /// The number of connected semi-sync replicas.
    pub clients: u64,
    /// Commits acknowledged by a replica.
    pub yes_tx: u64,
    /// Commits that succeeded without an acknowledgement. Any increase means that a commit was unprotected.
    pub no_tx: u64,
    /// Commits that are waiting for an acknowledgement.
    pub wait_sessions: u64,
}

/// `SHOW ALL SLAVES STATUS`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Replication {
    /// The state of the IO thread.
    pub io: IoThread,
    /// Whether the applier runs.
    pub applier: bool,
    /// `Gtid_IO_Pos`: empty after a restart until replication starts.
    pub io_pos: GtidSet,
    /// The local part of `Gtid_IO_Pos`.
    pub io_local: GtidSet,
    /// Whether it replicates by GTID (it does not during a salvage).
    pub by_gtid: bool,
    /// `Master_Port`.
    pub source_port: u16,
    /// `Master_Server_Id`.
    pub source_server_id: u32,
    /// The IO thread's last error.
    pub io_error: Option<ThreadError>,
    /// The applier's last error.
    pub applier_error: Option<ThreadError>,
    /// The first active replication filter, formatted like `replicate_ignore_db=app`.
    pub filter: Option<String>,
    /// `MASTER_DELAY`.
    pub delay: Duration,
    /// `Seconds_Behind_Master`; none while unknown.
    pub seconds_behind: Option<u64>,
}

/// An error of a replication thread.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ThreadError {
    /// The MariaDB error number.
    pub code: u32,
    /// The server's message, with passwords masked.
    pub text: String,
}

impl ThreadError {
    /// The form in which agents report it.
    #[must_use]
    pub fn report(&self) -> ReplicationError {
        ReplicationError::new(self.code, &self.text)
    }

    /// Whether a retry would fail again, because the transaction conflicts with the server's data. Lock conflicts,
    /// kills, and shortages of memory, disk or threads are transient.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        !TRANSIENT_ERRORS.contains(&self.code)
    }
}

/// Transient errors: shortages of disk, memory, threads or files; locks; interruptions; and storage engine errors,
/// which are mostly shortages too.
const TRANSIENT_ERRORS: [u32; 26] = [
    3, 5, 9, 14, 23, 28, 1021, 1030, 1037, 1038, 1040, 1041, 1053, 1114, 1135, 1158, 1159, 1160, 1161, 1180, 1205,
    1213, 1317, 1927, 1964, 1969,
];

impl Observation {
    /// The applied position: `gtid_slave_pos`, or the binlog position where that is ahead.
    #[must_use]
    pub fn applied(&self) -> GtidSet {
        max_position(&self.slave_pos, &self.binlog_pos)
    }

    /// The position of everything that this node has, whether applied or only received.
    #[must_use]
    pub fn received(&self) -> GtidSet {
        let applied = self.applied();
        self.replication.as_ref().map_or_else(
            || applied.clone(),
            |replication| max_position(&applied, &replication.io_pos),
        )
    }

    /// Converts this to the form that agents report to the supervisors. The lag is passed in because it comes from
    /// a table, which [`crate::probe::newest_heartbeat`] reads.
    #[must_use]
    pub fn report(&self, lag: Option<Duration>) -> quorate_model::mariadb::ServerFacts {
        let replication = self.replication.as_ref();
        quorate_model::mariadb::ServerFacts {
            binlog_pos: self.binlog_pos.clone(),
            binlog_state: self.binlog_state.clone(),
            applied: self.applied(),
            received: self.received(),
            read_only: self.read_only,
            semi_sync_primary_on: self.semi_sync.master_enabled && self.semi_sync.master_on,
            unprotected_commits: self.semi_sync.no_tx,
            waiting_commits: self.semi_sync.wait_sessions,
            acknowledged_commits: self.semi_sync.yes_tx,
            semi_sync_clients: self.semi_sync.clients,
            io_thread: replication.map_or(IoThread::No, |r| r.io),
            applier_running: replication.is_some_and(|r| r.applier),
            semi_sync_replica_off: self.semi_sync.slave_enabled
                && !self.semi_sync.slave_on
                && replication.is_some_and(|r| r.io == IoThread::Yes),
            replication_error: replication
                .and_then(|r| r.applier_error.as_ref().or(r.io_error.as_ref()))
                .map(ThreadError::report),
            lag_ms: lag.map(|lag| u64::try_from(lag.as_millis()).unwrap_or(u64::MAX)),
            local_position: self.local.clone(),
            local_change: self.divergence.clone(),
            apply_failure: self.permanent_apply_error().map(ThreadError::report),
        }
    }

    /// The permanent error that stopped the applier, if any.
    #[must_use]
    pub fn permanent_apply_error(&self) -> Option<&ThreadError> {
        let replication = self.replication.as_ref().filter(|replication| !replication.applier)?;
        replication.applier_error.as_ref().filter(|error| error.is_permanent())
    }
}

/// The higher GTID of each domain. Valid only if one history is a prefix of the other, as is the case within one node.
pub(crate) fn max_position(one: &GtidSet, other: &GtidSet) -> GtidSet {
    let mut gtids: Vec<_> = one
        .iter()
        .filter(|gtid| other.seq(gtid.domain).is_none_or(|seq| gtid.seq >= seq))
        .collect();
    gtids.extend(
        other
            .iter()
            .filter(|gtid| one.seq(gtid.domain).is_none_or(|seq| gtid.seq > seq)),
    );
    gtids.into_iter().collect()
}

/// Reads the server's state. On return, everything received is durable and the local GTID domain has been checked.
///
/// # Errors
/// If the query fails or exceeds `limit`, the reply is malformed, or the logs cannot be synced or read.
pub async fn observe(session: &mut Session, limit: Duration) -> Result<Observation, SqlError> {
    let sets = session.row_sets(OBSERVE, QUERY, limit).await?;
    let [variables, status, replication] = sets.as_slice() else {
        return Err(unexpected(&format!("{} result sets", sets.len())));
    };
    let variables = variables.first().ok_or_else(|| unexpected("no variables"))?;
    let mut observation = from_variables(variables)?;
    apply_status(&mut observation, status);
    observation.replication = replication.first().map(from_replication).transpose()?;
    // Other nodes rely on a reported position, for example to delete their own copy of these relay logs. Applied
    // transactions are already durable.
    if !observation.applied().covers(&observation.received()) {
        let durable = timeout(limit, session.relay_logs().make_durable()).await;
        durable
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
            .map_err(SqlError::NotDurable)?;
    }
    observation.divergence = check_local_domain(session, &observation, limit).await?;
    if observation.divergence.is_none() {
        observation.divergence = check_filter(session, &observation).await?;
    }
    Ok(observation)
}

/// Marks the data as diverged if the applier runs with a filter, because positions do not reveal skipped transactions.
async fn check_filter(session: &Session, observation: &Observation) -> Result<Option<String>, SqlError> {
    let replication = observation
        .replication
        .as_ref()
        .filter(|replication| replication.applier);
    let Some(filter) = replication.and_then(|replication| replication.filter.as_ref()) else {
        return Ok(None);
    };
    let divergence = format!("skipped transactions of the primary: an administrator set {filter}");
    session
        .local_log()
        .mark_diverged(&divergence)
        .await
        .map_err(SqlError::LocalLog)?;
    Ok(Some(divergence))
}

async fn check_local_domain(
    session: &Session,
    observation: &Observation,
    limit: Duration,
) -> Result<Option<String>, SqlError> {
    match timeout(
        limit,
        session.local_log().check(observation.server_id, &observation.local),
    )
    .await
    {
        Ok(Err(error @ (LogError::Damaged { .. } | LogError::NotALog { .. }))) => Ok(Some(error.to_string())),
        Ok(checked) => checked.map_err(SqlError::LocalLog),
        Err(_) => Err(SqlError::Timeout {
            operation: "read what the server logged for itself",
            after: limit,
        }),
    }
}

fn from_variables(row: &Row) -> Result<Observation, SqlError> {
    let flag = |name: &str| column::<u8>(row, name).unwrap_or_default() == 1;
    let (binlog_pos, local) = gtids(row, "binlog_pos")?;
    let (slave_pos, source_local) = gtids(row, "slave_pos")?;
    Ok(Observation {
        server_id: column(row, "server_id").ok_or_else(|| unexpected("no server_id"))?,
        binlog_pos,
        binlog_state: gtids(row, "binlog_state")?.0,
        slave_pos,
        domain: column(row, "domain").ok_or_else(|| unexpected("no gtid_domain_id"))?,
        local,
        source_local,
        read_only: flag("read_only"),
        event_scheduler: column::<String>(row, "event_scheduler").is_some_and(|value| value == "ON"),
        ignores_conflicts: column::<String>(row, "exec_mode").is_some_and(|mode| mode != "STRICT"),
        semi_sync: SemiSync {
            master_enabled: flag("master_enabled"),
            slave_enabled: flag("slave_enabled"),
            ..SemiSync::default()
        },
        ..Observation::default()
    })
}

fn apply_status(observation: &mut Observation, rows: &[Row]) {
    for row in rows {
        let (Some(name), Some(value)) = (cell::<String>(row, 0), cell::<String>(row, 1)) else {
            continue;
        };
        let number = value.parse().unwrap_or_default();
        let semi_sync = &mut observation.semi_sync;
        match name.as_str() {
            "Uptime" => observation.uptime = Duration::from_secs(number),
            "Threads_connected" => observation.threads_connected = number,
            "Rpl_semi_sync_master_status" => semi_sync.master_on = value == "ON",
            "Rpl_semi_sync_slave_status" => semi_sync.slave_on = value == "ON",
            "Rpl_semi_sync_master_clients" => semi_sync.clients = number,
            "Rpl_semi_sync_master_no_tx" => semi_sync.no_tx = number,
            "Rpl_semi_sync_master_yes_tx" => semi_sync.yes_tx = number,
            "Rpl_semi_sync_master_wait_sessions" => semi_sync.wait_sessions = number,
            _ => {}
        }
    }
}

fn from_replication(row: &Row) -> Result<Replication, SqlError> {
    let text = |name: &str| column::<String>(row, name).unwrap_or_default();
    let error = |code: &str, message: &str| {
        let code = column::<u32>(row, code).filter(|code| *code != 0)?;
        Some(ThreadError {
            code,
            text: masked(&text(message), ERROR_TEXT_MAX),
        })
    };
    let (io_pos, io_local) = gtids(row, "Gtid_IO_Pos")?;
    Ok(Replication {
        io: match text("Slave_IO_Running").as_str() {
            "Yes" => IoThread::Yes,
            "No" => IoThread::No,
            // `Connecting` and `Preparing` do not count as stopped, because the thread may still connect.
            _ => IoThread::Connecting,
        },
        applier: text("Slave_SQL_Running") == "Yes",
        io_pos,
        io_local,
        by_gtid: text("Using_Gtid") != "No",
        source_port: column(row, "Master_Port").unwrap_or_default(),
        source_server_id: column(row, "Master_Server_Id").unwrap_or_default(),
        io_error: error("Last_IO_Errno", "Last_IO_Error"),
        applier_error: error("Last_SQL_Errno", "Last_SQL_Error"),
        filter: filters::active_filter(row),
        delay: Duration::from_secs(column(row, "SQL_Delay").unwrap_or_default()),
        seconds_behind: column(row, "Seconds_Behind_Master"),
    })
}

/// Splits a GTID column into its replicated and local parts, so that position comparisons never see the local domain.
fn gtids(row: &Row, name: &str) -> Result<(GtidSet, GtidSet), SqlError> {
    let text: String = column(row, name).unwrap_or_default();
    let whole: GtidSet = text.parse().map_err(|error| unexpected(&format!("{name}: {error}")))?;
    Ok(whole.split_local())
}

fn unexpected(detail: &str) -> SqlError {
    SqlError::Unexpected {
        operation: OBSERVE,
        detail: detail.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(text: &str) -> GtidSet {
        text.parse().unwrap()
    }

    #[test]
    fn the_further_position_wins_in_each_domain() {
        assert_eq!(max_position(&set("0-1-5"), &set("0-2-7,1-1-1")), set("0-2-7,1-1-1"));
        assert_eq!(max_position(&set("0-1-5"), &set("0-1-5")), set("0-1-5"));
        assert_eq!(max_position(&set(""), &set("0-1-5")), set("0-1-5"));
        assert_eq!(max_position(&set("0-1-9"), &set("0-2-7")), set("0-1-9"));
    }
}
