//! The filers' replication settings, and changes to them.
//!
//! The policies that operators have set are stored in the filers, as `storage-policy.json`.

use std::collections::{BTreeMap, BTreeSet};

use super::{Placement, PolicyFile, path_of};

/// The policy file and `filer.conf`, read together.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FilerConfig {
    /// None if the policy file is missing or unreadable.
    pub file: Option<PolicyFile>,
    /// Why the policy file is unreadable.
    pub file_error: Option<String>,
    /// The directory of the buckets, with a trailing `/`.
    pub buckets_dir: String,
    /// The replication without Quorate: an operator's rule for `/`, else the filers' default, else the masters'.
    pub base_replication: Placement,
    /// The replication with which the default policy has replaced `base_replication`.
    pub default_rule: Option<Placement>,
    /// The rules below `/`, by path prefix.
    pub rules: BTreeMap<String, PathRule>,
}

/// One rule of `filer.conf`. Unset fields are inherited from shorter prefixes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PathRule {
    /// The replication of new data.
    pub replication: Option<Placement>,
    /// The collection of new data.
    pub collection: Option<String>,
}

impl FilerConfig {
    /// The path prefix of a collection's bucket or directory.
    #[must_use]
    pub fn prefix(&self, collection: &str) -> String {
        path_of(collection).unwrap_or_else(|| format!("{}{collection}/", self.buckets_dir))
    }

    /// The replication in the rule for exactly that prefix.
    #[must_use]
    pub fn rule(&self, collection: &str) -> Option<Placement> {
        self.rules.get(&self.prefix(collection))?.replication
    }
}

/// Changes of `filer.conf`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RuleChanges {
    /// The new replication by [policy key](super::PolicyEdit::key); none removes it.
    pub set: BTreeMap<String, Option<Placement>>,
    /// Prefixes of lifecycle rules that lose their own replication, and so inherit their bucket's.
    pub inherit: BTreeSet<String>,
}

impl RuleChanges {
    /// Whether nothing changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.set.is_empty() && self.inherit.is_empty()
    }
}

/// A compare-and-set of the filers' settings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FilerUpdate {
    /// The policy file on which the update was planned. With any other, nothing is written.
    pub expected: Option<PolicyFile>,
    /// The new policy file, if it changes.
    pub file: Option<PolicyFile>,
    /// The changes of `filer.conf`.
    pub rules: RuleChanges,
}
