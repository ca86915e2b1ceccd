//! The facts that a process reports about itself when it links to a supervisor.

use std::sync::LazyLock;

use quorate_model::ClusterId;

use crate::link::{Hello, PROTOCOL, Peer};
use crate::restart::Restart;
use crate::{BuildInfo, HostName};

/// See [`Hello::nonce`].
static NONCE: LazyLock<u64> = LazyLock::new(rand::random);

/// A process's build and host. Neither comes from its configuration file.
#[derive(Debug, Clone)]
pub struct ProcessInfo {
    /// Its version and commit.
    pub build: BuildInfo,
    /// The machine that it runs on, if it was given the name.
    pub host: Option<HostName>,
    /// Whether it needs a restart.
    pub restart: Restart,
}

impl ProcessInfo {
    /// The first frame of this process's links.
    #[must_use]
    pub fn hello(&self, cluster: ClusterId, peer: Peer) -> Hello {
        Hello {
            protocol: PROTOCOL,
            cluster,
            peer,
            build: Some(self.build.clone()),
            host: self.host.as_ref().map(HostName::to_string),
            nonce: Some(*NONCE),
        }
    }
}

impl Default for ProcessInfo {
    /// This release, with an unknown commit and host.
    fn default() -> Self {
        Self {
            build: BuildInfo::new(None),
            host: None,
            restart: Restart::default(),
        }
    }
}
