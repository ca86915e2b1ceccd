//! Merges the replies of several masters into one, for a request that was split by key or sent to all masters.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Bytes, BytesMut};
use quorate_model::redis::ResponsePolicy;
use rand::seq::IteratorRandom as _;

use super::budget::MemoryCharge;
use super::replies::{Reply, ReplyQueue};
use super::wire::compose;
use super::wire::frame::{elements_of, integer};

/// Collects the partial replies to one request.
#[derive(Debug)]
pub(crate) struct ReplyMerger {
    response_policy: ResponsePolicy,
    /// For each element of the merged list, the part that supplies it. `None` concatenates the parts.
    order: Option<Vec<usize>>,
    parts: Mutex<Parts>,
    replies: Arc<ReplyQueue>,
    number: u64,
}

#[derive(Debug)]
struct Parts {
    received: Vec<Option<Bytes>>,
    left: usize,
    bytes: usize,
    charge: MemoryCharge,
}

impl ReplyMerger {
    /// Expects `parts` partial replies to the request `number`.
    pub(crate) fn new(
        parts: usize,
        response_policy: ResponsePolicy,
        order: Option<Vec<usize>>,
        replies: Arc<ReplyQueue>,
        number: u64,
    ) -> Arc<Self> {
        Arc::new(Self {
            response_policy,
            order,
            parts: Mutex::new(Parts {
                received: vec![None; parts],
                left: parts,
                bytes: 0,
                charge: replies.new_memory_charge(),
            }),
            replies,
            number,
        })
    }

    /// The reply queue of the requesting client.
    pub(crate) const fn replies(&self) -> &Arc<ReplyQueue> {
        &self.replies
    }

    /// Stores one partial reply. The last one triggers the merged reply.
    pub(crate) fn deliver(&self, part: usize, reply: Reply<'_>) {
        let mut parts = self.parts.lock().unwrap_or_else(PoisonError::into_inner);
        // An eviction means that the client must be disconnected for its memory use.
        if parts.charge.account().eviction().is_some() {
            parts.received.clear();
            return parts.charge.set(0);
        }
        let bytes = parts.bytes + reply.bytes().len();
        match parts.received.get_mut(part) {
            Some(position @ None) => *position = Some(reply.into_owned()),
            _ => return,
        }
        parts.left -= 1;
        if parts.left > 0 {
            parts.bytes = bytes;
            return parts.charge.set(bytes);
        }
        parts.charge.set(0);
        let received: Vec<Bytes> = std::mem::take(&mut parts.received).into_iter().flatten().collect();
        drop(parts);
        self.replies.deliver(self.number, Reply::Large(self.join(&received)));
    }

    fn join(&self, parts: &[Bytes]) -> Bytes {
        let failed = parts.iter().find(|part| part.starts_with(b"-"));
        let first = || parts.first().cloned().unwrap_or(compose::OK);
        let numbers = || parts.iter().filter_map(|part| integer(part));
        let number = match self.response_policy {
            // A master without a result replies nil. The choice is random, for `RANDOMKEY`.
            ResponsePolicy::One => {
                let some = parts.iter().filter(|part| !part.starts_with(b"-") && !is_nil(part));
                return some.choose(&mut rand::rng()).cloned().unwrap_or_else(first);
            }
            _ if failed.is_some() => return failed.cloned().unwrap_or_default(),
            ResponsePolicy::All | ResponsePolicy::Special => return first(),
            ResponsePolicy::List => return self.list(parts).unwrap_or_else(first),
            ResponsePolicy::And | ResponsePolicy::Or | ResponsePolicy::Sum if numbers().next().is_none() => {
                return self.elementwise(parts).unwrap_or_else(first);
            }
            ResponsePolicy::And => i64::from(numbers().all(|number| number != 0)),
            ResponsePolicy::Or => i64::from(numbers().any(|number| number != 0)),
            ResponsePolicy::Min => numbers().min().unwrap_or(0),
            ResponsePolicy::Max => numbers().max().unwrap_or(0),
            ResponsePolicy::Sum => numbers().fold(0, i64::saturating_add),
        };
        compose::integer_reply(number)
    }

    /// Merges all elements into one list.
    fn list(&self, parts: &[Bytes]) -> Option<Bytes> {
        let lists: Vec<Vec<&[u8]>> = parts.iter().map(|part| elements_of(part)).collect::<Option<_>>()?;
        let mut out = BytesMut::with_capacity(parts.iter().map(Bytes::len).sum::<usize>() + 16);
        compose::list(&mut out, lists.iter().map(Vec::len).sum());
        match &self.order {
            None => lists
                .iter()
                .flatten()
                .for_each(|element| out.extend_from_slice(element)),
            Some(order) => {
                let mut rest: Vec<_> = lists.iter().map(|list| list.iter()).collect();
                for part in order {
                    out.extend_from_slice(rest.get_mut(*part)?.next()?);
                }
            }
        }
        Some(out.freeze())
    }

    /// Merges lists of numbers element by element, for `SCRIPT EXISTS a b` and `PUBSUB NUMSUB a b`.
    fn elementwise(&self, parts: &[Bytes]) -> Option<Bytes> {
        let lists: Vec<Vec<&[u8]>> = parts.iter().map(|part| elements_of(part)).collect::<Option<_>>()?;
        let length = lists.iter().map(Vec::len).min()?;
        let mut out = BytesMut::new();
        compose::list(&mut out, length);
        for position in 0..length {
            let numbers = || lists.iter().filter_map(|list| integer(list.get(position)?));
            if numbers().next().is_none() {
                // A channel name, which is the same in all parts.
                out.extend_from_slice(lists.first()?.get(position)?);
                continue;
            }
            let number = match self.response_policy {
                ResponsePolicy::Or => i64::from(numbers().any(|number| number != 0)),
                ResponsePolicy::Sum => numbers().fold(0, i64::saturating_add),
                _ => i64::from(numbers().all(|number| number != 0)),
            };
            compose::integer(&mut out, number);
        }
        Some(out.freeze())
    }
}

fn is_nil(reply: &[u8]) -> bool {
    matches!(reply, b"$-1\r\n" | b"*-1\r\n" | b"_\r\n")
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;
    use crate::wire::outgoing::OutputBuffer;

    fn joined(response_policy: ResponsePolicy, order: Option<Vec<usize>>, parts: &[&'static [u8]]) -> Bytes {
        let replies = ReplyQueue::unlimited();
        let merger = ReplyMerger::new(parts.len(), response_policy, order, replies.clone(), replies.reserve());
        for (nth, part) in parts.iter().enumerate().rev() {
            assert!(!replies.collect(&mut OutputBuffer::default(), Waker::noop()).idle);
            merger.deliver(nth, Reply::Small(part));
        }
        assert!(replies.collect(&mut OutputBuffer::default(), Waker::noop()).idle);
        let parts: Vec<Bytes> = parts.iter().map(|part| Bytes::from_static(part)).collect();
        merger.join(&parts)
    }

    #[test]
    fn values_come_in_the_order_of_their_keys() {
        let parts: [&[u8]; 2] = [b"*2\r\n$1\r\na\r\n$-1\r\n", b"*1\r\n$1\r\nb\r\n"];
        let reply = joined(ResponsePolicy::List, Some(vec![0, 1, 0]), &parts);
        assert_eq!(reply, "*3\r\n$1\r\na\r\n$1\r\nb\r\n$-1\r\n");
        assert_eq!(
            joined(ResponsePolicy::List, None, &parts),
            "*3\r\n$1\r\na\r\n$-1\r\n$1\r\nb\r\n"
        );
    }

    #[test]
    fn numbers_are_merged_by_the_response_policy() {
        let parts: [&[u8]; 3] = [b":2\r\n", b":0\r\n", b":5\r\n"];
        for (response_policy, expected) in [
            (ResponsePolicy::Sum, ":7\r\n"),
            (ResponsePolicy::Min, ":0\r\n"),
            (ResponsePolicy::Max, ":5\r\n"),
            (ResponsePolicy::And, ":0\r\n"),
            (ResponsePolicy::Or, ":1\r\n"),
        ] {
            assert_eq!(joined(response_policy, None, &parts), expected);
        }
        let exist: [&[u8]; 2] = [b"*2\r\n:1\r\n:1\r\n", b"*2\r\n:1\r\n:0\r\n"];
        assert_eq!(joined(ResponsePolicy::And, None, &exist), "*2\r\n:1\r\n:0\r\n");
        let listeners: [&[u8]; 2] = [b"*2\r\n$1\r\na\r\n:1\r\n", b"*2\r\n$1\r\na\r\n:2\r\n"];
        assert_eq!(joined(ResponsePolicy::Sum, None, &listeners), "*2\r\n$1\r\na\r\n:3\r\n");
    }

    #[test]
    fn an_error_of_one_is_the_reply_unless_one_success_is_enough() {
        let parts: [&[u8]; 2] = [b"+OK\r\n", b"-ERR no\r\n"];
        assert_eq!(joined(ResponsePolicy::All, None, &parts), "-ERR no\r\n");
        assert_eq!(joined(ResponsePolicy::One, None, &parts), "+OK\r\n");
        assert_eq!(
            joined(ResponsePolicy::One, None, &[b"$-1\r\n", b"$1\r\nk\r\n"]),
            "$1\r\nk\r\n"
        );
    }
}
