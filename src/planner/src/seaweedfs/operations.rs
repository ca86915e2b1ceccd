//! Validation and forecasts of operators' requests, shared by the REST API and the direct commands.

use std::collections::BTreeMap;

use quorate_model::seaweedfs::{
    COPIES_MAX, DefaultPolicy, FailureDomain, FilerConfig, Placement, Policies, Policy, PolicyEdit, Step, Topology,
    collection_label, collection_of, path_of,
};

use super::forecast::Forecast;
use super::policy::{WritableLayouts, can_place_volume, default_rule, rules};
use super::refusal::{Caveat, Refusal, Rejection};
use super::text::{DEFAULT_NAME, warning};
use super::{AntiEntropyState, RepairLimits, estimate, examine};

/// The edit that gives a bucket, a directory, or else the default policy these settings. Disabled settings remove the policy.
///
/// # Errors
/// The name or a number is invalid.
pub fn policy_edit(name: Option<&str>, settings: DefaultPolicy) -> Result<PolicyEdit, Rejection> {
    let Some(name) = name else {
        settings
            .resolve(Placement::default())
            .as_ref()
            .map(check_numbers)
            .transpose()?;
        return Ok(PolicyEdit::Default(settings));
    };
    let collection = collection(name)?;
    if settings.enabled && settings.copies.is_none() {
        return Err(Refusal::CopiesNotGiven { name }.into());
    }
    let minimum = settings
        .minimum
        .or_else(|| Some(settings.copies?.saturating_sub(1).max(1)));
    let policy = DefaultPolicy { minimum, ..settings }.resolve(Placement::default());
    policy.as_ref().map(check_numbers).transpose()?;
    Ok(PolicyEdit::Bucket { collection, policy })
}

fn collection(name: &str) -> Result<String, Rejection> {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
    if name.bytes().all(is_allowed) && !name.starts_with('.') && !name.contains("..") && (3..=63).contains(&name.len())
    {
        return Ok(name.to_owned());
    }
    collection_of(name).ok_or_else(|| Refusal::InvalidName { name }.into())
}

fn check_numbers(policy: &Policy) -> Result<(), Rejection> {
    let Policy {
        copies,
        minimum,
        failure_domain,
        ..
    } = *policy;
    if policy.is_valid() {
        return Ok(());
    }
    if copies > 0 && !(1..=copies).contains(&minimum) {
        return Err(Refusal::MinimumOutOfRange { minimum, copies }.into());
    }
    let max_copies = if failure_domain == FailureDomain::Centers {
        3
    } else {
        COPIES_MAX
    };
    Err(Refusal::CopiesOutOfRange {
        copies,
        failure_domain,
        max_copies,
    }
    .into())
}

/// Checks an edit against the cluster. `before` and `after` are the policies in force without and with it.
///
/// # Errors
/// The policy cannot apply, or would stop writes.
pub fn forecast(
    edit: &PolicyEdit,
    before: &Policies,
    after: &Policies,
    config: &FilerConfig,
    topology: &Topology,
) -> Result<Forecast, Rejection> {
    let (key, is_default) = (edit.key(), matches!(edit, PolicyEdit::Default(_)));
    let (name, policy, rule) = if is_default {
        (DEFAULT_NAME.to_owned(), after.default, default_rule(topology, after))
    } else {
        let policy = after.by_collection.get(key).copied();
        (
            collection_label(key),
            policy,
            policy.and_then(|_| rules(topology, after).remove(key)),
        )
    };
    policy.as_ref().map(check_numbers).transpose()?;
    if let Some((policy, rule)) = policy.zip(rule) {
        check_placement(key, &name, &policy, rule, config, topology)?;
    } else if !is_default && !before.by_collection.contains_key(key) && config.rule(key).is_none() {
        // An interrupted removal leaves the rule, and can be repeated.
        return Err(Refusal::NoPolicyToRemove { name: &name }.into());
    }
    let is_affected = |collection: &str| {
        if is_default {
            after.inherits(collection)
        } else {
            collection == key
        }
    };
    let report = examine(topology, after, &AntiEntropyState::default());
    let is_raise = |step: &&Step| {
        matches!(step, Step::RaiseReplication { .. })
            && topology
                .volume(step.volume())
                .is_some_and(|it| is_affected(&it.collection))
    };
    let raises: Vec<&Step> = report
        .findings
        .iter()
        .flat_map(|finding| &finding.steps)
        .filter(is_raise)
        .collect();
    let volumes = topology.volumes().into_iter().filter_map(|id| topology.volume(id));
    let copies: Vec<usize> = volumes
        .filter(|it| is_affected(&it.collection))
        .map(|it| it.placement.copies())
        .collect();
    let below = |target: usize| copies.iter().filter(|copies| **copies < target).count();
    let configured = config.base_replication.copies();
    let mut caveats = policy.map(|policy| caveats(&policy, configured)).unwrap_or_default();
    if policy.is_some() && path_of(key).is_some() {
        caveats.push(Caveat::ExistingFilesUnchanged);
    } else if policy.is_some() && !is_default && copies.is_empty() {
        caveats.push(Caveat::NoVolumesYet);
    } else if policy.is_none() && after.default.is_none() && below(configured) > 0 {
        let volumes = below(configured);
        caveats.push(Caveat::VolumesStayBelowConfigured { volumes, configured });
    }
    let warnings = caveats.into_iter().map(|caveat| warning(&name, caveat)).collect();
    Ok(Forecast {
        name,
        rule,
        volumes: raises.len(),
        waiting: below(policy.map_or(0, |it| it.copies)).saturating_sub(raises.len()),
        estimate: estimate(&raises, |step| {
            RepairLimits::new(0, 0).of(step, topology, after).bytes_per_second
        }),
        warnings,
    })
}

fn check_placement(
    key: &str,
    name: &str,
    policy: &Policy,
    rule: Placement,
    config: &FilerConfig,
    topology: &Topology,
) -> Result<(), Rejection> {
    check_path(key, config)?;
    let is_unchanged = key == PolicyEdit::DEFAULT_KEY && rule == config.base_replication;
    if !is_unchanged && !WritableLayouts::of(topology).accepts(key, rule) {
        let Policy {
            minimum,
            failure_domain,
            ..
        } = *policy;
        return Err(Refusal::WouldStopWrites {
            name,
            minimum,
            failure_domain,
        }
        .into());
    }
    Ok(())
}

fn caveats(policy: &Policy, configured: usize) -> Vec<Caveat> {
    let copies = policy.copies;
    let fewer = (copies < configured).then_some(Caveat::FewerCopiesThanConfigured { copies, configured });
    let single = (policy.minimum == 1).then_some(Caveat::SingleCopyAllowed);
    fewer.into_iter().chain(single).collect()
}

/// A directory needs a collection of its own.
fn check_path(collection: &str, config: &FilerConfig) -> Result<(), Rejection> {
    let Some(path) = path_of(collection) else { return Ok(()) };
    let buckets = &config.buckets_dir;
    if path.starts_with(buckets) || buckets.starts_with(&path) {
        return Err(Refusal::DirectoryOverlapsBuckets { path: &path, buckets }.into());
    }
    match config.rules.get(&path).and_then(|rule| rule.collection.as_deref()) {
        Some(other) if other != collection => Err(Refusal::DirectoryInOtherCollection { path: &path, other }.into()),
        _ => Ok(()),
    }
}

/// A policy, and how far it is met.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Compliance {
    /// The bucket, the directory, or `(default)`.
    pub name: String,
    /// Whether this is the default policy.
    pub is_default: bool,
    /// The policy.
    pub policy: Policy,
    /// The replication that the filers give to new data.
    pub rule: Option<Placement>,
    /// Whether data can be written with it.
    pub is_writable: bool,
    /// The number of copies of each volume.
    pub copies: Vec<usize>,
}

/// Lists the policies, the default one last.
#[must_use]
pub fn compliance(topology: &Topology, policies: &Policies, config: &FilerConfig) -> Vec<Compliance> {
    let layouts = WritableLayouts::of(topology);
    let mut copies: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for id in topology.volumes() {
        let Some(volume) = topology.volume(id) else { continue };
        let key = if policies.inherits(&volume.collection) {
            PolicyEdit::DEFAULT_KEY
        } else {
            &volume.collection
        };
        copies.entry(key).or_default().push(topology.copies(id).count());
    }
    let rule = config.default_rule.unwrap_or(config.base_replication);
    let default = policies.default.map(|policy| Compliance {
        name: DEFAULT_NAME.to_owned(),
        is_default: true,
        policy,
        rule: Some(rule),
        is_writable: can_place_volume(topology, rule, |_| true),
        copies: copies.remove(PolicyEdit::DEFAULT_KEY).unwrap_or_default(),
    });
    let own = policies.by_collection.iter().map(|(collection, policy)| Compliance {
        name: collection_label(collection),
        is_default: false,
        policy: *policy,
        rule: config.rule(collection),
        is_writable: config
            .rule(collection)
            .is_none_or(|rule| layouts.accepts(collection, rule)),
        copies: copies.remove(collection.as_str()).unwrap_or_default(),
    });
    own.chain(default).collect()
}
