//! The command table. Routing follows the servers' `COMMAND` metadata, with overrides by name for commands that a proxy
//! must handle itself.

use std::collections::BTreeMap;

use fnv::FnvHashMap;
use quorate_model::redis::{Command, RequestPolicy, ResponsePolicy};

use super::wire::request::Request;

/// Longest name that is looked up.
const NAME_MAX: usize = 32;

/// Routing that `COMMAND` does not report: each node has its own ACL users and its own subscribers.
const ROUTING_OVERRIDES: [(&[u8], &[u8], RequestPolicy, ResponsePolicy); 9] = [
    (b"acl", b"setuser", RequestPolicy::Nodes, ResponsePolicy::All),
    (b"acl", b"deluser", RequestPolicy::Nodes, ResponsePolicy::All),
    (b"acl", b"save", RequestPolicy::Nodes, ResponsePolicy::All),
    (b"acl", b"load", RequestPolicy::Nodes, ResponsePolicy::All),
    (b"pubsub", b"channels", RequestPolicy::Shards, ResponsePolicy::List),
    (b"pubsub", b"shardchannels", RequestPolicy::Shards, ResponsePolicy::List),
    (b"pubsub", b"numsub", RequestPolicy::Shards, ResponsePolicy::Sum),
    (b"pubsub", b"shardnumsub", RequestPolicy::Shards, ResponsePolicy::Sum),
    (b"pubsub", b"numpat", RequestPolicy::Shards, ResponsePolicy::Sum),
];

/// All commands of the servers.
#[derive(Debug)]
pub(crate) struct Commands {
    /// Looked up for each request. Only servers fill it, so the hash need not resist attacks.
    by_name: FnvHashMap<Vec<u8>, CommandEntry>,
    /// The server version, such as `7.0.15`.
    pub(crate) version: String,
}

/// An entry of the command table.
#[derive(Debug)]
pub(crate) struct CommandEntry {
    pub(crate) command: Command,
    pub(crate) local_command: Option<LocalCommand>,
}

/// Commands that the router handles itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LocalCommand {
    /// Answered locally, so that it works before any server is reachable.
    Ping,
    Echo,
    Select,
    Quit,
    Reset,
    Hello,
    Auth,
    Client,
    /// `ASKING`: acknowledged and ignored, because clients see no cluster.
    Ignored,
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
    Subscribe,
    Unsubscribe,
    /// Counts the replicas that have this client's writes.
    Wait,
    Scan,
    /// Allows replicas to answer this client's reads.
    ReadOnly,
    ReadWrite,
    /// Returns a key of any master.
    RandomKey,
    /// `SCRIPT` and `FUNCTION`.
    Script,
    /// Rejected with the error of a standalone server.
    Cluster,
    /// Rejected, because it would act on an arbitrary server or on a shared connection.
    Refused,
}

impl LocalCommand {
    /// Classifies a lowercase command name.
    pub(crate) const fn of(name: &[u8]) -> Option<Self> {
        Some(match name {
            b"ping" => Self::Ping,
            b"echo" => Self::Echo,
            b"select" => Self::Select,
            b"quit" => Self::Quit,
            b"reset" => Self::Reset,
            b"hello" => Self::Hello,
            b"auth" => Self::Auth,
            b"client" => Self::Client,
            b"asking" => Self::Ignored,
            b"readonly" => Self::ReadOnly,
            b"readwrite" => Self::ReadWrite,
            b"multi" => Self::Multi,
            b"exec" => Self::Exec,
            b"discard" => Self::Discard,
            b"watch" => Self::Watch,
            b"unwatch" => Self::Unwatch,
            b"subscribe" | b"psubscribe" | b"ssubscribe" => Self::Subscribe,
            b"unsubscribe" | b"punsubscribe" | b"sunsubscribe" => Self::Unsubscribe,
            b"wait" => Self::Wait,
            b"scan" => Self::Scan,
            b"randomkey" => Self::RandomKey,
            b"script" | b"function" => Self::Script,
            b"cluster" => Self::Cluster,
            b"monitor" | b"sync" | b"psync" | b"replconf" | b"shutdown" | b"replicaof" | b"slaveof" | b"failover"
            | b"debug" | b"migrate" | b"restore-asking" | b"waitaof" | b"swapdb" | b"move" => Self::Refused,
            _ => return None,
        })
    }

    /// Whether it can be answered without any server.
    pub(crate) const fn is_local(self) -> bool {
        matches!(
            self,
            Self::Ping
                | Self::Echo
                | Self::Select
                | Self::Quit
                | Self::Client
                | Self::Ignored
                | Self::ReadOnly
                | Self::ReadWrite
                | Self::Cluster
                | Self::Refused
        )
    }
}

impl Commands {
    pub(crate) fn new(commands: BTreeMap<Vec<u8>, Command>, version: String) -> Self {
        let known = commands.into_iter().map(|(name, mut command)| {
            for (container, subcommand, request_policy, response_policy) in ROUTING_OVERRIDES {
                if name == container
                    && let Some(command) = command.subcommands.get_mut(subcommand)
                {
                    (command.request_policy, command.response_policy) = (request_policy, response_policy);
                }
            }
            // The metadata allows splitting `MSETNX`, but then some keys could be set while the reply says that none
            // was.
            if name == b"msetnx" {
                command.request_policy = RequestPolicy::Owner;
            }
            let local_command = LocalCommand::of(&name);
            (name, CommandEntry { command, local_command })
        });
        Self {
            by_name: known.collect(),
            version,
        }
    }

    /// The number of commands.
    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Looks up a command, ignoring case.
    pub(crate) fn find(&self, name: &[u8]) -> Option<&CommandEntry> {
        with_lowercase(name, |name| self.by_name.get(name))
    }
}

impl CommandEntry {
    /// The metadata of the request's subcommand, or else of the command itself.
    pub(crate) fn command(&self, request: &Request) -> &Command {
        if self.command.subcommands.is_empty() {
            return &self.command;
        }
        let subcommand = request.get(1).unwrap_or_default();
        with_lowercase(subcommand, |subcommand| self.command.subcommands.get(subcommand)).unwrap_or(&self.command)
    }
}

/// Calls `lookup` with the name in lower case. Returns `None` for a name longer than `NAME_MAX`.
pub(crate) fn with_lowercase<T>(name: &[u8], lookup: impl FnOnce(&[u8]) -> Option<T>) -> Option<T> {
    let mut lower = [0; NAME_MAX];
    let lower = lower.get_mut(..name.len())?;
    lower.copy_from_slice(name);
    lower.make_ascii_lowercase();
    lookup(lower)
}
