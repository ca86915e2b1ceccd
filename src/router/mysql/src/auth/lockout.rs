//! Repeats a failed login at the primary, which enforces `max_password_errors` for all routers together.
//!
//! The router checks passwords itself, so the server would otherwise never see a wrong one. A blocked account gets the server's error
//! for wrong passwords too; a different error would reveal the right one.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_router_core::route::{Access, Route};
use rand::RngExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::login::{Login, LoginError, login};
use super::peer::Peer;
use super::proxy_protocol::proxy_header;
use super::secret::Secret;
use super::server_error::ServerError;
use crate::agent_proxy::RouterIdentity;

/// `ER_USER_IS_BLOCKED`.
const USER_IS_BLOCKED: u16 = 4150;
/// Bounds the server connections that unauthenticated clients can cause.
const CONNECTIONS_MAX: usize = 4;
const TIMEOUT: Duration = Duration::from_secs(2);
/// The prefix of Quorate's own accounts, which a client must not be able to block.
const OWN_ACCOUNTS: &str = "quorate_";

/// Reports failed logins.
pub(crate) struct Lockout {
    identity: Arc<RouterIdentity>,
    routes: watch::Receiver<Route>,
    connections: Semaphore,
}

impl Lockout {
    pub(crate) const fn new(identity: Arc<RouterIdentity>, routes: watch::Receiver<Route>) -> Self {
        Self {
            identity,
            routes,
            connections: Semaphore::const_new(CONNECTIONS_MAX),
        }
    }

    /// Returns the primary's error if it has blocked the account.
    pub(super) async fn report(&self, user: &str, collation: u8, peer: &Peer) -> Option<ServerError> {
        let config = self.identity.config.load_full();
        if user.starts_with(OWN_ACCOUNTS) || config.service.as_ref().is_some_and(|service| service.user == user) {
            return None;
        }
        let wrong = Login {
            user: user.to_owned(),
            database: None,
            capabilities: 0,
            collation,
            attributes: Vec::new(),
            max_packet: 0,
            secret: Secret::password(Zeroizing::new(rand::rng().random::<[u8; 20]>().to_vec())),
        };
        let attempt = async {
            let _permit = self.connections.acquire().await.ok()?;
            let route = self.routes.borrow().clone();
            let header = proxy_header(config.server.proxy_protocol, peer.addresses.0, peer.addresses.1);
            let access = (Access::Write, !header.is_empty());
            let admitted = self
                .identity
                .connect_for_client(route.writable()?, route.epoch(), access, || ());
            let mut stream = admitted.await.ok()?;
            stream.write_all(&header).await.ok()?;
            login(&mut stream, &wrong, 0).await.err()
        };
        match timeout(TIMEOUT, Box::pin(attempt)).await {
            Ok(Some(LoginError::Refused(error))) if error.code == USER_IS_BLOCKED => Some(error),
            _ => None,
        }
    }
}

impl fmt::Debug for Lockout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lockout").finish_non_exhaustive()
    }
}
