//! The MariaDB users of the declared accounts. They are changed on the primary, so replicas and backups have them.
//!
//! Inputs: the wanted users, and the server's users and grants. Rule: a user is ours if it has a grant on [`MARKER`], or
//! one of the account's random passwords. Invariant: no other user is changed, and no database is dropped.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, OptsBuilder};
use quorate_mariadb::rotated::identified_via;
use quorate_output::{Exit, Problem};
use quorate_sql::quote::{identifier, literal};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::target::{Target, name_taken};

/// A database that never exists. Unlike a role, a grant on it survives the replacement of `admin` by a restore.
const MARKER: &str = "quorate-account";
const ACCESS_DENIED: u16 = 1045;

/// A wanted user at the host `%`.
#[derive(Serialize, Deserialize)]
pub(super) struct User {
    pub(super) hashes: Vec<String>,
    pub(super) databases: BTreeSet<String>,
}

/// What the server has.
#[derive(Default)]
struct Present {
    /// User, host and the JSON of `mysql.global_priv`.
    users: Vec<(String, String, String)>,
    /// User and database pattern, for the host `%`.
    grants: BTreeSet<(String, String)>,
    databases: BTreeSet<String>,
}

pub(super) async fn apply(target: &Target<BTreeMap<String, User>>) -> anyhow::Result<()> {
    let mut connection = connect(target).await?;
    let users = "SELECT User, Host, CAST(Priv AS CHAR) FROM mysql.global_priv";
    let grants = "SELECT User, Db FROM mysql.db WHERE Host = '%'";
    // The transaction keeps the reads on the primary, if the router splits them.
    connection.query_drop("BEGIN").await?;
    let present = Present {
        users: connection.query(users).await?,
        grants: BTreeSet::from_iter(connection.query(grants).await?),
        databases: BTreeSet::from_iter(connection.query("SHOW DATABASES").await?),
    };
    connection.query_drop("COMMIT").await?;
    for statement in statements(&target.wanted, &present)? {
        connection.query_drop(statement).await?;
    }
    Ok(connection.disconnect().await?)
}

async fn connect(target: &Target<BTreeMap<String, User>>) -> anyhow::Result<Conn> {
    let (host, port) = target
        .address
        .rsplit_once(':')
        .context("the plan has no port for MariaDB")?;
    let options = OptsBuilder::default()
        .ip_or_hostname(host)
        .tcp_port(port.parse()?)
        .user(Some(&target.user))
        .pass(Some(&target.password))
        .prefer_socket(false);
    match Conn::new(options).await {
        Err(mysql_async::Error::Server(error)) if error.code == ACCESS_DENIED => {
            let remedy =
                "if it was changed with ALTER USER, rotate the secret of `admin` with `quorate secrets rotate`";
            Err(
                Problem::new("MariaDB does not accept the site's password for `admin`", remedy)
                    .exiting(Exit::Failure)
                    .into(),
            )
        }
        connected => connected.context("connecting to MariaDB"),
    }
}

/// The statements that are still needed. None contains a password.
fn statements(wanted: &BTreeMap<String, User>, present: &Present) -> Result<Vec<String>, Problem> {
    let mut sql = Vec::new();
    for (name, user) in wanted {
        let (account, login) = (format!("{}@'%'", literal(name)), identified_via(&user.hashes));
        let (hashes, is_locked) = present.login(name).unwrap_or_default();
        let is_ours = present.has_grant(name, MARKER) || user.hashes.iter().any(|it| hashes.contains(it));
        if !is_ours && present.users.iter().any(|(it, ..)| it == name) {
            return Err(name_taken("MariaDB", name));
        }
        if !is_ours {
            sql.push(format!("CREATE USER IF NOT EXISTS {account} {login}"));
        } else if is_locked || hashes != BTreeSet::from_iter(user.hashes.iter().cloned()) {
            sql.push(format!("ALTER USER {account} {login} ACCOUNT UNLOCK"));
        }
        if !present.has_grant(name, MARKER) {
            sql.push(format!("GRANT SHOW VIEW ON {}.* TO {account}", identifier(MARKER)));
        }
        let missing = user.databases.difference(&present.databases);
        sql.extend(missing.map(|it| format!("CREATE DATABASE IF NOT EXISTS {}", identifier(it))));
        // In a grant, `_` matches any character.
        let patterns = BTreeSet::from_iter(user.databases.iter().map(|it| it.replace('_', "\\_")));
        let missing = patterns.iter().filter(|it| !present.has_grant(name, it));
        sql.extend(missing.map(|it| format!("GRANT ALL ON {}.* TO {account}", identifier(it))));
        let excess = present
            .grants
            .iter()
            .filter(|(it, database)| it == name && database != MARKER && !patterns.contains(database));
        sql.extend(excess.map(|(_, it)| format!("REVOKE ALL ON {}.* FROM {account}", identifier(it))));
    }
    let removed = present
        .grants
        .iter()
        .filter(|(name, it)| it == MARKER && !wanted.contains_key(name));
    for (name, _) in removed {
        if present.login(name).is_some_and(|(_, is_locked)| !is_locked) {
            sql.push(format!("ALTER USER {}@'%' ACCOUNT LOCK", literal(name)));
        }
        sql.push(format!("KILL SOFT CONNECTION USER {}", literal(name)));
    }
    Ok(sql)
}

impl Present {
    fn has_grant(&self, user: &str, database: &str) -> bool {
        self.grants.contains(&(user.to_owned(), database.to_owned()))
    }

    /// The hashes of the user at `%`, and whether it is locked.
    fn login(&self, name: &str) -> Option<(BTreeSet<String>, bool)> {
        let (.., stored) = self.users.iter().find(|(user, host, _)| user == name && host == "%")?;
        let stored: Value = serde_json::from_str(stored).ok()?;
        let methods = stored["auth_or"].as_array().into_iter().flatten().chain([&stored]);
        let hashes = methods.filter_map(|it| Some(it["authentication_string"].as_str()?.to_owned()));
        Some((hashes.collect(), stored["account_locked"] == true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shop() -> BTreeMap<String, User> {
        let user = User {
            hashes: vec!["*A".to_owned()],
            databases: ["my_shop".to_owned()].into(),
        };
        [("shop".to_owned(), user)].into()
    }

    fn server(host: &str, hash: &str, grants: &[&str]) -> Present {
        Present {
            users: vec![(
                "shop".to_owned(),
                host.to_owned(),
                format!(r#"{{"authentication_string": "{hash}"}}"#),
            )],
            grants: grants.iter().map(|it| ("shop".to_owned(), (*it).to_owned())).collect(),
            databases: ["my_shop".to_owned()].into(),
        }
    }

    #[test]
    fn another_user_of_that_name_is_refused_but_an_interrupted_creation_is_completed() {
        for host in ["%", "localhost"] {
            assert!(statements(&shop(), &server(host, "*B", &[])).is_err());
        }
        let expected = [
            "GRANT SHOW VIEW ON `quorate-account`.* TO 'shop'@'%'",
            r"GRANT ALL ON `my\_shop`.* TO 'shop'@'%'",
        ];
        assert_eq!(statements(&shop(), &server("%", "*A", &[])).unwrap(), expected);
    }

    #[test]
    fn nothing_is_written_for_a_current_account_or_for_an_undeclared_user_of_the_operator() {
        assert_eq!(
            statements(&shop(), &server("%", "*A", &[MARKER, r"my\_shop"])).unwrap(),
            [""; 0]
        );
        assert_eq!(
            statements(&BTreeMap::new(), &server("%", "*A", &["other"])).unwrap(),
            [""; 0]
        );
    }
}
