//! Requests to the agents, which never disclose password hashes: listing the accounts and verifying a client's proof.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::link::{LinkError, receive, send};
use quorate_api::login::{Answer, Listed, Proof, Proven, Question};
use quorate_model::Epoch;
use quorate_model::mariadb::Endpoint;
use quorate_router_core::route::{Access, Route};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::door::{DoorError, DoorStream, Passed, Visitor};

/// Timeout for one frame of a reply.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// Pause between attempts.
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// Maximum number of accounts of one server.
const ACCOUNTS_MAX: usize = 1_000_000;

/// The agents of the present route table.
#[derive(Clone)]
pub(crate) struct Agents {
    pub(crate) visitor: Arc<Visitor>,
    pub(crate) routes: watch::Receiver<Route>,
}

/// Why a request to an agent failed.
#[derive(Debug, Error)]
pub(super) enum AskError {
    #[error("no primary is open")]
    NoPrimary,
    #[error("the agent {0}")]
    Door(#[from] DoorError),
    #[error("the agent did not answer")]
    Link(#[from] LinkError),
    #[error("the agent did not answer in time")]
    TooSlow,
    #[error("the agent is of an older version, which checks no passwords")]
    Outdated,
    #[error("too many wrong passwords were tried for this account through this router; try again in a moment")]
    Limited,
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
    pub(super) async fn list(&self, door: &Endpoint, epoch: Epoch, access: Access) -> Result<Vec<Listed>, AskError> {
        let mut stream = self.ask(door, epoch, access, &Question::List).await?;
        let mut all = Vec::new();
        loop {
            match answer(&mut stream).await? {
                Answer::Accounts(some) if all.len() < ACCOUNTS_MAX => all.extend(some),
                Answer::End => return Ok(all),
                _ => return Err(AskError::Unexpected),
            }
        }
    }

    /// Verifies a proof. Returns the proven secret and the account's version, or `None` if the proof is wrong.
    ///
    /// Retries until there is a verdict, even through a failover, so the caller must set a timeout. `last` receives the
    /// reason for each retry.
    pub(super) async fn check(
        &self,
        (user, host): (&str, &str),
        proof: &Proof,
        last: &mut AskError,
    ) -> Option<(Proven, u64)> {
        let question = Question::Check {
            user: user.to_owned(),
            host: host.to_owned(),
            proof: proof.clone(),
        };
        loop {
            tokio::select! {
                verdict = self.check_once(&question) => match verdict {
                    Ok(verdict) => return verdict,
                    // The caller then reloads the accounts, which include their hashes under an older agent.
                    Err(AskError::Outdated) => return None,
                    Err(error) => *last = error,
                },
                // The old epoch's agent may never reply.
                () = self.next_epoch() => continue,
            }
            sleep(RETRY_AFTER).await;
        }
    }

    /// Only the primary can reject a proof. If it gives no verdict and is not rate limiting, a replica may accept the
    /// proof.
    async fn check_once(&self, question: &Question) -> Result<Option<(Proven, u64)>, AskError> {
        let route = self.routes.borrow().clone();
        let verdict =
            async |door, access| match answer(&mut self.ask(door, route.epoch(), access, question).await?).await? {
                Answer::Right(proven, version) => Ok(Some((proven, version))),
                Answer::Wrong => Ok(None),
                _ => Err(AskError::Unexpected),
            };
        let of_primary = match route.writable() {
            Some(door) => verdict(door, Access::Write).await,
            None => Err(AskError::NoPrimary),
        };
        if !matches!(of_primary, Ok(_) | Err(AskError::Limited)) {
            for door in route.readable() {
                if let right @ Ok(Some(_)) = verdict(door, Access::Read).await {
                    return right;
                }
            }
        }
        of_primary
    }

    async fn ask(
        &self,
        door: &Endpoint,
        epoch: Epoch,
        access: Access,
        question: &Question,
    ) -> Result<DoorStream, AskError> {
        let Passed::ToAgent(mut stream) = self.visitor.accounts(door, epoch, access).await? else {
            return Err(AskError::Outdated);
        };
        send(&mut stream, question).await?;
        Ok(stream)
    }
}

async fn answer(stream: &mut DoorStream) -> Result<Answer, AskError> {
    match timeout(ANSWER_MAX, receive(stream))
        .await
        .map_err(|_| AskError::TooSlow)??
    {
        Answer::Failed(why) => Err(AskError::Failed(why)),
        Answer::Limited => Err(AskError::Limited),
        answer => Ok(answer),
    }
}

impl fmt::Debug for Agents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Agents")
    }
}
