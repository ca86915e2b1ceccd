//! What the types cannot say: values that contradict each other, named with their line.

use std::fs::File;
use std::path::Path;

use super::read::{load, parse_failed};
use crate::output::Problem;
use quorate_api::tls::{Expected, Role, TlsFiles, inspect};
use serde::de::DeserializeOwned;

/// A role's configuration.
pub(crate) trait RoleConfig: DeserializeOwned {
    /// What is wrong, each beginning with the field: `server.server_id: must not be 0`.
    fn complaints(&self) -> Vec<String>;

    /// A warning for each deprecated setting in use.
    fn deprecations(&self) -> Vec<String> {
        Vec::new()
    }

    /// The other files and folders that it must be able to read, with their fields.
    fn secrets(&self) -> Vec<(&'static str, &Path)>;

    /// Its certificate files, and whose they must be.
    fn certificates(&self) -> (&TlsFiles, Expected<'_>);

    /// What is wrong with further keys.
    fn key_complaint(&self) -> Option<String> {
        None
    }

    /// Whether the role itself gets its certificate when it starts.
    fn enrols(&self) -> bool {
        false
    }
}

impl RoleConfig for quorate_supervisor::Config {
    fn complaints(&self) -> Vec<String> {
        self.check().err().map(|error| error.to_string()).into_iter().collect()
    }

    fn deprecations(&self) -> Vec<String> {
        Self::deprecations(self)
    }

    fn secrets(&self) -> Vec<(&'static str, &Path)> {
        vec![("tokens_file", &self.tokens_file)]
    }

    fn key_complaint(&self) -> Option<String> {
        let error = self.renewer().err()?;
        Some(format!("renewal.ca_key: {}", quorate_api::chain(&error)))
    }

    fn certificates(&self) -> (&TlsFiles, Expected<'_>) {
        let me = self.peers.iter().find(|peer| peer.id == self.id);
        let expected = Expected {
            role: Role::Supervisor,
            name: &self.id,
            clusters: self.cluster_ids().collect(),
            host: me.and_then(|me| host(&me.api)),
        };
        (&self.tls, expected)
    }
}

/// The host in `https://host:port`.
fn host(url: &str) -> Option<&str> {
    let (host, _) = url.strip_prefix("https://")?.rsplit_once(':')?;
    Some(host.trim_matches(['[', ']']))
}

impl RoleConfig for quorate_agent::Config {
    fn complaints(&self) -> Vec<String> {
        Self::complaints(self)
    }

    fn secrets(&self) -> Vec<(&'static str, &Path)> {
        vec![("secrets_dir", &self.secrets_dir)]
    }

    fn certificates(&self) -> (&TlsFiles, Expected<'_>) {
        let expected = Expected {
            role: Role::Agent,
            name: &self.node,
            clusters: vec![&self.cluster],
            host: None,
        };
        (&self.tls, expected)
    }
}

impl RoleConfig for quorate_router::Config {
    fn enrols(&self) -> bool {
        self.enrolment.is_some()
    }

    fn complaints(&self) -> Vec<String> {
        match self.check() {
            Ok(()) => Vec::new(),
            Err(quorate_router::Error::Config { field, problem }) => vec![format!("{field}: {problem}")],
            Err(other) => vec![other.to_string()],
        }
    }

    fn secrets(&self) -> Vec<(&'static str, &Path)> {
        let password = self.service.as_ref().map(|service| service.password_file.as_path());
        let credentials = self.credentials_file.as_deref();
        [("service.password_file", password), ("credentials_file", credentials)]
            .into_iter()
            .filter_map(|(field, path)| Some((field, path?)))
            .collect()
    }

    fn certificates(&self) -> (&TlsFiles, Expected<'_>) {
        let expected = Expected {
            role: Role::Router,
            name: self.router.as_str(),
            clusters: vec![self.cluster.as_str()],
            host: None,
        };
        (&self.tls, expected)
    }
}

/// Reads and checks a role's configuration.
pub(crate) fn read_checked<T: RoleConfig>(path: &Path) -> Result<T, Problem> {
    read_without(path, T::complaints)
}

/// As [`read_checked`], and checks the certificates and secrets that it names. A role that starts finds out by itself.
pub(crate) fn read_with_certificates<T: RoleConfig>(path: &Path) -> Result<T, Problem> {
    read_without(path, |config: &T| {
        let complaints = config.complaints();
        if !complaints.is_empty() {
            return complaints;
        }
        let (files, expected) = config.certificates();
        let unreadable = config.secrets().into_iter().filter_map(|(field, path)| {
            let read = if path.is_dir() {
                path.read_dir().map(drop)
            } else {
                File::open(path).map(drop)
            };
            let error = read.err()?;
            Some(format!("{field}: cannot read `{}`: {error}", path.display()))
        });
        let certificates = if config.enrols() {
            Vec::new()
        } else {
            inspect(files, &expected)
        };
        certificates
            .into_iter()
            .chain(unreadable)
            .chain(config.key_complaint())
            .collect()
    })
}

fn read_without<T: RoleConfig>(path: &Path, complaints: impl Fn(&T) -> Vec<String>) -> Result<T, Problem> {
    let text = load(path)?;
    let config: T = super::read::parse(&text).map_err(|mistake| parse_failed(path, &mistake))?;
    let complaints = complaints(&config);
    if complaints.is_empty() {
        return Ok(config);
    }
    let located: Vec<String> = complaints.iter().map(|complaint| locate(&text, complaint)).collect();
    Err(parse_failed(path, &located.join("; ")))
}

/// The complaint with the line of its field in front, where it can be found.
fn locate(text: &str, complaint: &str) -> String {
    let is_path = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.' | '[' | ']');
    let field = complaint.split(|c| !is_path(c)).next().unwrap_or_default();
    match line_of(text, field) {
        Some(line) => format!("{line}: {complaint}"),
        None => format!(" {complaint}"),
    }
}

/// The line of a field: each part of its path is looked for below the one before.
fn line_of(text: &str, field: &str) -> Option<usize> {
    let mut lines = text.lines().enumerate();
    let mut found = None;
    for part in field.split('.') {
        let name = part.split('[').next().unwrap_or(part);
        found = lines.by_ref().find_map(|(number, line)| {
            let key = line.trim_start().trim_start_matches("- ").trim_matches('"');
            let rest = key.strip_prefix(name)?.trim_start_matches('"');
            rest.trim_start().starts_with(':').then_some(number + 1)
        });
        found?;
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "node: m1\ndoor:\n  listen: a\nserver:\n  home: /x\n  server_id: 0\n";

    #[test]
    fn a_field_is_found_below_its_parents() {
        assert_eq!(line_of(TEXT, "server.server_id"), Some(6));
        assert_eq!(line_of(TEXT, "node"), Some(1));
        assert_eq!(line_of(TEXT, "server.listen"), None);
    }

    #[test]
    fn a_complaint_gets_its_line() {
        assert_eq!(
            locate(TEXT, "server.server_id: must not be 0"),
            "6: server.server_id: must not be 0"
        );
        assert_eq!(locate(TEXT, "nothing known"), " nothing known");
    }
}
