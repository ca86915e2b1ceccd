//! The login policy of a client connection: which accounts it may use, and whether it may send a PROXY header.
//!
//! Quorate's own accounts exist on every server and have privileges that no application has. Their passwords are on the
//! database hosts, and the routers' password is beside each application. They are therefore refused for application
//! logins through any router port. Only a router may declare a client's address.

use quorate_api::link::LoginAs;
use quorate_mariadb::secrets::{AGENT_USER, REPLICATION_USER, ROUTER_USER};

use super::reader::packet;
use crate::mariadb::durability::REFUSAL;

/// The start of an error packet with ER_ACCESS_DENIED_ERROR.
const ACCESS_DENIED: &[u8] = b"\xff\x15\x04#28000";
/// The same with ER_SPECIFIC_ACCESS_DENIED_ERROR.
const OPERATION_DENIED: &[u8] = b"\xff\xcb\x04#42000";

/// The login policy of one connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LoginPolicy {
    /// A PROXY header may still come.
    pub(super) header: bool,
    /// The routers' own account may log in.
    router: bool,
    /// The router did not declare the kind of login.
    undeclared: bool,
}

/// An error that closes a connection. It is sent to the client and logged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Denied {
    /// Sequence number of the packet that the client expects.
    sequence: u8,
    error: &'static [u8],
    pub(super) why: String,
}

impl LoginPolicy {
    /// The policy for a client that connects without a router.
    pub(super) const DIRECT: Self = Self {
        header: false,
        router: false,
        undeclared: false,
    };

    /// The policy for the kind of login that the router declared. An older router declares none and gets the
    /// permissions of both kinds.
    pub(super) fn of(login: Option<&LoginAs>) -> Self {
        match login {
            None => Self {
                header: true,
                router: true,
                undeclared: true,
            },
            Some(LoginAs::Router) => Self {
                header: false,
                router: true,
                undeclared: false,
            },
            Some(LoginAs::Application { sends_proxy_header }) => Self {
                header: *sends_proxy_header,
                router: false,
                undeclared: false,
            },
        }
    }

    /// Whether a login as `user` is that of an [outdated](super::outdated) router, one too old to check passwords with
    /// this agent.
    pub(super) fn is_outdated_router(self, user: &[u8]) -> bool {
        self.undeclared && user == ROUTER_USER.as_bytes()
    }

    /// Returns the error if `user` may not log in. `sequence` is the number of the packet that contains the name.
    pub(super) fn denies(self, user: &[u8], sequence: u8) -> Option<Denied> {
        let normalized = normalize(user);
        let mut denied = vec![AGENT_USER, REPLICATION_USER];
        if !self.router {
            denied.push(ROUTER_USER);
        }
        let user = denied.into_iter().find(|denied| denied.as_bytes() == normalized)?;
        Some(Denied {
            sequence: sequence.wrapping_add(1),
            error: ACCESS_DENIED,
            why: format!("Access denied for user '{user}': the account is Quorate's own, and not for clients"),
        })
    }
}

impl Denied {
    /// For a PROXY header that no router has written.
    pub(super) fn header() -> Self {
        Self {
            sequence: 2,
            error: ACCESS_DENIED,
            why: "Access denied: a PROXY header is accepted from addresses in the router's `listen.proxy_from` only"
                .to_owned(),
        }
    }

    /// For a command that would keep writes from the replicas. `sequence` is the number of its last packet.
    pub(super) fn unlogged(sequence: u8) -> Self {
        Self {
            sequence: sequence.wrapping_add(1),
            error: OPERATION_DENIED,
            why: REFUSAL.to_owned(),
        }
    }

    /// The error packet for the client.
    pub(super) fn packet(&self) -> Vec<u8> {
        packet(self.sequence, self.error, self.why.as_bytes())
    }
}

/// Normalizes a user name as the server does. In the character set `filename`, `@0071` is a `q`. The server also strips
/// single quotes around a name and stops at the first NUL.
fn normalize(user: &[u8]) -> Vec<u8> {
    let mut normalize = Vec::with_capacity(user.len());
    let mut rest = user;
    while let Some((first, tail)) = rest.split_first() {
        let code = tail.get(..4).filter(|_| *first == b'@');
        let code = code.and_then(|code| std::str::from_utf8(code).ok());
        match code.and_then(|code| u8::from_str_radix(code, 16).ok()) {
            Some(letter) => {
                normalize.push(letter);
                rest = tail.get(4..).unwrap_or_default();
            }
            None => {
                normalize.push(*first);
                rest = tail;
            }
        }
    }
    let unquoted = normalize.strip_prefix(b"'").and_then(|name| name.strip_suffix(b"'"));
    unquoted
        .unwrap_or(&normalize)
        .iter()
        .copied()
        .take_while(|byte| *byte != 0)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_routers_use_the_router_account_and_other_internal_accounts_are_refused() {
        let application = LoginPolicy::of(Some(&LoginAs::Application {
            sends_proxy_header: false,
        }));
        let router = LoginPolicy::of(Some(&LoginAs::Router));
        for terms in [application, router, LoginPolicy::of(None), LoginPolicy::DIRECT] {
            for user in [
                "quorate_agent",
                "quorate_repl",
                "@0071uorate@005fagent",
                "'quorate_agent'",
                "@0027quorate_repl@0027",
                "quorate_agent@0000x",
            ] {
                assert!(terms.denies(user.as_bytes(), 1).is_some(), "{user} {terms:?}");
            }
            for user in ["app", "admin", "", "quorate_agents", "me@example.org", "@"] {
                assert_eq!(terms.denies(user.as_bytes(), 1), None);
            }
        }
        assert!(
            application.denies(b"quorate_router", 1).is_some()
                && LoginPolicy::DIRECT.denies(b"quorate_router", 1).is_some()
        );
        assert_eq!(router.denies(b"quorate_router", 1), None);
        assert_eq!(
            LoginPolicy::of(None).denies(b"quorate_router", 1),
            None,
            "older routers keep working"
        );
    }

    #[test]
    fn the_refusal_is_the_servers_error_under_the_next_number() {
        let packet = LoginPolicy::DIRECT.denies(b"quorate_repl", 1).unwrap().packet();
        assert_eq!(packet[3..13], *b"\x02\xff\x15\x04#28000");
        assert_eq!(usize::from(packet[0]) + 4, packet.len());
    }
}
