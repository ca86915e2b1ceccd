//! S3 access keys from a file or the environment. No other provider is consulted.

use std::collections::BTreeMap;
use std::path::Path;

use aws_sdk_s3::config::Credentials;

use crate::{Error, Result};

const ACCESS: &str = "AWS_ACCESS_KEY_ID";
const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const TOKEN: &str = "AWS_SESSION_TOKEN";

/// An access key. `Debug` hides its secret.
#[derive(Debug, Clone)]
pub(crate) struct Keys(pub(super) Credentials);

impl Keys {
    pub(crate) fn new(access: &str, secret: &str, token: Option<String>) -> Self {
        Self(Credentials::new(access, secret, token, None, "quorate"))
    }

    pub(crate) fn from_environment() -> Result<Self> {
        Self::find(|name| std::env::var(name).ok()).map_err(|problem| {
            Error::invalid(format!(
                "S3 credentials: {problem}. Set it in the environment, or set credentials_file"
            ))
        })
    }

    /// Reads an environment file, or an AWS credentials file with one profile.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        std::fs::read_to_string(path)
            .map_err(|error| error.to_string())
            .and_then(|text| Self::parse(&text))
            .map_err(|problem| {
                Error::invalid(format!(
                    "S3 credentials file {}: {problem}. It needs the lines {ACCESS}=... and {SECRET}=...",
                    path.display()
                ))
            })
    }

    fn parse(text: &str) -> Result<Self, String> {
        let mut values = BTreeMap::new();
        for line in text.trim_start_matches('\u{feff}').split(['\n', '\r']) {
            let Some((name, value)) = line.split_once('=') else {
                continue;
            };
            let name = name.trim().trim_start_matches("export ").to_ascii_uppercase();
            let comment = [" #", "\t#", " ;"].iter().filter_map(|mark| value.find(mark)).min();
            let value = comment.map_or(value, |start| &value[..start]);
            let value = value.trim().trim_matches(['"', '\'']).to_owned();
            if [ACCESS, SECRET, TOKEN].contains(&name.as_str()) && values.insert(name.clone(), value).is_some() {
                return Err(format!("{name} is set twice"));
            }
        }
        Self::find(|name| values.get(name).cloned())
    }

    fn find(lookup: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let optional = |name: &str| match lookup(name) {
            Some(value) if value.contains(char::is_control) => Err(format!("{name} contains a control character")),
            value => Ok(value.filter(|value| !value.is_empty())),
        };
        let required = |name: &str| optional(name)?.ok_or_else(|| format!("{name} is not set"));
        Ok(Self::new(&required(ACCESS)?, &required(SECRET)?, optional(TOKEN)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_file_formats_are_read_and_two_profiles_are_refused() {
        let profile = "[default]\naws_access_key_id = a  # backups\naws_secret_access_key = b=\n";
        for text in [
            profile,
            "\u{feff}AWS_ACCESS_KEY_ID=a\r\nexport AWS_SECRET_ACCESS_KEY=\"b=\"",
        ] {
            let Keys(keys) = Keys::parse(text).unwrap();
            assert_eq!((keys.access_key_id(), keys.secret_access_key()), ("a", "b="));
        }
        assert_eq!(
            Keys::parse(&profile.repeat(2)).unwrap_err(),
            "AWS_ACCESS_KEY_ID is set twice"
        );
        assert_eq!(
            Keys::parse("AWS_ACCESS_KEY_ID=a").unwrap_err(),
            "AWS_SECRET_ACCESS_KEY is not set"
        );
    }
}
