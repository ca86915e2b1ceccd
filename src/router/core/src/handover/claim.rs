//! The new process's side of a takeover (`--take-over`), in which the running router hands over its listening sockets.

use std::future::pending;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;

use quorate_api::link::{self, LinkError};
use quorate_model::Epoch;
use quorate_model::mariadb::RouteTable;
use thiserror::Error;
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::time::timeout;

use super::message::{Drained, HandedOver, Identity, NamedSocket, OfferReply, TakeOverRequest, handover_socket_path};
use super::pass;
use crate::route::Route;

/// Timeout for each reply of the old process. Before its last reply it releases its links and the state file.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// The drained epoch of a process that has exited, and so has no connections.
const ALL_DRAINED: Epoch = Epoch(u64::MAX);

/// The listening sockets that the running router has offered.
#[derive(Debug)]
pub struct ClaimedSockets {
    stream: UnixStream,
    sockets: Vec<(NamedSocket, TcpListener)>,
}

/// The router that was taken over, which still has clients.
#[derive(Debug)]
pub struct Predecessor {
    stream: UnixStream,
    drained: watch::Sender<Epoch>,
}

/// Why a takeover failed.
#[derive(Debug, Error)]
pub enum HandoverError {
    /// Connecting to the running router or receiving its sockets failed.
    #[error("the request failed")]
    Request(#[source] io::Error),
    /// The connection broke.
    #[error("the connection was lost")]
    Link(#[source] LinkError),
    /// The running router refused.
    #[error("it refuses: {0}")]
    Refused(String),
    /// The running router did not reply in time.
    #[error("it does not respond")]
    Timeout,
    /// The number of sockets received differs from the number announced.
    #[error("it sent {sent} sockets, not {named}")]
    Sockets {
        /// How many were announced.
        named: usize,
        /// How many were received.
        sent: usize,
    },
}

/// Requests the running router's listening sockets. Returns `None` if no router is running.
pub async fn claim(state_file: &Path, identity: &Identity) -> Result<Option<ClaimedSockets>, HandoverError> {
    let stream = match UnixStream::connect(handover_socket_path(state_file)).await {
        Ok(stream) => stream,
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused) => {
            return Ok(None);
        }
        Err(error) => return Err(HandoverError::Request(error)),
    };
    timeout(REPLY_TIMEOUT, request_sockets(stream, identity))
        .await
        .unwrap_or(Err(HandoverError::Timeout))
        .map(Some)
}

async fn request_sockets(mut stream: UnixStream, identity: &Identity) -> Result<ClaimedSockets, HandoverError> {
    link::send(&mut stream, identity).await.map_err(HandoverError::Link)?;
    let names = match link::receive(&mut stream).await.map_err(HandoverError::Link)? {
        OfferReply::Offered(names) => names,
        OfferReply::Refused { why } => return Err(HandoverError::Refused(why)),
    };
    let sent = pass::receive(&stream).await.map_err(HandoverError::Request)?;
    if sent.len() != names.len() {
        let (named, sent) = (names.len(), sent.len());
        return Err(HandoverError::Sockets { named, sent });
    }
    let sockets = names.into_iter().zip(sent.into_iter().map(TcpListener::from));
    Ok(ClaimedSockets {
        stream,
        sockets: sockets.collect(),
    })
}

impl ClaimedSockets {
    /// Takes the socket of the setting `name` if it is bound to `wanted`. Port 0 matches any port.
    pub fn socket(&mut self, name: &str, wanted: SocketAddr) -> Option<TcpListener> {
        let is_match = |(named, _): &(NamedSocket, TcpListener)| {
            named.name == name
                && named.address.ip() == wanted.ip()
                && (wanted.port() == 0 || named.address.port() == wanted.port())
        };
        let at = self.sockets.iter().position(is_match)?;
        Some(self.sockets.remove(at).1)
    }

    /// Completes the takeover and returns the old router's route table. Once it has replied, the old router accepts no
    /// clients and has no supervisor links. Unclaimed sockets are closed.
    pub async fn complete_takeover(self) -> Result<(Option<RouteTable>, Predecessor), HandoverError> {
        let Self { mut stream, sockets } = self;
        drop(sockets);
        let taken = async {
            link::send(&mut stream, &TakeOverRequest).await?;
            link::receive::<HandedOver>(&mut stream).await
        };
        let handed = timeout(REPLY_TIMEOUT, taken).await;
        let HandedOver { table } = handed
            .map_err(|_| HandoverError::Timeout)?
            .map_err(HandoverError::Link)?;
        let drained = watch::Sender::new(Epoch::ZERO);
        Ok((table, Predecessor { stream, drained }))
    }
}

impl Predecessor {
    /// The epoch below which the old router has no connection left.
    pub fn drained(&self) -> watch::Receiver<Epoch> {
        self.drained.subscribe()
    }

    /// Forwards every route table to the old router and tracks its drained epoch until it exits, which closes all its
    /// connections.
    pub async fn forward_tables(self, mut routes: watch::Receiver<Route>) {
        let Self { stream, drained } = self;
        let (mut from, mut to) = stream.into_split();
        let send_tables = async {
            routes.mark_changed();
            while routes.changed().await.is_ok() {
                let table = routes.borrow_and_update().table().cloned();
                if let Some(table) = table
                    && link::send(&mut to, &*table).await.is_err()
                {
                    break;
                }
            }
        };
        let receive_drained = async {
            while let Ok(Drained { below }) = link::receive(&mut from).await {
                drained.send_replace(below);
            }
        };
        // Only the receiving side ends the select: a failed send is followed by the end of the incoming stream.
        let send_tables = async {
            send_tables.await;
            pending::<()>().await;
        };
        tokio::select! {
            () = receive_drained => {}
            () = send_tables => {}
        }
        drained.send_replace(ALL_DRAINED);
        tracing::info!("the router that was taken over has ended");
    }
}

/// Publishes the minimum of two epochs whenever it rises.
pub async fn publish_min_epoch(
    mut ours: watch::Receiver<Epoch>,
    mut theirs: watch::Receiver<Epoch>,
    lower: watch::Sender<Epoch>,
) {
    loop {
        let now = (*ours.borrow_and_update()).min(*theirs.borrow_and_update());
        lower.send_if_modified(|last| {
            let risen = *last < now;
            *last = now.max(*last);
            risen
        });
        let ended = tokio::select! {
            changed = ours.changed() => changed.is_err(),
            changed = theirs.changed() => changed.is_err() && ours.changed().await.is_err(),
        };
        if ended {
            return;
        }
    }
}
