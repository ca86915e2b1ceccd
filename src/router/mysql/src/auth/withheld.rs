//! Verifies passwords for an account whose hashes only the agents have.
//!
//! The first login with a password sends its `Proof`, the scramble and the client's response, to an agent. The
//! resulting verifier is cached and checks later logins locally, even while no agent is reachable.
//!
//! For `mysql_native_password`, stage 1 is SHA1(password) and stage 2 is the SHA1 of that.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_api::login::{Proof, VerifiedCredential, ed25519, native};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::account::Account;
use super::agents::{AgentRequestError, Agents};

/// Maximum number of cached verifiers per account. Few accounts have more than one password.
const LEARNED_MAX: usize = 8;

/// The hash or public key that verifies the proofs of one password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verifier {
    Native(native::Stage2),
    Ed25519(ed25519::PublicKey),
}

/// One account's verifiers, learned from successful logins at this router.
pub(super) struct VerifierCache {
    agents: Agents,
    /// Newest first, each with the account version for which it is valid.
    learned: ArcSwap<Vec<(u64, Verifier)>>,
    /// Allows one request at a time, so that a starting connection pool causes only one.
    request: Semaphore,
}

impl Verifier {
    pub(super) fn accepts(
        &self,
        Proof {
            scramble,
            response: auth_response,
        }: &Proof,
    ) -> bool {
        let (scramble, auth_response) = (scramble.as_slice(), auth_response.as_slice());
        match self {
            Self::Native(hash) => {
                matches!((auth_response.try_into(), scramble.try_into()), (Ok(auth_response), Ok(scramble)) if native::verify(auth_response, scramble, hash).is_some())
            }
            Self::Ed25519(key) => auth_response
                .try_into()
                .is_ok_and(|auth_response| ed25519::verify(auth_response, scramble, key)),
        }
    }
}

impl VerifierCache {
    pub(super) fn new(agents: Agents) -> Self {
        Self {
            agents,
            learned: ArcSwap::default(),
            request: Semaphore::new(1),
        }
    }

    /// The verifier that accepts a proof; none if the proof is wrong for this version of the account.
    pub(super) async fn verifier(
        &self,
        account: &Account,
        proof: &Proof,
        limit: Duration,
    ) -> Result<Option<Verifier>, AgentRequestError> {
        if let Some(cached_result) = self.cached_result(account, proof) {
            return Ok(cached_result);
        }
        let mut last_error = AgentRequestError::Queued;
        let request = async {
            let _turn = self.request.acquire().await;
            if let Some(cached_result) = self.cached_result(account, proof) {
                return cached_result;
            }
            last_error = AgentRequestError::Timeout;
            let (proven, version) = self
                .agents
                .check((&account.user, &account.host), proof, &mut last_error)
                .await?;
            let verifier = match proven {
                VerifiedCredential::Native(stage1) => Verifier::Native(native::stage2(&stage1.into())),
                VerifiedCredential::Ed25519(key) => Verifier::Ed25519(key),
            };
            let (new, before) = ((version, verifier), self.learned.load_full());
            let others = before.iter().copied().filter(|known| *known != new);
            self.learned
                .store(Arc::new([new].into_iter().chain(others).take(LEARNED_MAX).collect()));
            Some(verifier)
        };
        timeout(limit, Box::pin(request)).await.map_err(|_| last_error)
    }

    /// The result from the cache, if it is conclusive: a verifier accepts the proof, or all of the account's passwords
    /// are cached and none does.
    fn cached_result(&self, account: &Account, proof: &Proof) -> Option<Option<Verifier>> {
        let learned = self.learned.load();
        let known = || {
            learned
                .iter()
                .filter(|(version, _)| Some(*version) == account.version)
                .map(|(_, verifier)| *verifier)
        };
        let matching = known().find(|verifier| verifier.accepts(proof));
        (matching.is_some() || known().count() >= account.methods.len()).then_some(matching)
    }
}

impl std::fmt::Debug for VerifierCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("VerifierCache(…)")
    }
}
