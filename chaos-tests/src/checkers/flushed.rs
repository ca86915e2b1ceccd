//! Checks that a process flushes data before it acknowledges it. This uses system calls, because a power cut simulated
//! on one machine keeps the page cache.
//!
//! A trace comes from `strace -f -yy`, which names the file or the connection of each descriptor.

use std::collections::BTreeMap;

/// What a process did, as far as this is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    /// The process received data to acknowledge.
    Received,
    /// It began to flush what it has to flush first.
    Begun,
    /// That flush succeeded.
    Flushed,
    /// The process sent an acknowledgement.
    Acknowledged,
}

/// How to recognise the events.
#[derive(Debug, Clone)]
pub struct Rule {
    /// A substring of the descriptor on which it receives.
    pub receives_on: String,
    /// In the name of the file to be flushed.
    pub file: String,
    /// A substring of the descriptor on which it acknowledges.
    pub acknowledges_on: String,
}

/// What a trace shows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Flushes {
    /// The number of acknowledgements that followed their flush.
    pub kept: usize,
    /// The trace lines of acknowledgements that preceded their flush.
    pub broken: Vec<String>,
}

/// Checks that between receiving data and the next acknowledgement, a flush both began and succeeded.
#[must_use]
pub fn flushed_first(trace: &str, rule: &Rule) -> Flushes {
    let mut found = Flushes::default();
    let mut running: BTreeMap<&str, &str> = BTreeMap::new();
    // `owed`: received data is not flushed yet. `flush`: the thread whose flush began after that data arrived.
    let mut owed = false;
    let mut flush = None;
    for line in trace.lines() {
        let Some((thread, events)) = events(line, &mut running, rule) else {
            continue;
        };
        for event in events {
            match event {
                Event::Received => (owed, flush) = (true, None),
                Event::Begun if owed && flush.is_none() => flush = Some(thread),
                Event::Flushed if flush == Some(thread) => (owed, flush) = (false, None),
                Event::Begun | Event::Flushed => {}
                Event::Acknowledged if owed => found.broken.push(line.to_owned()),
                Event::Acknowledged => found.kept = found.kept.saturating_add(1),
            }
        }
    }
    found
}

/// A call is one line, or two when another thread came between.
fn events<'a>(line: &'a str, running: &mut BTreeMap<&'a str, &'a str>, rule: &Rule) -> Option<(&'a str, Vec<Event>)> {
    let (thread, rest) = line.trim_start().split_once(' ')?;
    let rest = rest.trim_start();
    let (call, begins, ends) = if rest.starts_with("<... ") {
        (running.remove(thread)?, false, true)
    } else if rest.contains("<unfinished ...>") {
        running.insert(thread, rest);
        (rest, true, false)
    } else {
        (rest, true, true)
    };
    let result = || rest.rsplit_once(" = ")?.1.split(' ').next()?.parse::<i64>().ok();
    let (name, arguments) = call.split_once('(')?;
    // The descriptor is the first argument.
    let on = |what: &str| arguments.split(", ").next().is_some_and(|first| first.contains(what));
    let mut events = Vec::new();
    match name {
        "recvfrom" | "read" | "readv" if ends && on(&rule.receives_on) && result() > Some(0) => {
            events.push(Event::Received);
        }
        "fdatasync" | "fsync" if on(&rule.file) => {
            if begins {
                events.push(Event::Begun);
            }
            if ends && result() == Some(0) {
                events.push(Event::Flushed);
            }
        }
        "sendto" | "write" | "writev" | "sendmsg" if begins && on(&rule.acknowledges_on) => {
            events.push(Event::Acknowledged);
        }
        _ => {}
    }
    Some((thread, events))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule() -> Rule {
        Rule {
            receives_on: "TCP:[127.0.0.1:31->".to_owned(),
            file: "/relay.0".to_owned(),
            acknowledges_on: "->127.0.0.1:20]".to_owned(),
        }
    }

    const RECEIVE: &str = "7 recvfrom(5<TCP:[127.0.0.1:31->127.0.0.1:999]>, \"\"..., 9, 0, NULL, NULL) = 9\n";
    const FLUSHED: &str = "8 fdatasync(6</d/relay.000002>) = 0\n";
    const ACK: &str = "7 sendto(9<TCP:[127.0.0.1:998->127.0.0.1:20]>, \"\"..., 31, MSG_NOSIGNAL, NULL, 0) = 31\n";

    fn broken(trace: &[&str]) -> (usize, usize) {
        let found = flushed_first(&trace.concat(), &rule());
        (found.kept, found.broken.len())
    }

    #[test]
    fn a_swapped_order_is_found() {
        assert_eq!(broken(&[RECEIVE, FLUSHED, ACK]), (1, 0));
        assert_eq!(broken(&[RECEIVE, ACK, FLUSHED]), (0, 1));
        assert_eq!(broken(&[RECEIVE, ACK]), (0, 1));
    }

    #[test]
    fn only_a_flush_that_began_afterwards_and_succeeded_counts() {
        let begun = "8 fdatasync(6</d/relay.000002> <unfinished ...>\n";
        let ended = "8 <... fdatasync resumed>) = 0\n";
        let failed = "8 <... fdatasync resumed>) = -1 EIO (Input/output error)\n";
        assert_eq!(broken(&[RECEIVE, begun, ended, ACK]), (1, 0));
        assert_eq!(broken(&[begun, RECEIVE, ended, ACK]), (0, 1));
        assert_eq!(broken(&[RECEIVE, begun, ACK, ended]), (0, 1));
        assert_eq!(broken(&[RECEIVE, begun, failed, ACK]), (0, 1));
        let other = "8 fdatasync(6</d/binlog.000002>) = 0\n";
        assert_eq!(broken(&[RECEIVE, other, ACK]), (0, 1));
    }
}
