//! The passwords of an account whose hashes stay with the agents.
//!
//! The first login with a password costs a question to an agent. What that yields checks the following ones here, also while no agent answers.

use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_api::login::{Proof, Proven, ed25519, native};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::agents::{Agents, AskError};

/// Passwords that are remembered of one account; few have more than one.
const LEARNED_MAX: usize = 8;

/// What checks the proofs of one password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verifier {
    Native(native::Stage2),
    Ed25519(ed25519::PublicKey),
}

/// What this router's own clients have proven, for as long as the account's passwords stay the same.
pub(super) struct Withheld {
    agents: Agents,
    learned: ArcSwap<Vec<Verifier>>,
    /// One question at a time: a connection pool that starts asks once.
    asking: Semaphore,
}

impl Verifier {
    fn accepts(&self, Proof { scramble, answer }: &Proof) -> bool {
        let (scramble, answer) = (scramble.as_slice(), answer.as_slice());
        match self {
            Self::Native(hash) => {
                matches!((answer.try_into(), scramble.try_into()), (Ok(answer), Ok(scramble)) if native::verify(answer, scramble, hash).is_some())
            }
            Self::Ed25519(key) => answer
                .try_into()
                .is_ok_and(|answer| ed25519::verify(answer, scramble, key)),
        }
    }
}

impl Withheld {
    pub(super) fn new(agents: Agents) -> Self {
        Self {
            agents,
            learned: ArcSwap::default(),
            asking: Semaphore::new(1),
        }
    }

    /// The verifier that accepts a proof for `account` (user, host); none if the proof is wrong.
    pub(super) async fn verifier(
        &self,
        account: (&str, &str),
        proof: &Proof,
        limit: Duration,
    ) -> Result<Option<Verifier>, AskError> {
        let known = || {
            self.learned
                .load()
                .iter()
                .copied()
                .find(|verifier| verifier.accepts(proof))
        };
        if let Some(verifier) = known() {
            return Ok(Some(verifier));
        }
        let mut last = AskError::TooSlow;
        let asking = async {
            let _turn = self.asking.acquire().await;
            if let Some(verifier) = known() {
                return Some(verifier);
            }
            let verifier = match self.agents.check(account, proof, &mut last).await? {
                Proven::Native(stage1) => Verifier::Native(native::stage2(&stage1.into())),
                Proven::Ed25519(key) => Verifier::Ed25519(key),
            };
            self.learned.rcu(|before| {
                [verifier]
                    .iter()
                    .chain(before.iter())
                    .copied()
                    .take(LEARNED_MAX)
                    .collect::<Vec<_>>()
            });
            Some(verifier)
        };
        timeout(limit, Box::pin(asking)).await.map_err(|_| last)
    }
}

impl std::fmt::Debug for Withheld {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Withheld(…)")
    }
}
