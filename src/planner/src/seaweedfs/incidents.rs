//! Tracks when findings about servers begin and end. An outage that needed no repair would otherwise leave no trace.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::{FindingCode, Moment};

/// Findings whose text only names servers, so a changed text is reported as a new event.
const STABLE_TEXT_CODES: [FindingCode; 11] = [
    FindingCode::DiskRefuses,
    FindingCode::DiskStalled,
    FindingCode::ServersRefused,
    FindingCode::ServersGone,
    FindingCode::ServersHang,
    FindingCode::MastersHang,
    FindingCode::FilersNone,
    FindingCode::FilersHang,
    FindingCode::FilersOne,
    FindingCode::GatewaysHang,
    FindingCode::GatewaysOne,
];
/// Findings whose text may change with every poll. `MastersUnheard`: the masters cannot be polled. `FilersNames`: the
/// filers' metadata store is unavailable.
const VARYING_TEXT_CODES: [FindingCode; 6] = [
    FindingCode::VolumesLost,
    FindingCode::BucketUnwritable,
    FindingCode::ServersDisk,
    FindingCode::MastersUnheard,
    FindingCode::FilersNames,
    FindingCode::GatewaysNone,
];

/// A change of the findings between two polls.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// A finding is new, or concerns different servers.
    Began {
        /// Its code.
        code: FindingCode,
        /// Its text.
        problem: String,
    },
    /// A finding has disappeared.
    Ended {
        /// Its code.
        code: FindingCode,
        /// The time since the first poll that found it.
        duration: Duration,
    },
}

/// The open findings by code, each with its start time and last reported text.
#[derive(Debug, Default)]
pub struct OpenIncidents(BTreeMap<FindingCode, (Moment, String)>);

impl OpenIncidents {
    /// Their codes.
    #[must_use]
    pub fn codes(&self) -> BTreeSet<FindingCode> {
        self.0.keys().cloned().collect()
    }

    /// Forgets the findings that no earlier leader has `reported`, so that they begin again.
    pub fn resume(&mut self, reported: &BTreeSet<FindingCode>) {
        self.0.retain(|code, _| reported.contains(code));
    }

    /// Records the problem texts of one poll, by code. Only a complete poll (`is_complete`) ends findings, since a partial
    /// one omits some.
    pub fn record(&mut self, found: &BTreeMap<FindingCode, &str>, is_complete: bool, now: Moment) -> Vec<Change> {
        let resolved = self
            .0
            .extract_if(.., |code, _| is_complete && !found.contains_key(code));
        let ended = resolved.map(|(code, (since, _))| Change::Ended {
            code,
            duration: now.since(since),
        });
        let mut changes: Vec<Change> = ended.collect();
        for code in STABLE_TEXT_CODES.into_iter().chain(VARYING_TEXT_CODES) {
            let Some(&problem) = found.get(&code) else { continue };
            let (_, reported_text) = self.0.entry(code.clone()).or_insert((now, String::new()));
            if reported_text.is_empty() || reported_text != problem && STABLE_TEXT_CODES.contains(&code) {
                problem.clone_into(reported_text);
                changes.push(Change::Began {
                    code,
                    problem: problem.to_owned(),
                });
            }
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn began(code: FindingCode, problem: &str) -> Change {
        let problem = problem.to_owned();
        Change::Began { code, problem }
    }

    #[test]
    fn a_finding_is_reported_when_it_begins_spreads_and_ends() {
        let (mut ongoing, mut now) = (OpenIncidents::default(), Moment::ZERO);
        let mut poll = |found: &[(FindingCode, &str)], is_complete| {
            now = now.after(Duration::from_secs(1));
            ongoing.record(&found.iter().cloned().collect(), is_complete, now)
        };
        assert_eq!(
            poll(
                &[(FindingCode::ServersGone, "a"), (FindingCode::VolumesTorn, "1")],
                true
            ),
            [began(FindingCode::ServersGone, "a")]
        );
        assert_eq!(poll(&[(FindingCode::ServersGone, "a")], true), []);
        assert_eq!(
            poll(&[(FindingCode::ServersGone, "a, b")], true),
            [began(FindingCode::ServersGone, "a, b")]
        );
        assert_eq!(poll(&[], false), [], "an election ends nothing");
        let duration = Duration::from_secs(4);
        assert_eq!(
            poll(&[], true),
            [Change::Ended {
                code: FindingCode::ServersGone,
                duration
            }]
        );
        assert_eq!(poll(&[(FindingCode::ServersDisk, "9 MiB")], true).len(), 1);
        assert_eq!(poll(&[(FindingCode::ServersDisk, "8 MiB")], true), []);
    }
}
