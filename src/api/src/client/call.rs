//! Chooses the supervisor for a request, and decides when to retry.
//!
//! Rule: try each supervisor in turn, a hinted leader first, and repeat for up to ten seconds while they report
//! `not_leader` or `no_quorum`. A possibly stale read is replaced by a more current reply from another supervisor.
//!
//! Invariant: a mutating request that may have arrived is never resent here; it fails as uncertain.

use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use reqwest::{Method, Response, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, timeout};

use super::{CONNECT_TIMEOUT, Client, ClientError, error};
use crate::rest::{ErrorBody, ErrorCode, FROM_FOLLOWER, IDEMPOTENCY_KEY, LEADERLESS};

/// The timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of an operation, which the leader may have to plan by polling the servers.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for a leader to be elected.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two rounds over all supervisors.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// The state behind a reply, from least to most current.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Leaderless,
    Follower,
    Current,
}

impl Source {
    fn of(answer: &Response) -> Self {
        if answer.headers().contains_key(LEADERLESS) {
            Self::Leaderless
        } else if answer.headers().contains_key(FROM_FOLLOWER) {
            Self::Follower
        } else {
            Self::Current
        }
    }
}

impl Client {
    /// Reads any route of the API.
    ///
    /// # Errors
    /// If it is refused or no supervisor answers.
    pub async fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        self.call(&Method::GET, path, None::<&()>).await
    }

    /// Tries the supervisors in turn until one returns a result or a permanent error.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        method: &Method,
        path: &str,
        body: Option<&impl Serialize>,
    ) -> Result<T, ClientError> {
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        let mut hint: Option<String> = None;
        loop {
            let mut tried = Vec::new();
            let mut transient_refusal = None;
            let first = hint.take();
            let bases = first
                .iter()
                .chain(self.base_urls.iter().filter(|base| Some(*base) != first.as_ref()));
            for base in bases {
                match self.call_freshest(base, method, path, body).await {
                    Ok(answer) => return Ok(answer),
                    Err(ClientError::Unreachable { tried: mut failed }) => tried.append(&mut failed),
                    Err(ClientError::Refused(body)) if is_transient(&body) => {
                        let leader = body.leader_api.clone().filter(|leader| leader != base);
                        transient_refusal = Some(body);
                        if leader.is_some() && leader != first {
                            hint = leader;
                            break;
                        }
                    }
                    Err(error) => return Err(error),
                }
            }
            if Instant::now() >= deadline || (transient_refusal.is_none() && hint.is_none()) {
                return Err(transient_refusal.map_or(ClientError::Unreachable { tried }, ClientError::Refused));
            }
            if hint.is_none() {
                sleep(ROUND_PAUSE).await;
            }
        }
    }

    pub(super) async fn call_once<T: DeserializeOwned>(
        &self,
        base: &str,
        method: &Method,
        path: &str,
        body: Option<&impl Serialize>,
    ) -> Result<T, ClientError> {
        decode(base, self.send(base, method, path, body).await?).await
    }

    /// As [`Client::call_once`], but a reply that may be stale counts only if no supervisor has a more current one.
    async fn call_freshest<T: DeserializeOwned>(
        &self,
        base: &str,
        method: &Method,
        path: &str,
        body: Option<&impl Serialize>,
    ) -> Result<T, ClientError> {
        let mut best = (base, self.send(base, method, path, body).await?);
        if *method == Method::GET && Source::of(&best.1) != Source::Current {
            let mut requests = FuturesUnordered::new();
            for other in &self.base_urls {
                if other != base {
                    requests.push(async move {
                        (
                            other,
                            timeout(CONNECT_TIMEOUT, self.send(other, method, path, body)).await,
                        )
                    });
                }
            }
            while Source::of(&best.1) != Source::Current
                && let Some((other, answer)) = requests.next().await
            {
                if let Ok(Ok(answer)) = answer
                    && answer.status().is_success()
                    && Source::of(&answer) > Source::of(&best.1)
                {
                    best = (other.as_str(), answer);
                }
            }
        }
        decode(best.0, best.1).await
    }

    async fn send(
        &self,
        base: &str,
        method: &Method,
        path: &str,
        body: Option<&impl Serialize>,
    ) -> Result<Response, ClientError> {
        let mut request = self.http.request(method.clone(), format!("{base}{path}"));
        request = request.bearer_auth(&self.token).timeout(REQUEST_TIMEOUT);
        if let Some(key) = &self.key {
            request = request.header(IDEMPOTENCY_KEY, key).timeout(OPERATION_TIMEOUT);
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        request.send().await.map_err(|error| {
            // A read can always be retried elsewhere. A mutation can be retried only if it never arrived.
            if *method == Method::GET || error.is_connect() || error.is_builder() {
                ClientError::Unreachable {
                    tried: vec![(base.to_owned(), error::root_cause(&error))],
                }
            } else {
                ClientError::Uncertain {
                    base: base.to_owned(),
                    source: error,
                }
            }
        })
    }
}

async fn decode<T: DeserializeOwned>(base: &str, answer: Response) -> Result<T, ClientError> {
    if answer.status() != StatusCode::OK && answer.status() != StatusCode::ACCEPTED {
        return Err(error::refused(answer).await);
    }
    answer.json().await.map_err(|source| ClientError::InvalidResponse {
        base: base.to_owned(),
        source,
    })
}

/// Whether another supervisor, or this one after an election, may accept the request.
fn is_transient(body: &ErrorBody) -> bool {
    matches!(body.code, ErrorCode::NotLeader | ErrorCode::NoQuorum)
}
