//! Position requests to one node's agent. Sessions that arrived before a request was sent share its reply.

use std::fmt;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::link::{PositionReply, PositionRequest, receive, send};
use quorate_model::mariadb::Endpoint;
use quorate_model::{Epoch, Moment};
use quorate_router_core::route::Access;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::agent_proxy::{Admitted, ProxyStream, RouterIdentity};

/// Timeout of a request, including the wait for the one before it.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The connection to an agent, opened on first use.
#[derive(Default)]
pub(crate) struct AgentPositions(Mutex<State>);

#[derive(Default)]
struct State {
    /// The epoch and request to which the other fields apply.
    scope: Option<(Epoch, PositionRequest)>,
    stream: Option<ProxyStream>,
    /// The agent's release does not support position requests.
    unsupported: bool,
    /// When the last request was sent, and its result.
    last: Option<(Moment, Option<u64>)>,
}

impl AgentPositions {
    /// The position from a request sent after `since`; `None` if the agent returns none in time.
    pub(crate) async fn request(
        &self,
        router_identity: &RouterIdentity,
        endpoint: &Endpoint,
        epoch: Epoch,
        request: PositionRequest,
        since: Moment,
    ) -> Option<u64> {
        let arrived = Clock.now();
        let reply = async {
            let mut state = self.0.lock().await;
            let scope = Some((epoch, request));
            if state.scope != scope {
                *state = State {
                    scope,
                    ..State::default()
                };
            }
            match state.last {
                Some((sent, Some(sequence))) if sent > since => return Some(sequence),
                Some((sent, None)) if sent > arrived || state.unsupported => return None,
                _ => {}
            }
            let sent = Clock.now();
            let mut reply = state.exchange(request).await;
            if reply.is_none() {
                state.connect(router_identity, endpoint, epoch, request).await;
                reply = state.exchange(request).await;
            }
            let sequence = reply.and_then(|reply| reply.sequence);
            state.last = Some((sent, sequence));
            sequence
        };
        timeout(TIMEOUT, Box::pin(reply)).await.ok()?
    }
}

impl State {
    async fn connect(
        &mut self,
        router_identity: &RouterIdentity,
        endpoint: &Endpoint,
        epoch: Epoch,
        request: PositionRequest,
    ) {
        let access = match request {
            PositionRequest::Committed => Access::Write,
            PositionRequest::Received => Access::Read,
        };
        match router_identity.positions(endpoint, epoch, access).await {
            Ok(Admitted::ToAgent(stream)) => self.stream = Some(stream),
            // An older agent treats the request as a client's, and connects it to MariaDB.
            Ok(Admitted::ToServer(_)) => self.unsupported = true,
            Err(error) => tracing::debug!(node = %endpoint.node, %error, "cannot connect for a position request"),
        }
    }

    /// Sends one request. The stream is taken out of `self` meanwhile, so that a cancelled request leaves no unread
    /// reply on it.
    async fn exchange(&mut self, request: PositionRequest) -> Option<PositionReply> {
        let mut stream = self.stream.take()?;
        send(&mut stream, &request).await.ok()?;
        let reply = receive(&mut stream).await.ok()?;
        self.stream = Some(stream);
        Some(reply)
    }
}

impl fmt::Debug for AgentPositions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AgentPositions").finish_non_exhaustive()
    }
}
