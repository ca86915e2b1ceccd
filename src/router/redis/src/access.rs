//! The router's own login at the nodes and its TLS settings. Both come from the `redis` section of the configuration,
//! and are reloaded while the router serves.

use std::fs;

use quorate_api::redis::RedisTls;
use quorate_redis::{Account, Client, NodeQueryError, Tls};
use quorate_router_core::Error;
use quorate_router_core::config::RedisSide;
use subtle::ConstantTimeEq as _;
use zeroize::Zeroizing;

use super::dial::Login;

/// The router's credentials and TLS settings for connections to nodes. Replaced as a whole.
pub(crate) struct NodeCredentials {
    /// Opens the connections (*peers*) for the router's own queries, such as topology polls.
    pub(crate) client: Client,
    /// For all connections, including those with a client's login.
    pub(crate) tls: Option<Tls>,
    source: Source,
}

/// The settings from which a `NodeCredentials` was built, kept to detect changes.
#[derive(PartialEq, Eq)]
struct Source {
    user: Option<String>,
    password: Option<Zeroizing<String>>,
    tls: Option<RedisTls>,
}

impl std::fmt::Debug for NodeCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeCredentials")
            .field("client", &self.client)
            .finish_non_exhaustive()
    }
}

impl Source {
    fn read(redis_config: &RedisSide) -> Result<Self, Error> {
        let password = redis_config.password_file.as_ref().map(fs::read_to_string).transpose();
        let password =
            password.map_err(|error| config_error("redis.password_file", format!("cannot be read: {error}")))?;
        Ok(Self {
            user: redis_config.user.clone(),
            password: password.map(Zeroizing::new),
            tls: redis_config.tls.clone(),
        })
    }
}

impl NodeCredentials {
    /// Reads the files that the settings name.
    pub(crate) fn load(redis_config: &RedisSide) -> Result<Self, Error> {
        Self::of(Source::read(redis_config)?)
    }

    fn of(source: Source) -> Result<Self, Error> {
        let tls = source.tls.as_ref().map(|tls| {
            let own = tls.cert.as_deref().zip(tls.key.as_deref());
            Tls::load(&tls.ca, own, tls.name.as_deref()).map_err(|error| config_error("redis.tls", error.to_string()))
        });
        let tls = tls.transpose()?;
        let password = source.password.as_ref();
        let account = Account {
            user: source.user.clone(),
            password: password.map(|text| text.trim_end_matches(['\r', '\n']).to_owned()),
        };
        Ok(Self {
            client: Client::new(account).encrypted(tls.clone()),
            tls,
            source,
        })
    }

    /// Whether `login` has the router's own user and password.
    pub(crate) fn is_own(&self, login: &Login) -> bool {
        let (Some(own), Some(given)) = (&self.source.password, &login.password) else {
            return false;
        };
        let user = self.source.user.as_deref().unwrap_or("default");
        let own = own.trim_end_matches(['\r', '\n']).as_bytes();
        login.user.as_deref().unwrap_or(b"default") == user.as_bytes() && bool::from(own.ct_eq(given.as_slice()))
    }

    /// As [`NodeCredentials::load`], but returns `None` if the settings are unchanged.
    pub(crate) fn changed(&self, redis_config: &RedisSide) -> Result<Option<Self>, Error> {
        let source = Source::read(redis_config)?;
        (source != self.source).then(|| Self::of(source)).transpose()
    }

    /// Checks that a node accepts these settings for `INFO`, `COMMAND` and `CLUSTER NODES`.
    pub(crate) async fn verify_at(&self, address: &str) -> Result<(), NodeQueryError> {
        let mut peer = self.client.peer(address).await?;
        peer.server_info().await?;
        peer.commands().await?;
        peer.nodes().await.map(drop)
    }
}

/// The error for an invalid configuration field.
pub(super) fn config_error(field: &str, problem: String) -> Error {
    Error::Config {
        field: field.to_owned(),
        problem,
    }
}
