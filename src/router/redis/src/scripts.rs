//! A cache of the scripts that were loaded or run through this router.
//!
//! A server forgets its scripts when it restarts, and a new master may never have had them. An `EVALSHA` that fails
//! with `NOSCRIPT` is therefore retried as `EVAL`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use sha1::{Digest as _, Sha1};

use super::wire::compose::command;
use super::wire::request::Request;
use super::wire::server_error::{ServerError, has_server_wording};

/// Limits on the number of cached scripts and on their total size.
const SCRIPTS_MAX: usize = 1000;
const BYTES_MAX: usize = 16 * 1024 * 1024;

/// Scripts by their digest in lower case.
#[derive(Debug, Default)]
pub(crate) struct Scripts {
    texts: Mutex<BTreeMap<Vec<u8>, Bytes>>,
    has_run_unguarded: AtomicBool,
}

impl Scripts {
    /// Records that a script without keys was forwarded unchecked.
    pub(crate) fn note_unguarded(&self) {
        self.has_run_unguarded.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_run_unguarded(&self) -> bool {
        self.has_run_unguarded.load(Ordering::Relaxed)
    }

    /// Keeps the script of a `SCRIPT LOAD`, unless there are too many.
    pub(crate) fn keep(&self, script: &[u8]) {
        self.keep_within(script, SCRIPTS_MAX, BYTES_MAX);
    }

    /// Caches the script of an `EVAL`, which is how ioredis loads scripts. Other clients generate a new script for each
    /// call, so these may use only half the cache.
    pub(crate) fn note_call(&self, request: &Request) {
        if request.arg_is(0, "eval")
            && let Some(script) = request.get(1)
        {
            self.keep_within(script, SCRIPTS_MAX / 2, BYTES_MAX / 2);
        }
    }

    fn keep_within(&self, script: &[u8], scripts_max: usize, bytes_max: usize) {
        let digest = hex::encode(Sha1::digest(script)).into_bytes();
        let mut scripts = self.texts.lock().unwrap_or_else(PoisonError::into_inner);
        if scripts.len() < scripts_max
            && !scripts.contains_key(&digest)
            && scripts.values().map(Bytes::len).sum::<usize>() + script.len() <= bytes_max
        {
            scripts.insert(digest, Bytes::copy_from_slice(script));
        }
    }

    /// Forgets all of them, as the servers do at `SCRIPT FLUSH`.
    pub(crate) fn flush(&self) {
        self.texts.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// Rewrites an `EVALSHA` as an `EVAL`. `None` for another command or an unknown script.
    pub(crate) fn as_eval(&self, request: &Bytes) -> Option<Bytes> {
        let request = Request::read(request)?;
        let name: &[u8] = match () {
            () if request.arg_is(0, "evalsha") => b"EVAL",
            () if request.arg_is(0, "evalsha_ro") => b"EVAL_RO",
            () => return None,
        };
        let digest = request.get(1)?.to_ascii_lowercase();
        let script = self
            .texts
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&digest)?
            .clone();
        let mut words: Vec<&[u8]> = vec![name, &script];
        words.extend(request.from(2));
        Some(command(&words))
    }

    /// Whether a request that was answered `NOREPLICAS` or `MISCONF` has certainly had no effect.
    ///
    /// Commands, functions and scripts that begin with `#!` are refused before they run. Any other script is refused at its first write, so it
    /// has changed no key. But it may have published a message, or made up the error: that is ruled out only if its text is known.
    pub(crate) fn had_no_effect(&self, request: &Bytes, reply: &[u8]) -> bool {
        let as_eval = self.as_eval(request);
        let Some(request) = Request::read(as_eval.as_ref().unwrap_or(request)) else {
            return false;
        };
        if request.arg_is(0, "evalsha") || request.arg_is(0, "evalsha_ro") {
            return false;
        }
        if request.arg_is(0, "fcall") || request.arg_is(0, "fcall_ro") {
            return ServerError::of(reply) == Some(ServerError::WriteRefused { before_execution: true });
        }
        if !request.arg_is(0, "eval") && !request.arg_is(0, "eval_ro") {
            return true;
        }
        let mentions = |word: &[u8]| {
            request
                .bytes
                .windows(word.len())
                .any(|part| part.eq_ignore_ascii_case(word))
        };
        let is_checked_first = request.get(1).is_some_and(|script| script.starts_with(b"#!"));
        !mentions(b"noreplicas") && !mentions(b"misconf") && (is_checked_first || !mentions(b"publish"))
    }
}

/// Whether an error that has the code of a redirection is a script's own. The script has run then, and must not run again.
pub(crate) fn is_script_error(request: &Bytes, reply: &[u8]) -> bool {
    !has_server_wording(reply) && is_script_call(request)
}

/// Whether a request runs a script or a function.
pub(crate) fn is_script_call(request: &Bytes) -> bool {
    let calls = ["eval", "evalsha", "fcall", "eval_ro", "evalsha_ro", "fcall_ro"];
    Request::read(request).is_some_and(|request| calls.iter().any(|name| request.arg_is(0, name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const REFUSED_AT_ONCE: &[u8] = b"-NOREPLICAS Not enough good replicas to write.\r\n";

    #[test]
    fn a_call_by_digest_becomes_a_call_with_the_script() {
        let scripts = Scripts::default();
        scripts.keep(b"return 1");
        let digest = b"E0E1F9FABFC9D4800C877A703B823AC0578FF8DB";
        let call = scripts.as_eval(&command(&[b"evalsha", digest, b"1", b"k"])).unwrap();
        assert_eq!(call, command(&[b"EVAL", b"return 1", b"1", b"k"]));
        assert_eq!(scripts.as_eval(&command(&[b"EVALSHA", b"00", b"0"])), None);
        assert_eq!(scripts.as_eval(&command(&[b"GET", digest])), None);
    }

    #[test]
    fn a_refused_script_is_repeated_only_if_it_has_done_nothing() {
        let scripts = Scripts::default();
        scripts.keep(b"return 1");
        let repeated = |words: &[&[u8]]| scripts.had_no_effect(&command(words), REFUSED_AT_ONCE);
        assert!(repeated(&[b"SET", b"publish", b"noreplicas"]));
        assert!(repeated(&[
            b"EVALSHA",
            b"e0e1f9fabfc9d4800c877a703b823ac0578ff8db",
            b"0"
        ]));
        assert!(!repeated(&[b"EVALSHA", b"00", b"0"]), "its text is not known");
        assert!(!repeated(&[
            b"EVAL",
            b"redis.call(ARGV[1], 'c', 'm')",
            b"0",
            b"SPUBLISH"
        ]));
        assert!(!repeated(&[
            b"EVAL",
            b"#!lua\nreturn redis.error_reply('NOREPLICAS x')",
            b"0"
        ]));
        assert!(!scripts.had_no_effect(&command(&[b"FCALL", b"f", b"0"]), b"-NOREPLICAS made up\r\n"));
    }
}
