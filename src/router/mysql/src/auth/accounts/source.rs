//! One read of the servers' accounts.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_model::mariadb::Endpoint;
use quorate_router_core::route::Access;
use tokio::time::Instant;

use super::snapshot::Snapshot;
use crate::auth::account::Account;
use crate::auth::agents::{AgentRequestError, Agents};
use crate::auth::rows::QueryError;
use crate::auth::service::{ServiceConnection, ServiceError, ServiceLogin};
use crate::auth::withheld::VerifierCache;

/// Timeout for one read, including its login.
const READ_MAX: Duration = Duration::from_secs(5);

/// Where to read.
pub(crate) struct AccountSource {
    pub(crate) agents: Agents,
    pub(crate) account: ServiceLogin,
    /// The interval between reads when no login requests one.
    pub(crate) refresh_interval: Duration,
}

/// A failed read.
pub(super) struct ReadError {
    pub(super) why: String,
    pub(super) persistent: bool,
}

impl From<ServiceError> for ReadError {
    fn from(error: ServiceError) -> Self {
        let persistent = match &error {
            ServiceError::Password { .. } | ServiceError::AccessDenied { .. } => true,
            // A broken connection is transient: the server may just have died, and the next primary will reply.
            ServiceError::Query(error) => !matches!(error, QueryError::Packet(_)),
            other => other.is_account_locked(),
        };
        Self {
            why: chain(&error),
            persistent,
        }
    }
}

impl AccountSource {
    /// Lists one server's accounts, keeping the verifiers that the `last` snapshot has cached.
    async fn list(
        &self,
        cached: &mut CachedConnection,
        endpoint: &Endpoint,
        access: Access,
        last: Option<&Snapshot>,
    ) -> Result<Snapshot, ReadError> {
        let begun = Instant::now();
        let listed = match self.agents.list(endpoint, cached.epoch, access).await {
            Ok(listed) => listed,
            Err(AgentRequestError::Outdated) => return Ok(read_accounts_with_hashes(&mut cached.service).await?),
            Err(error) => {
                let why = format!("{}: {}", endpoint.node, chain(&error));
                return Err(ReadError { why, persistent: false });
            }
        };
        let accounts = listed.iter().filter_map(|listed| {
            let mut account = Account::parse(&listed.user, &listed.host, listed.privileges.as_bytes())?;
            account.version = Some(listed.version);
            Some(account)
        });
        let verifier_caches = listed.iter().map(|listed| {
            let name = (listed.user.clone(), listed.host.clone());
            let known = last.and_then(|last| last.verifier_caches.get(&name)).cloned();
            (
                name,
                known.unwrap_or_else(|| Arc::new(VerifierCache::new(self.agents.clone()))),
            )
        });
        Ok(Snapshot {
            verifier_caches: verifier_caches.collect(),
            ..Snapshot::new(cached.service.version().to_owned(), accounts, begun)
        })
    }

    pub(super) async fn read(
        &self,
        connection: &mut Option<CachedConnection>,
        last: Option<&Snapshot>,
    ) -> Result<Snapshot, ReadError> {
        let route = self.agents.routes.borrow().clone();
        let primary = route.writable().map(|endpoint| (endpoint, Access::Write));
        let replicas = route.readable().iter().map(|endpoint| (endpoint, Access::Read));
        let mut failed = ReadError {
            why: "no primary is open".to_owned(),
            persistent: false,
        };
        for (endpoint, access) in primary.into_iter().chain(replicas.filter(|_| last.is_none())) {
            let cached = connection.take().filter(|cached| {
                cached.epoch == route.epoch() && cached.node == endpoint.node && !cached.service.is_broken()
            });
            let cached = match cached {
                Some(cached) => Ok(cached),
                None => {
                    let opened = ServiceConnection::connect(
                        &self.agents.identity,
                        endpoint,
                        route.epoch(),
                        access,
                        &self.account,
                        READ_MAX,
                    );
                    opened.await.map(|service| CachedConnection {
                        service,
                        epoch: route.epoch(),
                        node: endpoint.node.clone(),
                    })
                }
            };
            match cached {
                Ok(mut cached) => match self.list(&mut cached, endpoint, access, last).await {
                    Ok(snapshot) => {
                        *connection = Some(cached);
                        return Ok(snapshot);
                    }
                    Err(error) => failed = error,
                },
                Err(error) => failed = error.into(),
            }
        }
        Err(failed)
    }
}

/// The connection kept from the last read. Its greeting gives the server's version, and its login proves that the
/// service account works.
pub(super) struct CachedConnection {
    service: ServiceConnection,
    epoch: quorate_model::Epoch,
    node: quorate_model::NodeId,
}

/// Reads the accounts with their hashes from the server. Under an older agent, the service account is allowed to.
async fn read_accounts_with_hashes(service: &mut ServiceConnection) -> Result<Snapshot, ServiceError> {
    let begun = Instant::now();
    let rows = service
        .rows("SELECT User, Host, Priv FROM mysql.global_priv", READ_MAX)
        .await?;
    let accounts = rows.iter().filter_map(|row| {
        let [Some(user), Some(host), Some(json)] = row.as_slice() else {
            return None;
        };
        Account::parse(&String::from_utf8_lossy(user), &String::from_utf8_lossy(host), json)
    });
    Ok(Snapshot::new(service.version().to_owned(), accounts, begun))
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use crate::auth::packet::PacketError;

    /// A login waits for the next primary then; it is not refused.
    #[test]
    fn a_server_that_dies_during_the_query_is_a_transient_error() {
        let broken = PacketError::Io(io::ErrorKind::UnexpectedEof.into());
        assert!(!ReadError::from(ServiceError::Query(broken.into())).persistent);
        assert!(ReadError::from(ServiceError::Query(QueryError::TooLarge)).persistent);
    }
}
