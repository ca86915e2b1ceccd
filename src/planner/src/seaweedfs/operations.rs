//! Validation and forecasts of operators' requests, shared by the REST API and the direct commands.

use std::collections::BTreeMap;

use quorate_model::seaweedfs::{
    COPIES_MAX, DefaultPolicy, FailureDomain, FilerConfig, Placement, Policies, Policy, PolicyEdit, Step, Topology,
    collection_of, label, path_of,
};

use super::policy::{WritableLayouts, default_rule, has_room, rules};
use super::{AntiEntropyState, Estimate, Limits, estimate, examine};

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// The problem.
    pub why: String,
    /// The next step.
    pub hint: String,
}

pub(super) fn reject<T>(why: impl Into<String>, hint: impl Into<String>) -> Result<T, Rejection> {
    Err(Rejection {
        why: why.into(),
        hint: hint.into(),
    })
}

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
        return reject(
            format!("the policy of {name} has no number of copies"),
            "give --copies, or --remove",
        );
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
    let hint = "a bucket name has 3 to 63 of a-z, 0-9, `-` and `.`; a directory starts with `/` and has up to 100 letters, digits and `/._-`";
    collection_of(name).map_or_else(
        || {
            reject(
                format!("`{}` is not a valid bucket or directory name", name.escape_debug()),
                hint,
            )
        },
        Ok,
    )
}

fn check_numbers(policy: &Policy) -> Result<(), Rejection> {
    let Policy {
        copies, minimum, apart, ..
    } = *policy;
    if policy.is_valid() {
        return Ok(());
    }
    if copies > 0 && !(1..=copies).contains(&minimum) {
        return reject(
            format!("--minimum {minimum} is not valid with --copies {copies}"),
            format!("use a minimum from 1 to {copies}"),
        );
    }
    let most = if apart == FailureDomain::Centers { 3 } else { COPIES_MAX };
    reject(
        format!("SeaweedFS cannot have {copies} copies on different {apart}"),
        format!("use 1 to {most} copies"),
    )
}

/// The effect of a policy edit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forecast {
    /// The bucket, the directory, or `(default)`.
    pub name: String,
    /// The replication of new data; none after a removal.
    pub rule: Option<Placement>,
    /// Volumes that get further copies.
    pub volumes: usize,
    /// Volumes that need further copies and cannot get them yet.
    pub waiting: usize,
    /// The cost of the copies.
    pub estimate: Estimate,
    /// Consequences that the operator may not expect.
    pub warnings: Vec<String>,
}

/// The name of the default policy in lists.
const DEFAULT_NAME: &str = "(default)";

impl Forecast {
    /// Describes the effect, without the warnings.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let gets = self.rule.map_or_else(
            || "the default replication".to_owned(),
            |rule| format!("{} copies ({rule})", rule.copies()),
        );
        let mut lines = vec![
            format!("new data of {} would get {gets}", self.name),
            format!("{} volumes would get further copies: {}", self.volumes, self.estimate),
        ];
        lines.extend((self.waiting > 0).then(|| {
            format!(
                "{} volumes would wait for a server with room, or for their repair",
                self.waiting
            )
        }));
        lines
    }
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
        let policy = after.own.get(key).copied();
        (
            label(key),
            policy,
            policy.and_then(|_| rules(topology, after).remove(key)),
        )
    };
    policy.as_ref().map(check_numbers).transpose()?;
    if let Some((policy, rule)) = policy.zip(rule) {
        check_placement(key, &name, &policy, rule, config, topology)?;
    } else if !is_default && !before.own.contains_key(key) && config.rule(key).is_none() {
        // An interrupted removal leaves the rule, and can be repeated.
        return reject(
            format!("{name} has no policy"),
            "`quorate storage policy` lists the policies",
        );
    }
    let is_affected = |collection: &str| {
        if is_default {
            after.inherits(collection)
        } else {
            collection == key
        }
    };
    let found = examine(topology, after, &AntiEntropyState::default());
    let is_raise = |step: &&Step| {
        matches!(step, Step::Raise { .. })
            && topology
                .volume(step.volume())
                .is_some_and(|it| is_affected(&it.collection))
    };
    let raises: Vec<&Step> = found
        .findings
        .iter()
        .flat_map(|trouble| &trouble.steps)
        .filter(is_raise)
        .collect();
    let volumes = topology.volumes().into_iter().filter_map(|id| topology.volume(id));
    let copies: Vec<usize> = volumes
        .filter(|it| is_affected(&it.collection))
        .map(|it| it.placement.copies())
        .collect();
    let below = |target: usize| copies.iter().filter(|copies| **copies < target).count();
    let usual = config.configured.copies();
    let mut warnings = policy.map(|policy| warnings(&name, &policy, usual)).unwrap_or_default();
    if policy.is_some() && path_of(key).is_some() {
        warnings.push(format!(
            "existing files in {name} keep their replication until they are rewritten"
        ));
    } else if policy.is_some() && !is_default && copies.is_empty() {
        warnings.push(format!(
            "{name} has no volumes yet: check the name if it should have data"
        ));
    } else if policy.is_none() && after.default.is_none() && below(usual) > 0 {
        warnings.push(format!("warning: {} volumes of {name} keep fewer than {usual} copies; `quorate storage policy --default` tops them up", below(usual)));
    }
    Ok(Forecast {
        name,
        rule,
        volumes: raises.len(),
        waiting: below(policy.map_or(0, |it| it.copies)).saturating_sub(raises.len()),
        estimate: estimate(&raises, |step| {
            Limits::new(0, 0).of(step, topology, after).bytes_per_second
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
    let is_unchanged = key == PolicyEdit::DEFAULT_KEY && rule == config.configured;
    if !is_unchanged && !WritableLayouts::of(topology).accepts(key, rule) {
        return reject(
            format!(
                "nothing could be written to {name}: there is no room for {} copies on different {}",
                policy.minimum, policy.apart
            ),
            "start more volume servers, raise `-max` of those without free slots, or relax --minimum or --apart",
        );
    }
    Ok(())
}

fn warnings(name: &str, policy: &Policy, usual: usize) -> Vec<String> {
    let fewer = (policy.copies < usual).then(|| {
        format!(
            "warning: new data of {name} gets {} copies, and the configured replication has {usual}",
            policy.copies
        )
    });
    let single = (policy.minimum == 1).then(|| {
        format!("warning: with a minimum of 1, data of {name} can have a single copy and be lost with one disk")
    });
    fewer.into_iter().chain(single).collect()
}

/// A directory needs a collection of its own.
fn check_path(collection: &str, config: &FilerConfig) -> Result<(), Rejection> {
    let Some(path) = path_of(collection) else { return Ok(()) };
    let buckets = &config.buckets_dir;
    if path.starts_with(buckets) || buckets.starts_with(&path) {
        return reject(
            format!(
                "{path} cannot have a policy: buckets are in {buckets}, and multipart uploads follow only the rule of a whole bucket"
            ),
            "name the bucket, or give that data a bucket of its own",
        );
    }
    match config.rules.get(&path).and_then(|rule| rule.collection.as_deref()) {
        Some(other) if other != collection => reject(
            format!(
                "a rule in filer.conf puts {path} into the collection `{other}`, and a policy needs one of its own"
            ),
            format!("delete that rule in `weed shell`: `fs.configure -locationPrefix {path} -delete -apply`"),
        ),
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
    let rule = config.default_rule.unwrap_or(config.configured);
    let default = policies.default.map(|policy| Compliance {
        name: DEFAULT_NAME.to_owned(),
        is_default: true,
        policy,
        rule: Some(rule),
        is_writable: has_room(topology, rule, |_| true),
        copies: copies.remove(PolicyEdit::DEFAULT_KEY).unwrap_or_default(),
    });
    let own = policies.own.iter().map(|(collection, policy)| Compliance {
        name: label(collection),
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
