//! Kubernetes resource quantities.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// A quantity such as `2`, `0.5`, `500m` or `4Gi`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Quantity(pub String);

impl Quantity {
    /// The amount in cores, bytes or devices. `None` if it is malformed or negative.
    #[must_use]
    pub(crate) fn amount(&self) -> Option<f64> {
        let suffix = self.0.trim_start_matches(|it: char| it.is_ascii_digit() || it == '.');
        let number: f64 = self.0.strip_suffix(suffix)?.parse().ok()?;
        let scaled = |units: [&str; 6], base: f64| {
            let (_, power) = units.into_iter().zip(1..).find(|(unit, _)| *unit == suffix)?;
            Some(number * base.powi(power))
        };
        if suffix == "m" {
            return Some(number / 1000.0);
        }
        scaled(["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"], 1024.0)
            .or_else(|| scaled(["k", "M", "G", "T", "P", "E"], 1000.0))
            .or_else(|| self.0.parse().ok())
            .filter(|amount| amount.is_finite())
    }
}

impl<'de> Deserialize<'de> for Quantity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match Value::deserialize(deserializer)? {
            Value::String(text) => Ok(Self(text)),
            Value::Number(number) => Ok(Self(number.to_string())),
            _ => Err(D::Error::custom("expected a quantity such as 2, 500m or 4Gi")),
        }
    }
}

impl JsonSchema for Quantity {
    fn schema_name() -> Cow<'static, str> {
        "Quantity".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": ["string", "number"]})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suffixes_follow_kubernetes() {
        let amount = |text: &str| Quantity(text.to_owned()).amount();
        for (text, expected) in [("2", 2.0), ("500m", 0.5), ("1.5Ki", 1536.0), ("2M", 2e6), ("1e3", 1e3)] {
            assert_eq!(amount(text), Some(expected), "{text}");
        }
        for text in ["", "-1", "Gi", "4GB", "4 Gi", "1,5", "inf", "1e999"] {
            assert_eq!(amount(text), None, "{text}");
        }
    }
}
