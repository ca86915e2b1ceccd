//! A cluster's replication policies: their stored form, their edits, and the policies in force.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{FailureDomain, Placement, Policy, collection_label};

/// The policy of all data without one of its own.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DefaultPolicy {
    /// Whether it applies.
    pub enabled: bool,
    /// The target; none: SeaweedFS's configured replication.
    pub copies: Option<usize>,
    /// The fewest copies of new data; none: two, unless the target is one.
    pub minimum: Option<usize>,
    /// See [`Policy::failure_domain`].
    #[serde(rename = "apart")]
    pub failure_domain: FailureDomain,
    /// See [`Policy::grace_s`].
    pub grace_s: Option<u32>,
    /// See [`Policy::rate_mib`].
    pub rate_mib: Option<u32>,
}

impl DefaultPolicy {
    /// The policy in a cluster whose configured replication is `base_replication`.
    #[must_use]
    pub fn resolve(&self, base_replication: Placement) -> Option<Policy> {
        let copies = self
            .copies
            .unwrap_or_else(|| base_replication.copies().max(self.minimum.unwrap_or_default()));
        self.enabled.then(|| Policy {
            copies,
            minimum: self.minimum.unwrap_or_else(|| copies.min(2)),
            failure_domain: self.failure_domain,
            grace_s: self.grace_s,
            rate_mib: self.rate_mib,
        })
    }
}

/// The policies that operators have set, in the format of `storage-policy.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyFile {
    /// By collection: that of a bucket, or [of a directory](super::collection_of).
    pub buckets: BTreeMap<String, Policy>,
    /// If none, the supervisors' `default_policy` setting decides.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default: Option<DefaultPolicy>,
}

/// A change of one policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PolicyEdit {
    /// Sets or removes the policy of a bucket or directory.
    Bucket {
        /// Its collection.
        collection: String,
        /// None removes the policy.
        policy: Option<Policy>,
    },
    /// Replaces the default policy.
    Default(DefaultPolicy),
}

impl PolicyEdit {
    /// The key of the default policy. No collection has this name.
    pub const DEFAULT_KEY: &str = "/";

    /// Identifies the policy.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Bucket { collection, .. } => collection,
            Self::Default(_) => Self::DEFAULT_KEY,
        }
    }
}

impl fmt::Display for PolicyEdit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (failure_domain, grace_s, rate_mib) = match self {
            Self::Bucket {
                collection,
                policy: None,
            } => return write!(f, "policy of {} removed", collection_label(collection)),
            Self::Default(policy) if !policy.enabled => return f.write_str("default policy disabled"),
            Self::Bucket {
                collection,
                policy: Some(policy),
            } => {
                write!(
                    f,
                    "policy of {} set to {} copies, minimum {}",
                    collection_label(collection),
                    policy.copies,
                    policy.minimum
                )?;
                (policy.failure_domain, policy.grace_s, policy.rate_mib)
            }
            Self::Default(policy) => {
                match policy.copies {
                    Some(copies) => write!(f, "default policy set to {copies} copies")?,
                    None => f.write_str("default policy set to the configured replication")?,
                }
                policy
                    .minimum
                    .map_or(Ok(()), |minimum| write!(f, ", minimum {minimum}"))?;
                (policy.failure_domain, policy.grace_s, policy.rate_mib)
            }
        };
        write!(f, ", on different {failure_domain}")?;
        grace_s.map_or(Ok(()), |grace| write!(f, ", grace {grace} s"))?;
        rate_mib.map_or(Ok(()), |rate| write!(f, ", rate {rate} MiB/s"))
    }
}

impl PolicyFile {
    /// Applies an edit.
    pub fn apply(&mut self, edit: &PolicyEdit) {
        match edit {
            PolicyEdit::Bucket {
                collection,
                policy: Some(policy),
            } => {
                self.buckets.insert(collection.clone(), *policy);
            }
            PolicyEdit::Bucket {
                collection,
                policy: None,
            } => {
                self.buckets.remove(collection);
            }
            PolicyEdit::Default(policy) => self.default = Some(*policy),
        }
    }

    /// The edits that lead to `other`. A missing default is no edit: earlier releases drop it when they rewrite the file.
    #[must_use]
    pub fn edits_to(&self, other: &Self) -> Vec<PolicyEdit> {
        let collections: BTreeSet<&String> = self.buckets.keys().chain(other.buckets.keys()).collect();
        let changed = collections
            .into_iter()
            .filter(|it| self.buckets.get(*it) != other.buckets.get(*it));
        let edits = changed.map(|collection| PolicyEdit::Bucket {
            collection: collection.clone(),
            policy: other.buckets.get(collection).copied(),
        });
        let default = other.default.filter(|_| other.default != self.default);
        edits.chain(default.map(PolicyEdit::Default)).collect()
    }
}

/// The policies in force.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policies {
    /// The policies of individual collections.
    pub by_collection: BTreeMap<String, Policy>,
    /// The policy of all other collections.
    pub default: Option<Policy>,
    /// SeaweedFS's configured replication, which the default policy prefers to other placements.
    pub base_replication: Placement,
    /// Collections outside the default policy, because an operator's rule in `filer.conf` sets their replication.
    pub exempt: BTreeSet<String>,
}

impl Policies {
    /// No policies.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The policy of a collection, its own or the default.
    #[must_use]
    pub fn get(&self, collection: &str) -> Option<&Policy> {
        self.by_collection
            .get(collection)
            .or_else(|| self.default.as_ref().filter(|_| !self.exempt.contains(collection)))
    }

    /// Whether the default policy covers a collection.
    #[must_use]
    pub fn inherits(&self, collection: &str) -> bool {
        !self.by_collection.contains_key(collection) && self.get(collection).is_some()
    }
}

impl<const N: usize> From<[(String, Policy); N]> for Policies {
    fn from(by_collection: [(String, Policy); N]) -> Self {
        Self {
            by_collection: by_collection.into(),
            ..Self::default()
        }
    }
}
