//! Accounts: reading them, adapting them to a tier, and locking them.

use quorate_copy::Session;
use quorate_mariadb::secrets::{AGENT_USER, REPLICATION_USER, ROUTER_USER};
use quorate_sql::quote::identifier;
use serde_json::{Map, Value, json};

use crate::binlog::OWN_THREAD;
use crate::error::{Error, Result};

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
    pub(crate) entry: Value,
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
