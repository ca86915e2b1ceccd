//! `WAIT`: counts the replicas that have a client's writes.
//!
//! The writes used shared connections, which must not block. A server's own `WAIT` on another connection is useless,
//! because since Redis 7.2 it covers only that connection's writes. So the router compares replication offsets itself
//! (docs/decisions/redis-replies.md).
//!
//! Rule: the result is the minimum over all masters that the client wrote to. Invariant: unconfirmed writes on a master
//! that was replaced or restarted count as 0 replicas.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::timeout;

use super::dedicated_connection::CONFIRM_AFTER;
use super::{ListenerMode, Session};
use crate::dial::{ConnectionLoss, NodeConnection};
use crate::node::Node;
use crate::replies::WaitStatus;
use crate::wire::compose::{command, integer_reply};
use crate::wire::frame::{integer, is_error};
use crate::wire::number;
use crate::wire::request::Request;
use crate::wire::server_error::ServerError;

/// Pause between the first readings of the offsets. It doubles up to `PAUSE_MAX`.
const PAUSE: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);
/// Readings without a pause. A replica nearby answers within a few round trips, and the shortest pause is longer.
const IMMEDIATE_READINGS: u32 = 3;
/// After this long a `WAIT` also blocks on the master, where operators can see and unblock it.
const BLOCK_ON_MASTER_AFTER: Duration = Duration::from_secs(1);

/// The arguments of `WAIT`.
#[derive(Debug, Clone, Copy)]
struct WaitArgs {
    replicas: i64,
    /// `None` means no timeout.
    within: Option<Duration>,
}

impl WaitArgs {
    fn of(request: &Request) -> Option<Self> {
        let ms = u64::try_from(number(request.get(2)?)?).ok()?;
        Some(Self {
            replicas: number(request.get(1)?)?,
            within: (ms > 0).then(|| Duration::from_millis(ms)),
        })
    }
}

impl Session {
    /// Returns the lowest replica count among the masters that executed this client's writes. A replaced master counts
    /// as 0 unless its writes were already confirmed, because its successor may lack them.
    pub(super) async fn wait_for_replicas(&self, request: &Request) -> Bytes {
        let Some(wanted) = WaitArgs::of(request) else {
            // Let a server produce the error. It may accept a longer number than the router, and that must not confirm
            // any write.
            let reply = self.wait_anywhere(request).await;
            return if is_error(&reply) { reply } else { integer_reply(0) };
        };
        if matches!(self.mode, ListenerMode::Cache { .. }) {
            // The `redis.cache` listener acknowledges writes that it drops, so it can confirm none.
            return integer_reply(0);
        }
        let writers = self.replies.writers();
        let counts = writers.iter().map(|(node, wait_status)| async move {
            match wait_status {
                // `Never`: the master was replaced, so its writes can never be confirmed.
                WaitStatus::Never => Err(ConnectionLoss::Replaced),
                WaitStatus::Unconfirmed | WaitStatus::Confirmed => self.count_replicas(node, wanted).await,
            }
        });
        let mut fewest = None;
        for (reply, (node, wait_status)) in join_all(counts).await.into_iter().zip(&writers) {
            let is_master = self.pool.cluster.map().is_uninterrupted_master(node)
                && !reply.as_ref().is_ok_and(|reply| is_demoted(reply));
            let replicas = match reply {
                _ if !is_master && *wait_status == WaitStatus::Confirmed => continue,
                Ok(reply) if is_master => match integer(&reply) {
                    Some(replicas) => replicas,
                    None => return reply,
                },
                Ok(_) | Err(_) => 0,
            };
            if !is_master {
                self.replies.set_wait_status(node, WaitStatus::Never);
            } else if replicas >= wanted.replicas.max(1) {
                self.replies.set_wait_status(node, WaitStatus::Confirmed);
            }
            fewest = Some(fewest.map_or(replicas, |before: i64| before.min(replicas)));
        }
        match fewest {
            Some(fewest) => integer_reply(fewest),
            // Nothing was written, or all writes were already confirmed.
            None => self.wait_anywhere(request).await,
        }
    }

    /// Forwards `WAIT` to any master, for a client without writes to confirm.
    async fn wait_anywhere(&self, request: &Request) -> Bytes {
        match self.request_dedicated(&self.any_master(), &command(&[b"PING"])).await {
            Ok((mut connection, _)) => {
                let reply = self
                    .request_master(&mut connection, &request.bytes, Duration::MAX)
                    .await;
                reply
                    .ok()
                    .filter(|reply| !is_demoted(reply))
                    .unwrap_or_else(|| integer_reply(0))
            }
            Err(refusal) => refusal,
        }
    }

    /// The number of replicas that have all that this master has written so far, or its error, as a reply.
    async fn count_replicas(&self, node: &Arc<Node>, wanted: WaitArgs) -> Result<Bytes, ConnectionLoss> {
        let cluster = &self.pool.cluster;
        if !cluster.map().is_uninterrupted_master(node) {
            return Err(ConnectionLoss::Replaced);
        }
        let mut connection = match self.pool.wait_connections.take(node) {
            Some(connection) => connection,
            // Returns at once, and checks that this user may run `WAIT`.
            None => match self.request_node(node, &command(&[b"WAIT", b"0", b"1"])).await? {
                (_, reply) if is_error(&reply) => return Ok(reply),
                (connection, _) => connection,
            },
        };
        let mut is_blocked = false;
        let (mut target, mut replicas, mut readings) = (None, 0, 0_u32);
        let began = self.pool.clock.now();
        while cluster.map().is_uninterrupted_master(node) {
            let read = cluster.query(&node.address, |mut peer| async move { peer.acknowledgements().await });
            if let Ok(offsets) = read.await {
                // The node has become a replica or has restarted, and the map is stale.
                let Some(offsets) = offsets.filter(|it| node.run_id.is_empty() || it.run_id == node.run_id) else {
                    cluster.await_poll().await;
                    return Err(ConnectionLoss::Replaced);
                };
                let is_first = target.is_none();
                let target = *target.get_or_insert(offsets.written);
                replicas = offsets.replicas.iter().map(|offset| i64::from(*offset >= target)).sum();
                if is_first && replicas < wanted.replicas {
                    request_acks(&mut connection).await?;
                }
            }
            readings = readings.saturating_add(1);
            let waited = self.pool.clock.now().since(began);
            let left = wanted.within.map_or(PAUSE_MAX, |within| within.saturating_sub(waited));
            if replicas >= wanted.replicas
                || (left.is_zero() && (readings > IMMEDIATE_READINGS || waited > BLOCK_ON_MASTER_AFTER))
            {
                if replicas > 0 && waited > CONFIRM_AFTER {
                    // Checks with a new topology poll that the node is still a master.
                    self.confirm(node).await?;
                }
                if !is_blocked {
                    self.pool.wait_connections.give_back(connection);
                }
                return Ok(integer_reply(replicas));
            }
            if waited > BLOCK_ON_MASTER_AFTER && !std::mem::replace(&mut is_blocked, true) {
                // This `WAIT` ends when its connection is closed.
                connection.send(&command(&[b"WAIT", b"1000000", b"0"])).await?;
            }
            if readings > IMMEDIATE_READINGS
                && let Ok(ended) = timeout(waited.clamp(PAUSE, PAUSE_MAX).min(left), connection.reply()).await
            {
                // `CLIENT UNBLOCK` ends it with the server's own count, which does not cover this client's writes.
                return ended.map(|reply| {
                    if is_error(&reply) {
                        reply
                    } else {
                        integer_reply(replicas)
                    }
                });
            }
        }
        Err(ConnectionLoss::Replaced)
    }
}

/// Replicas acknowledge once a second, and at once when a `WAIT` blocks. This one blocks for a millisecond, and its reply is skipped.
async fn request_acks(connection: &mut NodeConnection) -> std::io::Result<()> {
    connection.skip += 1;
    connection.send(&command(&[b"WAIT", b"1000000", b"1"])).await
}

/// Whether a reply to `WAIT` shows that the master has become a replica. The map reflects that a moment later.
fn is_demoted(reply: &[u8]) -> bool {
    matches!(
        ServerError::of(reply),
        Some(ServerError::Demoted | ServerError::Unblocked | ServerError::WaitOnReplica)
    )
}
