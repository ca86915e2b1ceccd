//! Scripts and functions that declare no keys (`redis.keyless_scripts: guard`).
//!
//! Inputs: the request and the script's text. Rule: a script runs inside a wrapper that fails at its first command that
//! could use a key. A function cannot be wrapped, so it runs only if its library calls no command at all. Invariant:
//! neither reads or writes a key, so the result does not depend on which master ran it.

use bytes::Bytes;
use quorate_router_core::config::KeylessScripts;

use super::Session;
use crate::wire::compose::{command, error};
use crate::wire::frame::{elements_of, text};
use crate::wire::request::Request;

/// The commands that a guarded script may call, as a Lua table.
const KEYLESS_COMMANDS: &str = "{ping=1,echo=1,time=1,publish=1,pubsub=1,info=1,role=1,command=1,lastsave=1}";
const SCRIPT_REFUSAL: &str = "ERR the script declares no keys, so it would see only one master of the cluster. \
    It changed no key. Pass its keys in KEYS (see redis.keyless_scripts)";
const FUNCTION_REFUSAL: &str = "ERR the function call declares no keys, so it would see only one master of the cluster. \
    It was not run. Pass its keys, or any one key if it uses none (see redis.keyless_scripts)";
/// Clients answer this error by sending the text.
const UNKNOWN_SCRIPT: &str = "NOSCRIPT No matching script. Please use EVAL.";

/// What to do with a call that declares no keys.
pub(super) enum Guarded {
    /// Send this request in its place.
    Script(Request),
    /// Check the function's library first.
    Function,
    /// Reply with this error.
    Refused(Bytes),
}

impl Guarded {
    /// The request to queue in a transaction, where nothing can be looked up, or else the error.
    pub(super) fn without_lookup(self) -> Result<Request, Bytes> {
        match self {
            Self::Script(request) => Ok(request),
            Self::Function => Err(error(FUNCTION_REFUSAL)),
            Self::Refused(reply) => Err(reply),
        }
    }
}

pub(super) fn is_function_call(request: &Request) -> bool {
    request.arg_is(0, "fcall") || request.arg_is(0, "fcall_ro")
}

impl Session {
    /// `None` if the request is forwarded as it is.
    pub(super) fn guard(&self, request: &Request) -> Option<Guarded> {
        let is = |names: [&str; 2]| names.iter().any(|name| request.arg_is(0, name));
        if request.get(2) != Some(b"0") {
            return None;
        }
        let (has_text, has_digest) = (is(["eval", "eval_ro"]), is(["evalsha", "evalsha_ro"]));
        if !has_text && !has_digest && !is_function_call(request) {
            return None;
        }
        let scripts = &self.pool.scripts;
        if self.pool.cluster.config.load().keyless_scripts == KeylessScripts::Allow {
            scripts.note_unguarded();
            return None;
        }
        let wrapped = |call: &Request| Guarded::Script(call.with(1, &wrap(call.get(1).unwrap_or_default())));
        Some(if has_text {
            scripts.note_call(request);
            wrapped(request)
        } else if has_digest {
            let call = scripts.as_eval(&request.bytes).as_ref().and_then(Request::read);
            call.as_ref()
                .map_or_else(|| Guarded::Refused(error(UNKNOWN_SCRIPT)), wrapped)
        } else {
            Guarded::Function
        })
    }

    /// Runs a function that declares no keys, if its library calls no command.
    pub(super) async fn call_keyless_function(&mut self, request: &Request) {
        let list = command(&[b"FUNCTION", b"LIST", b"WITHCODE"]);
        let reply = match self.request_dedicated(&self.any_master(), &list).await {
            Ok((_, reply)) => reply,
            Err(failure) => return self.replies.push_reply(failure),
        };
        let commands = self.pool.cluster.commands();
        let known = commands.as_ref().as_ref().and_then(|it| it.find(request.name()));
        match known.filter(|_| is_harmless(&reply, request.get(1).unwrap_or_default())) {
            Some(known) => self.route(known.command(request), request, self.pool.clock.now()),
            None => self.replies.push_reply(error(FUNCTION_REFUSAL)),
        }
    }
}

/// The wrapper adds no line before the script, so errors keep their line numbers. It also fails if the script has
/// caught the refusal with `pcall`.
fn wrap(script: &[u8]) -> Vec<u8> {
    let first_line = script.iter().position(|byte| *byte == b'\n').map(|at| at + 1);
    let (shebang, body) = match (script.starts_with(b"#!"), first_line) {
        (true, Some(length)) => script.split_at(length),
        (true, None) => return script.to_vec(),
        (false, _) => script.split_at(0),
    };
    let before = format!(
        "local redis, quorate_refusal = redis do local real, allowed = redis, {KEYLESS_COMMANDS} \
         local function guard(call) return function(name, ...) \
         if type(name) == 'string' and not allowed[string.lower(name)] then \
         quorate_refusal = {{err = '{SCRIPT_REFUSAL}'}} error(quorate_refusal) end return call(name, ...) end end \
         redis = setmetatable({{call = guard(real.call), pcall = guard(real.pcall)}}, {{__index = real}}) end \
         local server = redis local result = (function(...) "
    );
    [
        shebang,
        before.as_bytes(),
        body,
        b"\nend)() return quorate_refusal or result",
    ]
    .concat()
}

/// Whether no library with this function names `call` or `pcall`. `libraries` is the reply to `FUNCTION LIST WITHCODE`.
/// For an unknown function, the server has its own error.
fn is_harmless(libraries: &[u8], function: &[u8]) -> bool {
    let mentions_function = |fields: &[u8]| {
        let mut words = fields.split(|byte| matches!(byte, b'\r' | b'\n'));
        words.any(|word| word.eq_ignore_ascii_case(function))
    };
    let calls_commands = |library: &[u8]| {
        let fields = elements_of(library).unwrap_or_default();
        let code = fields.last().and_then(|code| text(code)).unwrap_or(library);
        let mut words = code.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
        words.any(|word| matches!(word, b"call" | b"pcall"))
    };
    elements_of(libraries).is_some_and(|all| !all.into_iter().any(|it| mentions_function(it) && calls_commands(it)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_functions_own_library_decides() {
        let library = |function: &[u8], code: &[u8]| command(&[b"name", function, b"library_code", code]);
        let both = [
            &b"*2\r\n"[..],
            &library(b"greet", b"redis.register_function{callback = f}"),
            &library(b"purge", b"redis.call('KEYS', '*')"),
        ]
        .concat();
        assert!(is_harmless(&both, b"greet") && is_harmless(&both, b"unknown"));
        assert!(!is_harmless(&both, b"PURGE"));
        assert!(!is_harmless(b"-NOPERM\r\n", b"greet"));
    }
}
