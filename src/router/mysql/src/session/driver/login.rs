//! Initialises a session's state at login, COM_CHANGE_USER and COM_RESET_CONNECTION.

use std::sync::Arc;

use quorate_router_core::route::Access;

use super::session::Session;
use crate::auth::greet::change;
use crate::auth::handshake_budget::ClientHandshakeError;
use crate::backend::connector::Target;
use crate::exchange::error::SessionEnd;
use crate::fleet::choose::{ReadRequest, check_eligible};
use crate::fleet::privileges::PrivilegeVersion;
use crate::session::needs::Effect;
use crate::session::request::Request;
use crate::session::route::ServerRole;
use crate::wire::capabilities::ClientProtocol;
use crate::wire::codes::UNKNOWN_COMMAND;
use crate::wire::reply::End;
use crate::wire::write::OkFields;

/// Failed COM_CHANGE_USER attempts after which further ones are refused, as on a server.
const REFUSED_LOGINS_MAX: u32 = 3;

impl Session {
    /// Logs an authenticated client in on a server, which makes the final decision, and sends the result.
    pub(super) async fn log_in(&mut self) -> Result<(), SessionEnd> {
        self.info.set_user(&self.identity.login.user);
        self.update_registry();
        self.identity.privilege_version = PrivilegeVersion::NotQueried;
        let server_role = if self.log_in_at_replica().await {
            ServerRole::Replica
        } else if self.attach_primary(false).await? {
            ServerRole::Primary
        } else {
            return Err(SessionEnd::Reported("no primary for the login".to_owned()));
        };
        self.start_state(server_role);
        let tls = self
            .listener
            .handshake
            .tls
            .as_ref()
            .filter(|_| self.client.stream.is_tls());
        // This hash of the password and the certificate's fingerprint lets the client verify a self-signed certificate.
        let proof =
            tls.and_then(|tls| tls.fingerprint_proof(&self.identity.login.secret.stored_hash()?, &self.scramble));
        let ok = OkFields {
            info: proof.as_deref().unwrap_or_default(),
            status: self.state.status,
            ..OkFields::default()
        };
        self.client.send_ok(&ok).await?;
        self.read_privileges().await;
        Ok(())
    }

    /// Takes the status flags and variable values of a connection that has just logged in or been reset.
    fn start_state(&mut self, server_role: ServerRole) {
        if let Some(backend) = self.backends.get(server_role) {
            let connection = &backend.connection.state;
            self.state.status = connection.status.persistent();
            let (defaults, collation) = (connection.defaults.clone(), self.identity.login.collation);
            if defaults.is_unknown() {
                // Statements must be lexed in some `sql_mode`, and the server's global values are the best estimate.
                // They are not set on other connections.
                self.state.start_with(backend.server.defaults(), collation);
                self.state.defaults = defaults;
            } else {
                self.state.start_with(defaults, collation);
            }
        }
    }

    /// Reads the login's privileges and variable values from the primary, while the client processes its OK.
    async fn read_privileges(&mut self) {
        let Some(primary) = self.backends.get_mut(ServerRole::Primary) else {
            return;
        };
        let epoch = primary.connection.epoch;
        if let Ok(privileges) = self
            .listener
            .connector
            .read_privilege_version(&self.identity, primary)
            .await
        {
            self.identity.privilege_version = privileges;
            return self.start_state(ServerRole::Primary);
        }
        self.backends.close_lost(ServerRole::Primary, &mut self.state);
        // The grants are unknown. A server that has reached the next epoch has all of this one, and using the session
        // id as the hash keeps other sessions off these connections.
        self.identity.privilege_version = PrivilegeVersion::Known {
            since: epoch.next().first_seq(),
            grants: u128::from(self.info.id),
            role: false,
        };
    }

    /// Logs in at a replica if the primary is lost and the failover is overdue. A replica's refusal is not final.
    async fn log_in_at_replica(&mut self) -> bool {
        let grace = self.read_router().failover_grace();
        let (listener, view) = (&self.listener, Arc::clone(&self.listener.fleet.view()));
        let (now, outage) = (listener.clock.now(), listener.fleet.read_index.state().outage);
        if !view.primary_lost || outage.is_none_or(|outage| now.since(outage.since) < grace) {
            return false;
        }
        for server in &view.replicas {
            let target = Target {
                server,
                epoch: view.epoch,
                access: Access::Read,
                database: self.state.database.as_deref(),
            };
            if check_eligible(server, &ReadRequest::unconstrained(now, &listener.config().reads)).is_ok()
                && let Ok(mut backend) = listener.connector.connect(&self.identity, target).await
                && let Ok(privileges) = listener
                    .connector
                    .read_privilege_version(&self.identity, &mut backend)
                    .await
            {
                self.identity.privilege_version = privileges;
                self.backends.attach(backend, &mut self.identity);
                return true;
            }
        }
        false
    }

    /// COM_RESET_CONNECTION.
    pub(super) async fn reset(&mut self, mut request: Request) -> Result<(), SessionEnd> {
        self.state.transaction = None;
        self.state.deferred_error = None;
        // An open read-only transaction would route the command to its replica.
        if self.backends.in_transaction(ServerRole::Replica) {
            self.backends.close(ServerRole::Replica, &mut self.state);
        }
        request.profile.effect = Effect::Rollback;
        let reply = self.dispatch(&request).await?;
        if reply.is_none_or(|(_, outcome)| outcome.end != End::Ok) {
            return Ok(());
        }
        self.forget_state();
        if let Ok(replica) = self.backends.connection(ServerRole::Replica) {
            replica.state.reset();
        }
        let Some(primary) = self.backends.get_mut(ServerRole::Primary) else {
            return Ok(());
        };
        primary.connection.state.was_reset();
        let read = primary.read_defaults().await;
        self.start_state(ServerRole::Primary);
        if read.is_err() {
            self.backends.close_lost(ServerRole::Primary, &mut self.state);
        }
        Ok(())
    }

    fn forget_state(&mut self) {
        self.state.reset(self.listener.config().reads.causal.into());
        self.client.protocol = ClientProtocol::of(self.identity.capabilities());
    }

    /// COM_CHANGE_USER: a new login, on new connections.
    pub(super) async fn change_user(&mut self, len: usize) -> Result<(), SessionEnd> {
        if self.refused_logins >= REFUSED_LOGINS_MAX {
            return Ok(self.client.send_error(UNKNOWN_COMMAND, "Unknown command").await?);
        }
        let packet = self.client.payload(len).to_vec();
        let (handshake, previous_login) = (&self.listener.handshake, &self.identity.login);
        let changed = change(
            &mut self.client.stream,
            handshake,
            &self.peer,
            &packet,
            previous_login,
            &self.scramble,
        );
        let (login, sequence) = match changed.await {
            Ok(changed) => changed,
            Err(ClientHandshakeError::Refused(_)) => {
                self.refused_logins = self.refused_logins.saturating_add(1);
                return Ok(());
            }
            Err(ClientHandshakeError::AccountsUnavailable(_)) => return Ok(()),
            Err(error) => return Err(SessionEnd::Reported(error.to_string())),
        };
        for server_role in [ServerRole::Primary, ServerRole::Replica] {
            self.backends.close(server_role, &mut self.state);
        }
        self.forget_state();
        self.state.causal_position = 0;
        self.state.set_database(login.database.as_deref().map(Box::from));
        self.identity.login = login;
        self.client.sequence = sequence;
        self.log_in().await
    }
}
