//! The result of reading the servers' accounts, and the lookup of a client's account in it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::login::Proof;
use thiserror::Error;
use tokio::time::Instant;

use crate::auth::account::Account;
use crate::auth::pattern::ClientHost;
use crate::auth::withheld::{Verifier, VerifierCache};

/// The accounts, at one moment.
#[derive(Debug)]
pub(crate) struct Snapshot {
    /// The server version from the handshake.
    pub(crate) version: String,
    /// By user, in the server's order; the anonymous ones under the empty name.
    pub(super) accounts: HashMap<String, Vec<Arc<Account>>>,
    /// Cached verifiers (password hashes or public keys) of the accounts that an agent listed without them, by user and
    /// host.
    pub(super) verifier_caches: HashMap<(String, String), Arc<VerifierCache>>,
    /// When the read began.
    pub(super) begun: Instant,
}

/// No sufficiently recent snapshot is available.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("the servers' accounts cannot be read: {0}")]
pub struct AccountsUnavailable(pub(super) String);

impl Snapshot {
    pub(crate) fn new(version: String, all: impl IntoIterator<Item = Account>, begun: Instant) -> Self {
        let mut accounts: HashMap<String, Vec<Arc<Account>>> = HashMap::new();
        for account in all {
            accounts
                .entry(account.user.clone())
                .or_default()
                .push(Arc::new(account));
        }
        for user_accounts in accounts.values_mut() {
            user_accounts.sort_by_key(|account| account.match_order());
        }
        Self {
            version,
            accounts,
            verifier_caches: HashMap::new(),
            begun,
        }
    }

    /// Returns the verifier that accepts `proof`, a scramble and the client's response to it, for an account listed
    /// without hashes. `None` if the response is wrong.
    pub(in crate::auth) async fn verifier(
        &self,
        account: &Account,
        proof: &Proof,
        limit: Duration,
    ) -> Result<Option<Verifier>, AccountsUnavailable> {
        let Some(verifier_caches) = self.verifier_caches.get(&(account.user.clone(), account.host.clone())) else {
            return Ok(None);
        };
        let found = verifier_caches.verifier(account, proof, limit).await;
        found.map_err(|error| AccountsUnavailable(chain(&error)))
    }

    /// The account that the server would match.
    pub(crate) fn find(&self, user: &str, origin: &ClientHost) -> Option<&Arc<Account>> {
        let first = |name: &str| {
            self.accounts
                .get(name)?
                .iter()
                .find(|account| account.matches_client(user, origin))
        };
        let both = [first(user), first("")];
        both.into_iter().flatten().min_by_key(|account| account.match_order())
    }
}
