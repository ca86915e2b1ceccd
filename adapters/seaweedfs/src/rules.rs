//! Edits `filer.conf`, the per-path storage rules. Unknown fields and rules are preserved.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use quorate_model::seaweedfs::{PathRule, Placement};
use serde_json::{Map, Value, json};

const PREFIX: &str = "locationPrefix";
const REPLICATION: &str = "replication";
const COLLECTION: &str = "collection";

const GROWTH: &str = "volumeGrowthCount";
/// The number of volumes that are created at a time. Each change of replication needs new ones, which keep their slots
/// permanently, and SeaweedFS would create up to seven. The supervisors add those needed to survive a server loss.
const GROWTH_COUNT: u32 = 1;

/// The prefix of probe rules, which test whether a filer has loaded the file. Nothing is ever stored under it.
const PROBES: &str = "/etc/quorate/probe/";

const ROOT: &str = "/";
/// Exists while Quorate's default replication policy controls the rule for `/`, and keeps the replication that an
/// operator had set there.
const SAVED_ROOT: &str = "/etc/quorate/default-policy/";

/// Parses a replication such as `010`.
pub(crate) fn placement(text: &str) -> Option<Placement> {
    text.parse().ok().map(Placement::from_number)
}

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

    /// The rules below `/`.
    pub(crate) fn paths(&self) -> BTreeMap<String, PathRule> {
        let parse = |rule: &Map<String, Value>| {
            let text = |name: &str| rule.get(name).and_then(Value::as_str).filter(|it| !it.is_empty());
            let prefix = text(PREFIX).filter(|it| ![ROOT, SAVED_ROOT].contains(it))?;
            let rule = PathRule {
                replication: text(REPLICATION).and_then(placement),
                collection: text(COLLECTION).map(str::to_owned),
            };
            Some((prefix.to_owned(), rule))
        };
        self.locations().filter_map(parse).collect()
    }

    fn is_root_managed(&self) -> bool {
        self.locations()
            .any(|rule| rule.get(PREFIX).is_some_and(|it| it == SAVED_ROOT))
    }

    /// The replication of `/` without the default policy, and the one that the policy has set. `fallback` applies without a rule.
    pub(crate) fn root(&self, fallback: Placement) -> (Placement, Option<Placement>) {
        let of = |prefix| {
            self.replication(prefix)
                .as_deref()
                .and_then(placement)
                .unwrap_or(fallback)
        };
        if self.is_root_managed() {
            (of(SAVED_ROOT), Some(of(ROOT)))
        } else {
            (of(ROOT), None)
        }
    }

    /// Sets the replication of `/`; none restores the operator's.
    pub(crate) fn set_root(&mut self, replication: Option<String>) {
        match (replication, self.is_root_managed()) {
            (None, false) => {}
            (None, true) => {
                let saved = self.replication(SAVED_ROOT);
                self.set(ROOT, saved);
                if let Some(all) = self.0.get_mut("locations").and_then(Value::as_array_mut) {
                    all.retain(|rule| rule[PREFIX] != SAVED_ROOT);
                }
            }
            (replication, true) => self.set(ROOT, replication),
            (replication, false) => {
                let saved = self.replication(ROOT).unwrap_or_default();
                self.set(SAVED_ROOT, Some(saved));
                self.set(ROOT, replication);
            }
        }
    }

    fn value(&self, prefix: &str, name: &str) -> Option<String> {
        let mut own = self
            .locations()
            .filter(|rule| rule.get(PREFIX).is_some_and(|it| it == prefix));
        let text = own.next()?.get(name)?.as_str()?;
        (!text.is_empty()).then(|| text.to_owned())
    }

    /// As [`Rules::set`], and also assigns the path its own collection for as long as it has a replication.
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

    /// Sets the replication of a path, in its existing rule if there is one. None removes the replication, and the rule
    /// too if it has no other setting.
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
                if rule.get(GROWTH).is_none_or(is_unset) {
                    rule.insert(GROWTH.to_owned(), GROWTH_COUNT.into());
                }
            }
            (Some(rule), None) => {
                rule.remove(REPLICATION);
                if rule.get(GROWTH).is_some_and(|count| *count == GROWTH_COUNT) {
                    rule.remove(GROWTH);
                }
                let is_set = |(name, value): (&String, &Value)| name != PREFIX && !is_unset(value);
                if !rule.iter().any(is_set) {
                    all.retain(|rule| !own(rule));
                }
            }
            (None, Some(replication)) => {
                all.push(json!({PREFIX: prefix, REPLICATION: replication, GROWTH: GROWTH_COUNT}));
            }
            (None, None) => {}
        }
    }

    /// Adds a read-only rule for a path that is named after a hash of these rules, and returns the path. A filer that
    /// refuses writes there has loaded them.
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

    /// Removes the probe rules, and returns whether there were any.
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

/// Whether a value is one that SeaweedFS writes for an unset field. It writes 64-bit numbers as strings.
fn is_unset(value: &Value) -> bool {
    matches!(value, Value::Null | Value::Bool(false)) || value == "" || value == 0 || value == "0"
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With any other key a filer of 3.55 keeps its old rules, and starts without any.
    #[test]
    fn only_keys_that_every_version_knows_are_written() {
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
    fn the_default_policy_restores_an_operators_root_rule() {
        let [fallback, own, lowered] = [2, 20, 10].map(Placement::from_number);
        for original in [None, Some(own)] {
            let (mut rules, configured) = (Rules::parse(b"").unwrap(), original.unwrap_or(fallback));
            rules.set(ROOT, original.map(|it| it.to_string()));
            let before = rules.clone();
            rules.set_root(Some("000".to_owned()));
            rules.set_root(Some(lowered.to_string()));
            assert_eq!(rules.root(fallback), (configured, Some(lowered)));
            assert!(rules.paths().is_empty());
            // A gateway that rewrites the file spells out unset fields.
            for rule in rules.0["locations"].as_array_mut().unwrap() {
                if original.is_none() || rule[PREFIX] == SAVED_ROOT {
                    rule["wormGracePeriodSeconds"] = "0".into();
                }
            }
            rules.set_root(None);
            assert_eq!((rules.root(fallback), rules), ((configured, None), before));
        }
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
