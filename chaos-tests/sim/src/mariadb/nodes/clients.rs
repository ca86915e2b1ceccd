//! Clients behind the routers. Each writes unique values or reads, over one connection with one request at a time.

use quorate_model::mariadb::ProxyState;

use crate::kernel::clock::Micros;
use crate::mariadb::event::{ClientReply, SimEvent};
use crate::mariadb::hosts::{PendingRequest, Session};
use crate::mariadb::nodes::database::Waiter;
use crate::mariadb::world::World;

/// A client's request timeout. A write that times out may still have committed.
const REQUEST_TIMEOUT: Micros = 2_500_000;

impl World {
    /// Runs a client's next action: connects if it has no session, and otherwise sends a request.
    pub(crate) fn client(&mut self, at: usize, turn: u64) {
        if self.clients[at].turn != turn || self.done {
            return;
        }
        let router = self.clients[at].router;
        let host = self.router_host(router);
        if self.routers[router].machine.is_none() || self.paused[host] {
            self.next_turn(at, 50_000);
            return;
        }
        if self.clients[at].session.is_none() {
            self.begin_session(at);
            return;
        }
        let write = if self.clients[at].reader {
            None
        } else {
            Some(self.unique())
        };
        let turn = self.clients[at].turn + 1;
        self.clients[at].turn = turn;
        self.clients[at].pending = Some(PendingRequest { at: self.now, write });
        let Some(session) = self.clients[at].session else {
            return;
        };
        let wait = self.network.delay(&mut self.rng);
        self.after(
            wait,
            SimEvent::ClientArrives {
                client: at,
                session: session.number,
                write,
                tries: 0,
            },
        );
        self.after(REQUEST_TIMEOUT, SimEvent::ClientTimeout { client: at, turn });
    }

    fn next_turn(&mut self, at: usize, wait: Micros) {
        let client = &mut self.clients[at];
        client.turn += 1;
        client.pending = None;
        let turn = client.turn;
        let wait = wait / 2 + self.rng.below(wait + 1);
        self.after(wait, SimEvent::Client { client: at, turn });
    }

    fn begin_session(&mut self, at: usize) {
        let router = &self.routers[self.clients[at].router];
        let table = router.table.as_ref();
        let target = table.and_then(|table| Some((table.writable.as_ref()?.node.clone(), table.epoch.0)));
        let Some((node, epoch)) = target.filter(|(_, epoch)| *epoch >= router.min_epoch) else {
            self.next_turn(at, 30_000);
            return;
        };
        let Some(node) = self.node_of(&node) else { return };
        self.clients[at].turn += 1;
        let turn = self.clients[at].turn;
        let wait = 2 * self.network.delay(&mut self.rng);
        self.after(
            wait,
            SimEvent::ClientConnect {
                client: at,
                turn,
                node,
                epoch,
            },
        );
    }

    /// Completes a connection attempt, which the agent's proxy accepts or refuses.
    pub(crate) fn client_connects(&mut self, at: usize, turn: u64, node: usize, epoch: u64) {
        if self.clients[at].turn != turn {
            return;
        }
        let router = self.clients[at].router;
        let host = self.router_host(router);
        let admitted = self.nodes[node].agent.proxy.admitted.admits(&self.routers[router].id);
        let server = self.nodes[node].server.as_ref().filter(|server| server.answering);
        let boot = server.map(|server| server.boot);
        let runs = self.routers[router].machine.is_some() && !self.paused[host];
        let works = self.agent_is_running(node) && self.network.connected(host, node) && !self.nodes[node].frozen;
        let current = epoch >= self.routers[router].min_epoch;
        let opens = works && admitted && current && runs && self.proxy_serves(node, epoch);
        match boot.filter(|_| opens) {
            Some(boot) => {
                let number = self.unique();
                self.clients[at].session = Some(Session {
                    number,
                    node,
                    epoch,
                    boot,
                });
                self.next_turn(at, 1_000);
            }
            None => self.next_turn(at, 60_000),
        }
    }

    fn session(&self, at: usize, number: u64) -> Option<Session> {
        self.clients[at].session.filter(|session| session.number == number)
    }

    /// Delivers a request to the agent's proxy, or retries while the path, agent, server or disk is blocked.
    pub(crate) fn deliver_request(&mut self, at: usize, number: u64, write: Option<u64>, tries: u8) {
        let Some(session) = self.session(at, number) else {
            return;
        };
        let router = self.clients[at].router;
        let host = self.router_host(router);
        let node = session.node;
        let flows = self.network.open(host, node) && self.agent_is_running(node) && !self.paused[host];
        if !flows || self.nodes[node].frozen || self.nodes[node].stalled_until > self.now {
            if tries < 100 {
                self.after(
                    30_000,
                    SimEvent::ClientArrives {
                        client: at,
                        session: number,
                        write,
                        tries: tries + 1,
                    },
                );
            }
            return;
        }
        if !self.proxy_serves(node, session.epoch) {
            self.close(at);
            return;
        }
        let server = self.nodes[node]
            .server
            .as_ref()
            .filter(|server| server.boot == session.boot);
        let Some(read_only) = server.map(|server| server.read_only) else {
            self.close(at);
            return;
        };
        self.check_service(node, session.epoch);
        match write {
            None => {
                let seq = self.nodes[node].disk.last_committed();
                self.reply_to_client(node, at, number, None, ClientReply::Rows { seq });
            }
            Some(_) if read_only => self.reply_to_client(node, at, number, write, ClientReply::Refused),
            Some(write) => self.commit_on(
                node,
                Waiter::Client {
                    client: at,
                    session: number,
                    write,
                },
            ),
        }
    }

    /// Sends the server's reply towards the client.
    pub(crate) fn reply_to_client(
        &mut self,
        _node: usize,
        at: usize,
        session: u64,
        write: Option<u64>,
        answer: ClientReply,
    ) {
        let wait = self.network.delay(&mut self.rng);
        self.after(
            wait,
            SimEvent::ClientAnswered {
                client: at,
                session,
                write,
                answer,
                tries: 0,
            },
        );
    }

    /// Delivers a reply to the client if the proxy still serves its epoch, and checks it against the invariants.
    pub(crate) fn deliver_reply(&mut self, at: usize, number: u64, write: Option<u64>, answer: ClientReply, tries: u8) {
        let Some(session) = self.session(at, number) else {
            return;
        };
        let Some(pending) = self.clients[at].pending.filter(|pending| pending.write == write) else {
            return;
        };
        let host = self.router_host(self.clients[at].router);
        let node = session.node;
        if !self.network.open(node, host) || !self.agent_is_running(node) || self.paused[host] {
            if tries < 100 {
                self.after(
                    30_000,
                    SimEvent::ClientAnswered {
                        client: at,
                        session: number,
                        write,
                        answer,
                        tries: tries + 1,
                    },
                );
            }
            return;
        }
        let same = self.nodes[node]
            .server
            .as_ref()
            .is_some_and(|server| server.boot == session.boot);
        if !same || !self.proxy_serves(node, session.epoch) {
            self.close(at);
            return;
        }
        match answer {
            ClientReply::Ok { seq, uid } => self.check_acknowledged_write(node, session.epoch, seq, uid),
            ClientReply::Rows { seq } => {
                self.check_read(node, session.epoch, pending.at, seq);
                let router = self.clients[at].router;
                self.record_read(router, session.epoch, pending.at);
            }
            ClientReply::Refused => {}
        }
        if answer != ClientReply::Refused {
            self.clients[at].replies += 1;
        }
        let think = self.config.think_time;
        self.next_turn(at, think);
    }

    /// Closes the connection after a timeout, which leaves the request's outcome unknown.
    pub(crate) fn client_timeout(&mut self, at: usize, turn: u64) {
        if self.clients[at].turn == turn {
            self.close(at);
        }
    }

    fn close(&mut self, at: usize) {
        self.clients[at].session = None;
        self.next_turn(at, 20_000);
    }

    pub(crate) fn has_sessions_below(&self, router: usize, epoch: u64) -> bool {
        self.clients
            .iter()
            .any(|client| client.router == router && client.session.is_some_and(|session| session.epoch < epoch))
    }

    /// Closes a router's connections of epochs below `below`.
    pub(crate) fn cut_clients_of(&mut self, router: usize, below: u64) {
        for at in 0..self.clients.len() {
            let old = self.clients[at].session.is_some_and(|session| session.epoch < below);
            if old && self.clients[at].router == router {
                self.close(at);
            }
        }
    }

    /// Closes the connections to a failed server, agent or host. If it failed `silently`, the clients must time out
    /// instead.
    pub(crate) fn cut_clients_at(&mut self, node: usize, silently: bool) {
        for at in 0..self.clients.len() {
            if self.clients[at].session.is_some_and(|session| session.node == node) && !silently {
                self.close(at);
            }
        }
    }

    /// Closes the connections that the proxy no longer admits after a change of its state.
    pub(crate) fn recheck_clients_at(&mut self, node: usize) {
        let proxy = &self.nodes[node].agent.proxy;
        let open = match proxy.state {
            ProxyState::Open { epoch } => Some(epoch.0),
            ProxyState::Closed | ProxyState::Replicas { .. } | ProxyState::ReadOnly { .. } => None,
        };
        let admitted = proxy.admitted.clone();
        for at in 0..self.clients.len() {
            let router = self.routers[self.clients[at].router].id.clone();
            let cut = self.clients[at].session.is_some_and(|session| {
                session.node == node && (open != Some(session.epoch) || !admitted.admits(&router))
            });
            if cut {
                self.close(at);
            }
        }
    }
}
