//! Relays a replication connection. Events always reach the replica, but its acknowledgements reach the server only
//! while it is in the ack set.

use std::io;

use tokio::io::{AsyncWriteExt as _, ReadHalf};
use tokio::net::unix::OwnedWriteHalf;
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::watch;
use tokio_rustls::server::TlsStream;

use super::gate::ConnectionPermit;
use super::login::forward_server_handshake;
use super::packets::AckFilter;
use super::pump::{Buffer, pump};
use crate::mariadb::durability::ReplyBarrier;

/// Relays until either side closes, or a change of the proxy's state cancels the connection's permit. Reports each
/// acknowledged position to `barrier`, which delays clients' replies until their commits are acknowledged.
pub(super) async fn relay(
    replica: TlsStream<TcpStream>,
    server: UnixStream,
    permit: ConnectionPermit,
    barrier: &ReplyBarrier,
) -> io::Result<()> {
    let (mut from_replica, mut to_replica) = tokio::io::split(replica);
    let (mut from_server, mut to_server) = server.into_split();
    forward_server_handshake(&mut from_server, &mut to_replica).await?;
    let acks = permit.acks.clone();
    tokio::select! {
        biased;
        () = permit.cancel.cancelled() => Ok(()),
        ended = forward_to_primary(&mut from_replica, &mut to_server, acks, barrier) => ended,
        ended = pump(&mut from_server, &mut to_replica, || !permit.cancel.is_cancelled()) => ended,
    }
}

async fn forward_to_primary(
    from: &mut ReadHalf<TlsStream<TcpStream>>,
    to: &mut OwnedWriteHalf,
    mut acks: watch::Receiver<bool>,
    barrier: &ReplyBarrier,
) -> io::Result<()> {
    let mut ack_filter = AckFilter::default();
    let mut buffer = Buffer::new();
    let mut out = Vec::new();
    loop {
        out.clear();
        tokio::select! {
            changed = acks.changed() => {
                if changed.is_err() {
                    return Ok(());
                }
                if *acks.borrow_and_update() && let Some(ack) = ack_filter.release() {
                    out = ack;
                }
            }
            chunk = buffer.read(from) => {
                let chunk = chunk?;
                if chunk.is_empty() {
                    return Ok(());
                }
                let can_ack = *acks.borrow();
                ack_filter.filter_packets(chunk, can_ack, &mut out).map_err(io::Error::other)?;
            }
        }
        // Update the barrier first, so that it does not delay the replies that this acknowledgement releases.
        barrier.acknowledge(ack_filter.acked);
        to.write_all(&out).await?;
    }
}
