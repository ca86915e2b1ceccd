//! The account with which a client logs in.

use std::fmt;

use redis::RedisConnectionInfo;

/// The credentials for logging in.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Account {
    /// The user; `None` means `default`.
    pub user: Option<String>,
    /// The password; without one, no login is sent.
    pub password: Option<String>,
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Account")
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

impl Account {
    pub(crate) fn login(&self) -> RedisConnectionInfo {
        let mut login = RedisConnectionInfo::default();
        if let Some(user) = &self.user {
            login = login.set_username(user);
        }
        if let Some(password) = &self.password {
            login = login.set_password(password);
        }
        login
    }
}
