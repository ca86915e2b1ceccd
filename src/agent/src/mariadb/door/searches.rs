//! Routers that look for statements whose replies were lost. The agent reads the binlog for them and shows each its own.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_api::binlog::{KEYS_MAX, Search, dump_after, refusal, show};
use quorate_api::link::{LinkError, receive};
use quorate_mariadb::active_binlog::Position;
use quorate_mariadb::raw::Raw;
use quorate_mariadb::secrets::Account;
use quorate_model::RouterId;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::gate::Pass;
use crate::mariadb::server::Site;

/// Searches of one router at once: it has one, and so has its next version while both run. More wait.
const SEARCHES_MAX: usize = 2;
/// With this many entries those that nobody uses are forgotten.
const TURNS_KEPT: usize = 256;
/// Longer than any router waits for an answer.
const SEARCH_MAX: Duration = Duration::from_secs(30);
/// Most binlog that is read for one search: what a primary writes in several seconds.
const READ_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Who reads the binlog for routers.
#[derive(Debug)]
pub(crate) struct Searches {
    /// May read the binlog and nothing else.
    account: Account,
    /// One entry for each router that asks, or asked not long ago.
    turns: Mutex<HashMap<RouterId, Arc<Semaphore>>>,
}

impl Searches {
    pub(crate) fn new(account: Account) -> Self {
        Self {
            account,
            turns: Mutex::default(),
        }
    }

    /// Answers one router's question, for as long as its pass holds.
    pub(super) async fn serve(
        &self,
        router_side: impl AsyncRead + AsyncWrite + Unpin,
        site: &Site,
        pass: &Pass,
        router: RouterId,
    ) -> io::Result<()> {
        let search = self.answer(router_side, site, pass, router);
        tokio::select! {
            biased;
            () = pass.cut.cancelled() => Ok(()),
            ended = timeout(SEARCH_MAX, search) => ended?,
        }
    }

    fn turn(&self, router: RouterId) -> Arc<Semaphore> {
        let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
        if turns.len() >= TURNS_KEPT {
            turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        }
        let turn = turns
            .entry(router)
            .or_insert_with(|| Arc::new(Semaphore::new(SEARCHES_MAX)));
        turn.clone()
    }

    async fn answer(
        &self,
        mut router_side: impl AsyncRead + AsyncWrite + Unpin,
        site: &Site,
        pass: &Pass,
        router: RouterId,
    ) -> io::Result<()> {
        let socket = site.config.layout.socket();
        // Routers connect ahead of their question, and those whose writes were lost wait for the answer.
        let (server, search) = tokio::join!(Raw::log_in(socket, &self.account), receive(&mut router_side));
        let Search { after, keys } = match search {
            Ok(search) => search,
            // There is no question after all.
            Err(error) if error.is_closed() => return Ok(()),
            Err(LinkError::Io(error)) => return Err(error),
            Err(error) => return Err(io::Error::other(error)),
        };
        if keys.len() > KEYS_MAX {
            return Err(io::Error::other("a search for too many statements"));
        }
        let turn = self.turn(router);
        let _turn = turn.acquire().await;
        // The router returns OK for a commit that it finds.
        site.durability.barrier.wait(Position::START, None).await;
        let (sql, command) = dump_after(after);
        let binlog = async { server?.ask(&sql, &command).await };
        match binlog.await {
            Ok(mut binlog) => show(&mut binlog, &mut router_side, &keys, READ_BYTES_MAX, || pass.holds()).await?,
            Err(error) => {
                let why = format!("the agent cannot read the binlog ({error})");
                router_side.write_all(&refusal(&why)).await?;
            }
        }
        router_side.shutdown().await
    }
}
