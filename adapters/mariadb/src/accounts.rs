//! The server's accounts, as it keeps them in `mysql.global_priv`.

use std::fmt;
use std::time::Duration;

use serde_json::{Map, Value};

use crate::error::SqlError;
use crate::session::{Session, cell};

/// The field with a password hash or a public key.
const HASH: &str = "authentication_string";
/// The field with further ways to log in.
const ALTERNATIVES: &str = "auth_or";
/// Fields that are no secret. Others are left out: a later server may keep more hashes.
const PUBLIC: [&str; 4] = ["plugin", "is_role", "ssl_type", "access"];

/// One account with its hashes, which `Debug` does not show.
pub struct StoredAccount {
    /// Empty for the anonymous user.
    pub user: String,
    /// As the server writes it.
    pub host: String,
    privileges: Value,
}

/// Reads the accounts of one `user`, or all. Entries that are no JSON are left out, as the server does.
///
/// # Errors
/// If the server refuses, or does not answer within `limit`.
pub async fn read(session: &mut Session, user: Option<&str>, limit: Duration) -> Result<Vec<StoredAccount>, SqlError> {
    let mut sql = "SELECT User, Host, CAST(Priv AS CHAR) FROM mysql.global_priv".to_owned();
    if let Some(user) = user {
        // The name comes from another host. In hexadecimal it is harmless in every `sql_mode` and character set.
        let digits: String = user.bytes().map(|byte| format!("{byte:02X}")).collect();
        sql.push_str(&format!(" WHERE HEX(User)='{digits}'"));
    }
    let rows = session.rows("read the accounts", &sql, limit).await?;
    let accounts = rows.iter().filter_map(|row| {
        Some(StoredAccount {
            user: cell(row, 0)?,
            host: cell(row, 1)?,
            privileges: serde_json::from_str(&cell::<String>(row, 2)?).ok()?,
        })
    });
    Ok(accounts.collect())
}

impl StoredAccount {
    /// Each way to log in: the plugin, and the hash or key that the server keeps for it.
    pub fn hashes(&self) -> impl Iterator<Item = (&str, &str)> {
        let alternatives = self.privileges[ALTERNATIVES].as_array().into_iter().flatten();
        let methods = std::iter::once(&self.privileges).chain(alternatives);
        methods.filter_map(|method| Some((method["plugin"].as_str().unwrap_or_default(), method[HASH].as_str()?)))
    }

    /// The account's JSON with `withheld` for each hash. An empty one stays empty: it means that there is no password.
    #[must_use]
    pub fn without_hashes(&self) -> String {
        redact(&self.privileges).to_string()
    }
}

fn redact(method: &Value) -> Value {
    let fields = method.as_object().into_iter().flatten().filter_map(|(name, value)| {
        let shown = match name.as_str() {
            HASH if value == "" => value.clone(),
            HASH => "withheld".into(),
            ALTERNATIVES => value.as_array()?.iter().map(redact).collect(),
            name => PUBLIC.contains(&name).then(|| value.clone())?,
        };
        Some((name.clone(), shown))
    });
    fields.collect::<Map<_, _>>().into()
}

impl fmt::Debug for StoredAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.user, self.host)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn no_hash_is_left_wherever_the_server_keeps_one() {
        let stored = json!({"access": 1, "plugin": "ed25519", HASH: "key", "old_passwords": ["*1"],
            "auth_or": [{}, {"plugin": "a", HASH: "*2"}, {"plugin": "b", HASH: ""}]});
        let shown = json!({"access": 1, "plugin": "ed25519", HASH: "withheld",
            "auth_or": [{}, {"plugin": "a", HASH: "withheld"}, {"plugin": "b", HASH: ""}]});
        assert_eq!(redact(&stored), shown);
    }
}
