//! The listening sockets, newly bound or inherited in a takeover.

use std::io;
use std::net::SocketAddr;

use quorate_router_core::handover::{ClaimedSockets, Offer};
use quorate_router_core::listener::Port;
use quorate_router_inference::Protocol;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::net::TcpListener;

use crate::{Config, Error};

/// All listening sockets of a router.
#[derive(Debug, Default)]
pub(crate) struct Sockets {
    pub(crate) mysql: Vec<(Port, TcpListener)>,
    pub(crate) admin: Option<TcpListener>,
    /// In the order of the configuration's entries.
    pub(crate) redis: Vec<RedisSockets>,
    pub(crate) s3: Vec<TcpListener>,
    pub(crate) inference: Vec<(Protocol, TcpListener)>,
}

/// The listeners of one `redis` entry.
#[derive(Debug)]
pub(crate) struct RedisSockets {
    pub(crate) store: TcpListener,
    pub(crate) cache: Option<TcpListener>,
}

impl Sockets {
    /// Uses the sockets that the predecessor offers, and binds the others.
    pub(crate) async fn open(config: &Config, mut claimed: Option<&mut ClaimedSockets>) -> Result<Self, Error> {
        let mut open_listener = async |name: &'static str, setting: &'static str, address: SocketAddr| {
            let offered = claimed.as_deref_mut().and_then(|claimed| claimed.socket(name, address));
            let opened = match offered {
                // An inherited socket is already non-blocking, since the flag belongs to the socket and not to the
                // process.
                Some(socket) => TcpListener::from_std(socket),
                None => TcpListener::bind(address).await,
            };
            opened.map_err(|source| Error::listen(setting, address, source))
        };
        let (listen, mut sockets) = (&config.listen, Self::default());
        for (port, setting, address) in [
            (Port::Rw, "listen.rw", Some(listen.rw)),
            (Port::Ro, "listen.ro", Some(listen.ro)),
            (Port::Tunnel, "listen.tunnel", listen.tunnel),
        ] {
            if let (Some(address), true) = (address, config.mariadb) {
                sockets
                    .mysql
                    .push((port, open_listener(port.name(), setting, address).await?));
            }
        }
        if let Some(address) = listen.admin {
            sockets.admin = Some(open_listener("admin", "listen.admin", address).await?);
        }
        for section in config.redis.iter() {
            let store = open_listener("redis", "redis.listen", section.listen).await?;
            let cache = match section.cache {
                Some(address) => Some(open_listener("cache", "redis.cache", address).await?),
                None => None,
            };
            sockets.redis.push(RedisSockets { store, cache });
        }
        for section in config.s3.iter() {
            sockets.s3.push(open_listener("s3", "s3.listen", section.listen).await?);
        }
        let listeners = config.inference.iter().flat_map(|section| section.listeners());
        for ((setting, address), protocol) in
            Vec::from_iter(listeners.zip([Protocol::Http, Protocol::Grpc, Protocol::Metrics]))
        {
            if let Some(address) = address {
                sockets
                    .inference
                    .push((protocol, open_listener("inference", setting, address).await?));
            }
        }
        Ok(sockets)
    }

    /// Adds the sockets to a handover offer. Those with the same name are distinguished by address.
    pub(crate) fn offer(&self, offer: &mut Offer) -> io::Result<()> {
        let mysql = self.mysql.iter().map(|(port, socket)| (port.name(), socket));
        let mut all = mysql
            .chain(self.admin.iter().map(|socket| ("admin", socket)))
            .chain(self.redis.iter().map(|entry| ("redis", &entry.store)))
            .chain(
                self.redis
                    .iter()
                    .filter_map(|entry| Some(("cache", entry.cache.as_ref()?))),
            )
            .chain(self.s3.iter().map(|socket| ("s3", socket)))
            .chain(self.inference.iter().map(|(_, socket)| ("inference", socket)));
        all.try_for_each(|(name, socket)| offer.add(name, socket.local_addr()?, socket))
    }

    /// The address of a MySQL listener; `NotFound` if it is not configured.
    pub(crate) fn mysql_address(&self, wanted: Port) -> io::Result<SocketAddr> {
        let found = self.mysql.iter().find(|(port, _)| *port == wanted);
        found.ok_or(io::ErrorKind::NotFound)?.1.local_addr()
    }
}

/// Raises the soft limit of open files to the hard limit. Each client needs two, and many systems default to 1024.
pub(crate) fn raise_file_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    if limit.current < limit.maximum {
        limit.current = limit.maximum;
        if let Err(error) = setrlimit(Resource::Nofile, limit) {
            tracing::warn!(%error, "cannot raise the limit of open files");
        }
    }
}
