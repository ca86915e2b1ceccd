//! Lets a router check its clients' passwords without the server's hashes, by querying an agent
//! (docs/decisions/router-privileges.md).
//!
//! ```text
//!   router: ProxyHello ──► ProxyWelcome::Accounts ── AccountRequest::List  ──► AccountReply::Accounts …, AccountReply::End
//!                                                 └─ AccountRequest::Check ──► AccountReply::Valid | Invalid | RateLimited
//! ```
//! Each connection carries one request. [`native`] and [`ed25519`] are the two authentication plugins that a router supports.

pub mod ed25519;
pub mod native;

use std::fmt;

use serde::{Deserialize, Serialize};

/// A router's request.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccountRequest {
    /// Lists the accounts.
    List,
    /// Checks whether a client knows an account's password.
    Check {
        /// The account's user, as listed.
        user: String,
        /// The account's host, as listed.
        host: String,
        /// The client's authentication response.
        proof: Proof,
    },
}

/// An agent's reply.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccountReply {
    /// One batch of the accounts.
    Accounts(Vec<ListedAccount>),
    /// There are no more accounts.
    End,
    /// The proof is valid, for this [version](ListedAccount::version) of the account.
    #[serde(rename = "right")]
    Valid(VerifiedCredential, u64),
    /// The proof is wrong, or there is no such account.
    #[serde(rename = "wrong")]
    Invalid,
    /// Too many wrong proofs for this account came from this router; this one was not checked.
    #[serde(rename = "limited")]
    RateLimited,
    /// The server's accounts cannot be read, and why.
    Failed(String),
}

/// An account without its password hashes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ListedAccount {
    /// Empty for the anonymous user.
    pub user: String,
    /// The host pattern, as stored.
    pub host: String,
    /// The JSON of `mysql.global_priv`, with a placeholder for each hash.
    pub privileges: String,
    /// Changes with the account's passwords. It is keyed with the agents' secrets, so it cannot be used to test
    /// password guesses.
    pub version: u64,
}

/// A client's response to a challenge.
#[derive(Clone, Serialize, Deserialize)]
pub struct Proof {
    /// The challenge.
    pub scramble: Vec<u8>,
    /// The response.
    #[serde(rename = "answer")]
    pub response: Vec<u8>,
}

/// The credential that a valid proof yields. It lets the router log in as this client, or check the password in its
/// `credentials_file`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VerifiedCredential {
    /// SHA1(password).
    Native([u8; 20]),
    /// The key that the client has signed for.
    Ed25519(ed25519::PublicKey),
}

impl Proof {
    /// Checks it against the `plugin` and `authentication_string` of an account.
    #[must_use]
    pub fn check(&self, plugin: &str, stored: &str) -> Option<VerifiedCredential> {
        let (scramble, response) = (self.scramble.as_slice(), self.response.as_slice());
        match plugin {
            "" | native::PLUGIN => {
                // Stage 1 is SHA1(password), and stage 2 is the SHA1 of that, which the server stores.
                let stored = native::parse_stage2(stored)?;
                let stage1 = native::verify(response.try_into().ok()?, scramble.try_into().ok()?, &stored)?;
                Some(VerifiedCredential::Native(*stage1))
            }
            "ed25519" => {
                let key = ed25519::parse_public_key(stored)?;
                ed25519::verify(response.try_into().ok()?, scramble, &key).then_some(VerifiedCredential::Ed25519(key))
            }
            _ => None,
        }
    }
}

impl fmt::Debug for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Proof(…)")
    }
}

impl fmt::Debug for VerifiedCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("VerifiedCredential(…)")
    }
}
