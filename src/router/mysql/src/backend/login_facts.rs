//! Reads the settings that a server fixes at login: privileges, connection limit and variable values.
//!
//! A `Backend` is a connection to a server, logged in as a session's user. Its `defaults` are its variable values after
//! a login or reset.

use std::sync::Arc;

use bytes::Bytes;

use super::connection::ConnectionLost;
use super::pooled::Backend;
use crate::session::defaults::SessionDefaults;
use crate::wire::checksum::Checksum;

/// The binlog's sequence number in GTID domain 0, the replicated one; negative if a role is enabled.
const POSITION: &str = "CONCAT(IF(CURRENT_ROLE() IS NULL,'','-'),SUBSTRING_INDEX(SUBSTRING_INDEX(SUBSTRING_INDEX(\
                        CONCAT(',',@@GLOBAL.gtid_binlog_pos),',0-',-1),',',1),'-',-1))";
/// `ER_MUST_CHANGE_PASSWORD`.
const PASSWORD_EXPIRED: u16 = 1820;

/// An account's privileges, as of a position.
#[derive(Debug, Clone, Copy)]
pub(super) struct Privileges {
    /// A hash of `SHOW GRANTS`.
    pub(super) grants: u128,
    pub(super) position: u64,
    pub(super) has_role: bool,
}

impl Backend {
    /// For a connection that has just logged in. Returns none if the user must change the password first.
    pub(super) async fn read_login_settings(&mut self) -> Result<Option<Privileges>, ConnectionLost> {
        let defaults = SessionDefaults::of_connection(&self.accepted.version);
        let settings = format!("SELECT {POSITION},@@SESSION.max_user_connections,{defaults} LIMIT 1");
        self.connection.put_query(b"SHOW GRANTS");
        self.connection.put_query(settings.as_bytes());
        self.connection.flush().await?;
        let grants = self.connection.next_rows().await?;
        let settings = self.connection.next_rows().await?.ok();
        let mut grants = match grants {
            Ok(grants) => grants.rows,
            Err(((PASSWORD_EXPIRED, _), _)) => return Ok(None),
            Err(_) => return Err(ConnectionLost::STATE_REFUSED),
        };
        // Servers list the grants in different orders.
        grants.sort_unstable();
        let grants: Vec<Bytes> = grants.into_iter().flatten().flatten().collect();
        let value = |column| settings.as_ref()?.value(column);
        let number = |column| std::str::from_utf8(value(column)?).ok()?.parse::<i64>().ok();
        self.has_connection_limit = number(1).is_some_and(|limit| limit != 0);
        self.set_defaults(value(2));
        let position = number(0).unwrap_or_default();
        Ok(Some(Privileges {
            grants: Checksum::of(&grants.join(&b'\n')),
            position: position.unsigned_abs(),
            has_role: position < 0,
        }))
    }

    /// Reads the variable values of a connection that was just reset.
    pub(crate) async fn read_defaults(&mut self) -> Result<(), ConnectionLost> {
        let sql = format!(
            "SELECT {} LIMIT 1",
            SessionDefaults::of_connection(&self.accepted.version)
        );
        let result = self.connection.rows(sql.as_bytes()).await?.ok();
        self.set_defaults(result.as_ref().and_then(|result| result.value(0)));
        Ok(())
    }

    /// Keeps sharing the server's copy if the values are equal.
    fn set_defaults(&mut self, value: Option<&[u8]>) {
        let known = &mut self.connection.state.defaults;
        if let Some(defaults) = value
            .and_then(SessionDefaults::parse)
            .filter(|defaults| *defaults != **known)
        {
            *known = Arc::new(defaults);
        }
    }
}
