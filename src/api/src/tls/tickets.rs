//! TLS session resumption, which cuts the cost of a connection to a third.
//!
//! After a primary fails, many sessions of a router dial the same few agents at once. A server therefore issues several
//! stateless tickets per handshake; a server-side session store would fill up after a few dozen connections. A client
//! keeps as many as one failover may need. Both sides discard their state when a reload changes anything, so that a
//! ticket cannot admit a peer whose authority is no longer trusted.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::sync::{Mutex, PoisonError};

use rustls::NamedGroup;
use rustls::client::Tls13ClientSessionValue;
use rustls_pki_types::ServerName;

/// The tickets issued per handshake. Each dial uses one, so eight full handshakes save the following 24.
pub(super) const PER_HANDSHAKE: usize = 4;
/// The tickets kept per server, about 2 KiB each. A router makes at most 64 dials at once.
const TICKETS_MAX: usize = 128;
/// The number of servers with cached tickets: three agents, three supervisors, and some former ones.
const SERVERS_MAX: usize = 16;

/// Tickets of the servers that this process dials.
#[derive(Default)]
pub(super) struct SessionTicketCache(Mutex<HashMap<ServerName<'static>, ServerTickets>>);

/// The cached session state of one server.
#[derive(Default)]
struct ServerTickets {
    group: Option<NamedGroup>,
    /// The newest is at the end.
    tickets: VecDeque<Tls13ClientSessionValue>,
}

impl SessionTicketCache {
    /// Remembers the key exchange group that a server chose.
    pub(super) fn set_group(&self, server: ServerName<'static>, group: NamedGroup) {
        self.edit(server, |cached| cached.group = Some(group));
    }

    /// The key exchange group that a server chose last.
    pub(super) fn group(&self, server: &ServerName<'_>) -> Option<NamedGroup> {
        let servers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        servers.get(&server.to_owned()).and_then(|cached| cached.group)
    }

    /// Stores a ticket. At the limit, the server's oldest one is dropped.
    pub(super) fn insert(&self, server: ServerName<'static>, ticket: Tls13ClientSessionValue) {
        self.edit(server, |cached| {
            if cached.tickets.len() >= TICKETS_MAX {
                cached.tickets.pop_front();
            }
            cached.tickets.push_back(ticket);
        });
    }

    /// Removes and returns a server's newest ticket.
    pub(super) fn take(&self, server: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        let mut servers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        servers.get_mut(server)?.tickets.pop_back()
    }

    fn edit(&self, server: ServerName<'static>, change: impl FnOnce(&mut ServerTickets)) {
        let mut servers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if servers.len() >= SERVERS_MAX && !servers.contains_key(&server) {
            servers.clear();
        }
        change(servers.entry(server).or_default());
    }
}

impl fmt::Debug for SessionTicketCache {
    /// Without the secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionTicketCache").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::{ClientConfig, ClientConnection, HandshakeKind, ServerConfig, ServerConnection};

    use super::*;
    use crate::pki::Authority;
    use crate::tls::{Role, Tls, server_name};

    /// Connects the two, and returns the kind of handshake.
    fn connect(router: &Arc<ClientConfig>, agent: &Arc<ServerConfig>) -> HandshakeKind {
        let name = server_name(Role::Agent, Some("m1")).unwrap();
        let mut client = ClientConnection::new(router.clone(), name).unwrap();
        let mut server = ServerConnection::new(agent.clone()).unwrap();
        let mut bytes = Vec::new();
        while client.wants_write() || server.wants_write() {
            bytes.clear();
            client.write_tls(&mut bytes).unwrap();
            let mut sent = &bytes[..];
            while !sent.is_empty() {
                server.read_tls(&mut sent).unwrap();
                server.process_new_packets().unwrap();
            }
            bytes.clear();
            server.write_tls(&mut bytes).unwrap();
            let mut sent = &bytes[..];
            while !sent.is_empty() {
                client.read_tls(&mut sent).unwrap();
                client.process_new_packets().unwrap();
            }
        }
        assert!(server.peer_certificates().is_some_and(|certs| !certs.is_empty()));
        assert_eq!(client.handshake_kind(), server.handshake_kind());
        server.handshake_kind().unwrap()
    }

    #[test]
    fn handshakes_resume_from_tickets_until_the_certificates_change() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::create(dir.path(), "test").unwrap();
        let load = |role, name| Tls::load(&authority.issue(role, name, &[]).unwrap()).unwrap();
        let (router, agent) = (load(Role::Router, "r1"), load(Role::Agent, "m1"));
        let (dials, listens) = (router.client(), agent.server_mutual());
        assert_eq!(connect(&dials, &listens), HandshakeKind::Full);
        for _ in 0..300 {
            assert_eq!(connect(&dials, &listens), HandshakeKind::Resumed);
        }
        let name = server_name(Role::Agent, Some("m1")).unwrap();
        let cached = |tls: &Tls| {
            tls.current
                .load()
                .ticket_cache
                .0
                .lock()
                .unwrap()
                .get(&name)
                .map_or(0, |cached| cached.tickets.len())
        };
        assert_eq!(cached(&router), TICKETS_MAX);

        // After its files change, the agent rejects earlier tickets. After the router's change, it has no ticket.
        assert!(!agent.reload().unwrap());
        assert_eq!(connect(&dials, &listens), HandshakeKind::Resumed);
        authority.issue(Role::Agent, "m1", &[]).unwrap();
        assert!(agent.reload().unwrap());
        assert_eq!(connect(&dials, &listens), HandshakeKind::Full);
        assert_eq!(connect(&dials, &listens), HandshakeKind::Resumed);
        authority.issue(Role::Router, "r1", &[]).unwrap();
        assert!(router.reload().unwrap());
        assert_eq!(cached(&router), 0);
        assert_eq!(connect(&dials, &listens), HandshakeKind::Full);
    }

    #[test]
    fn the_ticket_cache_is_bounded() {
        let purse = SessionTicketCache::default();
        for nth in 0..10 * SERVERS_MAX {
            let name = ServerName::try_from(format!("m{nth}.agent.quorate")).unwrap();
            purse.edit(name, |cached| cached.group = Some(NamedGroup::X25519));
        }
        assert!(purse.0.lock().unwrap().len() <= SERVERS_MAX);
    }
}
