//! MySQL connections through a lab's router, as any application would open them.

use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Opts, OptsBuilder};
use quorate_output::Problem;
use tokio::time::timeout;

use super::inventory::{AccountEntry, Inventory};

/// Set explicitly, so that the driver does not query these settings on every new connection.
const PACKET_MAX_BYTES: usize = 16 << 20;
const IDLE_MAX_SECS: usize = 28_800;

/// How to reach `address` as `account`.
pub(crate) fn options(address: &str, account: &AccountEntry) -> Option<Opts> {
    let (host, port) = address.rsplit_once(':')?;
    let builder = OptsBuilder::default()
        .ip_or_hostname(host)
        .tcp_port(port.parse().ok()?)
        .user(Some(&account.user))
        .pass(Some(&account.password))
        .prefer_socket(false)
        .max_allowed_packet(Some(PACKET_MAX_BYTES))
        .wait_timeout(Some(IDLE_MAX_SECS));
    Some(builder.into())
}

/// How to reach the lab's first router for writing, as the application.
pub(crate) fn writing(inventory: &Inventory) -> Result<Opts, Problem> {
    inventory
        .routers
        .first()
        .and_then(|router| options(&router.rw, &inventory.accounts.app))
        .ok_or_else(|| Problem::new("the lab has no router", "recreate it with `quorate lab up`"))
}

/// Whether every router that serves MariaDB reaches a writable server, each within `limit`.
pub(crate) async fn are_writable(inventory: &Inventory, account: &AccountEntry, limit: Duration) -> bool {
    let routers = inventory.routers.iter();
    for opts in routers.filter_map(|router| options(&router.rw, account)) {
        if !is_writable(&opts, limit).await {
            return false;
        }
    }
    true
}

/// Whether the router reaches a writable server within `limit`.
pub(crate) async fn is_writable(opts: &Opts, limit: Duration) -> bool {
    let probe = async {
        let mut conn = Conn::new(opts.clone()).await.ok()?;
        let read_only: Option<u8> = conn.query_first("SELECT @@global.read_only").await.ok()?;
        let _ = conn.disconnect().await;
        read_only
    };
    timeout(limit, probe).await.ok().flatten() == Some(0)
}
