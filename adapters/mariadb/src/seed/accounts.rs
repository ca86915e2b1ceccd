//! The accounts of adopted data. Behind an agent every client connects from `localhost` as the agent's OS user, so a login that
//! relies on either would be open to all of them.

use serde_json::{Value, json};

use super::STATEMENT_MAX;
use crate::doctor::definers::host_matches;
use crate::error::SqlError;
use crate::install::native_password_hash;
use crate::secrets::{Account, Secrets};
use crate::session::{Session, cell};
use crate::sql::literal;

/// Has all privileges, and exists only during the conversion.
pub(super) const SETUP_USER: &str = "quorate_setup";
const OPERATION: &str = "convert the accounts";
const NATIVE: &str = "mysql_native_password";
const HASH: &str = "authentication_string";
/// READ ONLY ADMIN, and SUPER, which implies it in accounts that were created before 10.11.
const IGNORES_READ_ONLY: u64 = 1 << 33 | 1 << 15;

/// A row of `mysql.global_priv`.
struct Row {
    user: String,
    host: String,
    privileges: Value,
}

impl Row {
    fn is_role(&self) -> bool {
        self.privileges["is_role"] == true
    }

    fn name(&self) -> String {
        if self.is_role() {
            literal(&self.user)
        } else {
            format!("{}@{}", literal(&self.user), literal(&self.host))
        }
    }
}

/// Statements, and their description for the operator.
#[derive(Default)]
struct Changes {
    /// Direct edits of the grant table. They come first, and need FLUSH PRIVILEGES.
    updates: Vec<String>,
    statements: Vec<String>,
    notes: Vec<String>,
}

fn identified(account: &Account) -> String {
    format!(
        "{}@localhost IDENTIFIED VIA {NATIVE} USING '{}'",
        literal(&account.user),
        native_password_hash(&account.password)
    )
}

/// The `init_file` that creates the setup account, so that no password of the old server is needed.
pub(super) fn setup_script(account: &Account) -> String {
    format!(
        "SET sql_log_bin=0;\nSET GLOBAL strict_password_validation=OFF;\nCREATE OR REPLACE USER {};\n\
         GRANT ALL PRIVILEGES ON *.* TO {SETUP_USER}@localhost WITH GRANT OPTION;\n",
        identified(account)
    )
}

/// Returns the notes. The agent's, replicas' and routers' accounts are set up at every start.
pub(super) async fn convert(session: &mut Session, secrets: &Secrets) -> Result<Vec<String>, SqlError> {
    let sql = "SELECT User, Host, CAST(Priv AS CHAR) FROM mysql.global_priv ORDER BY 1, 2";
    let rows = session.rows(OPERATION, sql, STATEMENT_MAX).await?;
    let rows = rows.iter().filter_map(|row| {
        let privileges = serde_json::from_str(&cell::<String>(row, 2)?)
            .ok()
            .filter(Value::is_object)?;
        Some(Row {
            user: cell(row, 0)?,
            host: cell(row, 1)?,
            privileges,
        })
    });
    let changes = plan(&rows.collect::<Vec<_>>(), secrets);
    for sql in [changes.updates, vec!["FLUSH PRIVILEGES".to_owned()], changes.statements].concat() {
        session.execute(OPERATION, &sql, STATEMENT_MAX).await?;
    }
    Ok(changes.notes)
}

fn plan(rows: &[Row], secrets: &Secrets) -> Changes {
    let mut changes = Changes::default();
    let own = [SETUP_USER, secrets.agent.user.as_str(), secrets.admin.user.as_str()];
    for row in rows
        .iter()
        .filter(|row| row.host != "localhost" || !own.contains(&row.user.as_str()))
    {
        changes.restrict(row);
        let is_reachable = |other: &Row| other.user == row.user && host_matches(&other.host, "localhost");
        if !row.is_role() && !row.user.is_empty() && !rows.iter().any(is_reachable) {
            changes.notes.push(format!(
                "{} does not match `localhost`: it needs RENAME USER, or `server.proxy_protocol` on the routers",
                row.name()
            ));
        }
    }
    let (admin, app) = (&secrets.admin, &secrets.app);
    let name = format!("{}@'localhost'", literal(&admin.user));
    let hash = native_password_hash(&admin.password);
    if rows
        .iter()
        .any(|row| row.user == admin.user && row.privileges[HASH] != hash.as_str())
    {
        changes.notes.push(format!(
            "{name} is Quorate's administrator: its password is now the one in `secrets_dir`"
        ));
    }
    changes.statements.extend([
        format!("CREATE OR REPLACE USER {}", identified(admin)),
        format!("GRANT ALL PRIVILEGES ON *.* TO {name} WITH GRANT OPTION"),
        format!("REVOKE READ ONLY ADMIN ON *.* FROM {name}"),
    ]);
    // An account at `localhost` would take precedence over an existing one at `%`.
    if !rows.iter().any(|row| row.user == app.user) {
        changes.statements.extend([
            format!("CREATE USER {}", identified(app)),
            format!("GRANT ALL PRIVILEGES ON app.* TO {}@localhost", literal(&app.user)),
        ]);
    }
    changes
}

impl Changes {
    fn restrict(&mut self, row: &Row) {
        let name = row.name();
        if row.user.is_empty() {
            self.statements.push(format!("DROP USER {name}"));
            self.notes.push(format!("the anonymous account {name} is dropped"));
            return;
        }
        if row.privileges["access"]
            .as_u64()
            .is_some_and(|access| access & IGNORES_READ_ONLY != 0)
        {
            self.statements
                .push(format!("REVOKE READ ONLY ADMIN ON *.* FROM {name}"));
            self.notes.push(format!(
                "{name} does not keep READ ONLY ADMIN, which would let it write to replicas"
            ));
        }
        if let Some(privileges) = without_local_logins(row) {
            self.updates.push(format!(
                "UPDATE mysql.global_priv SET Priv = {} WHERE User = {} AND Host = {}",
                literal(&privileges.to_string()),
                literal(&row.user),
                literal(&row.host)
            ));
            self.notes.push(format!(
                "{name} can no longer log in without a password; ALTER USER sets one"
            ));
        }
    }
}

/// The account without `unix_socket` and, if it is local, without an empty password. None if it has neither.
fn without_local_logins(row: &Row) -> Option<Value> {
    let mut privileges = row.privileges.clone();
    // Other locked accounts may be unlocked later.
    if row.is_role() || row.user == "mariadb.sys" {
        return None;
    }
    let is_local = ["localhost", "127.0.0.1", "::1"].contains(&row.host.as_str());
    let disable = |method: &mut Value| {
        let text = |key: &str| method[key].as_str().unwrap_or_default();
        let is_empty = ["", NATIVE, "mysql_old_password"].contains(&text("plugin")) && text(HASH).is_empty();
        if text("plugin") == "unix_socket" || (is_local && is_empty) {
            // MariaDB's own way to write a password that never matches.
            method["plugin"] = json!(NATIVE);
            method[HASH] = json!("invalid");
        }
    };
    disable(&mut privileges);
    // An empty object among the alternatives stands for the main method.
    if let Some(alternatives) = privileges.get_mut("auth_or").and_then(Value::as_array_mut) {
        alternatives.retain(|method| method["plugin"] != "unix_socket");
        alternatives
            .iter_mut()
            .filter(|method| method["plugin"].is_string())
            .for_each(disable);
    }
    if privileges["auth_or"] == json!([{}]) {
        privileges.as_object_mut()?.remove("auth_or");
    }
    (privileges != row.privileges).then_some(privileges)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converted(host: &str, privileges: Value) -> Option<Value> {
        without_local_logins(&Row {
            user: "u".to_owned(),
            host: host.to_owned(),
            privileges,
        })
    }

    #[test]
    fn only_logins_that_trust_the_local_machine_are_removed() {
        let password = |hash: &str| json!({"plugin": NATIVE, HASH: hash});
        assert_eq!(converted("localhost", json!({})), Some(password("invalid")));
        assert_eq!(
            converted("%", json!({"plugin": "unix_socket"})),
            Some(password("invalid"))
        );
        let either = json!({"plugin": NATIVE, HASH: "*1", "auth_or": [{"plugin": "unix_socket"}, {}]});
        assert_eq!(converted("localhost", either), Some(password("*1")));
        assert_eq!(converted("localhost", password("*1")), None);
        assert_eq!(converted("localhost", json!({"plugin": "pam"})), None);
        assert_eq!(converted("%", password("")), None);
    }
}
