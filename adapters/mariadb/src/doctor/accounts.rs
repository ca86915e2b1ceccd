//! Checks for accounts that can write despite `read_only` or bypass replication, for accounts that any client of the
//! agent's proxy could use without a password, and for broken replication and router accounts.

use quorate_model::mariadb::LOCAL_DOMAIN;
use quorate_model::{Finding, FindingCode, Severity};
use serde::Deserialize;

use crate::error::SqlError;
use crate::install::{
    ROUTER_EXCESS_PRIVILEGES, ROUTER_PRIVILEGES, native_password_hash, router_grants, router_revocation,
};
use crate::secrets::{Account, REPLICATION_USER, ROUTER_USER, Secrets};
use crate::session::{Deadline, Session, cell};

/// The privilege bit of READ ONLY ADMIN in `mysql.global_priv` (`READ_ONLY_ADMIN_ACL`).
const READ_ONLY_ADMIN: u64 = 1 << 33;

/// SUPER and BINLOG REPLAY: either lets a session choose its `gtid_domain_id`.
const SET_DOMAIN_PRIVILEGES: [(&str, u64); 2] = [("SUPER", 1 << 15), ("BINLOG REPLAY", 1 << 37)];

/// The privilege that the replication account needs.
const REPLICATION: (&str, u64) = ("REPLICATION SLAVE", 1 << 19);

/// The authentication plugin of Quorate's own accounts.
const NATIVE: &str = "mysql_native_password";

/// The part of an account's JSON that matters here.
#[derive(Debug, Default, Deserialize)]
struct Privileges {
    #[serde(default)]
    access: u64,
    #[serde(default)]
    plugin: String,
    #[serde(default)]
    authentication_string: String,
    #[serde(default)]
    account_locked: bool,
    #[serde(default)]
    is_role: bool,
    #[serde(default)]
    auth_or: Vec<AuthMethod>,
}

impl Privileges {
    /// Whether the server would reject the password that Quorate's components use.
    fn rejects_password_of(&self, account: &Account) -> bool {
        let alternatives = self.auth_or.iter().map(|it| (&it.plugin, &it.authentication_string));
        let hash = native_password_hash(&account.password);
        !alternatives
            .chain([(&self.plugin, &self.authentication_string)])
            .any(|(plugin, stored)| plugin == NATIVE && *stored == hash)
    }
}

#[derive(Debug, Default, Deserialize)]
struct AuthMethod {
    #[serde(default)]
    plugin: String,
    #[serde(default)]
    authentication_string: String,
}

pub(super) async fn check(
    session: &mut Session,
    secrets: &Secrets,
    deadline: Deadline,
) -> Result<Vec<Finding>, SqlError> {
    let sql = "SELECT User, Host, CAST(Priv AS CHAR) FROM mysql.global_priv";
    let rows = session.rows("read the accounts", sql, deadline.left()).await?;
    let (mut findings, mut router, mut replication) = (Vec::new(), None, None);
    for row in &rows {
        let text = |i| cell::<String>(row, i).unwrap_or_default();
        let (user, host) = (text(0), text(1));
        match serde_json::from_str::<Privileges>(&text(2)) {
            Ok(privileges) => {
                findings.extend(check_account(&user, &host, &privileges, &secrets.agent.user));
                if ![&secrets.agent.user, &secrets.admin.user].contains(&&user) {
                    findings.extend(check_domain_privileges(&user, &host, &privileges));
                }
                if secrets
                    .rotated
                    .would_reset(&user, &host, &privileges.authentication_string)
                {
                    findings.push(changed_after_rotation(&user, &host));
                }
                match (user.as_str(), host.as_str()) {
                    (ROUTER_USER, "localhost") => router = Some(privileges),
                    (REPLICATION_USER, "localhost") => replication = Some(privileges),
                    _ => {}
                }
            }
            Err(_) => findings.push(unreadable(&user, &host)),
        }
    }
    findings.extend(check_replication(replication.as_ref(), &secrets.replication));
    findings.extend(
        check_router_privileges(router.as_ref())
            .or_else(|| check_router_login(router.as_ref()?, secrets.router.as_ref()?)),
    );
    findings.extend(router.as_ref().and_then(check_router_excess));
    Ok(findings)
}

fn changed_after_rotation(user: &str, host: &str) -> Finding {
    Finding {
        code: FindingCode::AccountRotated,
        severity: Severity::Warning,
        problem: format!("{user}@{host} has another password than its last rotation gave it"),
        lost_guarantee: "availability: each node returns to the rotated password when it restarts".to_owned(),
        remedy:
            "change that password only with `quorate secrets rotate`, which keeps the present one valid until --finish"
                .to_owned(),
    }
}

/// Checks the replication account. If it is broken, connected replicas continue but none can reconnect.
fn check_replication(found: Option<&Privileges>, expected: &Account) -> Option<Finding> {
    let (name, bit) = REPLICATION;
    let what = match found {
        None => "does not exist",
        Some(found) if found.access & bit == 0 || found.account_locked => "is locked or lacks REPLICATION SLAVE",
        Some(found) if found.rejects_password_of(expected) => "has another password than the replicas use",
        Some(_) => return None,
    };
    let account = format!("'{REPLICATION_USER}'@'localhost'");
    Some(Finding {
        code: FindingCode::AccountReplication,
        severity: Severity::Critical,
        problem: format!("{REPLICATION_USER}@localhost {what}"),
        lost_guarantee: "availability: a disconnected replica cannot reconnect, and writes stop with the last one"
            .to_owned(),
        remedy: format!(
            "on the primary, as `admin`: CREATE OR REPLACE USER {account} IDENTIFIED BY the password in the file `replication`; GRANT \
             {name} ON *.* TO {account}. Restart nothing before that: a restarted replica could not reconnect"
        ),
    })
}

/// Checks the router account's login. If it is broken, existing connections continue but new ones are refused.
fn check_router_login(found: &Privileges, expected: &Account) -> Option<Finding> {
    let (what, change) = if found.account_locked {
        ("is locked", "ACCOUNT UNLOCK")
    } else if found.rejects_password_of(expected) {
        (
            "has another password than the routers use",
            "IDENTIFIED BY the password in the file `router`",
        )
    } else {
        return None;
    };
    Some(Finding {
        code: FindingCode::AccountRouterPassword,
        severity: Severity::Critical,
        problem: format!("{ROUTER_USER}@localhost {what}"),
        lost_guarantee: "availability: a router that starts or reconnects refuses its clients".to_owned(),
        remedy: format!("on the primary, as `admin`: ALTER USER '{ROUTER_USER}'@'localhost' {change}"),
    })
}

/// Checks that the router account exists and has its privileges. The remedy runs on the primary and replicates.
fn check_router_privileges(found: Option<&Privileges>) -> Option<Finding> {
    let account = format!("'{ROUTER_USER}'@'localhost'");
    let (code, problem, mut remedy) = match found {
        None => (
            FindingCode::AccountRouterMissing,
            format!("{ROUTER_USER}@localhost does not exist"),
            vec![format!(
                "CREATE USER {account} IDENTIFIED BY the password in the file `router`, made beside `agent` if it is missing"
            )],
        ),
        Some(found) => {
            let lacking = ROUTER_PRIVILEGES.iter().filter(|(_, bit)| found.access & bit == 0);
            let names: Vec<&str> = lacking.map(|(name, _)| *name).collect();
            if names.is_empty() {
                return None;
            }
            let problem = format!("{ROUTER_USER}@localhost lacks {}", names.join(", "));
            (FindingCode::AccountRouterPrivileges, problem, Vec::new())
        }
    };
    remedy.extend(router_grants(&account));
    Some(Finding {
        code,
        severity: Severity::Warning,
        problem,
        lost_guarantee:
            "routers cannot check their clients' passwords or determine the outcome of an interrupted statement, so they serve \
                         connections through `tunnel` only"
                .to_owned(),
        remedy: format!("on the primary: {}", remedy.join("; ")),
    })
}

/// Checks for unnecessary privileges of the router account, granted manually or on an earlier version's advice.
fn check_router_excess(found: &Privileges) -> Option<Finding> {
    let (name, _) = ROUTER_EXCESS_PRIVILEGES
        .iter()
        .find(|(_, bit)| found.access & bit != 0)?;
    Some(Finding {
        code: FindingCode::AccountRouterBinlog,
        severity: Severity::Warning,
        problem: format!("{ROUTER_USER}@localhost holds {name}"),
        lost_guarantee: "anyone who can read a router's files can read every change of every table".to_owned(),
        remedy: format!(
            "on the primary: {}; routers older than the agents need it, upgrade them first",
            router_revocation(&format!("'{ROUTER_USER}'@'localhost'"))
        ),
    })
}

fn check_account(user: &str, host: &str, privileges: &Privileges, agent: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    if privileges.access & READ_ONLY_ADMIN != 0 && user != agent {
        findings.push(Finding {
            code: FindingCode::AccountReadOnlyAdmin,
            severity: Severity::Warning,
            problem: format!("{user}@{host} holds READ ONLY ADMIN"),
            lost_guarantee: "it can write to a replica, which then must be rebuilt before it can ever be primary"
                .to_owned(),
            remedy: format!("REVOKE READ ONLY ADMIN ON *.* FROM '{user}'@'{host}'"),
        });
    }
    let by_socket =
        privileges.plugin == "unix_socket" || privileges.auth_or.iter().any(|method| method.plugin == "unix_socket");
    if by_socket && !privileges.account_locked && !privileges.is_role {
        findings.push(Finding {
            code: FindingCode::AccountUnixSocket,
            severity: Severity::Critical,
            problem: format!("{user}@{host} may log in by its operating system user"),
            lost_guarantee: "every client of the agent's proxy connects as the agent's OS user and needs no password for this account"
                .to_owned(),
            remedy: format!("ALTER USER '{user}'@'{host}' IDENTIFIED BY a password, or DROP USER"),
        });
    }
    findings
}

/// Checks for privileges that allow setting `gtid_domain_id`. The caller exempts the agent and `admin`, which must be
/// able to replay a binlog.
fn check_domain_privileges(user: &str, host: &str, privileges: &Privileges) -> Option<Finding> {
    let granted = SET_DOMAIN_PRIVILEGES
        .iter()
        .filter(|(_, bit)| privileges.access & bit != 0);
    let names: Vec<&str> = granted.map(|(name, _)| *name).collect();
    if names.is_empty() {
        return None;
    }
    let names = names.join(", ");
    Some(Finding {
        code: FindingCode::AccountGtidDomain,
        severity: Severity::Warning,
        problem: format!("{user}@{host} holds {names}, so it can bypass replication by setting gtid_domain_id"),
        lost_guarantee: format!(
            "durability, only if it sets gtid_domain_id={LOCAL_DOMAIN}: replicas discard writes in that reserved domain, \
             and Quorate fails over when it detects one"
        ),
        remedy: format!("REVOKE {names} ON *.* FROM '{user}'@'{host}'"),
    })
}

fn unreadable(user: &str, host: &str) -> Finding {
    Finding {
        code: FindingCode::AccountUnreadable,
        severity: Severity::Warning,
        problem: format!("the entry of {user}@{host} in mysql.global_priv has an unexpected format"),
        lost_guarantee: "whether it can write to a replica is unknown".to_owned(),
        remedy: format!("DROP USER '{user}'@'{host}' and recreate it with CREATE USER and GRANT"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secrets::Password;

    fn account(password: &str) -> Account {
        Account {
            user: "test".to_owned(),
            password: Password::new(password, "test").unwrap(),
        }
    }

    fn codes(user: &str, json: &str) -> Vec<String> {
        check_account(user, "localhost", &serde_json::from_str(json).unwrap(), "quorate_agent")
            .into_iter()
            .map(|f| f.code.to_string())
            .collect()
    }

    #[test]
    fn read_only_admin_is_the_agents_alone() {
        let json = format!(
            "{{\"access\":{},\"plugin\":\"mysql_native_password\"}}",
            READ_ONLY_ADMIN | 1
        );
        assert_eq!(codes("app", &json), ["account.read_only_admin"]);
        assert!(codes("quorate_agent", &json).is_empty());
    }

    #[test]
    fn accounts_that_can_set_the_gtid_domain_are_named_with_the_privilege() {
        let check_account = |access: u64| {
            check_domain_privileges(
                "etl",
                "%",
                &Privileges {
                    access,
                    ..Privileges::default()
                },
            )
        };
        assert_eq!(check_account(1 << 19), None);
        let found = check_account(1 << 37 | 1).unwrap();
        assert_eq!(found.remedy, "REVOKE BINLOG REPLAY ON *.* FROM 'etl'@'%'");
    }

    #[test]
    fn a_missing_router_account_is_reported_with_the_statements_that_create_it() {
        let check_account = |json: &str| check_router_privileges(Some(&serde_json::from_str(json).unwrap()));
        assert_eq!(check_account(r#"{"access":1050880}"#), None);
        assert_eq!(
            check_account(r#"{"access":1050624}"#).unwrap().problem,
            "quorate_router@localhost lacks PROCESS"
        );
        let missing = check_router_privileges(None).unwrap();
        assert_eq!(missing.code.as_str(), "account.router_missing");
        for part in ["CREATE USER", "GRANT PROCESS, REFERENCES ON *.*", "`router`"] {
            assert!(missing.remedy.contains(part), "{}", missing.remedy);
        }
    }

    #[test]
    fn a_missing_replication_account_is_reported_before_a_replica_needs_it() {
        let expected = account("password");
        let check_account = |access: u64, account_locked: bool, password: &str| {
            let found = Privileges {
                access,
                account_locked,
                plugin: NATIVE.to_owned(),
                authentication_string: native_password_hash(&account(password).password),
                ..Privileges::default()
            };
            check_replication(Some(&found), &expected).map(|found| found.problem)
        };
        assert_eq!(check_account(524_288, false, "password"), None);
        assert!(check_account(0, false, "password").is_some());
        assert!(check_account(524_288, true, "password").is_some());
        assert!(
            check_account(524_288, false, "another-one")
                .unwrap()
                .contains("another password")
        );
        let missing = check_replication(None, &expected).unwrap();
        assert!(missing.problem.contains("does not exist"));
    }

    /// A wrong router password refuses every client, so it must be reported.
    #[test]
    fn a_router_account_with_another_password_is_reported() {
        let found = Privileges {
            plugin: NATIVE.to_owned(),
            authentication_string: native_password_hash(&account("another-one").password),
            ..Privileges::default()
        };
        assert_eq!(check_router_login(&found, &account("another-one")), None);
        assert!(check_router_login(&found, &account("password")).is_some());
    }

    #[test]
    fn a_router_account_that_can_read_the_binlog_is_reported() {
        let check_account = |access| {
            let privileges = Privileges {
                access,
                ..Privileges::default()
            };
            check_router_excess(&privileges).map(|found| found.code.to_string())
        };
        assert_eq!(check_account(1_575_168).as_deref(), Some("account.router_binlog"));
        assert!(
            check_account(1_050_880).is_some(),
            "BINLOG MONITOR shows every statement"
        );
        assert_eq!(check_account(2_304), None);
    }

    #[test]
    fn socket_logins_are_found_in_every_form() {
        assert_eq!(
            codes("root", r#"{"access":0,"plugin":"unix_socket"}"#),
            ["account.unix_socket"]
        );
        let alternatives = r#"{"access":0,"plugin":"mysql_native_password","auth_or":[{},{"plugin":"unix_socket"}]}"#;
        assert_eq!(codes("root", alternatives), ["account.unix_socket"]);
        assert!(
            codes(
                "mariadb.sys",
                r#"{"access":0,"plugin":"unix_socket","account_locked":true}"#
            )
            .is_empty()
        );
    }
}
