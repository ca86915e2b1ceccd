//! Requests that need a dedicated connection: blocking commands, and commands with per-connection server state.
//!
//! Rule: a reply within `CONFIRM_AFTER` is accepted. A later one is accepted if a poll that began after it confirms the
//! master, or if it rejects the request. A blocking command also accepts the reply of a replaced master that never
//! became unresponsive.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use tokio::io::Interest;
use tokio::time::{sleep, timeout};

use super::{ListenerMode, Session};
use crate::blocking::{Timeout, dollar_id_positions, last_id};
use crate::dial::{ConnectionLoss, MASTER_SILENCE_MAX, NodeConnection};
use crate::expiry::DefaultTtl;
use crate::node::Node;
use crate::ticket::Destination;
use crate::wire::compose::{command, error, nil, null_array};
use crate::wire::frame::{integer, is_error};
use crate::wire::request::Request;
use crate::wire::server_error::{ServerError, is_retryable_rejection, is_write_refused};
use crate::wire::slot;

/// Interval between attempts to find a master.
pub(super) const RETRY: Duration = Duration::from_millis(20);
/// A reply within this time comes from a master that cannot have hung and been replaced.
pub(super) const CONFIRM_AFTER: Duration = Duration::from_millis(250);
/// Interval at which a waiting request checks that its server is still the master.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A master's reply.
enum MasterReply {
    /// The node is still the master, or it rejected the request.
    Current(Bytes),
    /// The node stayed responsive and has been replaced. It most likely replied before that.
    FromReplacedMaster(Bytes),
}

impl Session {
    /// Sends a request to the current master of `destination` on a new connection, retrying until the deadline. An error is
    /// an encoded reply.
    pub(super) async fn request_dedicated(
        &self,
        destination: &Destination,
        request: &[u8],
    ) -> Result<(NodeConnection, Bytes), Bytes> {
        let (mut until, mut is_renewed) = (self.deadline(self.pool.clock.now()), false);
        loop {
            let mut outcome = None;
            if let Some(node) = self.pool.node(destination) {
                match self.request_node(&node, request).await {
                    Ok((connection, reply)) if !is_retryable_rejection(&reply) => return Ok((connection, reply)),
                    Ok((_, reply)) if is_migrating(&reply) => {
                        outcome = Some("this slot is partially migrated".to_owned());
                    }
                    Ok(_) => {}
                    Err(ConnectionLoss::Refused(text)) => return Err(error(&text)),
                    // The wait for a master that hung does not count against its successor.
                    Err(ConnectionLoss::Replaced) if !is_renewed => {
                        (until, is_renewed) = (self.deadline(self.pool.clock.now()), true);
                    }
                    Err(why) => outcome = Some(why.to_string()),
                }
            }
            if self.pool.clock.now() >= until {
                let why = outcome.as_deref().unwrap_or("no master serves this");
                return Err(error(&format!("CLUSTERDOWN {why}; see `quorate status`")));
            }
            self.pool.cluster.await_poll().await;
            sleep(RETRY).await;
        }
    }

    /// As [`NodeConnection::round_trip`], but a reply from a master that was replaced meanwhile is accepted only if it is a rejection.
    pub(super) async fn request_master(
        &self,
        connection: &mut NodeConnection,
        request: &[u8],
        max: Duration,
    ) -> Result<Bytes, ConnectionLoss> {
        match self.await_master(connection, request, max).await? {
            MasterReply::Current(reply) => Ok(reply),
            MasterReply::FromReplacedMaster(_) => Err(ConnectionLoss::Replaced),
        }
    }

    async fn await_master(
        &self,
        connection: &mut NodeConnection,
        request: &[u8],
        max: Duration,
    ) -> Result<MasterReply, ConnectionLoss> {
        let (node, cluster) = (connection.node.clone(), &self.pool.cluster);
        let exchange = connection.round_trip(request);
        tokio::pin!(exchange);
        if let Ok(reply) = timeout(CONFIRM_AFTER, &mut exchange).await {
            return reply.map(MasterReply::Current);
        }
        let (mut confirmed_at, mut was_unresponsive) = (self.pool.clock.now(), false);
        let until = confirmed_at.after(max);
        loop {
            let reply = timeout(CHECK_INTERVAL, &mut exchange).await.ok();
            cluster.include_in_next_poll(&node);
            // The master may have hung, so confirm it with a poll that begins after the reply.
            let (confirmation, now) = (self.confirm(&node).await, self.pool.clock.now());
            let reply = match (confirmation, reply) {
                (Err(ConnectionLoss::Replaced), reply) => reply,
                (Err(why), _) => return Err(why),
                (Ok(()), Some(reply)) => return reply.map(MasterReply::Current),
                (Ok(()), None) if now >= until => return Err(ConnectionLoss::Silent),
                (Ok(()), None) => {
                    (confirmed_at, was_unresponsive) = (now, cluster.is_unresponsive(&node));
                    continue;
                }
            };
            match reply.or_else(|| exchange.as_mut().now_or_never()) {
                Some(Ok(reply)) if is_retryable_rejection(&reply) || is_aborted(&reply) => {
                    return Ok(MasterReply::Current(reply));
                }
                Some(Ok(reply)) if !was_unresponsive => return Ok(MasterReply::FromReplacedMaster(reply)),
                None if cluster.may_still_reject(&node, now.since(confirmed_at)) => {}
                _ => return Err(ConnectionLoss::Replaced),
            }
        }
    }

    /// Connects, and confirms the master if that was slow: it may have hung during the login, and would then answer the
    /// request promptly.
    async fn open_master(&self, node: &Arc<Node>) -> Result<NodeConnection, ConnectionLoss> {
        let began = self.pool.clock.now();
        let tls = self.pool.cluster.tls();
        let connection = tokio::select! {
            opened = NodeConnection::open(tls.as_ref(), node, &self.pool.login, MASTER_SILENCE_MAX) => opened?,
            () = self.pool.cluster.until_replaced(node) => return Err(ConnectionLoss::Replaced),
        };
        if self.pool.clock.now().since(began) > CONFIRM_AFTER {
            self.confirm(node).await?;
        }
        Ok(connection)
    }

    /// Succeeds if a topology poll that begins now still lists `node` as a master. The poll must be *corroborated*:
    /// answered by a second node, if one can be expected to answer.
    pub(super) async fn confirm(&self, node: &Node) -> Result<(), ConnectionLoss> {
        self.pool.cluster.await_corroborated_poll().await?;
        self.pool
            .cluster
            .map()
            .has_master(node)
            .then_some(())
            .ok_or(ConnectionLoss::Replaced)
    }

    pub(super) async fn request_node(
        &self,
        node: &Arc<Node>,
        request: &[u8],
    ) -> Result<(NodeConnection, Bytes), ConnectionLoss> {
        let mut connection = self.open_master(node).await?;
        let reply = self
            .request_master(&mut connection, request, MASTER_SILENCE_MAX)
            .await?;
        Ok((connection, reply))
    }

    /// Runs a blocking command. If its master is replaced, it continues on the new one for the rest of its timeout,
    /// except on the `redis.cache` listener (`ListenerMode::Cache`). Fails if the client disconnects.
    pub(super) async fn block(&mut self, request: &Request) -> Result<Bytes, ()> {
        let slot = self.first_key(request).map(slot);
        let destination = slot.map_or_else(|| self.any_master(), Destination::Slot);
        let (began, limit) = (self.pool.clock.now(), Timeout::of(request));
        let (mut resolved_request, mut waited, mut refused_until, mut first_lost) = (request.clone(), None, None, None);
        let default_ttl = self.default_ttl(request);
        loop {
            let node = self.pool.node(&destination);
            let waiting = self.block_at(
                node.as_ref(),
                &mut resolved_request,
                limit.zip(waited),
                default_ttl.as_deref(),
            );
            let reply = tokio::select! {
                reply = waiting => reply,
                () = self.disconnected() => return Err(()),
            };
            match reply {
                Ok(reply) if is_write_refused(&reply) && matches!(self.mode, ListenerMode::Store { .. }) => {
                    let now = self.pool.clock.now();
                    if now >= *refused_until.get_or_insert_with(|| self.deadline(now)) {
                        return Ok(reply);
                    }
                }
                // Redis 7.0 also returns this when the stream is migrated to another master.
                Ok(reply) if is_stream_gone(&reply) && self.has_key(&destination, request).await => {}
                Ok(reply) if !is_retryable_rejection(&reply) && !is_write_refused(&reply) => {
                    if let Some(node) = node.filter(|_| slot.is_some()) {
                        self.replies.record_write(&node);
                    }
                    return Ok(reply);
                }
                Err(ConnectionLoss::Refused(text)) => return Ok(error(&text)),
                Ok(_) | Err(_) if matches!(self.mode, ListenerMode::Cache { .. }) => {
                    return Ok(error("CLUSTERDOWN the cache is unavailable"));
                }
                // The next master gets its own `wait_ms` to find a replica.
                Ok(_) | Err(_) => refused_until = None,
            }
            self.pool.cluster.await_poll().await;
            sleep(RETRY).await;
            if let Some(limit) = limit {
                let now = self.pool.clock.now();
                let due = began.after(limit.length).max(*first_lost.get_or_insert(now));
                // Wait longer than for other commands: an idle worker loses nothing by waiting, and a Celery worker
                // exits on an error.
                if now >= self.deadline(due).max(due.after(MASTER_SILENCE_MAX)) {
                    return Ok(error(
                        "CLUSTERDOWN no master serves this key, or its slot is partially migrated; see `quorate status`",
                    ));
                }
                waited = Some(now.since(began));
            }
        }
    }

    /// One attempt of [`Self::block`]. `spent` is the request's timeout and how much of it earlier attempts have used.
    async fn block_at(
        &self,
        node: Option<&Arc<Node>>,
        request: &mut Request,
        spent: Option<(Timeout, Duration)>,
        default_ttl: Option<&DefaultTtl>,
    ) -> Result<Bytes, ConnectionLoss> {
        let node = node.ok_or(ConnectionLoss::Replaced)?;
        let replication_barrier = match self.require_eligible_replica(node, self.writes(request)) {
            Ok(replication_barrier) => replication_barrier,
            Err(refusal) => return Ok(refusal),
        };
        let mut connection = self.open_master(node).await?;
        self.resolve_stream_ends(&mut connection, request).await?;
        self.probe_ttls(&mut connection, default_ttl).await?;
        let bytes = spent.map_or_else(
            || request.bytes.clone(),
            |(limit, waited)| limit.with_remaining(request, waited),
        );
        // Accept the reply of a replaced master: an element that it popped is gone on its successor too
        // (docs/decisions/redis-replies.md).
        let answer = self.await_master(&mut connection, &bytes, Duration::MAX).await;
        let reply = answer.map(|(MasterReply::Current(reply) | MasterReply::FromReplacedMaster(reply))| reply);
        self.set_ttls(default_ttl, reply.as_ref().ok());
        Ok(self.await_replication(replication_barrier, reply?).await)
    }

    /// Finds the persistent keys before a write on a dedicated connection.
    pub(super) async fn probe_ttls(
        &self,
        connection: &mut NodeConnection,
        default_ttl: Option<&DefaultTtl>,
    ) -> Result<(), ConnectionLoss> {
        for (request, probe) in default_ttl.map(DefaultTtl::probes).unwrap_or_default() {
            probe.record(&self.request_master(connection, &request, MASTER_SILENCE_MAX).await?);
        }
        Ok(())
    }

    /// Sets the default TTL (`redis.cache_keep_s`) after such a write, unless its reply shows that nothing was written.
    pub(super) fn set_ttls(&self, default_ttl: Option<&DefaultTtl>, reply: Option<&Bytes>) {
        let is_nil = |reply| [nil(self.protocol()), null_array(self.protocol())].contains(reply);
        if let Some(default_ttl) = default_ttl
            && !reply.is_some_and(|reply| is_error(reply) || is_nil(reply))
        {
            self.pool.apply_default_ttl(default_ttl, self.has_large_values);
        }
    }

    /// Replaces each `$` of an `XREAD` with the stream's last ID. On a retry, `$` would skip the entries added
    /// meanwhile.
    async fn resolve_stream_ends(
        &self,
        connection: &mut NodeConnection,
        request: &mut Request,
    ) -> Result<(), ConnectionLoss> {
        for (key, id) in dollar_id_positions(request) {
            let key = request.get(key).unwrap_or_default();
            let last = command(&[b"XREVRANGE", key, b"+", b"-", b"COUNT", b"1"]);
            if let Some(last) = last_id(&self.request_master(connection, &last, MASTER_SILENCE_MAX).await?) {
                *request = request.with(id, last);
            }
        }
        Ok(())
    }

    /// Returns when the client has disconnected, without consuming its input.
    pub(super) async fn disconnected(&self) {
        // Without pending input, `peek` sees the disconnect at once. That matters, because no element should be popped
        // for a closed client.
        while matches!(self.stream.tcp().peek(&mut [0]).await, Ok(1..)) {
            sleep(RETRY).await;
            let closed = self.stream.tcp().ready(Interest::READABLE).await;
            if closed.is_err() || closed.is_ok_and(|ready| ready.is_read_closed()) {
                return;
            }
        }
    }

    /// Whether the request's first key exists on the current owner of its slot.
    async fn has_key(&self, destination: &Destination, request: &Request) -> bool {
        let Some(key) = self.first_key(request) else {
            return false;
        };
        let outcome = self.request_dedicated(destination, &command(&[b"EXISTS", key])).await;
        outcome.is_ok_and(|(_, reply)| integer(&reply) == Some(1))
    }

    fn first_key<'a>(&self, request: &'a Request) -> Option<&'a [u8]> {
        let commands = self.pool.cluster.commands();
        let known = commands.as_ref()?.find(request.name())?;
        let mut keys = Vec::new();
        known.command(request).keys_of(request, &mut keys);
        request.get(*keys.first()?)
    }
}

fn is_migrating(reply: &[u8]) -> bool {
    matches!(
        ServerError::of(reply),
        Some(ServerError::Ask(_) | ServerError::TryAgain)
    )
}

fn is_aborted(reply: &[u8]) -> bool {
    matches!(ServerError::of(reply), Some(ServerError::ExecAbort { .. }))
}

fn is_stream_gone(reply: &[u8]) -> bool {
    ServerError::of(reply) == Some(ServerError::StreamGone)
}
