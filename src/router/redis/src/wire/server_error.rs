//! Classifies the error replies of Redis and Valkey. No other file depends on their codes or wording.

/// An error reply, as far as it affects the router's decisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerError<'a> {
    /// Another node owns the slot.
    Moved,
    /// The same, but the cluster has lost that node's address.
    MovedWithoutAddress,
    /// The key has been migrated to the node at this address.
    Ask(&'a str),
    /// The slot is being migrated, and the request's keys are on both nodes.
    TryAgain,
    /// A write has reached a replica.
    ReadOnly,
    /// The node is loading its data, or has lost its cluster or its master.
    Unavailable,
    /// A blocking command ended because its master became a replica.
    Demoted,
    /// A blocking read ended because the node no longer has the stream.
    StreamGone,
    /// A blocking command ended for another reason, such as `CLIENT UNBLOCK`.
    Unblocked,
    /// `WAIT` has reached a replica.
    WaitOnReplica,
    /// A write was refused because of `min-replicas-to-write`, or because the node cannot write its AOF or RDB file.
    WriteRefused {
        /// Nothing had been executed. An error from inside a script names the script as well.
        before_execution: bool,
    },
    /// A transaction was discarded.
    ExecAbort {
        /// The reason is one of those of `WriteRefused`.
        write_refused: bool,
    },
    /// The node does not have the script.
    NoScript,
    /// No script is running.
    NotBusy,
    /// The connection has not logged in.
    NoAuth,
    /// The user or password is wrong.
    WrongPass,
    /// The user lacks a permission.
    NoPerm(Denied),
    /// Any other error.
    Other,
}

/// The subject of a `NOPERM`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Denied {
    Multi,
    Ping,
    /// Another command, a key or a channel.
    Other,
}

/// Fragments of the servers' own messages for the retryable errors that are not redirections.
const REJECTION_WORDINGS: [&[u8]; 7] = [
    b"during rehashing of slot",
    b"The cluster is down",
    b"Hash slot not served",
    b"is loading the dataset",
    b"serve-stale-data",
    b"against a read only replica",
    b"on readonly replica",
];

/// Fragments of the servers' own `MISCONF` messages.
const MISCONF_WORDINGS: [&[u8]; 2] = [
    b"Errors writing to the AOF file",
    b"is configured to save RDB snapshots",
];

impl<'a> ServerError<'a> {
    /// Classifies a whole reply; `None` if it is not an error. It never allocates.
    #[inline]
    pub(crate) fn of(reply: &'a [u8]) -> Option<Self> {
        reply.strip_prefix(b"-").map(Self::parse)
    }

    fn parse(line: &'a [u8]) -> Self {
        let mut parts = line.splitn(2, |byte| *byte == b' ');
        let (Some(code), Some(text)) = (parts.next(), parts.next().map(<[u8]>::trim_ascii_end)) else {
            return Self::Other;
        };
        let mut words = text.split(u8::is_ascii_whitespace);
        match code {
            b"MOVED" if text.ends_with(b":0") => Self::MovedWithoutAddress,
            b"MOVED" => Self::Moved,
            b"ASK" => Self::Ask(
                words
                    .nth(1)
                    .and_then(|word| str::from_utf8(word).ok())
                    .unwrap_or_default(),
            ),
            b"TRYAGAIN" => Self::TryAgain,
            b"READONLY" => Self::ReadOnly,
            b"CLUSTERDOWN" | b"LOADING" | b"MASTERDOWN" => Self::Unavailable,
            b"UNBLOCKED" if text.starts_with(b"force unblock") => Self::Demoted,
            b"UNBLOCKED" if text.starts_with(b"the stream key no longer exists") => Self::StreamGone,
            b"UNBLOCKED" => Self::Unblocked,
            b"ERR" if text.starts_with(b"WAIT cannot be used with replica") => Self::WaitOnReplica,
            b"NOREPLICAS" => Self::WriteRefused {
                before_execution: text == b"Not enough good replicas to write.",
            },
            b"MISCONF" => Self::WriteRefused {
                before_execution: MISCONF_WORDINGS.iter().any(|wording| contains(text, wording))
                    && !contains(text, b" script: "),
            },
            b"EXECABORT" => Self::ExecAbort {
                write_refused: text
                    .strip_prefix(b"Transaction discarded because of: ")
                    .is_some_and(|why| why.starts_with(b"NOREPLICAS ") || why.starts_with(b"MISCONF ")),
            },
            b"NOSCRIPT" => Self::NoScript,
            b"NOTBUSY" => Self::NotBusy,
            b"NOAUTH" => Self::NoAuth,
            b"WRONGPASS" => Self::WrongPass,
            b"NOPERM" if words.clone().any(|word| word == b"'multi'") => Self::NoPerm(Denied::Multi),
            b"NOPERM" if words.any(|word| word == b"'ping'") => Self::NoPerm(Denied::Ping),
            b"NOPERM" => Self::NoPerm(Denied::Other),
            _ => Self::Other,
        }
    }
}

/// Whether the reply rejects a request that another node, or a later attempt, could serve.
#[inline]
pub(crate) fn is_retryable_rejection(reply: &[u8]) -> bool {
    matches!(
        ServerError::of(reply),
        Some(
            ServerError::Moved
                | ServerError::MovedWithoutAddress
                | ServerError::Ask(_)
                | ServerError::TryAgain
                | ServerError::ReadOnly
                | ServerError::Unavailable
                | ServerError::Demoted
        )
    )
}

/// Whether a master has refused a write or a whole transaction with `NOREPLICAS` or `MISCONF`. It still answers reads.
#[inline]
pub(crate) fn is_write_refused(reply: &[u8]) -> bool {
    matches!(
        ServerError::of(reply),
        Some(ServerError::WriteRefused { .. } | ServerError::ExecAbort { write_refused: true })
    )
}

/// Whether a retryable rejection is worded as a server words it. A script can return an error with any code.
pub(crate) fn has_server_wording(reply: &[u8]) -> bool {
    let mut words = reply.split(|byte| *byte == b' ');
    if let [Some(b"-MOVED" | b"-ASK"), Some(slot), Some(address), None] = std::array::from_fn(|_| words.next()) {
        return str::from_utf8(slot).is_ok_and(|slot| slot.parse::<u16>().is_ok()) && address.contains(&b':');
    }
    REJECTION_WORDINGS.iter().any(|wording| contains(reply, wording))
}

fn contains(text: &[u8], fragment: &[u8]) -> bool {
    text.windows(fragment.len()).any(|part| part == fragment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_classified_by_code_and_wording() {
        for (line, expected) in [
            ("MOVED 7 db1:6380", ServerError::Moved),
            ("MOVED 7 :0", ServerError::MovedWithoutAddress),
            ("ASK 7 db1:6379", ServerError::Ask("db1:6379")),
            (
                "LOADING Redis is loading the dataset in memory",
                ServerError::Unavailable,
            ),
            ("UNBLOCKED force unblock from blocking operation", ServerError::Demoted),
            ("UNBLOCKED the stream key no longer exists", ServerError::StreamGone),
            ("UNBLOCKED client unblocked via CLIENT UNBLOCK", ServerError::Unblocked),
            (
                "ERR WAIT cannot be used with replica instances.",
                ServerError::WaitOnReplica,
            ),
            (
                "NOREPLICAS Not enough good replicas to write.",
                ServerError::WriteRefused { before_execution: true },
            ),
            (
                "NOREPLICAS Not enough good replicas to write. script: f",
                ServerError::WriteRefused {
                    before_execution: false,
                },
            ),
            (
                "EXECABORT Transaction discarded because of: NOREPLICAS Not enough",
                ServerError::ExecAbort { write_refused: true },
            ),
            (
                "EXECABORT Transaction discarded because of previous errors.",
                ServerError::ExecAbort { write_refused: false },
            ),
            (
                "NOPERM User u has no permissions to run the 'multi' command",
                ServerError::NoPerm(Denied::Multi),
            ),
            (
                "NOPERM User u has no permissions to run the 'ping' command",
                ServerError::NoPerm(Denied::Ping),
            ),
            (
                "NOPERM No permissions to access a channel",
                ServerError::NoPerm(Denied::Other),
            ),
            ("ERR MOVED 7 db1:6379", ServerError::Other),
        ] {
            assert_eq!(
                ServerError::of(format!("-{line}\r\n").as_bytes()),
                Some(expected),
                "{line}"
            );
        }
        assert_eq!(ServerError::of(b"+MOVED 7 db1:6379\r\n"), None);
    }

    #[test]
    fn only_a_servers_own_misconf_precedes_execution() {
        const AOF: &str = "MISCONF Errors writing to the AOF file: No space left on device";
        for (line, before_execution) in [
            (AOF.to_owned(), true),
            (format!("{AOF} script: f, on @user_function:2."), false),
            ("MISCONF the model has no weights".to_owned(), false),
        ] {
            let reply = format!("-{line}\r\n");
            let expected = ServerError::WriteRefused { before_execution };
            assert_eq!(ServerError::of(reply.as_bytes()), Some(expected), "{line}");
        }
        let aborted = format!("-EXECABORT Transaction discarded because of: {AOF}\r\n");
        assert!(is_write_refused(aborted.as_bytes()));
    }

    #[test]
    fn a_scripts_error_is_not_worded_as_a_servers() {
        for reply in ["-MOVED 7 db1:6379\r\n", "-CLUSTERDOWN The cluster is down\r\n"] {
            assert!(has_server_wording(reply.as_bytes()), "{reply}");
        }
        for reply in ["-MOVED to db1:6379\r\n", "-ASK 7 later\r\n", "-TRYAGAIN locked\r\n"] {
            assert!(!has_server_wording(reply.as_bytes()), "{reply}");
        }
    }
}
