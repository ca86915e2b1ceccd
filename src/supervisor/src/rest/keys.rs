//! The API tokens.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_api::clock::Clock;
use quorate_api::log_limit::LogLimit;
use quorate_api::rest::{TokenError, Tokens};

use super::acceptor::ConnectionInfo;

/// Refused tokens are logged at most once for each source address in this interval.
const REFUSALS_EVERY: Duration = Duration::from_secs(60);

/// The known tokens, replaceable while the API runs.
#[derive(Debug)]
pub(crate) struct TokenStore {
    path: PathBuf,
    pub(super) tokens: ArcSwap<Tokens>,
    refusals: LogLimit<IpAddr>,
}

impl TokenStore {
    pub(crate) fn load(path: PathBuf) -> Result<Self, TokenError> {
        let tokens = ArcSwap::from_pointee(Tokens::load(&path)?);
        let refusals = LogLimit::new(REFUSALS_EVERY);
        Ok(Self { path, tokens, refusals })
    }

    /// Logs the use of an unknown token, or of one with too low a role. It may be a mistake or an attack.
    pub(super) fn note_refusal(&self, connection_info: Option<&ConnectionInfo>, path: &str, why: &str) {
        let Some(ConnectionInfo { from, .. }) = connection_info else {
            return;
        };
        if let Some(left_out) = self.refusals.due(from.ip(), Clock.now()) {
            tracing::warn!(%from, path, why, left_out, "an API token was refused");
        }
    }

    /// Reads the file again; the old tokens stay on an error.
    pub(crate) fn reload(&self) -> Result<(), TokenError> {
        self.tokens.store(Arc::new(Tokens::load(&self.path)?));
        Ok(())
    }
}

/// The clusters that a caller may access.
pub(super) trait ClusterAccess {
    /// Whether the caller may access the cluster with this name.
    fn may_see(&self, cluster: &str) -> bool;

    /// Whether the token is limited to some clusters.
    fn is_restricted(&self) -> bool;
}
