//! A new log format is committed once every supervisor has supported it for the length of the rollback window.

use std::time::Duration;

use quorate_model::{FORMAT, Moment};

use super::{SILENT_AFTER, Voter};

/// Since when all supervisors have supported a newer format than the committed one.
#[derive(Debug, Default)]
pub(crate) struct FormatNegotiation {
    since: Option<(u32, Moment)>,
}

impl FormatNegotiation {
    /// The format to commit now, if any.
    pub(crate) fn due(&mut self, now: Moment, voter: &impl Voter, committed: u32, window: Duration) -> Option<u32> {
        // A silent supervisor may be in the middle of a rollback.
        let others = voter.peers().values().filter(|peer| now.since(peer.at) < SILENT_AFTER);
        let all: Vec<u32> = others.map(|peer| peer.value.max_format).chain([FORMAT]).collect();
        let common = all.iter().copied().min()?;
        if all.len() < voter.authority().settings.supervisors || common <= committed {
            self.since = None;
            return None;
        }
        self.since.take_if(|(format, _)| *format != common);
        let (_, since) = *self.since.get_or_insert((common, now));
        (now.since(since) >= window).then_some(common)
    }
}
