//! The server's command table (`COMMAND`): key positions, request policies and response policies.
//!
//! Since Redis 7.0 this table is designed for proxies and cluster clients. No command is known here by name, so the
//! commands of newer servers and of modules are routed as well.

use std::collections::BTreeMap;

/// A command or a subcommand (`CONFIG GET`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Command {
    /// The number of arguments, including the command name. A negative value is a minimum.
    pub arity: i64,
    /// Whether it is read-only.
    pub reads: bool,
    /// Whether it may modify data.
    pub writes: bool,
    /// Whether it may block the client.
    pub blocks: bool,
    /// The nodes that receive it when it has no key, or keys in several slots.
    pub request_policy: RequestPolicy,
    /// How the replies of several nodes are combined.
    pub response_policy: ResponsePolicy,
    /// The positions of its keys.
    pub keys: Vec<KeySpec>,
    /// Subcommands by lower-case name.
    pub subcommands: BTreeMap<Vec<u8>, Self>,
}

/// The nodes that receive a command (`request_policy`).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RequestPolicy {
    /// The owner of its keys, or any node if it has no keys.
    #[default]
    Owner,
    /// Every master.
    Shards,
    /// Every node.
    Nodes,
    /// Each owner of one of its keys, with only the keys that it owns (`multi_shard`).
    MultiShard,
    /// Routing requires knowledge of the specific command.
    Special,
}

/// How the replies of several nodes are combined (`response_policy`).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ResponsePolicy {
    /// The replies are concatenated into one list.
    #[default]
    List,
    /// The first reply that is not an error.
    One,
    /// The first reply, unless any reply is an error.
    All,
    /// 1 if all replies are 1.
    And,
    /// 1 if any reply is 1.
    Or,
    /// The smallest number.
    Min,
    /// The largest number.
    Max,
    /// Their sum.
    Sum,
    /// Combining requires knowledge of the specific command.
    Special,
}

/// A key specification, which locates some of a command's keys. Positions are argument indexes; the command name is 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeySpec {
    /// Where the search for keys starts.
    pub begin: BeginSearch,
    /// How keys are found from that position.
    pub find: FindKeys,
}

/// The `begin_search` part of a key specification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BeginSearch {
    /// At a fixed index.
    At(usize),
    /// After a keyword.
    After {
        /// The keyword, compared case-insensitively.
        word: Vec<u8>,
        /// The index at which the search for the keyword starts. If negative, it counts from the end and the search
        /// runs backwards.
        from: i64,
    },
}

/// The `find_keys` part of a key specification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FindKeys {
    /// A range of keys.
    Range {
        /// The index of the last key, relative to the start position, or to the end of the arguments if negative.
        last: i64,
        /// The distance between consecutive keys.
        step: usize,
        /// With a negative `last`, only the first 1/n of the remaining arguments are keys (`limit`).
        limit: usize,
    },
    /// A key count, followed by the keys (`keynum`).
    KeyNum {
        /// The index of the key count, relative to the start position.
        count: usize,
        /// The index of the first key, relative to the start position.
        first: usize,
        /// The distance between consecutive keys.
        step: usize,
    },
}

impl Command {
    /// Replaces the contents of `found` with the indexes of the request's keys, in order.
    pub fn keys_of(&self, arguments: &impl Arguments, found: &mut Vec<usize>) {
        found.clear();
        for spec in &self.keys {
            spec.find_keys(arguments, found);
        }
    }

    /// Whether the arity allows this number of arguments.
    #[must_use]
    pub fn accepts_arity(&self, arguments: usize) -> bool {
        let count = i64::try_from(arguments).unwrap_or(i64::MAX);
        if self.arity < 0 {
            count >= self.arity.saturating_neg()
        } else {
            count == self.arity || self.arity == 0
        }
    }
}

/// The arguments of a request, independent of how they are stored.
pub trait Arguments {
    /// The number of arguments, including the command name.
    fn count(&self) -> usize;
    /// The argument at this index.
    fn word(&self, at: usize) -> Option<&[u8]>;
}

impl Arguments for Vec<&[u8]> {
    fn count(&self) -> usize {
        self.len()
    }

    fn word(&self, at: usize) -> Option<&[u8]> {
        self.get(at).copied()
    }
}

impl KeySpec {
    fn find_keys(&self, arguments: &impl Arguments, found: &mut Vec<usize>) {
        let Some(begin) = self.begin.find(arguments) else {
            return;
        };
        let count = arguments.count();
        let (first, last, step) = match self.find {
            FindKeys::Range { last, step, limit } => {
                let back = usize::try_from(last.unsigned_abs()).unwrap_or(usize::MAX);
                let end = if last >= 0 {
                    begin.checked_add(back)
                } else if limit <= 1 {
                    count.checked_sub(back)
                } else {
                    // Only the first part holds keys, as in `STREAMS key key id id`.
                    let part = count.saturating_sub(begin) / limit;
                    begin.checked_add(part).and_then(|end| end.checked_sub(back))
                };
                (begin, end, step)
            }
            FindKeys::KeyNum { count: at, first, step } => {
                let number = begin.checked_add(at).and_then(|at| arguments.word(at));
                let number = number.and_then(|word| std::str::from_utf8(word).ok()?.parse::<usize>().ok());
                let Some(keys) = number.filter(|keys| (1..=count).contains(keys)) else {
                    return;
                };
                let first = begin.saturating_add(first);
                (first, first.checked_add((keys - 1).saturating_mul(step)), step)
            }
        };
        let Some(last) = last.filter(|last| *last < count) else {
            return;
        };
        found.extend((first..=last).step_by(step.max(1)));
    }
}

impl BeginSearch {
    fn find(&self, arguments: &impl Arguments) -> Option<usize> {
        let count = arguments.count();
        match self {
            Self::At(at) => (*at < count).then_some(*at),
            Self::After { word, from } => {
                let is_keyword = |at: &usize| {
                    arguments
                        .word(*at)
                        .is_some_and(|found| found.eq_ignore_ascii_case(word))
                };
                let start = usize::try_from(from.unsigned_abs()).ok()?;
                let at = if *from >= 0 {
                    (start..count).find(is_keyword)
                } else {
                    (1..=count.checked_sub(start)?).rev().find(is_keyword)
                };
                at?.checked_add(1).filter(|first| *first < count)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(specs: &[KeySpec], request: &str) -> Vec<usize> {
        let arguments: Vec<&[u8]> = request.split(' ').map(str::as_bytes).collect();
        let command = Command {
            keys: specs.to_vec(),
            ..Command::default()
        };
        let mut found = Vec::new();
        command.keys_of(&arguments, &mut found);
        found
    }

    fn range(begin: usize, last: i64, step: usize) -> KeySpec {
        KeySpec {
            begin: BeginSearch::At(begin),
            find: FindKeys::Range { last, step, limit: 0 },
        }
    }

    #[test]
    fn keys_are_found_as_the_server_finds_them() {
        assert_eq!(keys(&[range(1, 0, 1)], "GET a"), [1]);
        assert_eq!(keys(&[range(1, -1, 1)], "MGET a b c"), [1, 2, 3]);
        assert_eq!(keys(&[range(1, -1, 2)], "MSET a 1 b 2"), [1, 3]);
        assert_eq!(keys(&[range(1, -2, 1)], "BLPOP a b 0"), [1, 2]);
        assert_eq!(keys(&[range(1, 0, 1), range(2, 0, 1)], "RENAME a b"), [1, 2]);
    }

    #[test]
    fn stream_keys_are_the_first_half_of_the_remaining_arguments() {
        let streams = KeySpec {
            begin: BeginSearch::After {
                word: b"STREAMS".to_vec(),
                from: 1,
            },
            find: FindKeys::Range {
                last: -1,
                step: 1,
                limit: 2,
            },
        };
        let found = keys(std::slice::from_ref(&streams), "XREAD COUNT 2 streams a b 0-0 0-0");
        assert_eq!(found, [4, 5]);
        assert!(keys(&[streams], "XREAD COUNT 2").is_empty());
    }

    #[test]
    fn counted_keys_never_reach_beyond_the_request() {
        let counted = [KeySpec {
            begin: BeginSearch::At(2),
            find: FindKeys::KeyNum {
                count: 0,
                first: 1,
                step: 1,
            },
        }];
        assert_eq!(keys(&counted, "EVAL script 2 a b argument"), [3, 4]);
        for request in [
            "EVAL script 0",
            "EVAL script 9 a",
            "EVAL script x a",
            "EVAL script -1 a",
            "EVAL script",
        ] {
            assert!(keys(&counted, request).is_empty(), "{request}");
        }
    }

    #[test]
    fn arity_includes_the_command_name() {
        let accepts_arity = |arity, arguments| {
            Command {
                arity,
                ..Command::default()
            }
            .accepts_arity(arguments)
        };
        assert!(accepts_arity(2, 2) && !accepts_arity(2, 3) && accepts_arity(-2, 5) && !accepts_arity(-2, 1));
    }
}
