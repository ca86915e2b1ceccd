//! The slow path: requests that the session must await. All earlier requests have been answered by then.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::acl::changes_users;
use super::keyless::is_function_call;
use super::local::arity_error;
use super::{ListenerMode, Session};
use crate::commands::{LocalCommand, with_lowercase};
use crate::dial::{ConnectionLoss, Login, MASTER_SILENCE_MAX, NodeConnection};
use crate::wire::compose::{OK, Protocol, error};
use crate::wire::frame::elements_of;
use crate::wire::request::Request;
use crate::wire::server_error::ServerError;

/// Timeout for a client's login at one master, before another is tried.
const LOGIN_MAX: Duration = Duration::from_secs(1);
/// Timeout for a master that is running a script.
const BUSY_MAX: Duration = Duration::from_secs(3);

impl Session {
    /// Executes a request and queues its reply. Fails if the client has disconnected.
    pub(super) async fn run_slow_path(&mut self, request: Request) -> Result<(), ()> {
        let is_cache_login = matches!(self.mode, ListenerMode::Cache { .. }) && request.arg_is(0, "auth");
        if self.pool.cluster.commands().is_none() && !is_cache_login {
            if self.wait_for_cluster().await {
                self.next = Some(request);
            } else {
                self.replies
                    .push_reply(error("CLUSTERDOWN no node of the Redis Cluster answers"));
            }
            return Ok(());
        }
        let reply = match with_lowercase(request.name(), LocalCommand::of) {
            Some(LocalCommand::Auth) => self.auth(&request).await,
            Some(LocalCommand::Hello) => self.hello(&request).await,
            Some(LocalCommand::Reset) => {
                self.forget_transaction();
                self.subscriptions = None;
                self.name = Bytes::new();
                self.read_only = None;
                self.wrong_database = false;
                self.pool = self.pools.of(&Login::default());
                Bytes::from_static(b"+RESET\r\n")
            }
            Some(LocalCommand::Script) => self.request_busy_masters(&request).await,
            Some(LocalCommand::Watch) => self.watch(&request).await,
            Some(LocalCommand::Exec) => self.exec_watched().await,
            Some(LocalCommand::Wait) => tokio::select! {
                reply = Box::pin(self.wait_for_replicas(&request)) => reply,
                () = self.disconnected() => return Err(()),
            },
            Some(LocalCommand::Subscribe | LocalCommand::Unsubscribe) => {
                self.subscribe(&request, MASTER_SILENCE_MAX).await;
                return Ok(());
            }
            None if is_function_call(&request) => {
                Box::pin(self.call_keyless_function(&request)).await;
                return Ok(());
            }
            None if changes_users(&request) => Box::pin(self.change_users(&request)).await,
            _ => self.block(&request).await?,
        };
        self.replies.push_reply(reply);
        Ok(())
    }

    async fn wait_for_cluster(&self) -> bool {
        let until = self.deadline(self.pool.clock.now());
        while self.pool.clock.now() < until {
            self.pool.cluster.await_poll().await;
            if self.pool.cluster.commands().is_some() {
                return true;
            }
        }
        false
    }

    /// `KILL` and `STATS` of `SCRIPT` and `FUNCTION`. They need a new connection, because a shared one may be blocked
    /// behind the running script.
    async fn request_busy_masters(&self, request: &Request) -> Bytes {
        let masters = self.pool.cluster.map().masters().to_vec();
        let mut last = error("NOTBUSY No scripts in execution right now.");
        for master in masters {
            let exchange = async {
                let mut connection =
                    NodeConnection::open(self.pool.cluster.tls().as_ref(), &master, &self.pool.login, BUSY_MAX).await?;
                connection.round_trip(&request.bytes).await
            };
            match timeout(BUSY_MAX, exchange).await {
                Ok(Ok(reply)) if reply == OK || has_running_script(&reply) => return reply,
                Ok(Ok(reply)) if ServerError::of(&reply) != Some(ServerError::NotBusy) => last = reply,
                _ => {}
            }
        }
        last
    }

    async fn auth(&mut self, request: &Request) -> Bytes {
        let (user, password) = match request.len() {
            2 => (None, request.get(1)),
            3 => (request.get(1), request.get(2)),
            _ => return arity_error(request),
        };
        let login = login(user, password.unwrap_or_default(), self.protocol());
        self.log_in(login).await.err().unwrap_or(OK)
    }

    /// `HELLO [version [AUTH user password] [SETNAME name]]`
    async fn hello(&mut self, request: &Request) -> Bytes {
        let mut login = self.pool.login.clone();
        match request.get(1) {
            None | Some(b"2") => {}
            Some(b"3") => login.protocol = Protocol::Resp3,
            Some(_) => return error("NOPROTO unsupported protocol version"),
        }
        if request.get(1) == Some(b"2") {
            login.protocol = Protocol::Resp2;
        }
        let mut at = 2;
        while at < request.len() {
            if request.arg_is(at, "auth")
                && let (Some(user), Some(password)) = (request.get(at + 1), request.get(at + 2))
            {
                login = self::login(Some(user), password, login.protocol);
                at += 3;
            } else if request.arg_is(at, "setname")
                && let Some(name) = request.get(at + 1)
            {
                self.name = Bytes::copy_from_slice(name);
                at += 2;
            } else {
                return error("ERR Syntax error in HELLO option");
            }
        }
        if login == self.pool.login && request.len() <= 2 {
            return self.hello_reply();
        }
        match self.log_in(login).await {
            Ok(()) => self.hello_reply(),
            Err(refusal) => refusal,
        }
    }

    /// Verifies the login on a server, then switches the client to that login's pool.
    async fn log_in(&mut self, login: Login) -> Result<(), Bytes> {
        // Only a login without a password is skipped. A password may have changed since it was verified.
        if login == self.pool.login && login.password.is_none() {
            return Ok(());
        }
        // Triton exits if its cache refuses AUTH, so an outage must not fail a password that the router can check itself.
        if let ListenerMode::Cache { wait, .. } = self.mode
            && self.pool.cluster.credentials().is_own(&login)
        {
            if let Some(node) = self.pool.node(&self.any_master()) {
                let opened =
                    NodeConnection::open(self.pool.cluster.tls().as_ref(), &node, &login, wait.min(LOGIN_MAX)).await;
                if let Err(ConnectionLoss::Refused(reason)) = opened {
                    return Err(error(&reason));
                }
            }
            self.pool = self.pools.of(&login);
            return Ok(());
        }
        let until = self.deadline(self.pool.clock.now());
        loop {
            let node = self.pool.node(&self.any_master());
            let opened = match &node {
                Some(node) => NodeConnection::open(self.pool.cluster.tls().as_ref(), node, &login, LOGIN_MAX).await,
                None => Err(ConnectionLoss::Gone("no master is known".to_owned())),
            };
            match opened {
                Ok(_) => {
                    self.pool = self.pools.of(&login);
                    return Ok(());
                }
                Err(ConnectionLoss::Refused(refusal)) => return Err(error(&refusal)),
                Err(why) if self.pool.clock.now() >= until => return Err(error(&format!("CLUSTERDOWN {why}"))),
                Err(_) => {
                    // Any master can check a password.
                    node.iter().for_each(|node| self.pool.avoid(node));
                    self.pool.cluster.await_poll().await;
                }
            }
        }
    }
}

/// Whether a reply to `FUNCTION STATS` has a `running_script`, which is its first field.
fn has_running_script(reply: &[u8]) -> bool {
    let fields = elements_of(reply).unwrap_or_default();
    fields
        .get(1)
        .is_some_and(|script| elements_of(script).is_some_and(|fields| !fields.is_empty()))
}

fn login(user: Option<&[u8]>, password: &[u8], protocol: Protocol) -> Login {
    Login {
        user: user.map(Bytes::copy_from_slice),
        password: Some(Zeroizing::new(password.to_vec())),
        protocol,
    }
}
