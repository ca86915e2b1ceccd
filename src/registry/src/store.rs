//! The registry's tables in MariaDB.
//!
//! Every transaction first locks the schema's row, so all replicas' changes are serial. None waits for S3 or a client.

pub(crate) mod chunks;
pub(crate) mod events;
pub(crate) mod pools;
pub(crate) mod versions;

use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder, PoolConstraints, PoolOpts, Transaction, TxOpts};
use quorate_model::UnixMillis;
use quorate_sql::quote::identifier;

use crate::config::{MariaDbConfig, read_secret};
use crate::{Error, ErrorCode, Result};

const SCHEMA_VERSION: u32 = 1;
const CONNECTIONS_MAX: usize = 8;
const SESSION: [&str; 2] = [
    // A snapshot could be older than the lock.
    "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
    // A replica that freezes or loses its machine must not keep the lock.
    "SET SESSION idle_transaction_timeout = 5, innodb_lock_wait_timeout = 15, autocommit = 1",
];
/// Unix time in milliseconds, in any time zone.
const NOW_MS: &str = "(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3)) DIV 1000)";
const ER_BAD_DB_ERROR: u16 = 1049;
const ER_NO_SUCH_TABLE: u16 = 1146;

/// A transaction that holds the registry's lock. Dropping it rolls it back.
pub(crate) type Locked = Transaction<'static>;

pub(crate) struct Store {
    pool: mysql_async::Pool,
    /// Connects without a default database.
    server: OptsBuilder,
    /// Quoted.
    database: String,
}

impl Store {
    pub(crate) fn new(config: &MariaDbConfig) -> Result<Self> {
        let (host, port) = config
            .host_and_port()
            .ok_or_else(|| Error::invalid("mariadb.address is invalid", "use `host:port`"))?;
        let server = OptsBuilder::default()
            .ip_or_hostname(host)
            .tcp_port(port)
            .user(Some(&config.user))
            .pass(Some(read_secret(&config.password_file)?))
            // The server's socket would bypass the router.
            .prefer_socket(false);
        let limits = PoolOpts::new()
            .with_constraints(PoolConstraints::new(1, CONNECTIONS_MAX).unwrap_or_default())
            .with_inactive_connection_ttl(Duration::from_secs(60))
            .with_reset_connection(false);
        let options = server
            .clone()
            .db_name(Some(&config.database))
            .setup(SESSION.to_vec())
            .pool_opts(limits);
        Ok(Self {
            pool: mysql_async::Pool::new(options),
            server,
            database: identifier(&config.database),
        })
    }

    /// Creates the database and the tables unless they exist. Several replicas may do so at once.
    pub(crate) async fn migrate(&self) -> Result<()> {
        let mut conn = Conn::new(self.server.clone()).await?;
        let database = &self.database;
        match conn
            .query_first(format!("SELECT version FROM {database}.registry_schema"))
            .await
        {
            Ok(None) => {}
            Err(mysql_async::Error::Server(error)) if [ER_BAD_DB_ERROR, ER_NO_SUCH_TABLE].contains(&error.code) => {}
            version => return check_schema(version?),
        }
        conn.query_drop(format!("CREATE DATABASE IF NOT EXISTS {database}"))
            .await?;
        let mut conn = self.connection().await?;
        for statement in include_str!("store/schema.sql").split_terminator(";\n") {
            conn.query_drop(statement.trim()).await?;
        }
        Ok(())
    }

    /// A connection for reads and for single idempotent writes.
    pub(crate) async fn connection(&self) -> Result<Conn> {
        Ok(self.pool.get_conn().await?)
    }

    pub(crate) async fn lock(&self) -> Result<Locked> {
        let mut tx = self.pool.start_transaction(TxOpts::default()).await?;
        check_schema(
            tx.query_first("SELECT version FROM registry_schema WHERE id = 1 FOR UPDATE")
                .await?,
        )?;
        Ok(tx)
    }
}

/// The database's time, which all replicas share.
pub(crate) async fn now(db: &mut impl Queryable) -> Result<UnixMillis> {
    let now: Option<u64> = db.query_first(format!("SELECT {NOW_MS}")).await?;
    Ok(UnixMillis(now.unwrap_or_default()))
}

fn check_schema(version: Option<u32>) -> Result<()> {
    match version {
        Some(SCHEMA_VERSION) => Ok(()),
        None => Err(Error::unavailable("the model registry's tables are not initialised")),
        Some(other) => Err(Error::new(
            ErrorCode::Internal,
            format!(
                "the model registry's database has schema version {other}, and this release supports only {SCHEMA_VERSION}"
            ),
            "run the release that upgraded the database",
        )),
    }
}

/// The placeholders of a list.
fn placeholders(item: &str, count: usize) -> String {
    vec![item; count].join(",")
}

/// The outcome of a failed statement may be unknown, which is safe because requests are idempotent.
impl From<mysql_async::Error> for Error {
    fn from(error: mysql_async::Error) -> Self {
        Self::unavailable(format!("the model registry cannot use MariaDB: {error}"))
    }
}
