//! Searches the binlog for statements whose replies a router lost. A router receives only its own statements.
//!
//! A *key* is the secret from which a statement's marker is derived. Only the router that sent the statement knows it,
//! and statements whose keys the search lacks are redacted.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_api::binlog::{KEYS_MAX, Search, dump_after, error_packet, forward_redacted};
use quorate_api::link::{LinkError, receive};
use quorate_mariadb::active_binlog::Position;
use quorate_mariadb::raw::RawConnection;
use quorate_mariadb::secrets::Account;
use quorate_model::RouterId;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::gate::ConnectionPermit;
use crate::mariadb::server::ServerContext;

/// Maximum concurrent searches per router; further ones wait. A router runs one, and so does its successor during an
/// upgrade.
const SEARCHES_MAX: usize = 2;
/// Unused per-router semaphores are dropped when the map reaches this size.
const LIMITS_KEPT: usize = 256;
/// Timeout of a search; longer than any router waits.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum bytes of binlog read for one search, which is several seconds of a primary's writes.
const READ_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Serves routers' binlog searches.
#[derive(Debug)]
pub(crate) struct BinlogSearches {
    /// An account that may only read the binlog.
    account: Account,
    /// A concurrency limit for each router that searched recently.
    limits: Mutex<HashMap<RouterId, Arc<Semaphore>>>,
}

impl BinlogSearches {
    pub(crate) fn new(account: Account) -> Self {
        Self {
            account,
            limits: Mutex::default(),
        }
    }

    /// Serves one search for as long as the proxy's state and lease allow the connection.
    pub(super) async fn serve(
        &self,
        router_side: impl AsyncRead + AsyncWrite + Unpin,
        context: &ServerContext,
        permit: &ConnectionPermit,
        router: RouterId,
    ) -> io::Result<()> {
        let search = self.run_search(router_side, context, permit, router);
        tokio::select! {
            biased;
            () = permit.cancel.cancelled() => Ok(()),
            ended = timeout(SEARCH_TIMEOUT, search) => ended?,
        }
    }

    fn limit(&self, router: RouterId) -> Arc<Semaphore> {
        let mut limits = self.limits.lock().unwrap_or_else(PoisonError::into_inner);
        if limits.len() >= LIMITS_KEPT {
            limits.retain(|_, limit| Arc::strong_count(limit) > 1);
        }
        let limit = limits
            .entry(router)
            .or_insert_with(|| Arc::new(Semaphore::new(SEARCHES_MAX)));
        limit.clone()
    }

    async fn run_search(
        &self,
        mut router_side: impl AsyncRead + AsyncWrite + Unpin,
        context: &ServerContext,
        permit: &ConnectionPermit,
        router: RouterId,
    ) -> io::Result<()> {
        let socket = context.config.layout.socket();
        // Log in concurrently: routers connect before they send the search, and clients wait for its result.
        let (server, search) = tokio::join!(RawConnection::log_in(socket, &self.account), receive(&mut router_side));
        let Search { after, keys } = match search {
            Ok(search) => search,
            // The router closed the connection without searching.
            Err(error) if error.is_closed() => return Ok(()),
            Err(LinkError::Io(error)) => return Err(error),
            Err(error) => return Err(io::Error::other(error)),
        };
        if keys.len() > KEYS_MAX {
            return Err(io::Error::other("a search for too many statements"));
        }
        let limit = self.limit(router);
        let _turn = limit.acquire().await;
        // The router returns OK for a commit that it finds, so wait until the ack set has every commit so far.
        context.durability.reply_barrier.wait(Position::START, None).await;
        let (sql, command) = dump_after(after);
        let binlog = async { server?.send_command(&sql, &command).await };
        match binlog.await {
            Ok(mut binlog) => {
                forward_redacted(&mut binlog, &mut router_side, &keys, READ_BYTES_MAX, || {
                    permit.is_valid()
                })
                .await?;
            }
            Err(error) => {
                let why = format!("the agent cannot read the binlog ({error})");
                router_side.write_all(&error_packet(&why)).await?;
            }
        }
        router_side.shutdown().await
    }
}
