//! The secret with which the router logs in to servers as a user.

use std::fmt;
use std::sync::Arc;

use quorate_api::login::native::Stage1;
use quorate_api::login::{ed25519, native};
use sha2::{Digest as _, Sha256};
use thiserror::Error;
use zeroize::Zeroizing;

/// A session's secret for logging in to further servers. It is zeroed on drop, and `Debug` hides it.
#[derive(Clone)]
pub(crate) enum Secret {
    /// The account has no password.
    Empty,
    /// SHA1(password), known as the stage 1 hash, recovered from the client's auth response. The server stores its SHA1
    /// (stage 2).
    Native(Stage1),
    /// The password itself, from a file.
    Password(Arc<Zeroizing<Vec<u8>>>),
}

/// A server requires a plugin that the router cannot use with this secret.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "the server requires the authentication plugin `{plugin}`, which the router does not support; use \
     `mysql_native_password`, or `ed25519` with the user's password in `credentials_file`"
)]
pub(crate) struct UnsupportedPlugin {
    plugin: String,
}

impl Secret {
    /// A secret from a cleartext password.
    pub(crate) fn password(password: Zeroizing<Vec<u8>>) -> Self {
        if password.is_empty() {
            Self::Empty
        } else {
            Self::Password(Arc::new(password))
        }
    }

    /// Computes the auth response to a server's scramble.
    pub(crate) fn auth_response(&self, plugin: &str, scramble: &[u8]) -> Result<Zeroizing<Vec<u8>>, UnsupportedPlugin> {
        let native = |stage1: &Stage1| native::auth_response(stage1, scramble.get(..20).unwrap_or(scramble)).to_vec();
        let auth_response = match (plugin, self) {
            (native::PLUGIN, Self::Empty) => Vec::new(),
            (native::PLUGIN, Self::Native(stage1)) => native(stage1),
            (native::PLUGIN, Self::Password(password)) => native(&native::stage1(password)),
            (ed25519::PLUGIN, Self::Password(password)) => {
                let scramble = scramble.get(..ed25519::SCRAMBLE_LEN).unwrap_or(scramble);
                ed25519::auth_response(password, scramble).to_vec()
            }
            _ => {
                return Err(UnsupportedPlugin {
                    plugin: plugin.to_owned(),
                });
            }
        };
        Ok(Zeroizing::new(auth_response))
    }

    /// The hash or public key that the server stores for a client who logged in with this secret.
    pub(crate) fn stored_hash(&self) -> Option<Vec<u8>> {
        match self {
            Self::Empty => None,
            Self::Native(stage1) => Some(native::stage2(stage1).to_vec()),
            Self::Password(password) => Some(ed25519::public_key(password).to_vec()),
        }
    }

    /// A fingerprint that is equal for equal secrets, and cannot be used to log in.
    pub(crate) fn fingerprint(&self) -> Box<[u8]> {
        let mut hash = Sha256::new();
        match self {
            Self::Empty => {}
            Self::Native(stage1) => {
                hash.update([1]);
                hash.update(native::auth_response(stage1, &[0; 20]));
            }
            Self::Password(password) => {
                hash.update([2]);
                hash.update(password.as_slice());
            }
        }
        hash.finalize().as_slice().into()
    }

    /// The plugin to propose before the server has requested one.
    pub(crate) const fn plugin(&self) -> &'static str {
        match self {
            Self::Empty | Self::Native(_) => native::PLUGIN,
            Self::Password(_) => ed25519::PLUGIN,
        }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_shows_nothing_and_odd_plugins_are_named() {
        let secret = Secret::password(Zeroizing::new(b"hunter2hunter2".to_vec()));
        assert_eq!(format!("{secret:?}"), "Secret(…)");
        let error = secret.auth_response("dialog", b"").unwrap_err();
        assert!(error.to_string().contains("`dialog`"), "{error}");
    }

    #[test]
    fn a_given_password_and_a_derived_hash_answer_alike() {
        let given = Secret::password(Zeroizing::new(b"secret".to_vec()));
        let derived = Secret::Native(native::stage1(b"secret"));
        let answers = [given, derived].map(|secret| secret.auth_response(native::PLUGIN, &[9; 21]).unwrap());
        assert_eq!(answers[0], answers[1]);
        assert!(
            Secret::Empty
                .auth_response(native::PLUGIN, &[9; 21])
                .unwrap()
                .is_empty()
        );
    }
}
