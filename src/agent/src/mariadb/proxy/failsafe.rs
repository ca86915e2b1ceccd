//! Requests failsafe leases from a replica's agent, over the connection that the replica keeps open.

use std::io;
use std::time::Duration;

use quorate_api::link::{FailsafeGrant, FailsafeRequest, receive, send};
use quorate_model::NodeId;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_rustls::server::TlsStream;

use super::gate::ConnectionPermit;
use crate::mariadb::machine::Event;

/// Sends lease requests and delivers grants to the state machine, until a change of the proxy's state cancels the
/// connection's permit.
pub(super) async fn request_leases(
    agent: TlsStream<TcpStream>,
    permit: &ConnectionPermit,
    node: NodeId,
    mut requests: mpsc::Receiver<FailsafeRequest>,
    events: &mpsc::Sender<Event>,
) -> io::Result<()> {
    let (mut from, mut to) = tokio::io::split(agent);
    let send_requests = async {
        while let Some(request) = requests.recv().await {
            send(&mut to, &request).await.map_err(io::Error::other)?;
        }
        io::Result::Ok(())
    };
    let receive_grants = async {
        loop {
            let FailsafeGrant { epoch, seq, ttl_ms } = receive(&mut from).await.map_err(io::Error::other)?;
            let ttl = Duration::from_millis(ttl_ms);
            let by = node.clone();
            let granted = Event::FailsafeGranted { by, epoch, seq, ttl };
            if events.send(granted).await.is_err() {
                return io::Result::Ok(());
            }
        }
    };
    tokio::select! {
        // A fenced primary releases its lease on this connection, so cancellation leaves time to send queued requests.
        ended = send_requests => ended,
        ended = receive_grants => ended,
        () = async { permit.cancel.cancelled().await; tokio::time::sleep(Duration::from_millis(100)).await } => Ok(()),
    }
}
