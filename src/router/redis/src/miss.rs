//! The fallback replies that the `redis.cache` listener gives when no master answers in time.
//!
//! Rule: known reads get a miss, and unconditional writes a simulated success. Every other command gets an error.
//! Invariant: a conditional write or an invalidation is never reported as successful unless a master executed it.

use bytes::{BufMut as _, Bytes, BytesMut};

use super::commands::with_lowercase;
use super::wire::compose::{OK, Protocol, list, nil};
use super::wire::request::Request;

/// The fallback reply for a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fallback {
    /// Nil.
    Nil,
    /// An array of this many nils.
    Nils(usize),
    /// An empty map.
    EmptyMap,
    /// An empty array.
    EmptyArray,
    /// Zero: nothing was found or changed.
    Zero,
    /// -2, the reply of `TTL` for a missing key.
    NoKey,
    /// `OK`, as if the value had been stored and evicted at once.
    Stored,
    /// `CLUSTERDOWN`: the command has no plausible fallback.
    Unavailable,
    /// A conditional write or an invalidation. It is never faked, and waits longer for a slow master.
    Strict,
    /// It cannot be faked, and timed out after it was sent.
    Uncertain,
}

impl Fallback {
    /// Chooses the fallback for a request.
    pub(crate) fn of(request: &Request) -> Self {
        let keys = request.len().saturating_sub(1);
        let known = with_lowercase(request.name(), |name| {
            Some(match name {
                b"set" if !request.from(3).all(is_ttl_option) => Self::Strict,
                b"zadd"
                    if ["NX", "XX", "GT", "LT", "CH", "INCR"]
                        .iter()
                        .any(|option| request.arg_is(2, option)) =>
                {
                    Self::Strict
                }
                b"getex" if request.len() > 2 => Self::Strict,
                b"setnx" | b"msetnx" | b"hsetnx" | b"getset" | b"getdel" | b"del" | b"unlink" | b"hdel" | b"srem"
                | b"zrem" | b"expire" | b"pexpire" | b"expireat" | b"pexpireat" | b"persist" | b"flushdb"
                | b"flushall" => Self::Strict,
                b"get" | b"hget" | b"getex" | b"lindex" | b"zscore" | b"dump" => Self::Nil,
                b"mget" => Self::Nils(keys),
                b"hmget" => Self::Nils(keys.saturating_sub(1)),
                b"hgetall" => Self::EmptyMap,
                b"hkeys" | b"hvals" | b"lrange" | b"smembers" | b"zrange" | b"keys" => Self::EmptyArray,
                b"exists" | b"strlen" | b"hexists" | b"hlen" | b"llen" | b"scard" | b"zcard" | b"touch" | b"hset"
                | b"sadd" | b"zadd" | b"sismember" => Self::Zero,
                b"ttl" | b"pttl" | b"expiretime" | b"pexpiretime" => Self::NoKey,
                b"set" | b"setex" | b"psetex" | b"mset" | b"hmset" => Self::Stored,
                _ => return None,
            })
        });
        known.unwrap_or(Self::Unavailable)
    }

    /// The reply after a timeout. The master may still execute the request.
    pub(crate) const fn after_timeout(self) -> Self {
        match self {
            Self::Unavailable | Self::Strict => Self::Uncertain,
            other => other,
        }
    }

    /// Encodes the reply.
    pub(crate) fn reply(self, protocol: Protocol) -> Bytes {
        match self {
            Self::Nil => nil(protocol),
            Self::Nils(count) => {
                let mut out = BytesMut::new();
                list(&mut out, count);
                (0..count).for_each(|_| out.put(nil(protocol)));
                out.freeze()
            }
            Self::EmptyMap if protocol == Protocol::Resp3 => Bytes::from_static(b"%0\r\n"),
            Self::EmptyMap | Self::EmptyArray => Bytes::from_static(b"*0\r\n"),
            Self::Zero => Bytes::from_static(b":0\r\n"),
            Self::NoKey => Bytes::from_static(b":-2\r\n"),
            Self::Stored => OK,
            Self::Uncertain => Bytes::from_static(
                b"-UNCERTAIN the cache did not reply in time; the command may or may not be executed\r\n",
            ),
            Self::Unavailable | Self::Strict => Bytes::from_static(b"-CLUSTERDOWN the cache is unavailable\r\n"),
        }
    }
}

/// Any other option of `SET` counts as a condition, because newer servers add some, such as `IFEQ`.
pub(crate) fn is_ttl_option(word: &[u8]) -> bool {
    let mut options = ["EX", "PX", "EXAT", "PXAT", "KEEPTTL"].iter();
    word.iter().all(u8::is_ascii_digit) || options.any(|option| word.eq_ignore_ascii_case(option.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unavailable_cache_misses_reads_and_accepts_unconditional_writes() {
        let miss = |words: &[&[u8]], protocol| Fallback::of(&Request::of(words)).reply(protocol);
        assert_eq!(miss(&[b"HGETALL", b"k"], Protocol::Resp2), "*0\r\n");
        assert_eq!(miss(&[b"HGETALL", b"k"], Protocol::Resp3), "%0\r\n");
        assert_eq!(miss(&[b"HMSET", b"k", b"f", b"v"], Protocol::Resp2), "+OK\r\n");
        assert_eq!(miss(&[b"MGET", b"a", b"b"], Protocol::Resp2), "*2\r\n$-1\r\n$-1\r\n");
        assert!(miss(&[b"INCR", b"a"], Protocol::Resp2).starts_with(b"-"));
    }
}
