//! `SCAN` over all masters: one position that says which master is walked, and how far.
//!
//! A server's own position means nothing to another process, not even to one that has the same keys. So the position carries a mark of
//! the process, and if another one answers for the shard by then, its walk begins anew: a key may be seen twice, but none is missed.

use bytes::{Bytes, BytesMut};

use super::map::{Map, Node};
use super::wire::compose::{list, value};
use super::wire::frame::{elements_of, text};

/// Masters that a position can name, and marks of processes. What is left for the server's own position is 2^41 in numbers that every
/// client can take, far above any table.
const SHARDS: u64 = 1024;
const MARKS: u64 = 256;

/// The master that is walked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shard {
    nth: u64,
    mark: u64,
    last: bool,
}

/// Where a client's position leads: the master, and the position there.
pub(crate) fn resume(position: &[u8], map: &Map) -> Option<(Shard, u64)> {
    let position: u64 = std::str::from_utf8(position).ok()?.parse().ok()?;
    let (rest, nth) = (position / SHARDS, position % SHARDS);
    let (inner, mark) = (rest / MARKS, rest % MARKS);
    let masters = map.masters();
    let master = masters.get(usize::try_from(nth).ok()?)?;
    let now = mark_of(master);
    let shard = Shard {
        nth,
        mark: now,
        last: nth + 1 == masters.len() as u64,
    };
    Some((shard, if mark == now { inner } else { 0 }))
}

fn mark_of(master: &Node) -> u64 {
    let text = master.run.bytes().chain(master.id.as_str().bytes());
    let sum = text.fold(master.epoch, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    // None is 0: a walk begins with it.
    1 + sum % (MARKS - 1)
}

impl Shard {
    /// Which master it is, of those that the map names.
    pub(crate) fn nth(&self) -> usize {
        usize::try_from(self.nth).unwrap_or(usize::MAX)
    }

    /// Nobody can go on with this walk: the shard's keys are walked anew.
    pub(crate) fn restart(&self) -> Bytes {
        let mut out = BytesMut::new();
        list(&mut out, 2);
        value(&mut out, (self.mark * SHARDS + self.nth).to_string().as_bytes());
        list(&mut out, 0);
        out.freeze()
    }

    /// The server's reply with the position that the client is to come back with.
    pub(crate) fn translate(&self, reply: &[u8]) -> Option<Bytes> {
        let elements = elements_of(reply)?;
        let [position, keys] = elements.as_slice() else {
            return None;
        };
        let inner: u64 = std::str::from_utf8(text(position)?).ok()?.parse().ok()?;
        let position = match (inner, self.last) {
            (0, true) => 0,
            // The next master from its beginning. Its mark is not known here, and at the beginning it says nothing.
            (0, false) => self.nth + 1,
            _ => (inner * MARKS + self.mark) * SHARDS + self.nth,
        };
        let mut out = BytesMut::with_capacity(reply.len() + 16);
        list(&mut out, 2);
        value(&mut out, position.to_string().as_bytes());
        out.extend_from_slice(keys);
        Some(out.freeze())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::map::example;

    fn position(reply: &Bytes) -> Vec<u8> {
        text(elements_of(reply).unwrap()[0]).unwrap().to_vec()
    }

    #[test]
    fn a_walk_goes_from_master_to_master_and_ends() {
        let map = example(&["run1", "run2"]);
        let (first, inner) = resume(b"0", &map).unwrap();
        assert_eq!((first.nth(), inner), (0, 0));
        let on = first.translate(b"*2\r\n$2\r\n17\r\n*1\r\n$1\r\na\r\n").unwrap();
        assert!(on.ends_with(b"*1\r\n$1\r\na\r\n"));
        assert_eq!(resume(&position(&on), &map).unwrap(), (first, 17));
        let next = first.translate(b"*2\r\n$1\r\n0\r\n*0\r\n").unwrap();
        let (second, inner) = resume(&position(&next), &map).unwrap();
        assert_eq!((second.nth(), inner), (1, 0));
        let end = second.translate(b"*2\r\n$1\r\n0\r\n*0\r\n").unwrap();
        assert_eq!(position(&end), b"0");
    }

    #[test]
    fn another_process_is_walked_from_its_beginning() {
        let map = example(&["run1", "run2"]);
        let on = resume(b"0", &map)
            .unwrap()
            .0
            .translate(b"*2\r\n$2\r\n17\r\n*0\r\n")
            .unwrap();
        assert_eq!(resume(&position(&on), &example(&["restarted", "run2"])).unwrap().1, 0);
        let restart = resume(b"0", &map).unwrap().0.restart();
        assert_ne!(position(&restart), b"0");
        assert_eq!(resume(&position(&restart), &map).unwrap().1, 0);
        assert_eq!(resume(b"900", &map), None);
        assert_eq!(resume(b"x", &map), None);
    }
}
