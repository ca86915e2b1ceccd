//! The lab's REST API over kept connections. A `quorate status` process for each poll would cost more CPU than the workload.

use std::fs;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::client::Client;
use quorate_api::clock::Clock;
use quorate_api::rest::{EventPage, StatusView};
use serde::Deserialize;
use tokio::runtime::{Builder, Runtime};

use crate::lab::{ClusterStatus, Lab};

const POLL: Duration = Duration::from_millis(400);

/// A blocking client. It must not be used or dropped inside a runtime.
#[derive(Debug)]
pub(super) struct Api {
    pub(super) lab: Lab,
    client: Client,
    runtime: Runtime,
}

#[derive(Deserialize)]
struct Credentials {
    token_file: PathBuf,
    ca: PathBuf,
}

impl Api {
    pub(super) fn of(lab: &Lab) -> Result<Self> {
        let _installed_before = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let Credentials { token_file, ca } = serde_json::from_slice(&fs::read(lab.dir().join("lab.json"))?)?;
        let urls = lab.info()?.supervisors.into_iter().map(|it| it.api).collect();
        Ok(Self {
            lab: Lab::join(lab.binary(), lab.dir()),
            client: Client::new(urls, fs::read_to_string(token_file)?.trim(), &fs::read(ca)?)?,
            runtime: Builder::new_multi_thread().worker_threads(1).enable_all().build()?,
        })
    }

    pub(super) fn status(&self) -> Result<StatusView> {
        Ok(self.runtime.block_on(self.client.status())?)
    }

    pub(super) fn mariadb(&self) -> Result<ClusterStatus> {
        let cluster = self
            .status()?
            .clusters
            .pop()
            .context("no MariaDB cluster in the status")?;
        Ok(serde_json::from_value(serde_json::to_value(cluster)?)?)
    }

    /// `GET /v1/events`, after a log index.
    pub(super) fn events(&self, after: u64) -> Result<EventPage> {
        Ok(self.runtime.block_on(self.client.events(Some(after), Some(1000)))?)
    }
}

/// Repeats `check` until it succeeds. Fails with its last error after `limit`.
pub(super) fn within<T>(limit: Duration, mut check: impl FnMut() -> Result<T>) -> Result<T> {
    let began = Clock.now();
    loop {
        match check() {
            Ok(found) => return Ok(found),
            Err(error) => ensure!(Clock.now().since(began) < limit, "after {limit:?}: {error:#}"),
        }
        sleep(POLL);
    }
}
