//! The running process's side of a takeover (`--take-over`): it hands over its listening sockets through a Unix socket,
//! the handover socket.

use std::fs::{self, Permissions};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_api::link::{self, LinkError};
use quorate_model::Epoch;
use quorate_model::mariadb::RouteTable;
use rustix::net::sockopt::socket_peercred;
use rustix::process::geteuid;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::message::{Drained, HandedOver, Identity, NamedSocket, OfferReply, TakeOverRequest, handover_socket_path};
use super::pass;

/// Timeout for a takeover request, including the time in which the new process binds its other addresses.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause after a failure to accept.
const PAUSE: Duration = Duration::from_millis(100);

/// The Unix socket through which a new process can claim a running router's listeners, and those listeners. Removes its
/// path when dropped.
#[derive(Debug)]
pub struct Offer {
    identity: Identity,
    path: PathBuf,
    listener: UnixListener,
    names: Vec<NamedSocket>,
    sockets: Vec<OwnedFd>,
}

/// The connection to the process that took over.
#[derive(Debug)]
pub struct Successor(UnixStream);

impl Offer {
    /// Binds the handover socket, replacing a path left by a killed router.
    pub fn open(state_file: &Path, identity: Identity) -> io::Result<Self> {
        let path = handover_socket_path(state_file);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let listener = UnixListener::bind(&path)?;
        fs::set_permissions(&path, Permissions::from_mode(0o600))?;
        Ok(Self {
            identity,
            path,
            listener,
            names: Vec::new(),
            sockets: Vec::new(),
        })
    }

    /// Adds a listening socket to the offer.
    pub fn add(&mut self, name: &str, address: std::net::SocketAddr, socket: impl AsFd) -> io::Result<()> {
        self.sockets.push(socket.as_fd().try_clone_to_owned()?);
        let name = name.to_owned();
        self.names.push(NamedSocket { name, address });
        Ok(())
    }

    /// Waits until a process takes over. Incomplete requests and those with another identity change nothing.
    pub async fn wait_for_takeover(self) -> Successor {
        loop {
            let outcome = match self.listener.accept().await {
                Ok((stream, _)) => timeout(REQUEST_TIMEOUT, self.answer(stream)).await,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a process that may want to take over");
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
            };
            match outcome {
                Ok(Ok(successor)) => return successor,
                Ok(Err(why)) => tracing::warn!(why, "a process requested a takeover but did not complete it"),
                Err(_) => tracing::warn!("a process requested a takeover and timed out"),
            }
        }
    }

    async fn answer(&self, mut stream: UnixStream) -> Result<Successor, String> {
        let text = |error: &dyn std::error::Error| error.to_string();
        let peer = socket_peercred(&stream).map_err(|error| text(&error))?;
        let requester: Identity = link::receive(&mut stream).await.map_err(|error| text(&error))?;
        let why = if peer.uid != geteuid() && !peer.uid.is_root() {
            Some("it runs as another user".to_owned())
        } else if requester != self.identity {
            Some(format!("it is {requester:?}, and this is {:?}", self.identity))
        } else {
            None
        };
        if let Some(why) = why {
            let refused = OfferReply::Refused { why: why.clone() };
            link::send(&mut stream, &refused).await.map_err(|error| text(&error))?;
            return Err(why);
        }
        let offered = OfferReply::Offered(self.names.clone());
        link::send(&mut stream, &offered).await.map_err(|error| text(&error))?;
        pass::send(&stream, &self.sockets).await.map_err(|error| text(&error))?;
        let TakeOverRequest = link::receive(&mut stream).await.map_err(|error| text(&error))?;
        Ok(Successor(stream))
    }
}

impl Drop for Offer {
    fn drop(&mut self) {
        // It may have been replaced or removed by hand.
        let _ = fs::remove_file(&self.path);
    }
}

impl Successor {
    /// Lets the successor serve. The caller must have released the links, the state file and the listeners.
    pub async fn hand_over(&mut self, table: Option<RouteTable>) -> Result<(), LinkError> {
        link::send(&mut self.0, &HandedOver { table }).await
    }
}

/// Follows the successor's route tables, and reports to it the epoch below which no connection is left here, until
/// either process exits.
pub async fn follow_successor(
    successor: Successor,
    tables: mpsc::Sender<RouteTable>,
    mut drained: watch::Receiver<Epoch>,
) {
    let (mut from, mut to) = successor.0.into_split();
    let follow = async {
        while let Ok(table) = link::receive::<RouteTable>(&mut from).await {
            if tables.send(table).await.is_err() {
                return;
            }
        }
    };
    let send_drained = async {
        drained.mark_changed();
        while drained.changed().await.is_ok() {
            let below = *drained.borrow_and_update();
            if link::send(&mut to, &Drained { below }).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = follow => {}
        () = send_drained => {}
    }
}
