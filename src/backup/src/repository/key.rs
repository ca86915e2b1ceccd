//! The repository's age key.
#![expect(
    deprecated,
    reason = "the age program of Debian 12 and 13 reads X25519 keys, but not post-quantum ones"
)]

use std::fmt;
use std::io::{self, Read, Write};
use std::iter::once;
use std::path::Path;

use age::secrecy::ExposeSecret as _;
use age::stream::{StreamReader, StreamWriter};
use age::x25519::{Identity, Recipient};

use crate::{Error, ErrorKind, Result};

/// The content of a new key file, in the format of `age-keygen`.
pub fn generate_key() -> String {
    let identity = Identity::generate();
    format!(
        "# public key: {}\n{}\n",
        identity.to_public(),
        identity.to_string().expose_secret()
    )
}

/// A key that encrypts and decrypts backups.
#[derive(Clone)]
pub struct Key {
    identity: Identity,
    recipient: Recipient,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Key").field(&self.public()).finish()
    }
}

fn invalid(origin: &str, problem: &str) -> Error {
    let message =
        format!("backup key {origin}: {problem}. Use the file that `quorate backup keygen` or age-keygen wrote");
    Error::new(ErrorKind::Key, message)
}

impl Key {
    /// Reads a key file.
    pub fn read(path: &Path) -> Result<Self> {
        let origin = path.display().to_string();
        let text = std::fs::read_to_string(path).map_err(|error| invalid(&origin, &error.to_string()))?;
        Self::parse(&origin, &text)
    }

    /// Parses the content of a key file. Errors name `origin`.
    pub fn parse(origin: &str, text: &str) -> Result<Self> {
        let lines = text.trim_start_matches('\u{feff}').split(['\n', '\r']).map(str::trim);
        let mut lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        match (lines.next().map(str::parse::<Identity>), lines.next()) {
            (Some(Ok(identity)), None) => Ok(Self {
                recipient: identity.to_public(),
                identity,
            }),
            _ => Err(invalid(origin, "expected exactly one valid AGE-SECRET-KEY-1... line")),
        }
    }

    /// The public key.
    pub fn public(&self) -> String {
        self.recipient.to_string()
    }

    /// Encrypts what is written. The caller must call `finish`.
    pub fn encrypt<W: Write>(&self, output: W) -> io::Result<StreamWriter<W>> {
        let recipient: &dyn age::Recipient = &self.recipient;
        age::Encryptor::with_recipients(once(recipient))
            .map_err(io::Error::other)?
            .wrap_output(output)
    }

    pub(super) fn decrypt<R: Read>(&self, input: R) -> io::Result<StreamReader<R>> {
        let identity: &dyn age::Identity = &self.identity;
        age::Decryptor::new(input)
            .and_then(|file| file.decrypt(once(identity)))
            .map_err(io::Error::other)
    }
}
