//! Requests to the agents, which never disclose password hashes: listing the accounts, and verifying a client's
//! response to a scramble.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::link::{LinkError, receive, send};
use quorate_api::login::{AccountReply, AccountRequest, ListedAccount, Proof, VerifiedCredential};
use quorate_model::Epoch;
use quorate_model::mariadb::Endpoint;
use quorate_router_core::route::{Access, Route};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::agent_proxy::{Admitted, AgentProxyError, ProxyStream, RouterIdentity};

/// Timeout for one frame of a reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between attempts.
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// Maximum number of accounts of one server.
const ACCOUNTS_MAX: usize = 1_000_000;

/// The agents of the present route table.
#[derive(Clone)]
pub(crate) struct Agents {
    pub(crate) identity: Arc<RouterIdentity>,
    pub(crate) routes: watch::Receiver<Route>,
}

/// Why a request to an agent failed.
#[derive(Debug, Error)]
pub(super) enum AgentRequestError {
    #[error("no primary is open")]
    NoPrimary,
    #[error("the agent {0}")]
    Proxy(#[from] AgentProxyError),
    #[error("the agent did not answer")]
    Link(#[from] LinkError),
    #[error("the agent did not answer in time")]
    Timeout,
    #[error("the agent is of an older version, which checks no passwords")]
    Outdated,
    #[error("too many wrong passwords were tried for this account through this router; try again in a moment")]
    RateLimited,
    #[error("other logins of this account still wait for an agent to check their passwords")]
    Queued,
    #[error("the agent reports: {0}")]
    Failed(String),
    #[error("the agent's reply does not match the request")]
    Unexpected,
}

impl Agents {
    /// Resolves when another epoch begins.
    pub(super) async fn next_epoch(&self) {
        let mut routes = self.routes.clone();
        let epoch = routes.borrow().epoch();
        if routes.wait_for(|route| route.epoch() != epoch).await.is_err() {
            // The router is shutting down, which the caller detects separately.
            std::future::pending::<()>().await;
        }
    }

    /// The accounts of one server.
    pub(super) async fn list(
        &self,
        endpoint: &Endpoint,
        epoch: Epoch,
        access: Access,
    ) -> Result<Vec<ListedAccount>, AgentRequestError> {
        let mut stream = self.request(endpoint, epoch, access, &AccountRequest::List).await?;
        let mut all = Vec::new();
        loop {
            match receive_reply(&mut stream).await? {
                AccountReply::Accounts(batch) if all.len() < ACCOUNTS_MAX => all.extend(batch),
                AccountReply::End => return Ok(all),
                _ => return Err(AgentRequestError::Unexpected),
            }
        }
    }

    /// Verifies a proof. Returns the verified credential and the version of the account's passwords, or `None` if the
    /// proof is wrong.
    ///
    /// Retries until an agent accepts or rejects it, even through a failover, so the caller must set a timeout.
    /// `last_error` receives the reason for each retry.
    pub(super) async fn check(
        &self,
        (user, host): (&str, &str),
        proof: &Proof,
        last_error: &mut AgentRequestError,
    ) -> Option<(VerifiedCredential, u64)> {
        let request = AccountRequest::Check {
            user: user.to_owned(),
            host: host.to_owned(),
            proof: proof.clone(),
        };
        loop {
            tokio::select! {
                auth_result = self.check_once(&request) => match auth_result {
                    Ok(auth_result) => return auth_result,
                    // The caller then reloads the accounts, which include their hashes under an older agent.
                    Err(AgentRequestError::Outdated) => return None,
                    Err(error) => *last_error = error,
                },
                // The old epoch's agent may never reply.
                () = self.next_epoch() => continue,
            }
            sleep(RETRY_AFTER).await;
        }
    }

    /// Only the primary can reject a proof. If the request to it fails for a reason other than rate limiting, a replica
    /// may accept the proof.
    async fn check_once(
        &self,
        request: &AccountRequest,
    ) -> Result<Option<(VerifiedCredential, u64)>, AgentRequestError> {
        let route = self.routes.borrow().clone();
        let auth_result = async |endpoint, access| match receive_reply(
            &mut self.request(endpoint, route.epoch(), access, request).await?,
        )
        .await?
        {
            AccountReply::Valid(proven, version) => Ok(Some((proven, version))),
            AccountReply::Invalid => Ok(None),
            _ => Err(AgentRequestError::Unexpected),
        };
        let primary_result = match route.writable() {
            Some(endpoint) => auth_result(endpoint, Access::Write).await,
            None => Err(AgentRequestError::NoPrimary),
        };
        if !matches!(primary_result, Ok(_) | Err(AgentRequestError::RateLimited)) {
            for endpoint in route.readable() {
                if let accepted @ Ok(Some(_)) = auth_result(endpoint, Access::Read).await {
                    return accepted;
                }
            }
        }
        primary_result
    }

    async fn request(
        &self,
        endpoint: &Endpoint,
        epoch: Epoch,
        access: Access,
        request: &AccountRequest,
    ) -> Result<ProxyStream, AgentRequestError> {
        let Admitted::ToAgent(mut stream) = self.identity.accounts(endpoint, epoch, access).await? else {
            return Err(AgentRequestError::Outdated);
        };
        send(&mut stream, request).await?;
        Ok(stream)
    }
}

async fn receive_reply(stream: &mut ProxyStream) -> Result<AccountReply, AgentRequestError> {
    match timeout(REPLY_TIMEOUT, receive(stream))
        .await
        .map_err(|_| AgentRequestError::Timeout)??
    {
        AccountReply::Failed(why) => Err(AgentRequestError::Failed(why)),
        AccountReply::RateLimited => Err(AgentRequestError::RateLimited),
        answer => Ok(answer),
    }
}

impl fmt::Debug for Agents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Agents")
    }
}
