//! Tracks the privileges that a server caches for a connection's lifetime.
//!
//! A server loads global privileges, those on the default database, and the default role at login. Neither `REVOKE` nor
//! a connection reset changes them. Sessions therefore share a connection only if their account's grants were the same
//! at both logins. Each session queries its grants on the primary when it starts, which detects a change however it was
//! made.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

/// Most accounts tracked. Beyond that all are forgotten, which costs each a few new connections.
const ACCOUNTS_MAX: usize = 10_000;

/// The version of its account's privileges with which a connection logged in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PrivilegeVersion {
    /// Not queried yet, or the session is about to log in again.
    NotQueried,
    /// The account can do nothing until it sets a password. Only the primary can report when it has.
    PasswordExpired,
    /// The server did not report the position, the role or the grants. The connection is never shared, and the session
    /// reads on the primary until a new connection there reports them.
    Unknown {
        /// An upper bound: the grants were last changed before this sequence number.
        since: u64,
    },
    /// The grants are known.
    Known {
        /// The grants were last changed at or before this sequence number.
        since: u64,
        /// A hash of the grants.
        grants: u128,
        /// A role is active. It would survive another login on the same connection.
        role: bool,
    },
}

/// A user name, with the client's address if that is passed to the servers.
pub(crate) type AccountKey = (String, Option<IpAddr>);

/// The grants of each account, and the position at which this router first saw them.
#[derive(Debug, Default)]
pub(crate) struct Grants(Mutex<HashMap<AccountKey, (u128, u64)>>);

impl PrivilegeVersion {
    /// The sequence number that a server must have applied for a login there to get these privileges.
    pub(crate) const fn since(self) -> u64 {
        match self {
            Self::Known { since, .. } | Self::Unknown { since } => since,
            Self::NotQueried | Self::PasswordExpired => 0,
        }
    }

    /// Whether the session's reads must run on the primary, because no replica can be shown to have these privileges.
    pub(crate) const fn needs_primary(self) -> bool {
        matches!(self, Self::PasswordExpired | Self::Unknown { .. })
    }

    /// Whether these privileges match the current hash of the account's grants.
    pub(crate) const fn matches_grants(self, current: u128) -> bool {
        matches!(self, Self::Known { grants, .. } if grants == current)
    }

    /// Whether a connection with these privileges can serve a session that needs `wanted`. A new login accepts any
    /// known privileges without a role.
    pub(crate) fn satisfies(self, wanted: Self) -> bool {
        match wanted {
            Self::NotQueried => matches!(self, Self::Known { role: false, .. }),
            Self::Unknown { .. } => false,
            Self::PasswordExpired | Self::Known { .. } => self == wanted,
        }
    }
}

impl Grants {
    /// Records an account's grants at `position`, and returns the position at which this router first saw them.
    pub(crate) fn since(&self, account: AccountKey, grants: u128, position: u64) -> u64 {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if seen.len() >= ACCOUNTS_MAX && !seen.contains_key(&account) {
            seen.clear();
        }
        let (known, since) = seen.entry(account).or_insert((grants, position));
        // A reply that was overtaken by a newer one is not recorded.
        if *known != grants && *since <= position {
            (*known, *since) = (grants, position);
        }
        if *known == grants { *since } else { position }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(user: &str) -> AccountKey {
        (user.to_owned(), None)
    }

    #[test]
    fn grants_that_were_revoked_and_granted_again_are_a_new_version() {
        let grants = Grants::default();
        assert_eq!(grants.since(account("a"), 1, 10), 10);
        assert_eq!(grants.since(account("a"), 1, 20), 10, "nothing has changed");
        assert_eq!(grants.since(account("b"), 2, 20), 20);
        assert_eq!(grants.since(account("a"), 2, 30), 30);
        assert_eq!(grants.since(account("a"), 1, 40), 40);
        assert_eq!(grants.since(account("a"), 2, 35), 35, "an answer that was overtaken");
        assert_eq!(grants.since(account("a"), 1, 50), 40);
    }

    #[test]
    fn a_login_takes_no_connection_with_a_role() {
        let known = |since, role| PrivilegeVersion::Known { since, grants: 1, role };
        assert!(known(1, false).satisfies(known(1, false)) && known(1, true).satisfies(known(1, true)));
        assert!(!known(1, false).satisfies(known(2, false)));
        assert!(
            known(1, false).satisfies(PrivilegeVersion::NotQueried)
                && !known(1, true).satisfies(PrivilegeVersion::NotQueried)
        );
        assert!(
            !PrivilegeVersion::NotQueried.satisfies(PrivilegeVersion::NotQueried)
                && !PrivilegeVersion::PasswordExpired.satisfies(PrivilegeVersion::NotQueried)
        );
    }

    #[test]
    fn unknown_privileges_match_nothing_and_need_the_primary() {
        let unknown = PrivilegeVersion::Unknown { since: 7 };
        assert!(!unknown.satisfies(unknown) && !unknown.satisfies(PrivilegeVersion::NotQueried));
        assert!(!unknown.matches_grants(0));
        assert!(unknown.needs_primary());
        assert_eq!(unknown.since(), 7);
    }

    #[test]
    fn the_accounts_that_are_remembered_are_bounded() {
        let grants = Grants::default();
        for nth in 0..=ACCOUNTS_MAX as u64 {
            grants.since(account(&nth.to_string()), 1, nth);
        }
        assert!(grants.0.lock().unwrap().len() <= ACCOUNTS_MAX);
    }
}
