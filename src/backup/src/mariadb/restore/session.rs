//! Connections to the running cluster.

use std::time::Duration;

use mysql_async::OptsBuilder;
use quorate_copy::Session;

use super::{Settings, Tier};
use crate::{Error, ErrorKind, Result};

/// Together they outlast a failover.
const RETRY_DELAYS_S: [u64; 6] = [1, 2, 4, 8, 16, 32];
/// Held by the session that restores.
const LOCK: &str = "quorate_restore";

impl Tier {
    /// A session for reading.
    pub(super) async fn connect(&self) -> Result<Session> {
        let address = &self.address;
        let parts = address
            .rsplit_once(':')
            .and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
        let (host, port) =
            parts.ok_or_else(|| Error::invalid(format!("MariaDB router address {address:?} is not HOST:PORT")))?;
        let options = OptsBuilder::default()
            .ip_or_hostname(host.trim_matches(['[', ']']))
            .tcp_port(port)
            .user(Some(&self.user))
            .pass(Some(&self.password));
        let mut session = Session::open(options, format!("MariaDB at {address}")).await?;
        // Applications queue behind a statement that waits for a table.
        session.run("SET lock_wait_timeout=10").await?;
        Ok(session)
    }

    /// The only session that may write. It ends that of a killed worker, whose last statement could still take effect.
    async fn connect_exclusively(&self) -> Result<Session> {
        let mut session = self.connect().await?;
        session.seize(LOCK).await?;
        Ok(session)
    }

    /// Reads what a scratch server must have in common with the cluster.
    pub async fn settings(&self) -> Result<Settings> {
        let mut session = patiently(self, false, &mut RETRY_DELAYS_S.iter()).await?;
        let (folds_names, time_zone) = session
            .one("SELECT @@lower_case_table_names = 1, @@GLOBAL.time_zone")
            .await?;
        Ok(Settings { folds_names, time_zone })
    }
}

/// A session for writing that can be reopened after a failover.
pub(super) struct Writer<'a> {
    pub(super) session: Session,
    tier: &'a Tier,
    delays: std::slice::Iter<'static, u64>,
}

impl<'a> Writer<'a> {
    pub(super) async fn connect(tier: &'a Tier) -> Result<Self> {
        let mut delays = RETRY_DELAYS_S.iter();
        let session = patiently(tier, true, &mut delays).await?;
        Ok(Self { session, tier, delays })
    }

    /// After an error: whether the connection was lost and has been replaced, so that the work can be repeated.
    pub(super) async fn has_reconnected(&mut self) -> bool {
        if self
            .session
            .one::<bool>("SELECT NOT @@read_only")
            .await
            .unwrap_or(false)
        {
            return false;
        }
        let Some(&delay) = self.delays.next() else { return false };
        tokio::time::sleep(Duration::from_secs(delay)).await;
        patiently(self.tier, true, &mut self.delays)
            .await
            .map(|session| self.session = session)
            .is_ok()
    }
}

async fn patiently(tier: &Tier, exclusive: bool, delays: &mut std::slice::Iter<'static, u64>) -> Result<Session> {
    loop {
        let session = if exclusive {
            tier.connect_exclusively().await
        } else {
            tier.connect().await
        };
        let is_transient = session.as_ref().is_err_and(|error| error.kind() == ErrorKind::Failed);
        match is_transient.then(|| delays.next()).flatten() {
            Some(&delay) => tokio::time::sleep(Duration::from_secs(delay)).await,
            None => return session,
        }
    }
}
