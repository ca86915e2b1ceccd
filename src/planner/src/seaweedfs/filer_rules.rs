//! Maps policies to rules in `filer.conf`, and reports the data that they cannot cover.
//!
//! Inputs: the policies, the topology and the current `filer.conf`. Rule: the longest prefix with a replication wins.
//! The default policy is a rule for `/`, so it also covers future buckets and the filers' metadata log. A gateway
//! copies a bucket's current replication into each lifecycle rule, where it is removed so that the rule inherits.
//! Invariant: unless its policy was edited, an existing rule gains copies only while the servers are stable.
//!
//! The servers are *stable* if none has joined or left recently.

use std::collections::BTreeSet;

use quorate_model::Finding;
use quorate_model::seaweedfs::{
    DefaultPolicy, FilerConfig, PLACEHOLDER_COLLECTION, PathRule, Placement, Policies, PolicyEdit, PolicyFile,
    RuleChanges, Topology, collection_label, collection_of,
};

use super::policy::{default_rule, rules};
use super::problems::PolicyProblem;

/// A rule with a replication that no policy has written.
struct Override<'a> {
    prefix: &'a str,
    /// The collection of its data; none if the rule can match any bucket.
    collection: Option<String>,
    is_lifecycle: bool,
}

fn overrides<'a>(config: &'a FilerConfig, policies: &Policies) -> Vec<Override<'a>> {
    let classify = |(prefix, rule): (&'a String, &PathRule)| {
        let copies = rule.replication?.copies();
        let Some(inside) = prefix.strip_prefix(&config.buckets_dir) else {
            let has_policy = collection_of(prefix).is_some_and(|it| policies.by_collection.contains_key(&it));
            let collection =
                (!config.buckets_dir.starts_with(prefix)).then(|| rule.collection.clone().unwrap_or_default());
            return (!has_policy).then_some(Override {
                prefix,
                collection,
                is_lifecycle: false,
            });
        };
        let (bucket, key) = inside.split_once('/').unwrap_or((inside, ""));
        if key.is_empty() && policies.by_collection.contains_key(bucket) {
            return None;
        }
        // A lifecycle rule for a whole bucket is merged into an operator's rule, whose extra copies must stay.
        let is_stricter = key.is_empty() && policies.default.is_none_or(|policy| copies > policy.copies);
        Some(Override {
            prefix,
            collection: (!bucket.is_empty()).then(|| bucket.to_owned()),
            is_lifecycle: rule.collection.as_deref() == Some(bucket) && !is_stricter,
        })
    };
    config.rules.iter().filter_map(classify).collect()
}

/// The policies in force. `is_default_enabled` is the supervisors' `default_policy` setting. The default policy needs the filers' `config`.
#[must_use]
pub fn effective_policies(
    file: &PolicyFile,
    is_default_enabled: bool,
    config: Option<&FilerConfig>,
    topology: &Topology,
) -> Policies {
    let mut policies = Policies {
        by_collection: file.buckets.clone(),
        ..Policies::default()
    };
    let Some(config) = config else { return policies };
    let implicit = DefaultPolicy {
        enabled: is_default_enabled,
        ..DefaultPolicy::default()
    };
    policies.default = file.default.unwrap_or(implicit).resolve(config.base_replication);
    policies.base_replication = config.base_replication;
    // Exempt collections are outside the default policy. The placeholder collection has only an empty volume with a
    // high id, which keeps the masters from reusing volume ids.
    policies.exempt.insert(PLACEHOLDER_COLLECTION.to_owned());
    for rule in overrides(config, &policies)
        .into_iter()
        .filter(|rule| !rule.is_lifecycle)
    {
        match rule.collection {
            Some(collection) => policies.exempt.extend([collection]),
            None => policies
                .exempt
                .extend(topology.collections().into_iter().map(str::to_owned)),
        }
    }
    policies
}

/// Which rule changes are allowed in response to the available servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuleAdjustment {
    /// Only the rules of edited policies change.
    EditsOnly,
    /// Rules may also lose copies, so that writes continue.
    AllowLowering,
    /// The servers are stable, so rules may also gain copies.
    AllowRaising,
}

/// The changes of `filer.conf` that are due. `edited` has the keys of the policies that were just set or removed.
#[must_use]
pub fn rule_changes(
    topology: &Topology,
    policies: &Policies,
    config: &FilerConfig,
    edited: &BTreeSet<String>,
    adjustment: RuleAdjustment,
) -> RuleChanges {
    let is_due = |key: &str, present: Option<Placement>, wanted: Placement| {
        let lowers = present.is_none_or(|present| wanted.copies() < present.copies());
        edited.contains(key)
            || adjustment == RuleAdjustment::AllowRaising
            || adjustment == RuleAdjustment::AllowLowering && lowers
    };
    let mut changes = RuleChanges::default();
    for (collection, wanted) in rules(topology, policies) {
        let present = config.rule(&collection);
        if policies.by_collection.contains_key(&collection)
            && present != Some(wanted)
            && is_due(&collection, present, wanted)
        {
            changes.set.insert(collection, Some(wanted));
        }
    }
    let removed = edited
        .iter()
        .filter(|key| !policies.by_collection.contains_key(*key) && config.rule(key).is_some());
    changes.set.extend(removed.map(|key| (key.clone(), None)));

    // A healthy cluster has no rule for `/`, so it follows a change of the masters' setting.
    let (key, wanted) = (
        PolicyEdit::DEFAULT_KEY,
        default_rule(topology, policies).unwrap_or(config.base_replication),
    );
    let root = (wanted != config.base_replication).then_some(wanted);
    if root != config.default_rule && is_due(key, config.default_rule.or(Some(config.base_replication)), wanted) {
        changes.set.insert(key.to_owned(), root);
    }

    let is_managed = |bucket: &str| {
        let may_change = adjustment != RuleAdjustment::EditsOnly || edited.contains(key);
        edited.contains(bucket) || may_change && policies.get(bucket).is_some()
    };
    let lifecycle_overrides = overrides(config, policies).into_iter();
    let lifecycle_overrides =
        lifecycle_overrides.filter(|rule| rule.is_lifecycle && rule.collection.as_deref().is_some_and(is_managed));
    changes.inherit = lifecycle_overrides.map(|rule| rule.prefix.to_owned()).collect();
    changes
}

/// Findings for the ways to store data that no policy covers.
#[must_use]
pub fn policy_gaps(policies: &Policies, config: &FilerConfig) -> Vec<Finding> {
    let mut findings = Vec::new();
    let is_covered = |rule: &Override<'_>| {
        let has_policy = rule
            .collection
            .as_ref()
            .is_some_and(|it| policies.by_collection.contains_key(it));
        let is_in_buckets = rule.collection.is_none() || rule.prefix.starts_with(&config.buckets_dir);
        !rule.is_lifecycle && (has_policy || policies.default.is_some() && is_in_buckets)
    };
    let overriding = overrides(config, policies).into_iter().filter(is_covered);
    let prefixes: Vec<&str> = overriding.map(|rule| rule.prefix).collect();
    if !prefixes.is_empty() {
        findings.push(PolicyProblem::Overridden(prefixes).into());
    }
    if policies.default.is_none() {
        let configured = config.base_replication;
        findings.push(PolicyProblem::NoDefault { configured }.into());
    }
    // For UploadPartCopy and SSE-C CopyObject, gateways choose the replication by the request's URL, which matches only
    // the rule for `/`.
    let fixed = config.base_replication.copies();
    let (copies, minimum) = policies.default.map_or((fixed, fixed), |it| (it.copies, it.minimum));
    let differing = policies
        .by_collection
        .iter()
        .filter(|(name, it)| collection_label(name) == **name && (it.copies > copies || it.minimum != minimum));
    let buckets: Vec<&str> = differing.map(|(name, _)| name.as_str()).collect();
    if !buckets.is_empty() {
        findings.push(
            PolicyProblem::BypassedByCopies {
                buckets,
                copies,
                minimum,
            }
            .into(),
        );
    }
    findings
}
