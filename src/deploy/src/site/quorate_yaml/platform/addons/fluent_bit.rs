//! The key `platform.addons.fluent_bit`.

use std::collections::BTreeMap;

use quorate_output::Problem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::site::quorate_yaml::placement::Placement;
use crate::site::quorate_yaml::validation::{is_domain, require};

/// The Fluent Bit DaemonSet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FluentBit {
    /// Fluent Bit's image.
    pub image: String,
    /// The properties of an output plugin, such as `{name: forward, host: 10.0.0.5}`. Standard output unless set.
    pub output: BTreeMap<String, Value>,
    /// Your Secret in `kube-system`, whose keys `output` can use as `${KEY}`.
    pub env_secret: Option<String>,
    /// Node selector and resources.
    pub pod: Placement,
}

impl Default for FluentBit {
    fn default() -> Self {
        Self {
            image: "fluent/fluent-bit:3.2.10".to_owned(),
            output: BTreeMap::from([
                ("name".to_owned(), "stdout".into()),
                ("format".to_owned(), "json_lines".into()),
            ]),
            env_secret: None,
            pod: Placement::default(),
        }
    }
}

impl FluentBit {
    /// The properties of the output plugin, as text.
    pub(crate) fn properties(&self) -> impl Iterator<Item = (&String, String)> {
        self.output
            .iter()
            .filter_map(|(key, value)| Some((key, scalar(value)?)))
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        let has = |key: &str| self.output.keys().any(|it| it.eq_ignore_ascii_case(key));
        require(
            has("name"),
            "addons.fluent_bit.output has no `name`",
            "name an output plugin, such as forward or loki",
        )?;
        require(
            !has("match"),
            "addons.fluent_bit.output has `match`",
            "remove it; the output receives all records",
        )?;
        for (key, value) in &self.output {
            let is_word = !key.is_empty() && key.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
            let remedy = "use a plain property name, and a value of one line";
            require(
                is_word && scalar(value).is_some(),
                &format!("addons.fluent_bit.output has an invalid entry {key:?}"),
                remedy,
            )?;
        }
        let valid = self.env_secret.as_deref().is_none_or(is_domain);
        require(
            valid,
            "addons.fluent_bit.env_secret is not a valid name",
            "name a Secret in kube-system",
        )?;
        self.pod
            .check()
            .or_else(|error| require(false, &format!("addons.fluent_bit.pod.{error}"), ""))
    }
}

/// A property's value, if it fits on one line.
fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) if !text.trim().is_empty() && !text.contains(char::is_control) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        _ => None,
    }
}
