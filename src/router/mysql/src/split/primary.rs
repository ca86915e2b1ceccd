//! Connects the resolver to the primary that is currently open.
//!
//! Either the agent searches the binlog itself, or it forwards the connection to its server.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::Epoch;
use quorate_model::mariadb::Endpoint;
use quorate_router_core::route::Access;

use crate::agent_proxy::{Admitted, ProxyStream, RouterIdentity};
use crate::auth::service::{ServiceConnection, ServiceError, ServiceLogin};
use crate::fleet::positions::Fleet;
use crate::recover::primary::{Binlog, Primary};

/// The timeout of one login.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(2);

/// The open primary, accessed with the router's service account.
pub(crate) struct OpenPrimary {
    pub(crate) router_identity: Arc<RouterIdentity>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) account: ServiceLogin,
}

impl OpenPrimary {
    fn endpoint(&self) -> io::Result<(Endpoint, Epoch)> {
        let view = self.fleet.view();
        match &view.primary {
            Some(primary) => Ok((primary.endpoint.clone(), view.epoch)),
            None => Err(io::Error::new(io::ErrorKind::NotConnected, "no primary is open")),
        }
    }
}

impl Primary for OpenPrimary {
    type Stream = ProxyStream;

    async fn wait_until_open(&self) -> Epoch {
        let (_, epoch) = self.fleet.wait_for_open_primary().await;
        epoch
    }

    async fn dial(&self) -> io::Result<ProxyStream> {
        let (endpoint, epoch) = self.endpoint()?;
        ServiceConnection::connect(
            &self.router_identity,
            &endpoint,
            epoch,
            Access::Write,
            &self.account,
            LOGIN_TIMEOUT,
        )
        .await
        .map(ServiceConnection::into_stream)
        .map_err(io::Error::other)
    }

    async fn binlog(&self) -> io::Result<Binlog<ProxyStream>> {
        let (endpoint, epoch) = self.endpoint()?;
        let admitted = self.router_identity.connect_for_binlog_search(&endpoint, epoch).await;
        match admitted.map_err(|error| io::Error::other(ServiceError::proxy(&endpoint, error)))? {
            Admitted::ToAgent(stream) => Ok(Binlog::FromAgent(stream)),
            Admitted::ToServer(stream) => ServiceConnection::log_in(stream, &endpoint, &self.account, LOGIN_TIMEOUT)
                .await
                .map(|service| Binlog::FromServer(service.into_stream()))
                .map_err(io::Error::other),
        }
    }

    fn replicated(&self) -> u64 {
        let view = self.fleet.view();
        view.replicas
            .iter()
            .map(|server| server.applied())
            .max()
            .unwrap_or_default()
    }
}
