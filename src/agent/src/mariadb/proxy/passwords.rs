//! Checks the passwords of routers' clients, so that no password hash leaves the database hosts.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::link::{LinkError, receive, send};
use quorate_api::log_limit::LogLimit;
use quorate_api::login::{AccountReply, AccountRequest, ListedAccount, Proof};
use quorate_mariadb::accounts::{self, StoredAccount};
use quorate_mariadb::secrets::{AGENT_USER, REPLICATION_USER, ROUTER_USER};
use quorate_mariadb::{Session, SqlError};
use quorate_model::{Moment, RouterId};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Mutex;

use crate::mariadb::server::ServerContext;

/// Maximum failed checks per user and router in one rate-limit [`WINDOW`]. It is high because after a password change
/// hundreds of clients may still try the old password, and the first client with the new one waits behind them.
const FAILURES_MAX: u32 = 100;
const WINDOW: Duration = Duration::from_secs(1);
/// Timeout of a login or query on the server.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// Accounts in one frame.
const ACCOUNTS_PER_FRAME: usize = 256;
/// A router that reaches the limit is logged once in this time.
const LOG_EVERY: Duration = Duration::from_secs(60);

/// Serves routers' account listings and password checks.
pub(crate) struct Passwords {
    context: Arc<ServerContext>,
    /// The key for [`ListedAccount::version`]. It is the same on all nodes, so routers' caches stay valid across a failover.
    key: [u8; 20],
    /// Serializes requests, so that all routers together use one server connection.
    state: Mutex<CheckState>,
    log_limit: LogLimit<RouterId>,
}

#[derive(Default)]
struct CheckState {
    session: Option<Session>,
    failures: Failures,
}

/// Failed checks in the current window. Only existing users get an entry.
#[derive(Debug, Default)]
struct Failures {
    since: Moment,
    counts: HashMap<(RouterId, String), u32>,
}

impl Failures {
    fn is_limited(&mut self, source: &(RouterId, String), now: Moment) -> bool {
        if now.since(self.since) >= WINDOW {
            self.since = now;
            self.counts.clear();
        }
        self.counts.get(source).is_some_and(|count| *count >= FAILURES_MAX)
    }

    fn count(&mut self, source: (RouterId, String)) {
        *self.counts.entry(source).or_default() += 1;
    }
}

impl Passwords {
    pub(crate) fn new(context: Arc<ServerContext>) -> Self {
        Self {
            key: context.secrets.node_key(),
            context,
            state: Mutex::default(),
            log_limit: LogLimit::new(LOG_EVERY),
        }
    }

    /// Serves one request. The caller applies the timeout.
    pub(super) async fn serve(
        &self,
        mut link: impl AsyncRead + AsyncWrite + Unpin,
        router: RouterId,
    ) -> Result<(), LinkError> {
        let answers = match receive(&mut link).await? {
            AccountRequest::List => self.list().await,
            AccountRequest::Check { user, host, proof } => self
                .check((router, user), &host, &proof)
                .await
                .map(|answer| vec![answer]),
        };
        for answer in answers.unwrap_or_else(|error| vec![AccountReply::Failed(chain(&error))]) {
            send(&mut link, &answer).await?;
        }
        Ok(())
    }

    async fn list(&self) -> Result<Vec<AccountReply>, SqlError> {
        let all = self.read(&mut self.state.lock().await.session, None).await?;
        let frames = all.chunks(ACCOUNTS_PER_FRAME);
        let frames =
            frames.map(|some| AccountReply::Accounts(some.iter().map(|account| self.listed(account)).collect()));
        Ok(frames.chain([AccountReply::End]).collect())
    }

    fn listed(&self, account: &StoredAccount) -> ListedAccount {
        // Include the user and host, or equal versions would reveal equal passwords.
        let named = (&account.user, &account.host, account.hashes().collect::<Vec<_>>());
        let digest = Sha256::new()
            .chain_update(self.key)
            .chain_update(format!("{named:?}"))
            .finalize();
        ListedAccount {
            user: account.user.clone(),
            host: account.host.clone(),
            privileges: account.without_hashes(),
            version: u64::from_be_bytes(digest.first_chunk().copied().unwrap_or_default()),
        }
    }

    /// Verifies `proof`, the client's authentication response, against the account's stored password hashes.
    async fn check(&self, source: (RouterId, String), host: &str, proof: &Proof) -> Result<AccountReply, SqlError> {
        let (router, user) = &source;
        // Clients never log in with these accounts, so do not let routers test passwords against them.
        if [AGENT_USER, REPLICATION_USER, ROUTER_USER].contains(&user.as_str()) {
            return Ok(AccountReply::Invalid);
        }
        let mut state = self.state.lock().await;
        if state.failures.is_limited(&source, Clock.now()) {
            if let Some(suppressed) = self.log_limit.due(router.clone(), Clock.now()) {
                tracing::warn!(%router, user, left_out = suppressed, "too many wrong passwords (limit: {FAILURES_MAX} a second); these logins are delayed");
            }
            return Ok(AccountReply::RateLimited);
        }
        let found = self.read(&mut state.session, Some(user)).await?;
        let Some(account) = found.iter().find(|account| account.host == host) else {
            return Ok(AccountReply::Invalid);
        };
        let proven = account
            .hashes()
            .find_map(|(plugin, stored)| proof.check(plugin, stored));
        if proven.is_none() {
            state.failures.count(source);
        }
        Ok(proven.map_or(AccountReply::Invalid, |proven| {
            AccountReply::Valid(proven, self.listed(account).version)
        }))
    }

    /// Reads accounts from the server. The session is taken out of `cached` during the query, so a cancelled request
    /// cannot leave a half-read result for the next one.
    async fn read(&self, cached: &mut Option<Session>, user: Option<&str>) -> Result<Vec<StoredAccount>, SqlError> {
        // A restart or a promotion may have closed the cached session.
        if let Some(mut session) = cached.take()
            && let Ok(found) = accounts::read(&mut session, user, QUERY_TIMEOUT).await
        {
            *cached = Some(session);
            return Ok(found);
        }
        let mut session = self.context.connector.connect(QUERY_TIMEOUT).await?;
        let found = accounts::read(&mut session, user, QUERY_TIMEOUT).await?;
        *cached = Some(session);
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guessing_is_limited_for_one_user_and_router_and_only_for_a_while() {
        let source = |router: &str, user: &str| (RouterId::new(router), user.to_owned());
        let (mut failures, now) = (Failures::default(), Moment::from_micros(5_000_000));
        for _ in 0..FAILURES_MAX {
            assert!(!failures.is_limited(&source("r1", "ann"), now));
            failures.count(source("r1", "ann"));
        }
        assert!(failures.is_limited(&source("r1", "ann"), now));
        assert!(!failures.is_limited(&source("r2", "ann"), now));
        assert!(!failures.is_limited(&source("r1", "bob"), now));
        assert!(!failures.is_limited(&source("r1", "ann"), now.after(WINDOW)));
    }
}
