//! The ways to a server that are compared.

use std::fmt;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use clap::ValueEnum;

/// A way from a client to a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum PathName {
    /// Straight to the proxy port of the primary's agent, which every other path also uses.
    Direct,
    /// Through HAProxy.
    Haproxy,
    /// Through HAProxy with TLS to its backend.
    HaproxyTls,
    /// Through the router's connection level.
    Tunnel,
    /// Through the router that understands statements.
    Split,
}

impl PathName {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::Direct, Self::Haproxy, Self::HaproxyTls, Self::Tunnel, Self::Split];

    /// As it appears in figures.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Haproxy => "haproxy",
            Self::HaproxyTls => "haproxy-tls",
            Self::Tunnel => "tunnel",
            Self::Split => "split",
        }
    }
}

impl fmt::Display for PathName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A path that is ready.
#[derive(Debug, Clone)]
pub(super) struct Path {
    pub(super) name: PathName,
    pub(super) host: String,
    pub(super) port: u16,
    /// The process in the middle; none if there is none.
    pub(super) pid: Option<i32>,
    /// A Unix socket that sysbench uses instead of the address.
    pub(super) socket: Option<PathBuf>,
}

impl Path {
    pub(super) fn to(name: PathName, address: &str, pid: Option<i32>) -> Result<Self> {
        let (host, port) = address.rsplit_once(':').context("address without port")?;
        Ok(Self {
            name,
            host: host.to_owned(),
            port: port.parse()?,
            pid,
            socket: None,
        })
    }
}
