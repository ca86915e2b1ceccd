//! Routing hints in a statement's first comment, in MaxScale's syntax or Quorate's.
//!
//! ```text
//! -- maxscale route to master|slave|server NAME|last      /* quorate route to primary|replica|node NAME|last */
//! -- maxscale max_slave_replication_lag=5 (seconds)       /* quorate max_lag_ms=200 */
//!                                                         /* quorate causal=none|session|global|cluster|strict token=0-1-42 */
//! ```
//!
//! MaxScale's named and stacked hints (`NAME prepare …`, `begin`, `end`) keep state across statements. They are refused
//! with a reason instead of being ignored silently.

use std::time::Duration;

use super::word::is;

/// The settings of one hint. A comment may contain several.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Hint<'a> {
    /// Where the statement is to run.
    pub(crate) route: Option<RouteTo<'a>>,
    /// A read may go to a replica at most this far behind.
    pub(crate) max_lag: Option<Duration>,
    /// The causal level of this statement alone.
    pub(crate) causal: Option<Causal>,
    /// The causal read position: a GTID sequence number that the server must have applied first.
    pub(crate) causal_position: Option<u64>,
    /// Why (a part of) the hint is not followed.
    pub(crate) refused: Option<&'static str>,
}

/// Where a hint sends a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RouteTo<'a> {
    /// The primary.
    Primary,
    /// Any replica.
    Replica,
    /// This node.
    Node(&'a [u8]),
    /// Where the last statement ran.
    Last,
}

/// The read consistency level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Causal {
    /// No guarantee: any replica may answer.
    None,
    /// The session's own writes.
    Session,
    /// Every write acknowledged through this router before the read started.
    Global,
    /// Every write acknowledged through any router; `Session` while there is no primary.
    Cluster,
    /// As `Cluster`, but waits for a primary.
    Strict,
}

impl Causal {
    /// Reads a level's name.
    pub(crate) fn parse(name: &[u8]) -> Option<Self> {
        [
            ("NONE", Self::None),
            ("SESSION", Self::Session),
            ("GLOBAL", Self::Global),
            ("CLUSTER", Self::Cluster),
            ("STRICT", Self::Strict),
        ]
        .into_iter()
        .find_map(|(known, level)| is(name, known).then_some(level))
    }

    /// Whether it covers writes through other routers.
    pub(crate) const fn spans_routers(self) -> bool {
        matches!(self, Self::Cluster | Self::Strict)
    }

    /// The level's name.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Session => "session",
            Self::Global => "global",
            Self::Cluster => "cluster",
            Self::Strict => "strict",
        }
    }
}

/// The sequence number of a GTID (`0-1-42`): the whole cluster writes in one domain, whose sequence numbers only rise.
pub(crate) fn parse_causal_position(causal_position: &[u8]) -> Option<u64> {
    let mut parts = causal_position.trim_ascii().split(|byte| *byte == b'-');
    let (domain, server, sequence) = (parts.next()?, parts.next()?, parts.next()?);
    number(domain)?;
    number(server)?;
    if parts.next().is_some() {
        return None;
    }
    number(sequence)
}

pub(super) fn number(digits: &[u8]) -> Option<u64> {
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// Parses the text of a comment. Returns `None` if it is not a hint.
pub(crate) fn parse(comment: &[u8]) -> Option<Hint<'_>> {
    let mut words = comment.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    let first = words.next()?;
    if !is(first, "MAXSCALE") && !is(first, "QUORATE") {
        return None;
    }
    let mut hint = Hint::default();
    while let Some(word) = words.next() {
        if is(word, "ROUTE") {
            hint.route(&mut words);
        } else if let Some((name, value)) = assignment(word) {
            hint.assign(name, value);
        } else {
            hint.refuse(word);
            break;
        }
    }
    Some(hint)
}

fn assignment(word: &[u8]) -> Option<(&[u8], &[u8])> {
    let at = word.iter().position(|byte| *byte == b'=')?;
    let (name, value) = word.split_at_checked(at)?;
    Some((name, value.get(1..)?))
}

impl<'a> Hint<'a> {
    fn route(&mut self, words: &mut impl Iterator<Item = &'a [u8]>) {
        let to = words.next().filter(|word| is(word, "TO")).and_then(|_| words.next());
        self.route = match to {
            Some(to) if is(to, "MASTER") || is(to, "PRIMARY") => Some(RouteTo::Primary),
            Some(to) if is(to, "SLAVE") || is(to, "REPLICA") => Some(RouteTo::Replica),
            Some(to) if is(to, "LAST") => Some(RouteTo::Last),
            Some(to) if is(to, "SERVER") || is(to, "NODE") => words.next().map(RouteTo::Node),
            _ => None,
        };
        if self.route.is_none() {
            self.refused = Some("route to: primary, replica, node NAME or last");
        }
    }

    fn assign(&mut self, name: &[u8], value: &[u8]) {
        if is(name, "MAX_LAG_MS") {
            self.max_lag = number(value).map(Duration::from_millis);
            self.refuse_unless(self.max_lag.is_some(), "max_lag_ms: a number of milliseconds");
        } else if is(name, "MAX_SLAVE_REPLICATION_LAG") || is(name, "MAX_REPLICATION_LAG") {
            self.max_lag = number(value).map(Duration::from_secs);
            self.refuse_unless(self.max_lag.is_some(), "max_slave_replication_lag: a number of seconds");
        } else if is(name, "CAUSAL") {
            self.causal = Causal::parse(value);
            self.refuse_unless(
                self.causal.is_some(),
                "causal: none, session, global, cluster or strict",
            );
        } else if is(name, "TOKEN") {
            self.causal_position = parse_causal_position(value);
            self.refuse_unless(self.causal_position.is_some(), "token: a position such as 0-1-42");
        } else {
            self.refused = Some("no such hint parameter");
        }
    }

    fn refuse(&mut self, word: &[u8]) {
        self.refused = Some(if is(word, "BEGIN") || is(word, "END") {
            "stacked hints (begin, end) are not supported: put the hint on each statement"
        } else {
            "named hints (NAME prepare, NAME begin) are not supported: put the hint on each statement"
        });
    }

    const fn refuse_unless(&mut self, understood: bool, why: &'static str) {
        if !understood {
            self.refused = Some(why);
        }
    }
}

#[cfg(test)]
#[path = "hint_test.rs"]
mod tests;
