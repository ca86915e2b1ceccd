//! Reads the server's accounts from `mysql.global_priv`.

use std::fmt;
use std::time::Duration;

use serde_json::{Map, Value};

use crate::error::SqlError;
use crate::session::{Session, cell};

/// The field with a password hash or a public key.
const HASH: &str = "authentication_string";
/// The field with alternative authentication methods.
const ALTERNATIVES: &str = "auth_or";
/// The fields that are not secret. All others are omitted, because a later server version may store more hashes.
const PUBLIC: [&str; 4] = ["plugin", "is_role", "ssl_type", "access"];

/// One account with its hashes, which `Debug` does not show.
pub struct StoredAccount {
    /// Empty for the anonymous user.
    pub user: String,
    /// The host pattern, as stored.
    pub host: String,
    privileges: Value,
}

/// Reads the accounts of one `user`, or all. Like the server, it ignores entries with invalid JSON.
///
/// # Errors
/// If the query fails or exceeds `limit`.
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
    /// The plugin and the stored hash or public key of each authentication method.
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
