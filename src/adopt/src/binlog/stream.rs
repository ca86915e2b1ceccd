//! The replication connection.

use std::io;
use std::time::Duration;

use quorate_copy::{CONNECT_TIMEOUT, PACKET_MAX_BYTES};
use quorate_mariadb::raw::RawConnection;
use quorate_model::mariadb::GtidSet;
use tokio::io::{AsyncReadExt as _, BufReader};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;
use tokio_util::either::Either;

use super::event::{Decoder, Event};
use crate::endpoint::{Address, Endpoint};
use crate::error::{Error, Result};
use crate::scope::Scope;

const COM_BINLOG_DUMP: u8 = 0x12;
const SILENCE_MAX: Duration = Duration::from_secs(120);
const BUFFER_BYTES: usize = 256 << 10;
/// A packet of this length is continued in the next one.
const FULL_PACKET: usize = 0xff_ffff;

pub(crate) struct Stream {
    socket: BufReader<Either<TcpStream, UnixStream>>,
    decoder: Decoder,
    operation: String,
}

impl Stream {
    /// Requests everything after `position`. An idle server sends a heartbeat every 200 ms.
    pub(crate) async fn open(endpoint: &Endpoint, position: &GtidSet, scope: Scope) -> Result<Self> {
        let operation = format!("cannot read the binlog of {} after GTID '{position}'", endpoint.address);
        let settings = format!(
            "SET @master_binlog_checksum='NONE', @mariadb_slave_capability=4, @slave_connect_state='{position}', \
             @slave_gtid_strict_mode=1, @master_heartbeat_period=200000000, net_write_timeout=3600"
        );
        // The server disconnects a replica with the same id.
        let server_id: u32 = rand::random_range(0xf000_0000..u32::MAX);
        let mut command = vec![COM_BINLOG_DUMP, 4, 0, 0, 0, 0, 0];
        command.extend(server_id.to_le_bytes());
        let connect = async {
            let socket = match &endpoint.address {
                Address::Tcp(host, port) => Either::Left(TcpStream::connect((host.as_str(), *port)).await?),
                Address::Socket(path) => Either::Right(UnixStream::connect(path).await?),
            };
            RawConnection::log_in_on(socket, &endpoint.user, &endpoint.password)
                .await?
                .send_command(&settings, &command)
                .await
        };
        let socket = timeout(CONNECT_TIMEOUT, connect)
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()));
        let socket = socket.map_err(|error| Error::transient(format!("{operation}: {error}")))?;
        Ok(Self {
            socket: BufReader::with_capacity(BUFFER_BYTES, socket),
            decoder: Decoder::new(scope),
            operation,
        })
    }

    /// Whether more input has already arrived.
    pub(crate) fn has_input(&self) -> bool {
        !self.socket.buffer().is_empty()
    }

    pub(crate) async fn next(&mut self) -> Result<Event> {
        let packet = timeout(SILENCE_MAX, self.packet())
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()));
        let event = match packet.as_deref() {
            Ok([0, event @ ..]) => self
                .decoder
                .decode(event)
                .ok_or_else(|| Error::failed("an event is corrupt")),
            Ok([0xff, low, high, rest @ ..]) => {
                let message = String::from_utf8_lossy(rest.get(6..).unwrap_or_default());
                Err(Error::server(u16::from_le_bytes([*low, *high]), message.into_owned()))
            }
            Ok(_) => Err(Error::transient("the server ended the stream")),
            Err(error) => Err(Error::transient(error.to_string())),
        };
        event.map_err(|error| error.context(&self.operation))
    }

    async fn packet(&mut self) -> io::Result<Vec<u8>> {
        let mut payload = Vec::new();
        while payload.len() <= PACKET_MAX_BYTES {
            let length = self.socket.read_u32_le().await? as usize & FULL_PACKET;
            let start = payload.len();
            payload.resize(start + length, 0);
            self.socket.read_exact(&mut payload[start..]).await?;
            if length < FULL_PACKET {
                return Ok(payload);
            }
        }
        Err(io::Error::other("an event exceeds 1 GiB"))
    }
}
