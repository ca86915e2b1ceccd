//! The three kinds of server.

use crate::site::quorate_yaml::Seaweedfs;
use crate::site::quorate_yaml::layout::seaweedfs::{FILER_PORT, MASTER_PORT, set};
use crate::site::quorate_yaml::placement::Placement;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Master,
    Volume,
    Filer,
}

impl Kind {
    pub(super) const ALL: [Self; 3] = [Self::Master, Self::Volume, Self::Filer];

    pub(super) const fn subcommand(self) -> &'static str {
        match self {
            Self::Master => "master",
            Self::Volume => "volume",
            Self::Filer => "filer",
        }
    }

    /// Its HTTP port.
    pub(super) const fn port(self) -> u16 {
        match self {
            Self::Master => MASTER_PORT,
            Self::Volume => 8080,
            Self::Filer => FILER_PORT,
        }
    }

    pub(super) const fn ports(self) -> [(&'static str, u16); 2] {
        [("http", self.port()), ("grpc", grpc(self.port()))]
    }

    pub(super) fn placement(self, config: &Seaweedfs) -> &Placement {
        let own = match self {
            Self::Master => config.master_pod.as_ref(),
            Self::Volume => None,
            Self::Filer => config.filer_pod.as_ref(),
        };
        own.unwrap_or(&config.pod)
    }

    /// The name of its StatefulSet and Service.
    pub(super) fn set(self, config: &Seaweedfs) -> String {
        set(config, self.subcommand())
    }
}

/// The gRPC port of the server with this HTTP port.
pub(super) const fn grpc(port: u16) -> u16 {
    port + 10_000
}
