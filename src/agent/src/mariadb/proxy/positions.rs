//! Answers routers' requests for the server's committed or received GTID sequence number, which causal reads need. The
//! routers' own account lacks the privileges to read it.

use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::link::{LinkError, PositionReply, PositionRequest, receive, send};
use quorate_mariadb::{Connector, Session, SqlError, visibility};
use quorate_model::Moment;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Timeout of a login at the server, and of the wait for another router's request.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of a query. It is long because `SHOW MASTER STATUS` blocks while commits wait for a replica, and each abandoned query
/// would occupy a server connection until they end.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3600);

/// One server connection, shared by all routers.
#[derive(Default)]
pub(crate) struct Positions(Mutex<State>);

#[derive(Default)]
struct State {
    session: Option<Session>,
    /// The last request, when its query started, and its result.
    last: Option<(PositionRequest, Moment, u64)>,
}

impl Positions {
    /// Serves one router until it disconnects. The caller cancels this when the epoch ends.
    pub(super) async fn serve(
        &self,
        mut link: impl AsyncRead + AsyncWrite + Unpin,
        connector: &Connector,
    ) -> Result<(), LinkError> {
        loop {
            let request = receive(&mut link).await?;
            let sequence = self.answer(request, connector).await;
            send(&mut link, &PositionReply { sequence }).await?;
        }
    }

    async fn answer(&self, request: PositionRequest, connector: &Connector) -> Option<u64> {
        let arrived = Clock.now();
        let mut state = timeout(QUEUE_TIMEOUT, self.0.lock()).await.ok()?;
        if let Some((last, started, sequence)) = state.last
            && last == request
            && started > arrived
        {
            return Some(sequence);
        }
        let started = Clock.now();
        let result = state.query(request, connector).await;
        let sequence = result
            .inspect_err(|error| tracing::debug!(error = chain(error), "position request failed"))
            .ok()?;
        state.last = Some((request, started, sequence));
        Some(sequence)
    }
}

impl State {
    async fn query(&mut self, request: PositionRequest, connector: &Connector) -> Result<u64, SqlError> {
        // A restart or a promotion may have closed the kept connection.
        if let Some(session) = &mut self.session
            && let Ok(sequence) = run(request, session).await
        {
            return Ok(sequence);
        }
        run(request, self.session.insert(connector.connect(QUEUE_TIMEOUT).await?)).await
    }
}

async fn run(request: PositionRequest, session: &mut Session) -> Result<u64, SqlError> {
    match request {
        PositionRequest::Committed => visibility::await_commits(session, QUERY_TIMEOUT).await,
        PositionRequest::Received => visibility::received(session, QUERY_TIMEOUT).await,
    }
}
