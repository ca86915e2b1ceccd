//! Quorate's own accounts and their privileges, and the system table that replication needs.
//!
//! They are created with the data directory and restored at every server start ([`init_file_sql`]). Otherwise one statement
//! on the primary could revoke a privilege that failover needs on all nodes, and it could not be granted again, because
//! without a primary every server is read-only. A privilege needed by a new version of MariaDB or Quorate is granted
//! the same way.

use sha1::{Digest as _, Sha1};

use crate::secrets::{Account, Password, Secrets};
use crate::sql::literal;

/// The agent's global privileges. Each is needed by an action of this crate, and the doctor checks them.
pub(crate) const AGENT_PRIVILEGES: [&str; 14] = [
    "RELOAD",                   // BACKUP STAGE
    "PROCESS",                  // wait states
    "SUPER",                    // the event scheduler
    "SHOW DATABASES",           // the doctor's checks
    "EVENT",                    // the doctor's checks, and switching events on after a promotion
    "SET USER",                 // keeping the definer of such an event; before 11.0 SUPER was enough
    "BINLOG MONITOR",           // binlog positions
    "REPLICA MONITOR",          // SHOW ALL SLAVES STATUS
    "BINLOG ADMIN",             // sql_log_bin=0 in the agent's sessions
    "BINLOG REPLAY",            // the epoch row's gtid_seq_no and gtid_domain_id; before 11.0 SUPER was enough
    "REPLICATION MASTER ADMIN", // arming semi-sync
    "REPLICATION SLAVE ADMIN",  // starting and stopping replication
    "CONNECTION ADMIN",         // connecting when max_connections is exhausted
    "READ ONLY ADMIN",          // read_only, and the epoch row before writes open
];

/// The router account's privileges besides reading `quorate.*`. The doctor checks them.
pub(crate) const ROUTER_PRIVILEGES: [(&str, u64); 2] = [
    ("PROCESS", 1 << 8),     // whether a statement whose client was lost still runs
    ("REFERENCES", 1 << 11), // columns of tables, not their rows: which one is AUTO_INCREMENT
];

/// Privileges that earlier versions granted to the router account. They are revoked because its password is stored
/// beside every application.
pub(crate) const ROUTER_EXCESS_PRIVILEGES: [(&str, u64); 2] = [
    ("REPLICATION SLAVE", 1 << 19),
    ("BINLOG MONITOR", 1 << 20), // SHOW BINLOG EVENTS has the text of every statement, passwords included
];

/// The server's own definition of `mysql.gtid_slave_pos`, without which it cannot replicate.
const CREATE_SLAVE_POS_TABLE: &str = "CREATE TABLE IF NOT EXISTS mysql.gtid_slave_pos (domain_id INT UNSIGNED NOT NULL, \
    sub_id BIGINT UNSIGNED NOT NULL, server_id INT UNSIGNED NOT NULL, seq_no BIGINT UNSIGNED NOT NULL, \
    PRIMARY KEY (domain_id, sub_id)) ENGINE=InnoDB CHARSET=latin1 COMMENT='Replication slave GTID position';\n";

/// The SQL for `init_file`, which the server runs at startup, before it accepts connections and regardless of
/// privileges. It contains password hashes but no passwords. Nothing is written to the binlog, so no node's history
/// changes.
///
/// A failing statement would abort the script, so each account has its own error handler. The doctor reports anything
/// that is still missing.
#[must_use]
pub fn init_file_sql(secrets: &Secrets) -> String {
    let mut sql = String::from(
        "SET sql_log_bin=0;\n\
         SET @strict=@@GLOBAL.strict_password_validation, GLOBAL strict_password_validation=OFF;\n",
    );
    for (account, grants) in service_accounts(secrets) {
        let name = at_localhost(account);
        let hash = native_password_hash(&account.password);
        let login = format!("IDENTIFIED VIA mysql_native_password USING '{hash}'");
        // Alter only an account that differs: `ALTER USER` records a timestamp, and the row should be equal on all
        // nodes.
        let differs = format!(
            "SELECT COUNT(*) INTO @differs FROM mysql.global_priv WHERE User={} AND Host='localhost' AND NOT \
             (JSON_VALUE(Priv,'$.authentication_string')='{hash}' AND JSON_VALUE(Priv,'$.plugin')='mysql_native_password' \
             AND NOT JSON_CONTAINS(Priv,'true','$.account_locked') IS TRUE AND NOT JSON_CONTAINS(Priv,'0','$.password_last_changed') IS TRUE)",
            literal(&account.user)
        );
        sql.push_str(&format!(
            "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; CREATE USER IF NOT EXISTS {name} {login}; \
             SET @differs=0; {differs}; IF @differs=1 THEN ALTER USER {name} {login} ACCOUNT UNLOCK; END IF; {}; END;\n",
            grants.join("; ")
        ));
    }
    if let Some(name) = secrets.router.as_ref().map(at_localhost) {
        sql.push_str(&format!(
            "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; {}; REVOKE SELECT ON mysql.global_priv FROM {name}; END;\n",
            router_revocation(&name)
        ));
    }
    sql.push_str(&secrets.rotated.statements());
    sql.push_str("SET GLOBAL strict_password_validation=@strict;\n");
    sql.push_str(CREATE_SLAVE_POS_TABLE);
    sql
}

/// The service accounts with their `GRANT` statements, the most important first.
pub(super) fn service_accounts(secrets: &Secrets) -> Vec<(&Account, Vec<String>)> {
    let mut accounts = vec![
        (&secrets.agent, agent_grants(&at_localhost(&secrets.agent)).to_vec()),
        (
            &secrets.replication,
            vec![format!(
                // CONNECTION ADMIN lets it connect when `init_connect` fails or `max_connections` is exhausted.
                "GRANT REPLICATION SLAVE, CONNECTION ADMIN ON *.* TO {}",
                at_localhost(&secrets.replication)
            )],
        ),
    ];
    if let Some(router) = &secrets.router {
        accounts.push((router, router_grants(&at_localhost(router)).to_vec()));
    }
    accounts
}

fn agent_grants(account: &str) -> [String; 6] {
    [
        // For copying MEMORY tables. The most specific schema grant applies, so the next one keeps `mysql` closed:
        // INSERT there would allow creating accounts.
        format!("GRANT SELECT, INSERT, DELETE, LOCK TABLES ON `%`.* TO {account}"),
        format!("GRANT SHOW VIEW ON mysql.* TO {account}"),
        format!("GRANT {} ON *.* TO {account}", AGENT_PRIVILEGES.join(", ")),
        format!("GRANT SELECT ON mysql.global_priv TO {account}"),
        // For finding missing definers. The routines' bodies stay hidden.
        format!("GRANT SELECT (db, name, definer, security_type) ON mysql.proc TO {account}"),
        format!("GRANT SELECT, INSERT, UPDATE, DELETE, CREATE ON quorate.* TO {account}"),
    ]
}

/// The `GRANT` statements for the router account.
pub(crate) fn router_grants(account: &str) -> [String; 2] {
    let global: Vec<&str> = ROUTER_PRIVILEGES.iter().map(|(name, _)| *name).collect();
    [
        format!("GRANT {} ON *.* TO {account}", global.join(", ")),
        format!("GRANT SELECT ON quorate.* TO {account}"),
    ]
}

/// The statement that revokes `ROUTER_EXCESS_PRIVILEGES`. It succeeds even if the account lacks those privileges.
pub(crate) fn router_revocation(account: &str) -> String {
    format!(
        "REVOKE {} ON *.* FROM {account}",
        ROUTER_EXCESS_PRIVILEGES.map(|(name, _)| name).join(", ")
    )
}

pub(super) fn at_localhost(account: &Account) -> String {
    format!("{}@'localhost'", literal(&account.user))
}

pub(crate) fn native_password_hash(password: &Password) -> String {
    password_hash(password.reveal())
}

/// The `mysql_native_password` hash: `*` followed by SHA1(SHA1(password)) in hexadecimal.
#[must_use]
pub fn password_hash(password: &str) -> String {
    let hash = Sha1::digest(Sha1::digest(password));
    let digits: String = hash.iter().map(|byte| format!("{byte:02X}")).collect();
    format!("*{digits}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secrets() -> Secrets {
        let password = |text: &str| Password::new(text, "test").unwrap();
        Secrets::with_passwords(
            password("password"),
            password("its; 'odd'"),
            password("admin-secret"),
            password("app-secret"),
        )
    }

    #[test]
    fn passwords_are_kept_as_the_server_keeps_them() {
        let secrets = secrets();
        // SELECT PASSWORD('password')
        assert_eq!(
            native_password_hash(&secrets.agent.password),
            "*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19"
        );
        let sql = init_file_sql(&secrets);
        assert!(!sql.contains("odd") && !sql.contains("'password'"), "{sql}");
    }

    #[test]
    fn each_line_is_one_statement_and_user_accounts_are_untouched() {
        let sql = init_file_sql(&secrets());
        assert!(sql.lines().all(|line| line.ends_with(';')), "{sql}");
        assert!(sql.starts_with("SET sql_log_bin=0;"), "{sql}");
        assert!(sql.contains("quorate_repl") && !sql.contains("quorate_router"), "{sql}");
        assert!(!sql.contains("'admin'") && !sql.contains("'app'"), "{sql}");
    }
}
