//! The passwords that `quorate secrets rotate` has changed. Every server start sets them, without the binlog, so they also
//! hold on a node that was rebuilt, or restored from an older backup.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::install::password_hash;
use crate::secrets::SecretError;
use crate::sql::literal;

/// The file in an agent's `secrets_dir`. It contains hashes, but no passwords.
pub const FILE: &str = "rotated.json";
/// The hosts at which Quorate creates accounts.
const HOSTS: [&str; 2] = ["localhost", "%"];
/// The users whose passwords are the operator's to change, until they are rotated.
const OPERATORS_USERS: [&str; 2] = ["admin", "app"];

/// The content of [`FILE`].
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rotated {
    /// The accepted hashes by user: one after a rotation, and two during one.
    users: BTreeMap<String, Vec<String>>,
    /// The oldest valid generation of each declared account. A change restarts the server, which closes all sessions.
    accounts: BTreeMap<String, u32>,
}

impl Rotated {
    /// Makes these the passwords of `user`, oldest first.
    pub fn accept(&mut self, user: &str, passwords: impl IntoIterator<Item: AsRef<str>>) {
        let hashes = passwords.into_iter().map(|it| password_hash(it.as_ref())).collect();
        self.users.insert(user.to_owned(), hashes);
    }

    /// Records that a declared account's passwords before `generation` are revoked.
    pub fn revoke(&mut self, account: &str, generation: u32) {
        self.accounts.insert(account.to_owned(), generation);
    }

    /// Whether the next start would replace `stored`, the hash of an account whose rotation is finished.
    pub(crate) fn would_reset(&self, user: &str, host: &str, stored: &str) -> bool {
        let hashes = self.users.get(user).filter(|_| HOSTS.contains(&host));
        matches!(hashes.map(Vec::as_slice), Some([hash]) if hash != stored)
    }

    pub(crate) fn read(path: &Path) -> Result<Self, SecretError> {
        let path = path.to_owned();
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|_| SecretError::Rotated { path }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(source) => Err(SecretError::Read { path, source }),
        }
    }

    /// The lines for `init_file`.
    pub(crate) fn statements(&self) -> String {
        let users = self.users.iter().filter(|(_, hashes)| !hashes.is_empty());
        users
            .flat_map(|(user, hashes)| HOSTS.map(|host| statement(user, host, hashes)))
            .collect()
    }
}

impl std::fmt::Debug for Rotated {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.users.keys()).finish()
    }
}

/// The clause of `ALTER USER` that accepts each of these `mysql_native_password` hashes.
#[must_use]
pub fn identified_via(hashes: &[String]) -> String {
    let methods = hashes
        .iter()
        .map(|it| format!("mysql_native_password USING {}", literal(it)));
    format!("IDENTIFIED VIA {}", Vec::from_iter(methods).join(" OR "))
}

/// Alters an account if it exists and differs.
///
/// The operator may have changed the password of `app` or `admin` with `ALTER USER`, and the applications then use that
/// one. So during a rotation, their stored password takes the place of the old one. It cannot be a third: most clients
/// accept only one authentication switch.
fn statement(user: &str, host: &str, hashes: &[String]) -> String {
    let has = |hash: &String| format!("LOCATE({},Priv)>0", literal(hash));
    let account = format!("{}@{}", literal(user), literal(host));
    // In hexadecimal, the text needs no second level of quoting, whatever the `sql_mode`.
    let text = |text: String| {
        let digits = String::from_iter(text.bytes().map(|byte| format!("{byte:02X}")));
        format!("CONVERT(x'{digits}' USING utf8mb4)")
    };
    let exact = text(format!("ALTER USER {account} {}", identified_via(hashes)));
    let (is_current, alter) = match hashes {
        [only] => (format!("{} AND NOT JSON_EXISTS(Priv,'$.auth_or[1]')", has(only)), exact),
        [_, new] if OPERATORS_USERS.contains(&user) => {
            let stored = "JSON_VALUE(Priv,'$.authentication_string')";
            let kept = format!("CONCAT(JSON_VALUE(Priv,'$.plugin'),' USING ',QUOTE({stored}))");
            let before = text(format!("ALTER USER {account} IDENTIFIED VIA "));
            let after = text(format!(" OR mysql_native_password USING {}", literal(new)));
            (
                has(new),
                format!("IF({stored}<>'',CONCAT({before},{kept},{after}),{exact})"),
            )
        }
        _ => (Vec::from_iter(hashes.iter().map(has)).join(" AND "), exact),
    };
    format!(
        "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; SET @alter=NULL; \
         SET @alter=(SELECT {alter} FROM mysql.global_priv WHERE User={} AND Host={} AND NOT ({is_current})); \
         IF @alter IS NOT NULL THEN EXECUTE IMMEDIATE @alter; END IF; END;\n",
        literal(user),
        literal(host)
    )
}
