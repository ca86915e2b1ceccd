//! What a login may do, as far as a server remembers it for the connection's life.
//!
//! Servers look up global rights, those in the default database, and the default role when somebody logs in, and neither `REVOKE` nor a
//! reset of the connection changes them. So connections are shared only by logins between which nothing of that has changed: each
//! session asks the primary for its account's grants as it begins. Whoever changed them, and however, they are others then.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

/// Accounts that are told apart. Beyond them all are forgotten, which costs each a few new connections.
const ACCOUNTS_MAX: usize = 10_000;

/// As of which change of its account's rights a connection was logged in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rights {
    /// Not asked for yet, or the session is about to log in anew.
    Unasked,
    /// The servers let it do nothing before it has set a password: only the primary can tell when that is over.
    Nothing,
    /// These.
    Known {
        /// They are what this transaction left, or an earlier one.
        since: u64,
        /// A hash of the grants.
        grants: u128,
        /// A role is on, which outlives another login on the same connection.
        role: bool,
    },
}

/// Who logs in: a user, and the address if servers are told it.
pub(crate) type Who = (String, Option<IpAddr>);

/// The grants of each account, and the position at which this router first saw them.
#[derive(Debug, Default)]
pub(crate) struct Grants(Mutex<HashMap<Who, (u128, u64)>>);

impl Rights {
    /// What a server must have applied before a login there gives these rights.
    pub(crate) const fn since(self) -> u64 {
        match self {
            Self::Known { since, .. } => since,
            Self::Unasked | Self::Nothing => 0,
        }
    }

    /// Whether an account that has these grants now has these rights.
    pub(crate) const fn are(self, now: u128) -> bool {
        matches!(self, Self::Known { grants, .. } if grants == now)
    }

    /// Whether a connection with these rights may go to a session that wants `wanted`. Who logs in anew takes any but one with a role.
    pub(crate) fn fit(self, wanted: Self) -> bool {
        match wanted {
            Self::Unasked => matches!(self, Self::Known { role: false, .. }),
            _ => self == wanted,
        }
    }
}

impl Grants {
    /// An account has these grants at `position`: since when, as far as this router has seen.
    pub(crate) fn since(&self, who: Who, grants: u128, position: u64) -> u64 {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if seen.len() >= ACCOUNTS_MAX && !seen.contains_key(&who) {
            seen.clear();
        }
        let (known, since) = seen.entry(who).or_insert((grants, position));
        // An answer that was overtaken by a newer one changes nothing.
        if *known != grants && *since <= position {
            (*known, *since) = (grants, position);
        }
        if *known == grants { *since } else { position }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn who(user: &str) -> Who {
        (user.to_owned(), None)
    }

    #[test]
    fn rights_that_were_taken_and_given_again_are_new_ones() {
        let grants = Grants::default();
        assert_eq!(grants.since(who("a"), 1, 10), 10);
        assert_eq!(grants.since(who("a"), 1, 20), 10, "nothing has changed");
        assert_eq!(grants.since(who("b"), 2, 20), 20);
        assert_eq!(grants.since(who("a"), 2, 30), 30);
        assert_eq!(grants.since(who("a"), 1, 40), 40);
        assert_eq!(grants.since(who("a"), 2, 35), 35, "an answer that was overtaken");
        assert_eq!(grants.since(who("a"), 1, 50), 40);
    }

    #[test]
    fn a_login_takes_no_connection_with_a_role() {
        let known = |since, role| Rights::Known { since, grants: 1, role };
        assert!(known(1, false).fit(known(1, false)) && known(1, true).fit(known(1, true)));
        assert!(!known(1, false).fit(known(2, false)));
        assert!(known(1, false).fit(Rights::Unasked) && !known(1, true).fit(Rights::Unasked));
        assert!(!Rights::Unasked.fit(Rights::Unasked) && !Rights::Nothing.fit(Rights::Unasked));
    }

    #[test]
    fn the_accounts_that_are_remembered_are_bounded() {
        let grants = Grants::default();
        for nth in 0..=ACCOUNTS_MAX as u64 {
            grants.since(who(&nth.to_string()), 1, nth);
        }
        assert!(grants.0.lock().unwrap().len() <= ACCOUNTS_MAX);
    }
}
