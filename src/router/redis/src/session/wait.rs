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

use super::alone::TRUSTED;
use super::{Manner, Session};
use crate::dial::{Alone, Lost};
use crate::map::Node;
use crate::replies::Vouched;
use crate::wire::compose::{command, integer_reply};
use crate::wire::frame::{integer, is_error};
use crate::wire::number;
use crate::wire::request::Request;

/// Pause between the first readings of the offsets. It doubles up to `PAUSE_MAX`.
const PAUSE: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);
/// Readings without a pause. A replica nearby answers within a few round trips, and the shortest pause is longer.
const AT_ONCE: u32 = 3;
/// After this long a `WAIT` also blocks on the master, where operators can see and unblock it.
const SHOWN_AFTER: Duration = Duration::from_secs(1);

/// The arguments of `WAIT`.
#[derive(Debug, Clone, Copy)]
struct Wanted {
    replicas: i64,
    /// `None` means no timeout.
    within: Option<Duration>,
}

impl Wanted {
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
        let Some(wanted) = Wanted::of(request) else {
            // Let a server produce the error. It may accept a longer number than the router, and that must not confirm
            // any write.
            let reply = self.wait_anywhere(request).await;
            return if is_error(&reply) { reply } else { integer_reply(0) };
        };
        if matches!(self.manner, Manner::Cache { .. }) {
            // The cache port acknowledges writes that it drops, so it can confirm none.
            return integer_reply(0);
        }
        let writers = self.replies.writers();
        let asked = writers.iter().map(|(node, vouched)| async move {
            match vouched {
                Vouched::Never => Err(Lost::Replaced),
                Vouched::Open | Vouched::Yes => self.count_replicas(node, wanted).await,
            }
        });
        let mut fewest = None;
        for (reply, (node, vouched)) in join_all(asked).await.into_iter().zip(&writers) {
            let leads =
                self.hub.cluster.map().still_leads(node) && !reply.as_ref().is_ok_and(|reply| is_demoted(reply));
            let replicas = match reply {
                _ if !leads && *vouched == Vouched::Yes => continue,
                Ok(reply) if leads => match integer(&reply) {
                    Some(replicas) => replicas,
                    None => return reply,
                },
                Ok(_) | Err(_) => 0,
            };
            if !leads {
                self.replies.vouch(node, Vouched::Never);
            } else if replicas >= wanted.replicas.max(1) {
                self.replies.vouch(node, Vouched::Yes);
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
        match self.ask_alone(&self.anybody(), &command(&[b"PING"])).await {
            Ok((mut alone, _)) => {
                let reply = self.ask_master(&mut alone, &request.bytes, Duration::MAX).await;
                reply
                    .ok()
                    .filter(|reply| !is_demoted(reply))
                    .unwrap_or_else(|| integer_reply(0))
            }
            Err(said) => said,
        }
    }

    /// The number of replicas that have all that this master has written so far, or its error, as a reply.
    async fn count_replicas(&self, node: &Arc<Node>, wanted: Wanted) -> Result<Bytes, Lost> {
        let cluster = &self.hub.cluster;
        if !cluster.map().still_leads(node) {
            return Err(Lost::Replaced);
        }
        let mut alone = match self.hub.pool.take(node) {
            Some(alone) => alone,
            // Returns at once, and checks that this user may run `WAIT`.
            None => match self.ask_node(node, &command(&[b"WAIT", b"0", b"1"])).await? {
                (_, reply) if is_error(&reply) => return Ok(reply),
                (alone, _) => alone,
            },
        };
        let mut is_blocked = false;
        let (mut target, mut replicas, mut readings) = (None, 0, 0_u32);
        let began = self.hub.clock.now();
        while cluster.map().still_leads(node) {
            let read = cluster.ask(&node.address, |mut peer| async move { peer.acknowledgements().await });
            if let Ok(offsets) = read.await {
                // The node has become a replica or has restarted, and the map is stale.
                let Some(offsets) = offsets.filter(|it| node.run.is_empty() || it.run_id == node.run) else {
                    cluster.look_again().await;
                    return Err(Lost::Replaced);
                };
                let is_first = target.is_none();
                let target = *target.get_or_insert(offsets.written);
                replicas = offsets.replicas.iter().map(|offset| i64::from(*offset >= target)).sum();
                if is_first && replicas < wanted.replicas {
                    request_acks(&mut alone).await?;
                }
            }
            readings = readings.saturating_add(1);
            let waited = self.hub.clock.now().since(began);
            let left = wanted.within.map_or(PAUSE_MAX, |within| within.saturating_sub(waited));
            if replicas >= wanted.replicas || (left.is_zero() && (readings > AT_ONCE || waited > SHOWN_AFTER)) {
                if replicas > 0 && waited > TRUSTED {
                    self.confirm(node).await?;
                }
                if !is_blocked {
                    self.hub.pool.give_back(alone);
                }
                return Ok(integer_reply(replicas));
            }
            if waited > SHOWN_AFTER && !std::mem::replace(&mut is_blocked, true) {
                // This `WAIT` ends when its connection is closed.
                alone.tell(&command(&[b"WAIT", b"1000000", b"0"])).await?;
            }
            if readings > AT_ONCE
                && let Ok(ended) = timeout(waited.clamp(PAUSE, PAUSE_MAX).min(left), alone.reply()).await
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
        Err(Lost::Replaced)
    }
}

/// Replicas acknowledge once a second, and at once when a `WAIT` blocks. This one blocks for a millisecond, and its reply is skipped.
async fn request_acks(alone: &mut Alone) -> std::io::Result<()> {
    alone.skip += 1;
    alone.tell(&command(&[b"WAIT", b"1000000", b"1"])).await
}

/// Whether a reply to `WAIT` shows that the master has become a replica. The map reflects that a moment later.
fn is_demoted(reply: &[u8]) -> bool {
    reply.starts_with(b"-UNBLOCKED") || reply.starts_with(b"-ERR WAIT cannot be used with replica")
}
