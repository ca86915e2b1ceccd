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
use crate::auth::service::{Service, ServiceError, ServiceLogin};
use crate::auth::withheld::VerifierCache;

/// Timeout for one read, including its login.
const READ_MAX: Duration = Duration::from_secs(5);

/// Where to read.
pub(crate) struct Source {
    pub(crate) agents: Agents,
    pub(crate) account: ServiceLogin,
    /// The interval between reads when no login requests one.
    pub(crate) every: Duration,
}

/// A failed read.
pub(super) struct Failed {
    pub(super) why: String,
    pub(super) persistent: bool,
}

impl From<ServiceError> for Failed {
    fn from(error: ServiceError) -> Self {
        let persistent = match &error {
            ServiceError::Password { .. } | ServiceError::Unknown { .. } => true,
            // A broken connection is transient: the server may just have died, and the next primary will reply.
            ServiceError::Query(error) => !matches!(error, QueryError::Packet(_)),
            other => other.is_barred(),
        };
        Self {
            why: chain(&error),
            persistent,
        }
    }
}

impl Source {
    /// Lists one server's accounts, keeping the verifiers that the `last` snapshot has cached.
    async fn list(
        &self,
        kept: &mut CachedConnection,
        endpoint: &Endpoint,
        access: Access,
        last: Option<&Snapshot>,
    ) -> Result<Snapshot, Failed> {
        let begun = Instant::now();
        let listed = match self.agents.list(endpoint, kept.epoch, access).await {
            Ok(listed) => listed,
            Err(AgentRequestError::Outdated) => return Ok(with_hashes(&mut kept.service).await?),
            Err(error) => {
                let why = format!("{}: {}", endpoint.node, chain(&error));
                return Err(Failed { why, persistent: false });
            }
        };
        let accounts = listed.iter().filter_map(|listed| {
            let mut account = Account::parse(&listed.user, &listed.host, listed.privileges.as_bytes())?;
            account.version = Some(listed.version);
            Some(account)
        });
        let withheld = listed.iter().map(|listed| {
            let name = (listed.user.clone(), listed.host.clone());
            let known = last.and_then(|last| last.withheld.get(&name)).cloned();
            (
                name,
                known.unwrap_or_else(|| Arc::new(VerifierCache::new(self.agents.clone()))),
            )
        });
        Ok(Snapshot {
            withheld: withheld.collect(),
            ..Snapshot::new(kept.service.version().to_owned(), accounts, begun)
        })
    }

    pub(super) async fn read(
        &self,
        connection: &mut Option<CachedConnection>,
        last: Option<&Snapshot>,
    ) -> Result<Snapshot, Failed> {
        let route = self.agents.routes.borrow().clone();
        let primary = route.writable().map(|endpoint| (endpoint, Access::Write));
        let replicas = route.readable().iter().map(|endpoint| (endpoint, Access::Read));
        let mut failed = Failed {
            why: "no primary is open".to_owned(),
            persistent: false,
        };
        for (endpoint, access) in primary.into_iter().chain(replicas.filter(|_| last.is_none())) {
            let kept = connection
                .take()
                .filter(|kept| kept.epoch == route.epoch() && kept.node == endpoint.node && !kept.service.is_broken());
            let kept = match kept {
                Some(kept) => Ok(kept),
                None => {
                    let opened = Service::connect(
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
            match kept {
                Ok(mut kept) => match self.list(&mut kept, endpoint, access, last).await {
                    Ok(snapshot) => {
                        *connection = Some(kept);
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
    service: Service,
    epoch: quorate_model::Epoch,
    node: quorate_model::NodeId,
}

/// Reads the accounts with their hashes from the server. Under an older agent, the service account is allowed to.
async fn with_hashes(service: &mut Service) -> Result<Snapshot, ServiceError> {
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

    /// A login waits for the next primary then; it is not sent away.
    #[test]
    fn a_server_that_dies_while_it_is_asked_says_nothing_lasting() {
        let broken = PacketError::Io(io::ErrorKind::UnexpectedEof.into());
        assert!(!Failed::from(ServiceError::Query(broken.into())).persistent);
        assert!(Failed::from(ServiceError::Query(QueryError::TooLarge)).persistent);
    }
}
