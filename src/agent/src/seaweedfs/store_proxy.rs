//! A loopback proxy between a filer and its `mysql2` store, which applies [`TableDrops`] and [`DirectoryDeletes`].
//!
//! The filer authenticates end to end. That store uses neither TLS nor compression, and sends one command at a time.

use std::future::pending;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::log_limit::LogLimit;
use quorate_dns::Freshness;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::directory::Directory;
use super::directory_deletes::{DirectoryDeletes, Guard};
use super::filer_config::{StoreConfig, StoreConfigError, locate};
use super::relay::accept;
use super::store_wire::{Packet, Stream, execute, has_row, read_columns, send_query};
use super::table_drops::{Action, TableDrops};
use super::timeouts::set_timeout;
use super::{filer_schema, orphans};

/// Replaces a skipped statement, so that the database sends the OK.
const NO_OP: &str = "DO 0";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct StoreProxy {
    listener: TcpListener,
    address: SocketAddr,
    /// After an error the filer connects directly: it may accept a file that the agent does not.
    config: Result<StoreConfig, StoreConfigError>,
}

/// State shared by the connections of one filer.
struct Upstream {
    config: StoreConfig,
    drops: Mutex<TableDrops>,
    deletes: Mutex<DirectoryDeletes>,
    peer_timeout: Duration,
    failures: LogLimit<()>,
}

impl StoreProxy {
    /// Returns `None` unless `command` can run a filer with the `mysql2` store.
    pub(super) async fn bind(command: &[String]) -> io::Result<Option<Self>> {
        if !command.iter().any(|word| matches!(word.as_str(), "filer" | "server")) {
            return Ok(None);
        }
        let Some(config) = StoreConfig::load(locate(command).as_deref()).transpose() else {
            return Ok(None);
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        Ok(Some(Self {
            address: listener.local_addr()?,
            listener,
            config,
        }))
    }

    /// Variables that make the filer connect here, and send values in the text of its statements.
    pub(super) fn environment(&self) -> Vec<(&'static str, String)> {
        if self.config.is_err() {
            return Vec::new();
        }
        vec![
            ("WEED_MYSQL2_HOSTNAME", self.address.ip().to_string()),
            ("WEED_MYSQL2_PORT", self.address.port().to_string()),
            ("WEED_MYSQL2_INTERPOLATEPARAMS", "true".to_owned()),
        ]
    }

    pub(super) async fn serve(self, peer_timeout: Duration) -> ! {
        let config = match self.config {
            Ok(config) => config,
            Err(error) => {
                tracing::warn!(
                    "filer store: {}. Until that is corrected and the agent restarted, a bucket that is deleted and \
                     created again can lose its objects",
                    quorate_api::chain(&error)
                );
                pending::<!>().await;
            }
        };
        let upstream = Arc::new(Upstream {
            config,
            drops: Mutex::default(),
            deletes: Mutex::default(),
            peer_timeout,
            failures: LogLimit::new(LOG_INTERVAL),
        });
        let serving = accept(&self.listener, |filer| upstream.clone().relay(filer));
        tokio::join!(
            serving,
            filer_schema::warn_if_conversion_needed(&upstream.config),
            Box::pin(orphans::run(&upstream.config))
        )
        .0
    }
}

impl Upstream {
    async fn connect(&self) -> io::Result<Stream> {
        let address = format!("{}:{}", self.config.host, self.config.port);
        let stream = timeout(CONNECT_TIMEOUT, quorate_dns::connect(&address, Freshness::CURRENT)).await??;
        stream.set_nodelay(true)?;
        if !self.peer_timeout.is_zero() && !stream.peer_addr()?.ip().is_loopback() {
            set_timeout(stream.as_fd(), self.peer_timeout)?;
        }
        Ok(BufReader::new(stream))
    }

    async fn relay(self: Arc<Self>, filer: TcpStream) -> io::Result<()> {
        filer.set_nodelay(true)?;
        let mut filer = BufReader::new(filer);
        // The filer sees only a closed connection.
        let mut database = self.connect().await.inspect_err(|error| {
            if self.failures.due((), Clock.now()).is_some() {
                tracing::warn!(
                    "filer store: cannot connect to {}:{}: {error}; check the router, and [mysql2] in filer.toml",
                    self.config.host,
                    self.config.port
                );
            }
        })?;
        loop {
            tokio::select! {
                reply = database.fill_buf() => {
                    let reply = reply?;
                    let length = reply.len();
                    if length == 0 {
                        return Ok(());
                    }
                    filer.write_all(reply).await?;
                    database.consume(length);
                }
                request = filer.fill_buf() => {
                    if request?.is_empty() {
                        return Ok(());
                    }
                    self.forward(&mut filer, &mut database).await?;
                }
            }
        }
    }

    /// Handles one packet from the filer. The caller relays whatever remains of the reply.
    async fn forward(&self, filer: &mut Stream, database: &mut Stream) -> io::Result<()> {
        let packet = Packet::read(filer).await?;
        let guard = self.deletes.lock().await.decide(packet.sql(), Clock.now());
        if let Some(guard) = guard {
            return self.guard(guard, &packet, filer, database).await;
        }
        let action = self.drops.lock().await.decide(packet.sql(), Clock.now());
        match action {
            Action::Forward => {}
            Action::Skip => return send_query(database, NO_OP).await,
            Action::DropFirst(table) => {
                let reply =
                    while_connected(filer, execute(database, &format!("DROP TABLE IF EXISTS `{table}`"))).await?;
                if !reply.is_ok() {
                    return reply.forward(database, filer).await;
                }
                self.drops.lock().await.dropped(table);
            }
        }
        packet.forward(filer, database).await
    }

    async fn guard(&self, guard: Guard, packet: &Packet, filer: &mut Stream, database: &mut Stream) -> io::Result<()> {
        match guard {
            Guard::Skip => send_query(database, NO_OP).await,
            Guard::WatchListing(directory) => {
                packet.forward(filer, database).await?;
                let (columns, first) = while_connected(filer, read_columns(database)).await?;
                // A rename lists with the same limit, in a transaction.
                if first.is_autocommit_eof() {
                    self.deletes.lock().await.record_empty_listing(directory, Clock.now());
                }
                filer.write_all(&columns).await?;
                first.forward(database, filer).await
            }
            Guard::DeleteIfEmpty(directory) => {
                while_connected(
                    filer,
                    execute(database, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ"),
                )
                .await?;
                send_query(database, &directory.delete_if_empty()).await
            }
            Guard::RestoreAncestors(directory) => {
                packet.forward(filer, database).await?;
                let reply = while_connected(filer, finish_insert(database, &directory)).await?;
                reply.forward(database, filer).await
            }
            Guard::RequireDirectory(directory) => {
                if while_connected(filer, has_row(database, &directory.select())).await? {
                    return packet.forward(filer, database).await;
                }
                self.deletes.lock().await.refused(directory, Clock.now());
                send_query(
                    database,
                    "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'quorate: the path is no longer a directory'",
                )
                .await
            }
        }
    }
}

/// Returns the reply to an `INSERT` once listings can reach the new entry.
async fn finish_insert(database: &mut Stream, directory: &Directory) -> io::Result<Packet> {
    let (inserted, path) = (Packet::read(database).await?, directory.with_ancestors());
    if inserted.is_ok()
        && !has_row(database, &Directory::select_all(&path)).await?
        && !has_row(database, &directory.select_object_in_path()).await?
    {
        for directory in path {
            let restored = execute(database, &directory.restore(Clock.unix())).await?;
            if !restored.is_ok() {
                return Ok(restored);
            }
        }
    }
    Ok(inserted)
}

/// Waits for the database only as long as the filer does.
async fn while_connected<T>(filer: &mut Stream, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::select! {
        result = work => result,
        _ = filer.fill_buf() => Err(io::ErrorKind::ConnectionAborted.into()),
    }
}
