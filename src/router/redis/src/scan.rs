//! `SCAN` over all masters. The client's cursor encodes the shard and the server's own cursor.
//!
//! A server's cursor is meaningless to another process, even one with the same keys. So the cursor also carries a
//! fingerprint of the process. If another process serves the shard by then, the shard's scan restarts: a key may be
//! returned twice, but none is missed.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::node::Node;
use super::wire::compose::{list, value};
use super::wire::frame::{elements_of, text};

/// The number of shards and of fingerprints that a cursor can encode. That leaves 2^41 values for the server's cursor,
/// far more than any hash table needs, within the integer range of every client.
const SHARDS: u64 = 1024;
const FINGERPRINTS: u64 = 256;

/// The shard that is being scanned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shard {
    nth: u64,
    fingerprint: u64,
    last: bool,
}

/// Decodes a client's cursor into the shard and the server's cursor, which is 0 if the fingerprint has changed.
pub(crate) fn resume(cursor: &[u8], masters: &[Arc<Node>]) -> Option<(Shard, u64)> {
    let cursor: u64 = std::str::from_utf8(cursor).ok()?.parse().ok()?;
    let (rest, nth) = (cursor / SHARDS, cursor % SHARDS);
    let (inner, fingerprint) = (rest / FINGERPRINTS, rest % FINGERPRINTS);
    let master = masters.get(usize::try_from(nth).ok()?)?;
    let now = fingerprint_of(master);
    let shard = Shard {
        nth,
        fingerprint: now,
        last: nth + 1 == masters.len() as u64,
    };
    Some((shard, if fingerprint == now { inner } else { 0 }))
}

fn fingerprint_of(master: &Node) -> u64 {
    let text = master.run_id.bytes().chain(master.id.as_str().bytes());
    let sum = text.fold(master.epoch, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    // Never 0, which is the fingerprint at the start of a shard.
    1 + sum % (FINGERPRINTS - 1)
}

impl Shard {
    /// The shard's index among the map's masters.
    pub(crate) fn nth(&self) -> usize {
        usize::try_from(self.nth).unwrap_or(usize::MAX)
    }

    /// An empty reply whose cursor restarts this shard, for when its process is gone.
    pub(crate) fn restart(&self) -> Bytes {
        let mut out = BytesMut::new();
        list(&mut out, 2);
        value(&mut out, (self.fingerprint * SHARDS + self.nth).to_string().as_bytes());
        list(&mut out, 0);
        out.freeze()
    }

    /// The server's reply with its cursor replaced by the client's next cursor.
    pub(crate) fn translate(&self, reply: &[u8]) -> Option<Bytes> {
        let elements = elements_of(reply)?;
        let [cursor, keys] = elements.as_slice() else {
            return None;
        };
        let inner: u64 = std::str::from_utf8(text(cursor)?).ok()?.parse().ok()?;
        let cursor = match (inner, self.last) {
            (0, true) => 0,
            // The start of the next shard, where the fingerprint does not matter.
            (0, false) => self.nth + 1,
            _ => (inner * FINGERPRINTS + self.fingerprint) * SHARDS + self.nth,
        };
        let mut out = BytesMut::with_capacity(reply.len() + 16);
        list(&mut out, 2);
        value(&mut out, cursor.to_string().as_bytes());
        out.extend_from_slice(keys);
        Some(out.freeze())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::map::example;

    fn cursor(reply: &Bytes) -> Vec<u8> {
        text(elements_of(reply).unwrap()[0]).unwrap().to_vec()
    }

    #[test]
    fn a_scan_goes_from_master_to_master_and_ends() {
        let map = example(&["run1", "run2"]);
        let (first, inner) = resume(b"0", map.masters()).unwrap();
        assert_eq!((first.nth(), inner), (0, 0));
        let on = first.translate(b"*2\r\n$2\r\n17\r\n*1\r\n$1\r\na\r\n").unwrap();
        assert!(on.ends_with(b"*1\r\n$1\r\na\r\n"));
        assert_eq!(resume(&cursor(&on), map.masters()).unwrap(), (first, 17));
        let next = first.translate(b"*2\r\n$1\r\n0\r\n*0\r\n").unwrap();
        let (second, inner) = resume(&cursor(&next), map.masters()).unwrap();
        assert_eq!((second.nth(), inner), (1, 0));
        let end = second.translate(b"*2\r\n$1\r\n0\r\n*0\r\n").unwrap();
        assert_eq!(cursor(&end), b"0");
    }

    #[test]
    fn another_process_is_scanned_from_its_beginning() {
        let map = example(&["run1", "run2"]);
        let on = resume(b"0", map.masters())
            .unwrap()
            .0
            .translate(b"*2\r\n$2\r\n17\r\n*0\r\n")
            .unwrap();
        assert_eq!(
            resume(&cursor(&on), example(&["restarted", "run2"]).masters())
                .unwrap()
                .1,
            0
        );
        let restart = resume(b"0", map.masters()).unwrap().0.restart();
        assert_ne!(cursor(&restart), b"0");
        assert_eq!(resume(&cursor(&restart), map.masters()).unwrap().1, 0);
        assert_eq!(resume(b"900", map.masters()), None);
        assert_eq!(resume(b"x", map.masters()), None);
    }
}
