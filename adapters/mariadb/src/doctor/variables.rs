//! Checks and restores the variables of the configuration contract.

use std::time::Duration;

use quorate_model::{Finding, FindingCode, Severity};

use super::Role;
use crate::contract::{Rule, rules_for};
use crate::error::SqlError;
use crate::session::{Deadline, Session, cell};

/// The rules that apply in a role.
fn rules(role: Role) -> Vec<&'static Rule> {
    match role {
        Role::Replica => rules_for(false, false),
        Role::SemiSyncEnabled => rules_for(true, false),
        Role::Primary | Role::Unprotected => rules_for(true, true),
    }
    // In this role the agent itself has disabled semi-sync; `status` shows why and until when.
    .filter(|rule| role != Role::Unprotected || rule.variable != "rpl_semi_sync_master_enabled")
    .collect()
}

pub(super) async fn check(session: &mut Session, role: Role, deadline: Deadline) -> Result<Vec<Finding>, SqlError> {
    let rules = rules(role);
    // Cast to text, so that variables of all types compare the same way.
    let columns: Vec<String> = rules
        .iter()
        .map(|rule| format!("CAST(@@GLOBAL.{} AS CHAR)", rule.variable))
        .collect();
    let sql = format!("SELECT {}", columns.join(", "));
    let row = session
        .row("read the contract's variables", &sql, deadline.left())
        .await?;
    let actual = (0..rules.len()).map(|i| cell::<String>(&row, i).unwrap_or_default());
    Ok(rules
        .iter()
        .zip(actual)
        .filter(|(rule, actual)| rule.value != actual)
        .map(|(rule, actual)| finding(rule, &actual))
        .collect())
}

/// The variables that the agent restores at run time: they affect the next commit, and there is no good reason to
/// change them. The others need a restart or depend on the role.
const RESTORED: [&str; 14] = [
    "rpl_semi_sync_master_timeout",
    "rpl_semi_sync_master_wait_point",
    "rpl_semi_sync_master_wait_no_slave",
    "gtid_strict_mode",
    "binlog_format",
    "sync_binlog",
    "innodb_flush_log_at_trx_commit",
    // A replica cannot read its own relay log if its next primary uses another checksum.
    "binlog_checksum",
    // Takes effect when the IO thread restarts, which the agent triggers.
    "rpl_semi_sync_slave_enabled",
    "relay_log_purge",
    "slave_run_triggers_for_rbr",
    "slave_net_timeout",
    // Takes effect with the next connection.
    "slave_compressed_protocol",
    // On a replica.
    "event_scheduler",
];

/// Resets the variables that these findings report to their contract values, if they can be set at run time. Returns
/// their names.
///
/// # Errors
/// If a statement fails or `limit` expires.
pub async fn restore(
    session: &mut Session,
    role: Role,
    findings: &[Finding],
    limit: Duration,
) -> Result<Vec<&'static str>, SqlError> {
    let deadline = Deadline::after(limit);
    let is_changed = |rule: &&Rule| {
        let code = FindingCode::variable(rule.variable);
        RESTORED.contains(&rule.variable) && findings.iter().any(|finding| finding.code == code)
    };
    let mut restored = Vec::new();
    for rule in rules(role).into_iter().filter(is_changed) {
        let sql = format!("SET GLOBAL {}={}", rule.variable, literal(rule.value));
        session.execute("restore a variable", &sql, deadline.left()).await?;
        restored.push(rule.variable);
    }
    Ok(restored)
}

/// Quotes a value unless it is a number, because numeric variables reject strings.
fn literal(value: &str) -> String {
    if value.parse::<u64>().is_ok() {
        value.to_owned()
    } else {
        format!("'{value}'")
    }
}

fn finding(rule: &Rule, actual: &str) -> Finding {
    let Rule {
        variable,
        value,
        consequence,
        ..
    } = rule;
    Finding {
        code: FindingCode::variable(variable),
        severity: Severity::Critical,
        problem: format!("{variable} is {actual}, it must be {value}"),
        lost_guarantee: (*consequence).to_owned(),
        remedy: format!(
            "undo the change: SET GLOBAL {variable}={}; if it cannot be set at run time, remove it from your included \
             configuration file and restart the agent",
            literal(value)
        ),
    }
}
