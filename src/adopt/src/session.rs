//! SQL connections with timeouts, and quoting.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use mysql_async::prelude::{FromRow, Queryable as _};
use mysql_async::{Conn, OptsBuilder};
use tokio::time::timeout;

use crate::error::{Error, Result};

pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// For statements whose duration does not depend on the amount of data.
pub(crate) const SHORT: Duration = Duration::from_secs(120);
/// For statements that may read or rebuild a whole table. TCP keepalive detects a lost server sooner.
pub(crate) const LONG: Duration = Duration::from_secs(48 * 3600);
/// The protocol's limit.
pub(crate) const PACKET_MAX_BYTES: usize = 1 << 30;

/// Makes a session independent of the server's defaults, and of the last replayed statement.
pub(crate) const SETTINGS: &str = "SET NAMES utf8mb4, sql_mode='NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', \
    time_zone='+00:00', timestamp=DEFAULT, autocommit=1, completion_type=0, foreign_key_checks=1, check_constraint_checks=1, \
    sql_if_exists=0, sql_safe_updates=0, sql_big_selects=1, sql_select_limit=18446744073709551615, max_statement_time=0, \
    wait_timeout=604800, net_write_timeout=3600, idle_transaction_timeout=0, idle_readonly_transaction_timeout=0";

/// Where a server listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    /// A host and port.
    Tcp(String, u16),
    /// The absolute path of a Unix socket.
    Socket(String),
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.starts_with('/') {
            return Ok(Self::Socket(text.to_owned()));
        }
        let (host, port) = text
            .rsplit_once(':')
            .filter(|_| !text.ends_with(']'))
            .unwrap_or((text, "3306"));
        let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let host = bracketed.or_else(|| Some(host).filter(|host| !host.contains([':', '@', '/', ' '])));
        match (host, port.parse::<u16>()) {
            (Some(host), Ok(port @ 1..)) if !host.is_empty() => Ok(Self::Tcp(host.to_owned(), port)),
            _ => Err("expected HOST:PORT, [IPv6]:PORT or the absolute path of a socket".to_owned()),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(host, port) if host.contains(':') => write!(f, "[{host}]:{port}"),
            Self::Tcp(host, port) => write!(f, "{host}:{port}"),
            Self::Socket(path) => f.write_str(path),
        }
    }
}

/// A server and an account on it.
#[derive(Clone)]
pub struct Endpoint {
    /// Where the server listens.
    pub address: Address,
    /// The user name.
    pub user: String,
    /// Its password, which `Debug` omits.
    pub password: String,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.user, self.address)
    }
}

pub(crate) struct Session {
    pub(crate) conn: Conn,
    /// The server's role and address, for messages.
    pub(crate) label: String,
    /// The server's `max_allowed_packet`.
    packet_max: usize,
}

impl Session {
    pub(crate) async fn open(role: &str, endpoint: &Endpoint) -> Result<Self> {
        let label = format!("{role} {}", endpoint.address);
        let options = OptsBuilder::default()
            .user(Some(&endpoint.user))
            .pass(Some(&endpoint.password))
            .prefer_socket(false)
            .tcp_keepalive(Some(Duration::from_secs(30)))
            .max_allowed_packet(Some(PACKET_MAX_BYTES));
        let options = match &endpoint.address {
            Address::Tcp(host, port) => options.ip_or_hostname(host).tcp_port(*port),
            Address::Socket(path) => options.socket(Some(path)),
        };
        let conn = bounded(&label, CONNECT_TIMEOUT, Conn::new(options)).await?;
        let mut session = Self {
            conn,
            label,
            packet_max: PACKET_MAX_BYTES,
        };
        let (version, packet_max): (String, usize) = session.one("SELECT VERSION(), @@max_allowed_packet").await?;
        if !version.contains("MariaDB") || series(&version) < (10, 5) {
            return Err(Error::refused(
                format!(
                    "{} runs version {version}; MariaDB 10.5 or later is required",
                    session.label
                ),
                "upgrade it first, or dump and load as described in docs/migrate.md",
            ));
        }
        session.packet_max = packet_max;
        session.run(SETTINGS).await?;
        session
            .run("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ WRITE")
            .await?;
        Ok(session)
    }

    pub(crate) async fn run(&mut self, sql: impl AsRef<[u8]>) -> Result<()> {
        self.run_within(SHORT, sql.as_ref()).await
    }

    pub(crate) async fn run_within(&mut self, limit: Duration, sql: &[u8]) -> Result<()> {
        // The server would close the connection, which looks like a failover.
        if sql.len() + 1 >= self.packet_max {
            return Err(Error::refused(
                format!(
                    "{}: a statement of {} bytes exceeds max_allowed_packet ({})",
                    self.label,
                    sql.len(),
                    self.packet_max
                ),
                "raise max_allowed_packet in the agents' server.include, restart them, and repeat the command",
            ));
        }
        bounded(&self.label, limit, self.conn.query_drop(sql)).await
    }

    pub(crate) async fn all<T: FromRow>(&mut self, sql: &str) -> Result<Vec<T>> {
        self.all_within(SHORT, sql).await
    }

    pub(crate) async fn all_within<T: FromRow>(&mut self, limit: Duration, sql: &str) -> Result<Vec<T>> {
        let rows: Vec<mysql_async::Row> = bounded(&self.label, limit, self.conn.query(sql)).await?;
        rows.into_iter()
            .map(|row| T::from_row_opt(row).map_err(|_| self.unexpected(sql)))
            .collect()
    }

    pub(crate) async fn one<T: FromRow>(&mut self, sql: &str) -> Result<T> {
        self.all(sql).await?.pop().ok_or_else(|| self.unexpected(sql))
    }

    /// Takes a named lock, which is held until the session ends. Returns false after `seconds`.
    pub(crate) async fn lock(&mut self, name: &str, seconds: u32) -> Result<bool> {
        self.one(&format!("SELECT GET_LOCK({}, {seconds}) <=> 1", literal(name)))
            .await
    }

    /// The id of the connection that holds a named lock.
    pub(crate) async fn lock_owner(&mut self, name: &str) -> Result<Option<u64>> {
        self.one(&format!("SELECT IS_USED_LOCK({})", literal(name))).await
    }

    fn unexpected(&self, sql: &str) -> Error {
        Error::failed(format!("{} returned an unexpected result for `{sql}`", self.label))
    }
}

/// Applies a timeout to a driver call and classifies its error.
pub(crate) async fn bounded<T>(
    label: &str,
    limit: Duration,
    call: impl Future<Output = mysql_async::Result<T>>,
) -> Result<T> {
    match timeout(limit, call).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(mysql_async::Error::Server(error))) => Err(Error::server(
            error.code,
            format!("{label}: {} (error {})", error.message, error.code),
        )),
        Ok(Err(error)) => Err(Error::transient(format!("{label}: {error}"))),
        Err(_) => Err(Error::transient(format!("{label} did not respond within {limit:?}"))),
    }
}

/// The major and minor number of a server version.
pub(crate) fn series(version: &str) -> (u32, u32) {
    let mut numbers = version.split('.').map(|number| number.parse().unwrap_or(0));
    (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
}

pub(crate) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A string literal for a session with [`SETTINGS`].
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Joins items with commas.
pub(crate) fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().collect::<Vec<_>>().join(", ")
}

/// The first items of a list, for a message.
pub(crate) fn sample(items: &[String]) -> String {
    match items.split_at_checked(10) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => items.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed_or_rejected() {
        for (text, parsed) in [
            ("db", "db:3306"),
            ("db:1", "db:1"),
            ("[::1]", "[::1]:3306"),
            ("/run/a:b", "/run/a:b"),
        ] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), parsed);
        }
        for text in ["", ":1", "db:", "db:0", "db:70000", "::1", "mysql://db:1", "root@db"] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}
