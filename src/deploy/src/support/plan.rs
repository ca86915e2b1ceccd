//! The list of what a bundle collects.

use std::collections::BTreeSet;

use super::source::{Format, Origin, Source};
use crate::site::quorate_yaml::layout::files::ID_SUFFIX;

/// The supervisors' reports, and the commands that print them.
const REPORTS: [(&str, &str); 5] = [
    ("status", "status"),
    ("findings", "doctor"),
    ("explain", "explain"),
    ("events", "events --limit 1000"),
    ("jobs", "job list"),
];

#[derive(Default)]
pub(super) struct Plan {
    pub(super) sources: Vec<Source>,
    /// The site's passwords and keys, to be removed wherever they occur.
    pub(super) secrets: BTreeSet<String>,
    /// Names and reasons.
    pub(super) omitted: Vec<(String, String)>,
}

impl Plan {
    pub(super) fn add(&mut self, name: impl Into<String>, format: Format, origin: Origin) {
        self.sources.push(Source {
            name: name.into(),
            format,
            origin,
        });
    }

    /// `quorate` is the command line that reaches the supervisors.
    pub(super) fn add_reports(&mut self, quorate: &[String]) {
        for (name, command) in REPORTS {
            let words = quorate
                .iter()
                .map(String::as_str)
                .chain(command.split(' '))
                .chain(["--json"]);
            self.add(format!("{name}.json"), Format::Json, Origin::command(words));
        }
    }

    /// Takes the content of the file `name` for a secret if it has the shape of a password.
    pub(super) fn add_secret(&mut self, name: &str, content: &[u8]) {
        // An access key id is its account's name, which pods and buckets have too.
        if name.starts_with("s3.") && name.ends_with(ID_SUFFIX) {
            return;
        }
        let text = crate::config::decode(content).unwrap_or_default();
        if (8..=512).contains(&text.trim().len()) && text.trim().lines().count() == 1 {
            self.secrets.insert(text.trim().to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_access_key_id_is_no_secret_but_its_key_and_other_ids_are() {
        let mut plan = Plan::default();
        plan.add_secret("s3.model-registry.id", b"model-registry");
        plan.add_secret("s3.model-registry", b"the-secret-key\n");
        plan.add_secret("vault.id", b"an-id-that-logs-in");
        assert_eq!(Vec::from_iter(plan.secrets), ["an-id-that-logs-in", "the-secret-key"]);
    }
}
