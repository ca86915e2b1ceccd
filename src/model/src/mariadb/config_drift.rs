//! Detects configuration drift: server settings that must match on every node.
//!
//! Replication carries rows and DDL but not these settings, so a difference can go unnoticed until a failover.

use std::collections::BTreeMap;

use crate::FindingCode;
use crate::tier::finding::{Finding, Severity};
use crate::tier::id::NodeId;

/// A setting that must match on every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UniformSetting {
    /// The system variable, or a name for `expression`.
    pub variable: &'static str,
    /// The SQL expression that reads the setting, if it is not a system variable.
    pub expression: Option<&'static str>,
    /// The severity of a difference.
    pub severity: Severity,
    /// Whether it can be changed while the server runs.
    pub settable: bool,
    /// The guarantee that a difference breaks.
    pub lost_guarantee: &'static str,
}

const fn setting(variable: &'static str, severity: Severity, lost_guarantee: &'static str) -> UniformSetting {
    UniformSetting {
        variable,
        expression: None,
        severity,
        settable: true,
        lost_guarantee,
    }
}

/// Lists the active plugins that were loaded from a library.
const PLUGINS: &str = "(SELECT COALESCE(GROUP_CONCAT(PLUGIN_NAME ORDER BY PLUGIN_NAME SEPARATOR ' '), 'none') \
    FROM information_schema.PLUGINS WHERE PLUGIN_LIBRARY IS NOT NULL AND PLUGIN_STATUS = 'ACTIVE')";

/// The settings to compare. Warnings come first; the notices matter mainly after a failover.
pub const UNIFORM_SETTINGS: &[UniformSetting] = &[
    setting(
        "log_bin_trust_function_creators",
        Severity::Warning,
        "availability: where it is OFF, replication stops with error 1418 at a function that the primary accepted with ON",
    ),
    UniformSetting {
        expression: Some(PLUGINS),
        ..setting(
            "plugins",
            Severity::Warning,
            "availability: replication stops at the first account or table that needs a plugin which only the primary has",
        )
    },
    setting(
        "default_storage_engine",
        Severity::Warning,
        "equal nodes: a table that is created without ENGINE= has another engine on some nodes, perhaps one without transactions",
    ),
    UniformSetting {
        settable: false,
        ..setting(
            "lower_case_table_names",
            Severity::Warning,
            "availability: replication stops at a table that some nodes know by another name",
        )
    },
    setting(
        "init_connect",
        Severity::Warning,
        "availability: a statement that fails there ends every new connection, which shows only once that node leads",
    ),
    setting(
        "max_allowed_packet",
        Severity::Notice,
        "transparent failover: the next primary refuses large statements and rows that this one accepts",
    ),
    setting(
        "sql_mode",
        Severity::Notice,
        "transparent failover: the next primary interprets statements and values differently",
    ),
    setting(
        "collation_server",
        Severity::Notice,
        "transparent failover: databases created afterwards get a different character set or collation",
    ),
    setting(
        "time_zone",
        Severity::Notice,
        "transparent failover: the next primary, and reads on replicas, use a different time zone",
    ),
];

/// Returns a finding for each setting that differs between nodes. Values that have not been read yet are ignored.
#[must_use]
pub fn drift_findings<'a>(nodes: &[(&'a NodeId, &'a BTreeMap<String, String>)]) -> Vec<Finding> {
    UNIFORM_SETTINGS
        .iter()
        .filter_map(|setting| {
            let mut by_value: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
            for (node, values) in nodes {
                if let Some(value) = values.get(setting.variable) {
                    by_value.entry(value).or_default().push(node.as_str());
                }
            }
            (by_value.len() > 1).then(|| finding(setting, &by_value))
        })
        .collect()
}

fn finding(setting: &UniformSetting, by_value: &BTreeMap<&str, Vec<&str>>) -> Finding {
    let variable = setting.variable;
    let values: Vec<_> = by_value
        .iter()
        .map(|(value, nodes)| format!("`{value}` on {}", nodes.join(" and ")))
        .collect();
    let how = if setting.settable {
        format!("SET GLOBAL {variable} on each server, as `admin`, and")
    } else {
        "only".to_owned()
    };
    let remedy = if setting.expression.is_some() {
        "name them for all servers in the included configuration file (`plugin_load_add = auth_ed25519`), and restart the replicas one \
         after the other: INSTALL SONAME is not replicated"
            .to_owned()
    } else {
        format!("give it one value everywhere: {how} in the included configuration file, which a restart reads")
    };
    Finding {
        code: FindingCode::differs(variable),
        severity: setting.severity,
        problem: format!("{variable} is {}", values.join(", ")),
        lost_guarantee: setting.lost_guarantee.to_owned(),
        remedy,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    fn found(nodes: &[BTreeMap<String, String>]) -> Vec<Finding> {
        let ids: Vec<NodeId> = (1..=nodes.len()).map(|nth| NodeId::new(format!("m{nth}"))).collect();
        let nodes: Vec<_> = ids.iter().zip(nodes).collect();
        drift_findings(&nodes)
    }

    #[test]
    fn a_function_that_only_the_primary_trusts_would_stop_the_replicas() {
        let trusts = values(&[("log_bin_trust_function_creators", "ON"), ("time_zone", "SYSTEM")]);
        let distrusts = values(&[("log_bin_trust_function_creators", "OFF"), ("time_zone", "SYSTEM")]);
        let found = found(&[trusts, distrusts.clone(), distrusts]);
        assert_eq!(found.len(), 1, "{found:#?}");
        assert_eq!(found[0].code.as_str(), "differs.log_bin_trust_function_creators");
        assert_eq!(found[0].severity, Severity::Warning);
        assert!(
            found[0].problem.ends_with("is `OFF` on m2 and m3, `ON` on m1"),
            "{found:#?}"
        );
        assert!(found[0].lost_guarantee.contains("1418"), "{found:#?}");
        assert!(found[0].remedy.contains("SET GLOBAL log_bin_trust_function_creators"));
    }

    #[test]
    fn equal_or_unknown_settings_are_not_drift() {
        let known = values(&[("sql_mode", "ANSI"), ("lower_case_table_names", "0")]);
        assert!(found(&[known.clone(), known.clone(), BTreeMap::new()]).is_empty());
        assert!(found(&[]).is_empty());
        let other = values(&[("sql_mode", ""), ("lower_case_table_names", "1")]);
        let found = found(&[known, other]);
        assert_eq!(found.len(), 2, "{found:#?}");
        assert!(!found[0].remedy.contains("SET GLOBAL"), "it cannot be set: {found:#?}");
    }
}
