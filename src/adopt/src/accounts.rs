//! Copies accounts, roles and privileges through the grant tables.
//!
//! GRANT cannot do it: the tier's administrator lacks READ ONLY ADMIN, so it cannot grant ALL, and table privileges
//! need their tables to exist.

use mysql_async::Row;
use quorate_copy::{Session, list};
use quorate_mariadb::secrets::{AGENT_USER, REPLICATION_USER, ROUTER_USER};
use quorate_sql::quote::{identifier, literal};
use serde_json::{Map, Value, json};

use crate::binlog::OWN_THREAD;
use crate::error::{Error, Result};
use crate::state::State;

const GRANT_TABLES: [&str; 6] = [
    "db",
    "tables_priv",
    "columns_priv",
    "procs_priv",
    "proxies_priv",
    "roles_mapping",
];
/// Never copied. An anonymous account at localhost would shadow every account at `%`.
const RESERVED: [&str; 5] = ["", "mariadb.sys", AGENT_USER, REPLICATION_USER, ROUTER_USER];
const SUPER: u64 = 1 << 15;
const READ_ONLY_ADMIN: u64 = 1 << 33;
/// The privileges of an entry without a `version_id`, and all those of 10.11.
const LEGACY_PRIVILEGES: u64 = (1 << 30) - 1;
const ALL_PRIVILEGES: u64 = (1 << 39) - 1;
const VERSION_10_11: u64 = 101_100;
const NATIVE: &str = "mysql_native_password";
const HASH: &str = "authentication_string";

/// A row of `mysql.global_priv`.
pub(crate) struct Account {
    pub(crate) user: String,
    pub(crate) host: String,
    /// A JSON object.
    entry: Value,
}

impl Account {
    pub(crate) async fn read_all(session: &mut Session) -> Result<Vec<Self>> {
        let rows: Vec<(String, String, String)> = session
            .all("SELECT User, Host, Priv FROM mysql.global_priv ORDER BY 1, 2")
            .await?;
        let accounts =
            rows.into_iter().map(
                |(user, host, entry)| match serde_json::from_str::<Map<String, Value>>(&entry) {
                    Ok(entry) => Ok(Self {
                        user,
                        host,
                        entry: entry.into(),
                    }),
                    Err(_) => Err(Error::failed(format!(
                        "the entry of {user}@{host} in mysql.global_priv is not a JSON object"
                    ))),
                },
            );
        accounts.collect()
    }

    /// As `CURRENT_USER()` returns it.
    pub(crate) fn name(&self) -> String {
        format!("{}@{}", self.user, self.host)
    }

    pub(crate) fn quoted(&self) -> String {
        format!("{}@{}", identifier(&self.user), identifier(&self.host))
    }

    pub(crate) fn can_log_in(&self) -> bool {
        self.entry["is_role"] != true && self.entry["account_locked"] != true
    }

    pub(crate) fn is_reserved(&self) -> bool {
        is_reserved(&self.user)
    }

    /// Removes what is unsafe in a tier. Returns notes on each change, and on what prevents a login through a router.
    pub(crate) fn adapt(&mut self) -> Vec<&'static str> {
        let mut notes = Vec::new();
        if self.revoke_read_only_admin() {
            notes.push(
                "lose READ ONLY ADMIN (and SUPER, where it implies that), which would let them write to replicas",
            );
        }
        if self.entry["is_role"] == true {
            return notes;
        }
        let local = matches!(self.host.as_str(), "localhost" | "::1") || self.host.starts_with("127.");
        let mut disabled = disable_passwordless(&mut self.entry, local);
        let alternatives = self.entry.get_mut("auth_or").and_then(Value::as_array_mut);
        // An empty alternative refers to the main method.
        for method in alternatives
            .into_iter()
            .flatten()
            .filter(|method| method.get("plugin").is_some())
        {
            disabled |= disable_passwordless(method, local);
        }
        if disabled {
            notes
                .push("lose their unix_socket or passwordless login, because every client of a router counts as local");
        }
        if !matches!(self.host.as_str(), "localhost" | "%") {
            notes.push("match only if the routers set server.proxy_protocol and the host is the client's IP address");
        }
        if self.entry["ssl_type"].as_u64().is_some_and(|kind| kind > 0) {
            notes.push(
                "require TLS and cannot log in through a router; use REQUIRE NONE and the routers' client_tls.required",
            );
        }
        if self.entry["plugin"].as_str().is_some_and(|plugin| plugin != NATIVE) {
            notes.push("do not use mysql_native_password; see docs/security.md for the plugins that routers support");
        }
        notes
    }

    fn revoke_read_only_admin(&mut self) -> bool {
        let access = self.entry["access"].as_u64().unwrap_or(0);
        let legacy = self.entry["version_id"].as_u64().unwrap_or(0) < VERSION_10_11;
        let kept = if legacy && (access == u64::MAX || access == LEGACY_PRIVILEGES) {
            self.entry["version_id"] = json!(VERSION_10_11);
            ALL_PRIVILEGES
        } else if legacy {
            access & !SUPER
        } else {
            access
        };
        self.entry["access"] = json!(kept & !READ_ONLY_ADMIN);
        self.entry["access"] != access
    }
}

pub(crate) fn is_reserved(user: &str) -> bool {
    RESERVED.contains(&user)
}

/// Locks or unlocks quoted accounts on all nodes of the tier.
pub(crate) async fn alter(tier: &mut Session, accounts: &[String], action: &str) -> Result<()> {
    if !accounts.is_empty() {
        let thread: u64 = tier.one("SELECT @@pseudo_thread_id").await?;
        tier.run(format!("SET pseudo_thread_id={OWN_THREAD}")).await?;
        tier.run(format!("ALTER USER IF EXISTS {} ACCOUNT {action}", accounts.join(", ")))
            .await?;
        tier.run(format!("SET pseudo_thread_id={thread}")).await?;
    }
    Ok(())
}

fn disable_passwordless(method: &mut Value, local: bool) -> bool {
    let unsafe_login = match method["plugin"].as_str().unwrap_or_default() {
        "unix_socket" => true,
        "" | NATIVE | "mysql_old_password" => local && method[HASH].as_str().is_none_or(str::is_empty),
        _ => false,
    };
    if unsafe_login {
        method["plugin"] = json!(NATIVE);
        method[HASH] = json!("invalid");
    }
    unsafe_login
}

/// Replaces the tier's accounts that share a user name with the source's, since `app@localhost` would shadow `app@%`.
/// All copies are locked.
pub(crate) async fn copy(source: &mut Session, tier: &mut Session, state: &mut State) -> Result<()> {
    let administrator: String = tier.one("SELECT CURRENT_USER()").await?;
    let migrator: String = source.one("SELECT CURRENT_USER()").await?;
    let mut accounts = Account::read_all(source).await?;
    accounts.retain(|account| !account.is_reserved() && account.name() != administrator);
    state.users.extend(accounts.iter().map(|account| account.user.clone()));
    let unlock = accounts
        .iter()
        .filter(|account| account.can_log_in() && account.name() != migrator);
    state.unlock = unlock.map(Account::quoted).collect();
    state
        .tier_accounts
        .retain(|name| accounts.iter().all(|account| account.quoted() != *name));
    state.unlock.extend(state.tier_accounts.iter().cloned());
    state.save(tier).await?;
    if state.users.is_empty() {
        return Ok(());
    }
    let users = list(state.users.iter().map(|user| literal(user)));
    let copied = format!(
        "User IN ({users}) AND CONCAT(User, '@', Host) <> {}",
        literal(&administrator)
    );
    // Routers check logins against this table, so an account that stays is replaced, never absent.
    let kept = list(
        accounts
            .iter()
            .map(Account::name)
            .chain([administrator])
            .map(|name| literal(&name)),
    );
    let mut entries = Vec::new();
    for mut account in accounts {
        account.adapt();
        if account.can_log_in() {
            account.entry["account_locked"] = json!(true);
        }
        entries.push(list(
            [account.host, account.user, account.entry.to_string()].map(|text| literal(&text)),
        ));
    }
    tier.run(format!(
        "DELETE FROM mysql.global_priv WHERE {copied} AND CONCAT(User, '@', Host) NOT IN ({kept})"
    ))
    .await?;
    replace(tier, "global_priv (Host, User, Priv)", &entries).await?;
    for table in GRANT_TABLES {
        let rows: Vec<Row> = source
            .all(&format!("SELECT * FROM mysql.{table} WHERE {copied}"))
            .await?;
        tier.run(format!("DELETE FROM mysql.{table} WHERE {copied}")).await?;
        let Some(first) = rows.first() else { continue };
        let columns = list(first.columns_ref().iter().map(|column| identifier(&column.name_str())));
        let values = |row: &Row| {
            list(
                (0..row.len())
                    .filter_map(|index| row.as_ref(index))
                    .map(|value| value.as_sql(false)),
            )
        };
        replace(
            tier,
            &format!("{table} ({columns})"),
            &rows.iter().map(values).collect::<Vec<_>>(),
        )
        .await?;
    }
    Ok(tier.run("FLUSH PRIVILEGES").await?)
}

async fn replace(tier: &mut Session, table: &str, rows: &[String]) -> Result<()> {
    for chunk in rows.chunks(500) {
        tier.run(format!("REPLACE INTO mysql.{table} VALUES ({})", chunk.join("), (")))
            .await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn adapted(entry: Value) -> Value {
        let mut account = Account {
            user: "u".to_owned(),
            host: "localhost".to_owned(),
            entry,
        };
        account.adapt();
        account.entry
    }

    #[test]
    fn root_keeps_its_password_but_not_its_socket_login() {
        let root = adapted(
            json!({"access": u64::MAX, "plugin": NATIVE, HASH: "*1", "auth_or": [{}, {"plugin": "unix_socket"}]}),
        );
        assert_eq!(root[HASH], "*1");
        assert_eq!(root["auth_or"], json!([{}, {"plugin": NATIVE, HASH: "invalid"}]));
        assert_eq!(root["access"], ALL_PRIVILEGES & !READ_ONLY_ADMIN);
        assert_eq!(adapted(json!({}))[HASH], "invalid");
    }

    #[test]
    fn super_is_revoked_only_where_it_bypasses_read_only() {
        assert_eq!(
            adapted(json!({"access": SUPER | 1, "version_id": 100_612}))["access"],
            1
        );
        assert_eq!(
            adapted(json!({"access": SUPER, "version_id": 101_119}))["access"],
            SUPER
        );
    }
}
