//! The state that all client handshakes share.

use std::sync::Arc;
use std::time::Duration;

use quorate_router_core::client_tls::ClientTls;
use quorate_router_core::config::LiveConfig;

use super::accounts::Accounts;
use super::credentials::Credentials;
use super::lockout::Lockout;

/// The accounts, TLS and settings with which clients are authenticated.
#[derive(Debug)]
pub struct HandshakeContext {
    pub accounts: Accounts,
    pub(crate) credentials: Option<Credentials>,
    /// Reports failed logins to the primary, which enforces `max_password_errors`.
    pub(crate) lockout: Option<Lockout>,
    pub(crate) tls: Option<Arc<ClientTls>>,
    /// The capabilities offered beyond those of the connection phase, with MariaDB's extended flags in the upper half.
    /// The handshake adds the TLS flag.
    pub(crate) offered_capabilities: u64,
    /// The collation in the greeting: utf8mb4_general_ci by default.
    pub(crate) collation: u8,
    /// Provides the timeouts.
    pub(crate) config: LiveConfig,
}

impl HandshakeContext {
    /// The total time that a client may take until it is authenticated.
    pub(crate) fn handshake_timeout(&self) -> Duration {
        self.config.load().limits.handshake()
    }

    /// The timeout for getting accounts and password checks from the agents.
    pub(crate) fn lookup_timeout(&self) -> Duration {
        self.config.load().limits.hold_wait()
    }
}
