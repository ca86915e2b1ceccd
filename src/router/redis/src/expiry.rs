//! `cache_keep_s`: a default TTL for every key that is created through the `redis.cache` listener.
//!
//! `EXPIRE key seconds NX` is sent when the write has been executed, so it also follows redirections and retries. A
//! command may name persistent keys that it does not create, such as the source of `COPY`. To spare those, `TTL` is
//! sent before the write (`TtlProbe`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_model::redis::Command;

use super::commands::with_lowercase;
use super::miss::Fallback;
use super::wire::compose::command;
use super::wire::frame::integer;
use super::wire::request::Request;
use super::wire::slot;

/// The keys that a command or a transaction may create.
#[derive(Debug)]
pub(crate) struct DefaultTtl {
    ttl: Duration,
    /// A key whose value is replaced unconditionally needs no probe.
    keys: BTreeMap<Bytes, Option<Arc<TtlProbe>>>,
}

/// Whether a key existed without a TTL before the write.
#[derive(Debug, Default)]
pub(crate) struct TtlProbe(AtomicBool);

impl TtlProbe {
    /// Records the reply to `TTL`.
    pub(crate) fn record(&self, reply: &[u8]) {
        self.0.store(integer(reply) == Some(-1), Ordering::Relaxed);
    }

    fn is_persistent(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl DefaultTtl {
    /// None if the request cannot create a key without a TTL.
    pub(crate) fn of(metadata: &Command, request: &Request, ttl: Duration) -> Option<Box<Self>> {
        let positions = creatable_keys(metadata, request).filter(|positions| !positions.is_empty())?;
        // `Fallback::Stored` marks the commands that overwrite their keys unconditionally.
        let needs_probe = Fallback::of(request) != Fallback::Stored;
        let keys = positions.into_iter().filter_map(|at| request.get(at));
        let keys = keys.map(|key| (Bytes::copy_from_slice(key), needs_probe.then(Arc::default)));
        Some(Box::new(Self {
            ttl,
            keys: keys.collect(),
        }))
    }

    /// Adds the keys of another command of the same transaction.
    pub(crate) fn merge(&mut self, other: Self) {
        for (key, probe) in other.keys {
            if probe.is_none() || !self.keys.contains_key(&key) {
                self.keys.insert(key, probe);
            }
        }
    }

    /// The requests to send before the write, each with the receiver of its reply.
    pub(crate) fn probes(&self) -> Vec<(Bytes, Arc<TtlProbe>)> {
        let probed = self.keys.iter().filter_map(|(key, probe)| Some((key, probe.clone()?)));
        probed.map(|(key, probe)| (command(&[b"TTL", key]), probe)).collect()
    }

    /// The requests that set the TTLs after the write, each with the slot of its key.
    pub(crate) fn commands(&self) -> impl Iterator<Item = (u16, Bytes)> {
        let seconds = self.ttl.as_secs().to_string();
        let keys = self.keys.iter();
        keys.filter(|(_, probe)| !probe.as_deref().is_some_and(TtlProbe::is_persistent))
            .map(move |(key, _)| (slot(key), command(&[b"EXPIRE", key, seconds.as_bytes(), b"NX"])))
    }
}

/// The positions of the keys that may be created. For an unlisted write, such as a module's, these are all of its keys.
fn creatable_keys(metadata: &Command, request: &Request) -> Option<Vec<usize>> {
    let all = || {
        let mut keys = Vec::new();
        metadata.keys_of(request, &mut keys);
        keys
    };
    let is_ttl = |at| {
        ["EX", "PX", "EXAT", "PXAT"]
            .iter()
            .any(|option| request.arg_is(at, option))
    };
    with_lowercase(request.name(), |name| match name {
        b"set" if (3..request.len()).any(is_ttl) => None,
        b"setex" | b"psetex" | b"getex" | b"getdel" | b"del" | b"unlink" | b"persist" | b"expire" | b"pexpire"
        | b"expireat" | b"pexpireat" | b"hdel" | b"srem" | b"zrem" | b"lrem" | b"ltrim" | b"lpop" | b"rpop"
        | b"lmpop" | b"spop" | b"zpopmin" | b"zpopmax" | b"zmpop" => None,
        b"blmove" | b"brpoplpush" | b"lmove" | b"rpoplpush" | b"smove" | b"copy" | b"rename" | b"renamenx" => {
            Some(vec![2])
        }
        // `COMMAND` does not say where its destination is.
        b"sort" => (3..request.len())
            .rfind(|at| request.arg_is(at - 1, "store"))
            .map(|at| vec![at]),
        b"eval" | b"evalsha" | b"fcall" => Some(all()),
        _ => (metadata.writes && !metadata.blocks).then(all),
    })
}
