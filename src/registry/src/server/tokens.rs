//! Bearer tokens and their roles.

use quorate_api::rest::{AccessRole, Tokens, token_hash};
use subtle::ConstantTimeEq as _;

use crate::config::{Config, Role, TokenConfig, read_secret};
use crate::{Error, ErrorCode, Result};

const TOKEN_BYTES_MIN: usize = 16;

/// The owner of a valid token.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    pub(super) name: String,
    role: Role,
}

/// The hashes of the accepted tokens.
#[derive(Debug, Default)]
pub(super) struct Keyring {
    own: Vec<(String, Caller)>,
    shared: Tokens,
    /// One for each unusable file. Its tokens are not accepted, so deleting a file revokes them.
    pub(super) errors: Vec<Error>,
}

impl Keyring {
    pub(super) fn load(config: &Config) -> Self {
        let mut keyring = Self::default();
        for token in &config.tokens {
            match read_hash(token) {
                Ok(hash) => keyring.own.push((
                    hash,
                    Caller {
                        name: token.name.clone(),
                        role: token.role,
                    },
                )),
                Err(error) => keyring.errors.push(error),
            }
        }
        match config.tokens_file.as_deref().map(Tokens::load).transpose() {
            Ok(tokens) => keyring.shared = tokens.unwrap_or_default(),
            Err(error) => keyring
                .errors
                .push(Error::invalid(quorate_api::chain(&error), "correct tokens_file")),
        }
        keyring
    }

    /// Finds the caller by the value of the `Authorization` header.
    pub(super) fn authenticate(&self, header: Option<&str>) -> Result<Caller> {
        let bearer = header
            .and_then(|header| header.split_once(' '))
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        bearer.and_then(|(_, token)| self.find(token.trim())).ok_or_else(|| {
            Error::new(
                ErrorCode::Unauthenticated,
                "the model registry received no valid token",
                "give one of the registry's tokens with --token-file, or as `Authorization: Bearer TOKEN`",
            )
        })
    }

    fn find(&self, token: &str) -> Option<Caller> {
        let hash = token_hash(token);
        if let Some((_, caller)) = self
            .own
            .iter()
            .find(|(known, _)| known.as_bytes().ct_eq(hash.as_bytes()).into())
        {
            return Some(caller.clone());
        }
        let record = self.shared.find(token).filter(|record| record.clusters.is_none())?;
        Some(Caller {
            name: record.name.clone(),
            role: match record.role {
                AccessRole::Viewer => Role::Viewer,
                AccessRole::Operator | AccessRole::Admin => Role::Operator,
            },
        })
    }
}

impl Caller {
    pub(super) fn require(&self, role: Role) -> Result<()> {
        if self.role >= role {
            return Ok(());
        }
        let roles = format!("the role {:?}, and this request needs {role:?}", self.role).to_lowercase();
        Err(Error::new(
            ErrorCode::Forbidden,
            format!("registry token `{}` has {roles}", self.name),
            "use a token with that role",
        ))
    }
}

fn read_hash(config: &TokenConfig) -> Result<String> {
    let text = read_secret(&config.token_file)?;
    let token = text.trim_start_matches('\u{feff}').trim();
    if token.len() >= TOKEN_BYTES_MIN && token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(token_hash(token));
    }
    Err(Error::invalid(
        format!(
            "tokens: `{}` must contain one token of at least {TOKEN_BYTES_MIN} ASCII characters, without spaces",
            config.token_file.display()
        ),
        "create one with `openssl rand -hex 24`",
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;

    #[test]
    fn roles_are_enforced_and_an_emptied_file_revokes_only_its_token() {
        let dir = tempfile::tempdir().unwrap();
        let (own, shared) = (dir.path().join("own"), dir.path().join("shared"));
        let records = json!([
            {"name": "all", "role": "admin", "sha256": token_hash("all")},
            {"name": "one", "role": "admin", "sha256": token_hash("one"), "clusters": ["cache"]},
        ]);
        fs::write(&shared, records.to_string()).unwrap();
        fs::write(&own, "0123456789abcdef\r\n").unwrap();
        let config = json!({
            "mariadb": {"password_file": "p"}, "s3": {"secret_key_file": "k"},
            "tokens": [{"name": "pods", "role": "syncer", "token_file": own}], "tokens_file": shared,
        });
        let config: Config = serde_json::from_value(config).unwrap();
        let syncer = Keyring::load(&config)
            .authenticate(Some("Bearer 0123456789abcdef"))
            .unwrap();
        syncer.require(Role::Viewer).unwrap();
        assert_eq!(syncer.require(Role::Operator).unwrap_err().code, ErrorCode::Forbidden);

        fs::write(&own, "").unwrap();
        let keyring = Keyring::load(&config);
        assert_eq!(keyring.errors.len(), 1);
        keyring
            .authenticate(Some("bearer all"))
            .unwrap()
            .require(Role::Operator)
            .unwrap();
        for header in [
            None,
            Some("Bearer "),
            Some("Bearer one"),
            Some("Basic all"),
            Some("Bearer 0123456789abcdef"),
        ] {
            assert!(keyring.authenticate(header).is_err(), "{header:?}");
        }
    }
}
