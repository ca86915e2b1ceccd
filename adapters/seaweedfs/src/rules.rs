//! `filer.conf`: what data under a path gets. Whatever is not understood here stays as it is.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use serde_json::{Map, Value, json};

const PREFIX: &str = "locationPrefix";
const REPLICATION: &str = "replication";
const COLLECTION: &str = "collection";

const GROWTH: &str = "volumeGrowthCount";
/// Volumes that are made at a time. Each change of copies needs new ones, which keep their slots for good, and SeaweedFS would make
/// up to seven. The supervisors add those that a loss would need.
const GROWN: u32 = 1;

/// Nothing is ever stored here.
const PROBES: &str = "/etc/quorate/probe/";

/// The rules of all paths.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Rules(Map<String, Value>);

impl Rules {
    /// An empty text has no rules.
    pub(crate) fn parse(text: &[u8]) -> Result<Self, serde_json::Error> {
        if text.iter().all(u8::is_ascii_whitespace) {
            return Ok(Self(Map::new()));
        }
        serde_json::from_slice(text).map(Self)
    }

    fn locations(&self) -> impl Iterator<Item = &Map<String, Value>> {
        let all = self.0.get("locations").and_then(Value::as_array);
        all.into_iter().flatten().filter_map(Value::as_object)
    }

    pub(crate) fn replication(&self, prefix: &str) -> Option<String> {
        self.value(prefix, REPLICATION)
    }

    pub(crate) fn collection(&self, prefix: &str) -> Option<String> {
        self.value(prefix, COLLECTION)
    }

    fn value(&self, prefix: &str, name: &str) -> Option<String> {
        let mut own = self
            .locations()
            .filter(|rule| rule.get(PREFIX).is_some_and(|it| it == prefix));
        let text = own.next()?.get(name)?.as_str()?;
        (!text.is_empty()).then(|| text.to_owned())
    }

    /// As [`Rules::set`], for a path whose data goes into a collection of its own for as long.
    pub(crate) fn set_with_collection(&mut self, prefix: &str, collection: &str, replication: Option<String>) {
        if replication.is_some() {
            self.set(prefix, replication.clone());
        }
        let all = self.0.get_mut("locations").and_then(Value::as_array_mut);
        let mut all = all.into_iter().flatten().filter_map(Value::as_object_mut);
        if let Some(rule) = all.find(|rule| rule.get(PREFIX).is_some_and(|it| it == prefix)) {
            if replication.is_some() {
                rule.insert(COLLECTION.to_owned(), collection.into());
            } else if rule.get(COLLECTION).is_some_and(|it| it == collection) {
                rule.remove(COLLECTION);
            }
        }
        self.set(prefix, replication);
    }

    /// Sets the copies of a path, in its rule if there is one; none takes them out of it, and the rule away if it says nothing else.
    pub(crate) fn set(&mut self, prefix: &str, replication: Option<String>) {
        self.0.entry("version").or_insert(json!(1));
        let all = self.0.entry("locations").or_insert(json!([]));
        let Some(all) = all.as_array_mut() else { return };
        let own = |rule: &Value| rule.get(PREFIX).is_some_and(|it| it == prefix);
        let at = all.iter().position(own);
        match (
            at.and_then(|at| all.get_mut(at)).and_then(Value::as_object_mut),
            replication,
        ) {
            (Some(rule), Some(replication)) => {
                rule.insert(REPLICATION.to_owned(), replication.into());
                if rule.get(GROWTH).is_none_or(is_nothing) {
                    rule.insert(GROWTH.to_owned(), GROWN.into());
                }
            }
            (Some(rule), None) => {
                rule.remove(REPLICATION);
                if rule.get(GROWTH).is_some_and(|count| *count == GROWN) {
                    rule.remove(GROWTH);
                }
                let says = |(name, value): (&String, &Value)| name != PREFIX && !is_nothing(value);
                if !rule.iter().any(says) {
                    all.retain(|rule| !own(rule));
                }
            }
            (None, Some(replication)) => {
                all.push(json!({PREFIX: prefix, REPLICATION: replication, GROWTH: GROWN}));
            }
            (None, None) => {}
        }
    }

    /// Forbids writes to a path that is named after these rules, and returns it. Whoever refuses it has read them.
    pub(crate) fn add_probe(&mut self) -> String {
        self.remove_probes();
        let mut hasher = DefaultHasher::new();
        self.text().hash(&mut hasher);
        let path = format!("{PROBES}{:x}/", hasher.finish());
        if let Some(all) = self.0.get_mut("locations").and_then(Value::as_array_mut) {
            all.push(json!({PREFIX: path, "readOnly": true}));
        }
        path
    }

    /// Returns whether there were any.
    pub(crate) fn remove_probes(&mut self) -> bool {
        let Some(all) = self.0.get_mut("locations").and_then(Value::as_array_mut) else {
            return false;
        };
        let before = all.len();
        let is_probe = |prefix: &str| prefix.starts_with(PROBES);
        all.retain(|rule| !rule.get(PREFIX).and_then(Value::as_str).is_some_and(is_probe));
        all.len() < before
    }

    pub(crate) fn text(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(&self.0).unwrap_or_default()
    }
}

/// What SeaweedFS writes for fields that nobody set.
fn is_nothing(value: &Value) -> bool {
    matches!(value, Value::Null | Value::Bool(false)) || value == "" || value == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With any other key a filer of 3.55 keeps its old rules, and starts without any.
    #[test]
    fn s28_only_keys_that_every_version_knows_are_written() {
        let mut rules = Rules::parse(b"").unwrap();
        rules.set("/buckets/b/", Some("010".to_owned()));
        let written: Value = serde_json::from_slice(&rules.text()).unwrap();
        let rule = json!({"locationPrefix": "/buckets/b/", "replication": "010", "volumeGrowthCount": 1});
        assert_eq!(written, json!({"version": 1, "locations": [rule]}));
    }

    #[test]
    fn a_probe_is_named_after_its_rules_and_leaves_no_trace() {
        let mut rules = Rules::parse(b"").unwrap();
        rules.set("/buckets/b/", Some("010".to_owned()));
        let first = rules.add_probe();
        rules.set("/buckets/b/", Some("020".to_owned()));
        assert_ne!(rules.add_probe(), first);
        assert_eq!(rules.locations().count(), 2);
        assert!(rules.remove_probes() && !rules.remove_probes());
        assert_eq!(rules.replication("/buckets/b/").as_deref(), Some("020"));
    }

    #[test]
    fn rules_of_others_survive() {
        let text = br#"{"version": 1, "locations": [
            {"locationPrefix": "/tmp/", "ttl": "1d", "new": {"a": 1}},
            {"locationPrefix": "/buckets/b/", "fsync": true, "replication": "001", "collection": ""}], "later": 7}"#;
        let mut rules = Rules::parse(text).unwrap();
        assert_eq!(rules.replication("/buckets/b/").as_deref(), Some("001"));
        assert_eq!(rules.replication("/tmp/"), None);
        rules.set("/buckets/b/", Some("010".to_owned()));
        rules.set("/buckets/c/", Some("000".to_owned()));
        let read = Rules::parse(&rules.text()).unwrap();
        assert_eq!(read.replication("/buckets/b/").as_deref(), Some("010"));
        assert_eq!(read.replication("/buckets/c/").as_deref(), Some("000"));
        rules.set("/buckets/c/", None);
        rules.set("/buckets/b/", None);
        assert!(!rules.text().windows(6).any(|part| part == b"Growth"));
        rules.set("/buckets/b/", Some("001".to_owned()));
        let mut as_before = Rules::parse(text).unwrap();
        as_before.set("/buckets/b/", Some("001".to_owned()));
        assert_eq!(rules.replication("/buckets/b/"), as_before.replication("/buckets/b/"));
        rules.set("/buckets/b/", None);
        assert!(rules.text().windows(5).any(|part| part == b"fsync"));
        assert!(Rules::parse(b"no").is_err() && Rules::parse(b" ").is_ok());
    }
}
