//! A loopback proxy between a filer and its `mysql2` store, which applies [`TableDrops`].
//!
//! The filer authenticates end to end. That store uses neither TLS nor compression, and sends one command at a time.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::log_limit::LogLimit;
use quorate_dns::Freshness;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy_buf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::filer_config::{StoreConfig, StoreConfigError, locate};
use super::filer_schema;
use super::relay::accept;
use super::table_drops::{Action, TableDrops};
use super::timeouts::set_timeout;

/// A packet starts with its length in three bytes, and a sequence number that is 0 for a command.
const HEADER_BYTES: usize = 4;
const COM_QUERY: u8 = 3;
const OK_PACKET: u8 = 0;
/// The rest of a longer packet is streamed. The statements of interest are far shorter.
const INSPECTED_BYTES: u32 = 4096;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

type Stream = BufReader<TcpStream>;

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

    pub(super) async fn serve(self, peer_timeout: Duration) -> Infallible {
        let config = match self.config {
            Ok(config) => config,
            Err(error) => {
                tracing::warn!(
                    "filer store: {}. Until that is corrected and the agent restarted, a bucket that is deleted and \
                     created again can lose its objects",
                    quorate_api::chain(&error)
                );
                return pending().await;
            }
        };
        let upstream = Arc::new(Upstream {
            config,
            drops: Mutex::default(),
            peer_timeout,
            failures: LogLimit::new(LOG_INTERVAL),
        });
        let serving = accept(&self.listener, |filer| upstream.clone().relay(filer));
        tokio::join!(serving, filer_schema::remind(&upstream.config)).0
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

    /// Handles one packet from the filer.
    async fn forward(&self, filer: &mut Stream, database: &mut Stream) -> io::Result<()> {
        let (packet, unread) = read_packet(filer).await?;
        let sql = match packet.as_slice() {
            [_, _, _, 0, COM_QUERY, sql @ ..] if unread == 0 => std::str::from_utf8(sql).unwrap_or_default(),
            _ => "",
        };
        let action = self.drops.lock().await.decide(sql, Clock.now());
        match action {
            Action::Forward => {}
            Action::Skip => return send_query(database, "DO 0").await,
            Action::DropFirst(table) => {
                send_query(database, &format!("DROP TABLE IF EXISTS `{table}`")).await?;
                let (reply, _) = tokio::select! {
                    reply = read_packet(database) => reply?,
                    _ = filer.fill_buf() => return Err(io::ErrorKind::ConnectionAborted.into()),
                };
                if reply.get(HEADER_BYTES) != Some(&OK_PACKET) {
                    return filer.write_all(&reply).await;
                }
                self.drops.lock().await.dropped(table);
            }
        }
        database.write_all(&packet).await?;
        copy_buf(&mut filer.take(unread.into()), database).await.map(drop)
    }
}

/// Returns the start of a packet, with its header, and the number of bytes that remain unread.
async fn read_packet(stream: &mut Stream) -> io::Result<(Vec<u8>, u32)> {
    let header = stream.read_u32_le().await?;
    let length = header & 0x00ff_ffff;
    let inspected = length.min(INSPECTED_BYTES);
    let mut packet = header.to_le_bytes().to_vec();
    packet.resize(HEADER_BYTES + inspected as usize, 0);
    stream.read_exact(&mut packet[HEADER_BYTES..]).await?;
    Ok((packet, length - inspected))
}

async fn send_query(database: &mut Stream, sql: &str) -> io::Result<()> {
    let header = u32::try_from(sql.len() + 1).map_err(io::Error::other)?.to_le_bytes();
    database
        .write_all(&[&header[..], &[COM_QUERY], sql.as_bytes()].concat())
        .await
}
