//! Checks that the agent's account has the privileges that a failover needs.

use quorate_model::{Finding, FindingCode, Severity};

use crate::error::SqlError;
use crate::install::AGENT_PRIVILEGES;
use crate::session::{Deadline, Session, cell};

const ER_NONEXISTING_GRANT: u16 = 1141;

pub(super) async fn check(session: &mut Session, deadline: Deadline) -> Result<Vec<Finding>, SqlError> {
    let rows = match session
        .rows("read the agent's privileges", "SHOW GRANTS", deadline.left())
        .await
    {
        // Sessions outlive their account.
        Err(error) if error.server_code() == Some(ER_NONEXISTING_GRANT) => return Ok(vec![dropped_account_finding()]),
        rows => rows?,
    };
    let grants: Vec<String> = rows.iter().filter_map(|row| cell(row, 0)).collect();
    let granted = global_privileges(&grants);
    Ok(AGENT_PRIVILEGES
        .iter()
        .filter(|wanted| !granted.iter().any(|have| have == *wanted))
        .map(|name| finding(name))
        .collect())
}

fn dropped_account_finding() -> Finding {
    Finding {
        code: FindingCode::AccountAgent,
        severity: Severity::Critical,
        problem: "the agent's account was dropped".to_owned(),
        lost_guarantee: "a quick failover: this node's agent cannot log in again, so the node cannot become primary"
            .to_owned(),
        remedy: "restart the agents, replicas first: each server recreates the account when it starts".to_owned(),
    }
}

/// The privileges granted on `*.*`.
fn global_privileges(grants: &[String]) -> Vec<String> {
    grants
        .iter()
        .filter_map(|line| {
            line.strip_prefix("GRANT ")?
                .split_once(" ON *.* TO ")
                .map(|(list, _)| list)
        })
        .flat_map(|list| list.split(','))
        .map(|name| canonical(name.trim()))
        .collect()
}

/// The server prints some privileges under older names.
fn canonical(name: &str) -> String {
    match name {
        "REPLICATION CLIENT" => "BINLOG MONITOR",
        "READ_ONLY ADMIN" => "READ ONLY ADMIN",
        "SLAVE MONITOR" => "REPLICA MONITOR",
        "REPLICATION REPLICA ADMIN" => "REPLICATION SLAVE ADMIN",
        other => other,
    }
    .to_owned()
}

fn finding(name: &str) -> Finding {
    Finding {
        code: FindingCode::privilege(name),
        severity: Severity::Critical,
        problem: format!("the agent's account lacks {name}"),
        lost_guarantee: "a failover or a rejoin would stop half-way on this node".to_owned(),
        remedy: "restart this node's agent: the server gives its account everything back when it starts".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_names_count() {
        let line = "GRANT RELOAD, SUPER, SLAVE MONITOR, READ_ONLY ADMIN ON *.* TO `quorate_agent`@`localhost` IDENTIFIED BY PASSWORD '*X'";
        assert_eq!(
            global_privileges(&[line.to_owned()]),
            ["RELOAD", "SUPER", "REPLICA MONITOR", "READ ONLY ADMIN"]
        );
        assert!(global_privileges(&["GRANT SELECT ON `quorate`.* TO `a`@`b`".to_owned()]).is_empty());
    }
}
