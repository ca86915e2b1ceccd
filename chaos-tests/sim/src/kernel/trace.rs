//! The log of a run, and a hash for checking that two runs are identical.

use std::collections::VecDeque;
use std::fmt;

use super::clock::Micros;

/// The maximum number of log lines; the oldest are dropped.
const LINES_MAX: usize = 100_000;

/// The log and hash of a run. The hash covers text only if logging is enabled, so it differs between the two modes.
#[derive(Debug)]
pub(crate) struct Trace {
    enabled: bool,
    hash: u64,
    pub(crate) events: u64,
    lines: VecDeque<String>,
}

impl Trace {
    pub(crate) const fn new(enabled: bool) -> Self {
        Self {
            enabled,
            hash: 0xcbf2_9ce4_8422_2325,
            events: 0,
            lines: VecDeque::new(),
        }
    }

    fn fold(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.hash = (self.hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    /// Counts an event and hashes its time. With logging enabled, also hashes its `Debug` text.
    pub(crate) fn record_event(&mut self, now: Micros, what: &impl fmt::Debug) {
        self.events += 1;
        self.hash = (self.hash ^ now).wrapping_mul(0x0100_0000_01b3);
        if self.enabled {
            let text = format!("{what:?}");
            self.fold(text.as_bytes());
        }
    }

    /// Appends a log line, which is formatted only if logging is enabled.
    pub(crate) fn log(&mut self, now: Micros, line: impl FnOnce() -> String) {
        self.hash = (self.hash ^ now ^ 0x5a5a).wrapping_mul(0x0100_0000_01b3);
        if !self.enabled {
            return;
        }
        let line = line();
        self.fold(line.as_bytes());
        if self.lines.len() == LINES_MAX {
            self.lines.pop_front();
        }
        self.lines.push_back(format!("{:>10.3} ms  {line}", to_ms(now)));
    }

    pub(crate) const fn hash(&self) -> u64 {
        self.hash
    }

    pub(crate) fn lines(&self) -> impl Iterator<Item = &String> {
        self.lines.iter()
    }

    pub(crate) fn into_lines(self) -> Vec<String> {
        self.lines.into()
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "for people; a run is far shorter than 2^52 microseconds"
)]
fn to_ms(now: Micros) -> f64 {
    now as f64 / 1000.0
}
