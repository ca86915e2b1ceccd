//! Commands that the router answers or rejects without a server.

use bytes::{Bytes, BytesMut};
use quorate_model::Moment;
use quorate_model::redis::RequestPolicy;

use super::{Dispatch, Session};
use crate::commands::{CommandEntry, LocalCommand, with_lowercase};
use crate::wire::compose::{OK, Protocol, bulk_reply, error, integer, integer_reply, list, map, nil, value};
use crate::wire::request::Request;

pub(super) const ONE_DATABASE: &str = "ERR DB index is out of range: a cluster has 0 only";

impl Session {
    /// Dispatches a command that the router handles itself.
    pub(super) fn local_command(
        &mut self,
        local_command: LocalCommand,
        known: Option<&CommandEntry>,
        request: Request,
        idle: bool,
        now: Moment,
    ) -> Dispatch {
        if known.is_some_and(|known| !known.command(&request).accepts_arity(request.len())) {
            self.transaction.abort();
            self.replies.push_reply(arity_error(&request));
            return Dispatch::Done(request);
        }
        let reply = match local_command {
            LocalCommand::Ping => self.ping(&request),
            LocalCommand::Echo if request.len() == 2 => bulk_reply(request.get(1).unwrap_or_default()),
            LocalCommand::Select if request.len() == 2 => self.select(&request),
            LocalCommand::Echo | LocalCommand::Select => arity_error(&request),
            LocalCommand::Quit => {
                self.is_closing = true;
                OK
            }
            LocalCommand::Ignored => OK,
            LocalCommand::ReadOnly | LocalCommand::ReadWrite => {
                self.read_only = Some(matches!(local_command, LocalCommand::ReadOnly));
                OK
            }
            LocalCommand::Client => self.client(&request),
            LocalCommand::Cluster => error("ERR This instance has cluster support disabled"),
            LocalCommand::Refused => {
                let name = String::from_utf8_lossy(request.name()).to_uppercase();
                error(&format!(
                    "ERR {name} is about one server, and clients of this router share them; connect to that server itself"
                ))
            }
            LocalCommand::Multi | LocalCommand::Discard | LocalCommand::Unwatch => {
                self.change_transaction(local_command)
            }
            LocalCommand::Exec if !self.transaction.is_watching() => {
                self.exec(now);
                return Dispatch::Done(request);
            }
            LocalCommand::Scan => {
                self.scan(&request, now);
                return Dispatch::Done(request);
            }
            LocalCommand::RandomKey => {
                if let Some(known) = known {
                    self.random_key(known, &request, now);
                }
                return Dispatch::Done(request);
            }
            LocalCommand::Script if !request.arg_is(1, "kill") && !request.arg_is(1, "stats") => {
                self.note_scripts(&request);
                if let Some(known) = known {
                    self.route(known.command(&request), &request, now);
                }
                return Dispatch::Done(request);
            }
            // The session writes nothing while `WAIT` blocks, so flush earlier replies first.
            LocalCommand::Wait if !self.is_flushed() => return Dispatch::Later(request),
            LocalCommand::Exec
            | LocalCommand::Script
            | LocalCommand::Reset
            | LocalCommand::Hello
            | LocalCommand::Auth
            | LocalCommand::Watch
            | LocalCommand::Subscribe
            | LocalCommand::Unsubscribe
            | LocalCommand::Wait => {
                return if idle {
                    Dispatch::SlowPath(request)
                } else {
                    Dispatch::Later(request)
                };
            }
        };
        self.replies.push_reply(reply);
        Dispatch::Done(request)
    }

    /// Mirrors `SCRIPT LOAD` and `SCRIPT FLUSH` in the router's script cache.
    fn note_scripts(&self, request: &Request) {
        if request.arg_is(0, "script") && request.arg_is(1, "load") {
            self.pool.scripts.keep(request.get(2).unwrap_or_default());
        } else if request.arg_is(0, "script") && request.arg_is(1, "flush") {
            self.pool.scripts.flush();
        }
    }

    fn select(&mut self, request: &Request) -> Bytes {
        self.wrong_database = !request.arg_is(1, "0");
        if self.wrong_database { error(ONE_DATABASE) } else { OK }
    }

    fn ping(&self, request: &Request) -> Bytes {
        let is_subscriber = self.is_subscribed();
        match (request.get(1), is_subscriber && self.protocol() == Protocol::Resp2) {
            _ if request.len() > 2 => arity_error(request),
            (text, true) => {
                let mut out = BytesMut::new();
                list(&mut out, 2);
                value(&mut out, b"pong");
                value(&mut out, text.unwrap_or_default());
                out.freeze()
            }
            (Some(text), false) => bulk_reply(text),
            (None, false) => Bytes::from_static(b"+PONG\r\n"),
        }
    }

    /// `CLIENT`. Only subcommands about the client's own connection are supported.
    fn client(&mut self, request: &Request) -> Bytes {
        let word = request.get(1).unwrap_or_default();
        let known = with_lowercase(word, |word| {
            Some(match word {
                b"id" => integer_reply(i64::try_from(self.id).unwrap_or_default()),
                b"getname" if self.name.is_empty() => nil(self.protocol()),
                b"getname" => bulk_reply(&self.name),
                b"setname" => {
                    let name = request.get(2).unwrap_or_default();
                    if name.iter().any(|byte| !(b'!'..=b'~').contains(byte)) {
                        return Some(error(
                            "ERR Client names cannot contain spaces, newlines or special characters.",
                        ));
                    }
                    self.name = Bytes::copy_from_slice(name);
                    OK
                }
                b"setinfo" | b"no-evict" | b"no-touch" => OK,
                b"reply" if request.arg_is(2, "on") => OK,
                b"getredir" => integer_reply(-1),
                b"info" | b"list" => bulk_reply(self.description().as_bytes()),
                _ => return None,
            })
        });
        known.unwrap_or_else(|| {
            let word = String::from_utf8_lossy(word).to_uppercase();
            error(&format!("ERR CLIENT {word} is not possible through this router"))
        })
    }

    fn description(&self) -> String {
        let address = self.stream.tcp().peer_addr().map(|address| address.to_string());
        let (name, resp) = (String::from_utf8_lossy(&self.name), self.version());
        let user = self
            .pool
            .login
            .user
            .as_deref()
            .map_or_else(|| "default".into(), String::from_utf8_lossy);
        format!(
            "id={} addr={} name={name} db=0 user={user} resp={resp}\n",
            self.id,
            address.unwrap_or_default()
        )
    }

    fn version(&self) -> i64 {
        match self.protocol() {
            Protocol::Resp2 => 2,
            Protocol::Resp3 => 3,
        }
    }

    /// The reply to `HELLO`, in the form of a standalone server.
    pub(super) fn hello_reply(&self) -> Bytes {
        let commands = self.pool.cluster.commands();
        let version = commands.as_ref().map_or("7.0.0", |commands| &commands.version);
        let mut out = BytesMut::new();
        map(&mut out, 7, self.protocol());
        let texts: [(&[u8], &[u8]); 2] = [(b"server", b"redis"), (b"version", version.as_bytes())];
        let more: [(&[u8], &[u8]); 2] = [(b"mode", b"standalone"), (b"role", b"master")];
        for (name, text) in texts {
            value(&mut out, name);
            value(&mut out, text);
        }
        value(&mut out, b"proto");
        integer(&mut out, self.version());
        value(&mut out, b"id");
        integer(&mut out, i64::try_from(self.id).unwrap_or_default());
        for (name, text) in more {
            value(&mut out, name);
            value(&mut out, text);
        }
        value(&mut out, b"modules");
        list(&mut out, 0);
        out.freeze()
    }
}

pub(super) fn arity_error(request: &Request) -> Bytes {
    let name = String::from_utf8_lossy(request.name()).to_lowercase();
    error(&format!("ERR wrong number of arguments for '{name}' command"))
}

/// Whether a command goes to all masters or all nodes.
pub(super) const fn is_broadcast(request_policy: RequestPolicy) -> bool {
    matches!(request_policy, RequestPolicy::Shards | RequestPolicy::Nodes)
}
