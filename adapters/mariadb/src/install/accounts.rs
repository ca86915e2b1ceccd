//! Quorate's own accounts, and what each may do; and whatever else a statement of a client could take from a server for good.
//!
//! They are made with the data directory, and put right again at every start of the server ([`restore`]). Otherwise a statement on
//! the primary could take from all nodes what a failover needs, and nobody could give it back: without a primary every server is
//! read-only. A new version of the server or of Quorate that needs another privilege gets it in the same way.

use sha1::{Digest as _, Sha1};

use crate::secrets::{Account, Password, Secrets};
use crate::sql::literal;

/// What the agent's account may do: each privilege is needed by a verb of this crate, and the doctor checks them.
pub(crate) const AGENT_PRIVILEGES: [&str; 14] = [
    "RELOAD",                   // BACKUP STAGE
    "PROCESS",                  // wait states
    "SUPER",                    // the event scheduler
    "SHOW DATABASES",           // audits
    "EVENT",                    // audits, and switching events on after a promotion
    "SET USER",                 // keeping the definer of such an event; before 11.0 SUPER was enough
    "BINLOG MONITOR",           // binlog positions
    "REPLICA MONITOR",          // SHOW ALL SLAVES STATUS
    "BINLOG ADMIN",             // the local probe's sql_log_bin=0
    "BINLOG REPLAY",            // the epoch row's gtid_seq_no and gtid_domain_id; before 11.0 SUPER was enough
    "REPLICATION MASTER ADMIN", // arming semi-sync
    "REPLICATION SLAVE ADMIN",  // attaching and stopping
    "CONNECTION ADMIN",         // a seat when max_connections is exhausted
    "READ ONLY ADMIN",          // read_only, and the epoch row before writes open
];

/// What the routers' account may do beyond reading `quorate.*`; the doctor checks these.
pub(crate) const ROUTER_PRIVILEGES: [(&str, u64); 2] = [
    ("PROCESS", 1 << 8),     // whether a statement whose client was lost still runs
    ("REFERENCES", 1 << 11), // columns of tables, not their rows: which one is AUTO_INCREMENT
];

/// What the routers' account had before agents read the binlog for it. Its password lies beside every application.
pub(crate) const ROUTER_EXCESS: [(&str, u64); 2] = [
    ("REPLICATION SLAVE", 1 << 19),
    ("BINLOG MONITOR", 1 << 20), // SHOW BINLOG EVENTS has the text of every statement, passwords included
];

/// Where a server notes how far it has replicated, as it makes the table itself. Without it, it replicates nothing.
const POSITIONS: &str = "CREATE TABLE IF NOT EXISTS mysql.gtid_slave_pos (domain_id INT UNSIGNED NOT NULL, \
    sub_id BIGINT UNSIGNED NOT NULL, server_id INT UNSIGNED NOT NULL, seq_no BIGINT UNSIGNED NOT NULL, \
    PRIMARY KEY (domain_id, sub_id)) ENGINE=InnoDB CHARSET=latin1 COMMENT='Replication slave GTID position';\n";

/// The SQL for `init_file`. The server carries it out at its start, before it lets anybody in, and whoever may do what. It holds no
/// password but hashes, as the server itself keeps them. Nothing of it is logged, so that no node's history changes.
///
/// A failing statement would end the whole script, so each account has a handler of its own; what is still missing then is found by
/// the doctor.
#[must_use]
pub fn restore(secrets: &Secrets) -> String {
    let mut sql = String::from(
        "SET sql_log_bin=0;\n\
         SET @strict=@@GLOBAL.strict_password_validation, GLOBAL strict_password_validation=OFF;\n",
    );
    for (account, grants) in own(secrets) {
        let name = at_localhost(account);
        let hash = stored(&account.password);
        let login = format!("IDENTIFIED VIA mysql_native_password USING '{hash}'");
        // Only where it was read that something differs: it notes the time, and the row is to be the same on every node.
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
    sql.push_str("SET GLOBAL strict_password_validation=@strict;\n");
    sql.push_str(POSITIONS);
    sql
}

/// The accounts that no person uses, with the statements that give them what they need. The most important one comes first.
pub(super) fn own(secrets: &Secrets) -> Vec<(&Account, Vec<String>)> {
    let mut accounts = vec![
        (&secrets.agent, agent_grants(&at_localhost(&secrets.agent)).to_vec()),
        (
            &secrets.replication,
            vec![format!(
                // The second one lets it in where `init_connect` throws others out, and when `max_connections` is exhausted.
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
        // For copying tables that only live in memory. Of two schemas that match the more exact one counts: the server's own stays closed,
        // since whoever may insert there may create accounts.
        format!("GRANT SELECT, INSERT, DELETE, LOCK TABLES ON `%`.* TO {account}"),
        format!("GRANT SHOW VIEW ON mysql.* TO {account}"),
        format!("GRANT {} ON *.* TO {account}", AGENT_PRIVILEGES.join(", ")),
        format!("GRANT SELECT ON mysql.global_priv TO {account}"),
        // For finding missing definers. The routines' bodies stay hidden.
        format!("GRANT SELECT (db, name, definer, security_type) ON mysql.proc TO {account}"),
        format!("GRANT SELECT, INSERT, UPDATE, DELETE, CREATE ON quorate.* TO {account}"),
    ]
}

/// The statements that give the routers' account what it needs.
pub(crate) fn router_grants(account: &str) -> [String; 2] {
    let global: Vec<&str> = ROUTER_PRIVILEGES.iter().map(|(name, _)| *name).collect();
    [
        format!("GRANT {} ON *.* TO {account}", global.join(", ")),
        format!("GRANT SELECT ON quorate.* TO {account}"),
    ]
}

/// The statement that takes from the routers' account what it needs no more. No error if it has not got it.
pub(crate) fn router_revocation(account: &str) -> String {
    format!(
        "REVOKE {} ON *.* FROM {account}",
        ROUTER_EXCESS.map(|(name, _)| name).join(", ")
    )
}

pub(super) fn at_localhost(account: &Account) -> String {
    format!("{}@'localhost'", literal(&account.user))
}

/// What the server keeps of a password: `*` and the hash of its hash.
pub(crate) fn stored(password: &Password) -> String {
    let hash = Sha1::digest(Sha1::digest(password.reveal()));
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
            stored(&secrets.agent.password),
            "*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19"
        );
        let sql = restore(&secrets);
        assert!(!sql.contains("odd") && !sql.contains("'password'"), "{sql}");
    }

    #[test]
    fn each_line_is_one_statement_and_people_are_left_alone() {
        let sql = restore(&secrets());
        assert!(sql.lines().all(|line| line.ends_with(';')), "{sql}");
        assert!(sql.starts_with("SET sql_log_bin=0;"), "{sql}");
        assert!(sql.contains("quorate_repl") && !sql.contains("quorate_router"), "{sql}");
        assert!(!sql.contains("'admin'") && !sql.contains("'app'"), "{sql}");
    }
}
