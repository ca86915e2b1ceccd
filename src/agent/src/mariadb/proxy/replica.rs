//! Relays a replication connection. Events always reach the replica, but its acknowledgements reach the server only
//! while it is in the ack set.

use std::io;

use tokio::io::{AsyncWriteExt as _, ReadHalf};
use tokio::net::unix::OwnedWriteHalf;
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::watch;
use tokio_rustls::server::TlsStream;

use super::gate::ConnectionPermit;
use super::login::greet;
use super::packets::AckFilter;
use super::pump::{Buffer, pump};
use crate::mariadb::durability::Barrier;

/// Relays until either side closes or the admission is cancelled.
pub(super) async fn relay(
    replica: TlsStream<TcpStream>,
    server: UnixStream,
    pass: ConnectionPermit,
    barrier: &Barrier,
) -> io::Result<()> {
    let (mut from_replica, mut to_replica) = tokio::io::split(replica);
    let (mut from_server, mut to_server) = server.into_split();
    greet(&mut from_server, &mut to_replica).await?;
    let acks = pass.acks.clone();
    tokio::select! {
        biased;
        () = pass.cancel.cancelled() => Ok(()),
        ended = upward(&mut from_replica, &mut to_server, acks, barrier) => ended,
        ended = pump(&mut from_server, &mut to_replica, || !pass.cancel.is_cancelled()) => ended,
    }
}

async fn upward(
    from: &mut ReadHalf<TlsStream<TcpStream>>,
    to: &mut OwnedWriteHalf,
    mut acks: watch::Receiver<bool>,
    barrier: &Barrier,
) -> io::Result<()> {
    let mut upstream = AckFilter::default();
    let mut buffer = Buffer::new();
    let mut out = Vec::new();
    loop {
        out.clear();
        tokio::select! {
            changed = acks.changed() => {
                if changed.is_err() {
                    return Ok(());
                }
                if *acks.borrow_and_update() && let Some(ack) = upstream.release() {
                    out = ack;
                }
            }
            piece = buffer.read(from) => {
                let piece = piece?;
                if piece.is_empty() {
                    return Ok(());
                }
                let can_ack = *acks.borrow();
                upstream.pass(piece, can_ack, &mut out).map_err(io::Error::other)?;
            }
        }
        // Advance the barrier first, so that it does not hold the replies that this acknowledgement releases.
        barrier.acknowledge(upstream.acked);
        to.write_all(&out).await?;
    }
}
