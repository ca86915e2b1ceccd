//! The set of routers that a cluster's agents admit.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::RouterId;

/// The routers that an agent's proxy admits. Serialised as a list of names, or as `"any"`.
///
/// An admitted router may still read from a deposed primary. The new primary therefore waits until each named router
/// has confirmed its epoch, or until the old lease has expired. With `"any"`, router confirmations cannot shorten that
/// wait.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Admission {
    /// Any router with a certificate for this cluster.
    Any,
    /// Only the listed routers.
    #[serde(untagged)]
    Named(BTreeSet<RouterId>),
}

impl Default for Admission {
    fn default() -> Self {
        Self::Named(BTreeSet::new())
    }
}

impl<const N: usize> From<[RouterId; N]> for Admission {
    fn from(names: [RouterId; N]) -> Self {
        Self::Named(names.into())
    }
}

impl Admission {
    /// Whether this router is admitted.
    #[must_use]
    pub fn admits(&self, router: &RouterId) -> bool {
        match self {
            Self::Any => true,
            Self::Named(names) => names.contains(router),
        }
    }

    /// Whether `other` admits every router that `self` admits.
    #[must_use]
    pub fn is_subset_of(&self, other: &Self) -> bool {
        match (self, other) {
            (_, Self::Any) => true,
            (Self::Any, Self::Named(_)) => false,
            (Self::Named(these), Self::Named(those)) => these.is_subset(those),
        }
    }

    /// The routers that both admit.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        match (self, other) {
            (Self::Any, both) | (both, Self::Any) => both.clone(),
            (Self::Named(these), Self::Named(those)) => Self::Named(these & those),
        }
    }
}

impl fmt::Display for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("any router with a certificate"),
            Self::Named(names) if names.is_empty() => f.write_str("no router"),
            Self::Named(names) => {
                f.write_str("router ")?;
                for (nth, name) in names.iter().enumerate() {
                    let comma = if nth > 0 { ", " } else { "" };
                    write!(f, "{comma}{name}")?;
                }
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(names: &[&str]) -> Admission {
        Admission::Named(names.iter().map(|name| RouterId::new(*name)).collect())
    }

    #[test]
    fn names_serialize_as_a_list_and_admit_all_as_a_keyword() {
        for (admission, text) in [
            (named(&["r1", "r2"]), r#"["r1","r2"]"#),
            (named(&[]), "[]"),
            (Admission::Any, r#""any""#),
        ] {
            assert_eq!(serde_json::to_string(&admission).unwrap(), text);
            assert_eq!(serde_json::from_str::<Admission>(text).unwrap(), admission);
        }
    }

    #[test]
    fn an_intersection_is_a_subset_of_both_admissions() {
        let all = [
            named(&[]),
            named(&["a"]),
            named(&["a", "b"]),
            named(&["c"]),
            Admission::Any,
        ];
        for one in &all {
            for other in &all {
                let both = one.intersection(other);
                assert!(both.is_subset_of(one) && both.is_subset_of(other), "{one}; {other}");
                assert_eq!(one.is_subset_of(other), both == *one, "{one}; {other}");
            }
        }
    }
}
