//! Node selectors, tolerations and resources: the `pod` key of every component in `quorate.yaml`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::quantity::Quantity;

/// Longest label value, and longest name part of a label key.
const MAX_LABEL: usize = 63;
/// Longest prefix of a label key.
const MAX_PREFIX: usize = 253;

/// Where a component's pods run, and what their main container gets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Placement {
    /// Labels that a node must have.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,
    /// Taints that the pods tolerate.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tolerations: Vec<Toleration>,
    /// Overrides the default requests and limits, one resource at a time.
    #[serde(skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,
}

/// A toleration, as in a pod's spec.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Toleration {
    /// The taint's key; all keys unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// `Equal` (the default) or `Exists`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<String>,
    /// The taint's value, for `Equal`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// `NoSchedule`, `PreferNoSchedule` or `NoExecute`; all effects unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
    /// Seconds until eviction, for `NoExecute`.
    #[serde(rename = "tolerationSeconds", skip_serializing_if = "Option::is_none")]
    pub seconds: Option<i64>,
}

/// Requests and limits of a container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Resources {
    /// For example `{cpu: 500m, memory: 1Gi}`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<String, Quantity>,
    /// For example `{nvidia.com/gpu: 1}`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<String, Quantity>,
}

/// A setting that the API server would reject.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{key}: {problem}")]
pub(crate) struct InvalidPlacement {
    /// The key below `pod`.
    pub key: &'static str,
    /// The value, and what is allowed.
    pub problem: String,
}

impl Placement {
    /// Whether nothing is set.
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Validates labels, tolerations and resources.
    ///
    /// # Errors
    ///
    /// The first setting that the API server would reject.
    pub(crate) fn check(&self) -> Result<(), InvalidPlacement> {
        let invalid = |key| move |problem| InvalidPlacement { key, problem };
        for (key, value) in &self.node_selector {
            check_label(key, value).map_err(invalid("node_selector"))?;
        }
        for toleration in &self.tolerations {
            toleration.check().map_err(invalid("tolerations"))?;
        }
        self.resources.check().map_err(invalid("resources"))
    }
}

impl Toleration {
    /// Whether this tolerates the taint `key=value:effect`.
    #[must_use]
    pub(crate) fn tolerates(&self, key: &str, value: &str, effect: &str) -> bool {
        self.key.as_deref().is_none_or(|own| own == key)
            && self.effect.as_deref().is_none_or(|own| own == effect)
            && (self.operator.as_deref() == Some("Exists") || self.value.as_deref().unwrap_or_default() == value)
    }

    fn check(&self) -> Result<(), String> {
        let value = self.value.as_deref().unwrap_or_default();
        if let Some(key) = &self.key {
            check_label(key, value)?;
        }
        match self.operator.as_deref() {
            Some("Exists") if !value.is_empty() => return Err(format!("`Exists` takes no value; remove {value:?}")),
            None | Some("Equal") if self.key.is_none() => return Err("set `key`, or `operator: Exists`".to_owned()),
            None | Some("Equal" | "Exists") => {}
            Some(other) => return Err(format!("unknown operator {other:?}; use Equal or Exists")),
        }
        match self.effect.as_deref() {
            Some("NoExecute") => Ok(()),
            _ if self.seconds.is_some() => Err("tolerationSeconds needs `effect: NoExecute`".to_owned()),
            None | Some("NoSchedule" | "PreferNoSchedule") => Ok(()),
            Some(other) => Err(format!(
                "unknown effect {other:?}; use NoSchedule, PreferNoSchedule or NoExecute"
            )),
        }
    }
}

impl Resources {
    /// Whether nothing is set.
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.limits.is_empty()
    }

    /// These settings on top of `defaults`. A default is adjusted where a request would exceed its limit.
    #[must_use]
    pub(crate) fn over(&self, mut defaults: Self) -> Self {
        defaults.requests.extend(self.requests.clone());
        defaults.limits.extend(self.limits.clone());
        for (name, request) in &mut defaults.requests {
            match defaults.limits.get_mut(name) {
                Some(limit) if fits(name, request, limit) => {}
                Some(limit) if self.limits.contains_key(name) => request.clone_from(limit),
                Some(limit) => limit.clone_from(request),
                None => {}
            }
        }
        defaults
    }

    /// Validates names and quantities.
    ///
    /// # Errors
    ///
    /// The first problem, with its remedy.
    pub(crate) fn check(&self) -> Result<(), String> {
        for (name, quantity) in self.requests.iter().chain(&self.limits) {
            if !(can_overcommit(name) || name.starts_with("hugepages-") || name.contains('/')) {
                return Err(format!(
                    "unknown resource {name:?}; use cpu, memory, ephemeral-storage, or a name such as nvidia.com/gpu"
                ));
            }
            check_label(name, "")?;
            let text = &quantity.0;
            let amount = quantity
                .amount()
                .ok_or_else(|| format!("{name} is {text:?}; write a quantity such as 2, 500m or 4Gi"))?;
            if name == "memory" && amount > 0.0 && amount < 1e6 {
                return Err(format!(
                    "memory is {text:?}, which is under 1 MB; use the unit Mi or Gi"
                ));
            }
            if name.contains('/') && amount.fract() > 0.0 {
                return Err(format!("{name} is {text:?}; use a whole number"));
            }
        }
        for (name, request) in &self.requests {
            let overcommit = can_overcommit(name);
            if !self.limits.get(name).map_or(overcommit, |it| fits(name, request, it)) {
                let bound = if overcommit { "at least" } else { "exactly" };
                return Err(format!(
                    "requests.{name} is {}; set limits.{name} to {bound} that",
                    request.0
                ));
            }
        }
        Ok(())
    }
}

fn can_overcommit(resource: &str) -> bool {
    matches!(resource, "cpu" | "memory" | "ephemeral-storage")
}

fn fits(resource: &str, request: &Quantity, limit: &Quantity) -> bool {
    let (request, limit) = (request.amount(), limit.amount());
    request == limit || (can_overcommit(resource) && request < limit)
}

fn check_label(key: &str, value: &str) -> Result<(), String> {
    let valid = |text: &str, max: usize, inner: &str| {
        let alphanumeric = |it: char| it.is_ascii_alphanumeric();
        text.len() <= max
            && text.starts_with(alphanumeric)
            && text.ends_with(alphanumeric)
            && text.chars().all(|it| alphanumeric(it) || inner.contains(it))
    };
    let name = match key.split_once('/') {
        Some((prefix, name)) if valid(prefix, MAX_PREFIX, "-.") && !prefix.contains(char::is_uppercase) => name,
        _ => key,
    };
    let rule = format!("use up to {MAX_LABEL} letters and digits, with `-`, `_` or `.` between them");
    if !valid(name, MAX_LABEL, "-_.") {
        return Err(format!("invalid key {key:?}; after an optional `domain/`, {rule}"));
    }
    if !value.is_empty() && !valid(value, MAX_LABEL, "-_.") {
        return Err(format!("invalid value {value:?} for {key}; {rule}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn placement(value: Value) -> Placement {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn invalid_settings_are_explained() {
        for (value, expected) in [
            (json!({"node_selector": {"a b": "c"}}), "invalid key"),
            (json!({"node_selector": {"a": "nvidia "}}), "invalid value"),
            (json!({"tolerations": [{}]}), "set `key`"),
            (
                json!({"tolerations": [{"key": "a", "operator": "exists"}]}),
                "Equal or Exists",
            ),
            (
                json!({"tolerations": [{"key": "a", "tolerationSeconds": 1}]}),
                "NoExecute",
            ),
            (json!({"resources": {"limits": {"gpu": 1}}}), "nvidia.com/gpu"),
            (json!({"resources": {"limits": {"memory": "4GB"}}}), "4Gi"),
            (json!({"resources": {"limits": {"memory": "512m"}}}), "under 1 MB"),
            (json!({"resources": {"requests": {"a.io/gpu": 1}}}), "exactly"),
            (
                json!({"resources": {"requests": {"cpu": 1}, "limits": {"cpu": "900m"}}}),
                "at least",
            ),
        ] {
            let error = placement(value).check().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
