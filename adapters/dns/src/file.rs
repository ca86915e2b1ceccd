//! The cache on disk: a JSON object from names to addresses. A file that cannot be read or written never stops a component.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufReader, Read as _};
use std::net::IpAddr;
use std::path::Path;

use quorate_fs::Options;

/// Well above the size of a full cache.
const BYTES_MAX: u64 = 8 << 20;

/// Addresses are sets, so that round-robin answers cause no writes.
pub(crate) type Hosts = BTreeMap<String, BTreeSet<IpAddr>>;

/// Writes the file when its content changes.
#[derive(Debug, Default)]
pub(crate) struct Writer {
    saved: Option<Hosts>,
    is_failing: bool,
}

impl Writer {
    pub(crate) fn save(&mut self, path: &Path, hosts: Hosts) {
        if self.saved.as_ref() == Some(&hosts) {
            return;
        }
        let result = replace(path, &hosts);
        match &result {
            Ok(()) => self.saved = Some(hosts),
            Err(_) if self.is_failing => {}
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "cannot save the DNS cache; until it can, a restart needs DNS");
            }
        }
        self.is_failing = result.is_err();
    }
}

pub(crate) fn load(path: &Path) -> Hosts {
    let read = || -> io::Result<Hosts> {
        Ok(serde_json::from_reader(BufReader::new(
            File::open(path)?.take(BYTES_MAX),
        ))?)
    };
    read().unwrap_or_else(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::warn!(path = %path.display(), %error, "cannot read the DNS cache; it will be rebuilt from DNS");
        }
        Hosts::new()
    })
}

/// The temporary name is unique because two routers share the file during a takeover.
fn replace(path: &Path, hosts: &Hosts) -> io::Result<()> {
    quorate_fs::replace(path, &serde_json::to_vec_pretty(hosts)?, Options::PRIVATE.concurrent())
}
