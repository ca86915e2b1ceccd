//! Turns a series of readings into spans of the timeline.
//!
//! Rule: a service is up only until the last moment at which it was seen to work, and an outage begins there. Only the
//! leader's reading, or a router's report to a supervisor that is not cut off, outweighs another supervisor's "up". Time
//! in which this supervisor observed nothing is left to the others, or stays unknown.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_api::clients::Delay;
use quorate_api::records::{Cause, Verdict};
use quorate_api::rest::Service;

use super::reading::{Complaint, Reading};
use super::timeline::Timeline;

/// Two good readings that are further apart say nothing about the time between them.
const UP_BRIDGE_MS: u64 = 3000;
/// An outage is dated back to the last good reading, if that is no older. A poll of a lost host takes seconds.
const DOWN_BRIDGE_MS: u64 = 15_000;
/// Agents need this long to link to a supervisor that has just started.
const LINKING_MS: u64 = 5000;
/// A router keeps reporting a failure for about this long after it.
const COMPLAINT_LINGERS_MS: u64 = 2000;
/// A router reports a request once it has waited this long.
const LONG_WAIT_MS: u64 = quorate_api::clients::LONG_WAIT.as_secs() * 1000;
/// The longest time before a start that counts as down. It limits the harm of a wrong clock.
const OFF_MAX_MS: u64 = 31 * 86_400_000;
const CAUSE_CHARS_MAX: usize = 160;
const WAITS: &str = "requests wait at a router";

/// One observation of all services. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sample {
    pub(crate) now: u64,
    /// How long this supervisor has run.
    pub(crate) running_ms: u64,
    /// How long its machine has run.
    pub(crate) booted_ms: u64,
    pub(crate) has_quorum: bool,
    pub(crate) is_leader: bool,
    pub(crate) readings: BTreeMap<Service, Reading>,
    pub(crate) complaints: BTreeMap<Service, Complaint>,
    /// The times in which the routers have seen requests wait.
    pub(crate) delays: Vec<(Service, Delay)>,
    /// The time since the latest MariaDB failover opened its primary. Switchovers do not count.
    pub(crate) failover_ms_ago: Option<u64>,
    /// Names the hosts that are down.
    pub(crate) host_cause: Option<String>,
}

/// The state of each service between two samples.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    tracks: BTreeMap<Service, Track>,
    host_cause: Option<String>,
}

#[derive(Debug, Default)]
struct Track {
    /// The end of the last span; none before the first reading.
    judged_until: Option<u64>,
    last_worked: u64,
    /// The first symptom of the current outage.
    symptom: Option<String>,
    /// While the routers complain, the end of the last span that this has added.
    complained_until: Option<u64>,
}

impl Recorder {
    pub(crate) fn record(&mut self, timeline: &mut Timeline, sample: &Sample) {
        for (&service, reading) in &sample.readings {
            // A new site has no outage before it first serves.
            let is_new = timeline.spans(service, 0..u64::MAX).next().is_none();
            let is_linking = service == Service::Sql && sample.running_ms < LINKING_MS;
            let is_ignored = match reading {
                Reading::Works { .. } => false,
                Reading::Unknown => true,
                Reading::Silent(_) => is_new || is_linking,
                Reading::Fails(_) => is_new,
            };
            if is_ignored {
                continue;
            }
            let track = self.tracks.entry(service).or_default();
            if track.judged_until.is_none() {
                record_absence(timeline, service, reading, sample);
            }
            if service == Service::Sql {
                track.record_failover(timeline, sample);
            }
            track.record_reading(timeline, service, reading, sample);
            track.record_complaint(timeline, service, sample);
            track.record_delays(timeline, service, sample);
        }
        if sample.has_quorum && sample.host_cause != self.host_cause {
            self.host_cause.clone_from(&sample.host_cause);
            if self.host_cause.is_some() {
                blame_hosts(timeline, sample);
            }
        }
    }
}

/// A failover can be over before its host is known to be down. This gives the latest outages that cause, except one that
/// began long before and is over, or that already names a host.
fn blame_hosts(timeline: &mut Timeline, sample: &Sample) {
    let since = sample.now.saturating_sub(DOWN_BRIDGE_MS);
    for &service in sample.readings.keys() {
        let recent = timeline
            .spans(service, since..sample.now)
            .filter(|span| span.from > since || span.to + UP_BRIDGE_MS > sample.now);
        for span in Vec::from_iter(recent.cloned()) {
            let verdict = match span.verdict {
                Verdict::Suspected(known) | Verdict::Down(known) if known.names_host => continue,
                Verdict::Suspected(_) => Verdict::Suspected(cause(sample, "")),
                Verdict::Down(_) => Verdict::Down(cause(sample, "")),
                Verdict::Off | Verdict::Up => continue,
            };
            timeline.add(service, span.from..span.to, &verdict);
        }
    }
}

/// Judges the time in which this supervisor did not run, from its first reading afterwards.
fn record_absence(timeline: &mut Timeline, service: Service, reading: &Reading, sample: &Sample) {
    let started = sample.now.saturating_sub(sample.running_ms);
    // Peers may already have sent their spans from after the start.
    let earlier = timeline.spans(service, 0..started).rfind(|span| span.from < started);
    let Some(last) = earlier.map(|span| span.to.min(started)) else {
        return;
    };
    let has_rebooted = sample.now.saturating_sub(sample.booted_ms) > last;
    let until = match reading {
        Reading::Works { for_ms: Some(ms), .. } => sample.now.saturating_sub(*ms),
        Reading::Works { .. } if !has_rebooted => return,
        Reading::Works { .. } | Reading::Unknown | Reading::Silent(_) | Reading::Fails(_) => sample.now,
    };
    timeline.add(service, last..until.min(last + OFF_MAX_MS), &Verdict::Off);
}

impl Track {
    /// A failover can begin and end between two samples. A supervisor that was cut off with the old primary has seen
    /// that answer all the time, so the silence before the failover must be more than a suspicion.
    fn record_failover(&self, timeline: &mut Timeline, sample: &Sample) {
        let Some(ms_ago) = sample.failover_ms_ago.filter(|_| sample.is_leader && sample.has_quorum) else {
            return;
        };
        let time = self.last_worked..sample.now.saturating_sub(ms_ago);
        if !time.is_empty() && time.end - time.start <= DOWN_BRIDGE_MS {
            let symptom = self.symptom.as_deref().unwrap_or("a MariaDB failover");
            timeline.add(Service::Sql, time, &Verdict::Down(cause(sample, symptom)));
        }
    }

    fn record_reading(&mut self, timeline: &mut Timeline, service: Service, reading: &Reading, sample: &Sample) {
        let now = sample.now;
        // After a step of the clock, the last span may end in the future.
        let within = |at: u64, bridge| now.checked_sub(at).is_some_and(|ms| ms <= bridge).then_some(at);
        let judged_until = self.judged_until;
        let continued = |bridge| judged_until.and_then(|at| within(at, bridge));
        match reading {
            Reading::Works { age_ms, .. } => {
                let seen = now.saturating_sub(*age_ms);
                let from = continued(UP_BRIDGE_MS + age_ms).unwrap_or(seen);
                // Without a quorum, a router's complaint may be only a suspicion, which "up" would outweigh.
                if sample.has_quorum || !sample.complaints.contains_key(&service) {
                    timeline.add(service, from..seen, &Verdict::Up);
                }
                (self.judged_until, self.last_worked, self.symptom) = (Some(seen.max(from)), seen, None);
            }
            Reading::Silent(symptom) | Reading::Fails(symptom) => {
                let cause = cause(sample, self.symptom.get_or_insert_with(|| symptom.clone()));
                let from = continued(DOWN_BRIDGE_MS).unwrap_or(now);
                if matches!(reading, Reading::Fails(_)) && sample.is_leader && sample.has_quorum {
                    let from = within(self.last_worked, DOWN_BRIDGE_MS).unwrap_or(from);
                    timeline.add(service, from..now, &Verdict::Down(cause));
                } else {
                    timeline.add(service, from..now, &Verdict::Suspected(cause));
                }
                self.judged_until = Some(now);
            }
            Reading::Unknown => {}
        }
    }

    fn record_complaint(&mut self, timeline: &mut Timeline, service: Service, sample: &Sample) {
        let Some(complaint) = sample.complaints.get(&service) else {
            self.complained_until = None;
            return;
        };
        let (waited_ms, symptom) = match complaint {
            Complaint::Failures => (0, "requests fail at a router"),
            Complaint::LongWaits => (LONG_WAIT_MS, WAITS),
        };
        let continued = self
            .complained_until
            .filter(|at| at.abs_diff(sample.now) <= DOWN_BRIDGE_MS);
        let from = continued.unwrap_or_else(|| sample.now.saturating_sub(waited_ms));
        // A report that has only just begun cannot be a lingering one.
        let until = match continued {
            None => sample.now,
            Some(at) => at.max(sample.now.saturating_sub(COMPLAINT_LINGERS_MS)),
        };
        self.record_routers_report(timeline, service, from..until, symptom, sample);
        self.complained_until = Some(until);
    }

    /// Adds the waits that routers have measured. A longer one than [`DOWN_BRIDGE_MS`] has been added while it lasted.
    fn record_delays(&self, timeline: &mut Timeline, service: Service, sample: &Sample) {
        for (_, delay) in sample.delays.iter().filter(|(of, _)| *of == service) {
            let at = |ms_ago: u64| sample.now.saturating_sub(ms_ago.min(DOWN_BRIDGE_MS));
            let time = at(delay.began_ms_ago)..at(delay.ended_ms_ago);
            self.record_routers_report(timeline, service, time, WAITS, sample);
        }
    }

    /// A supervisor without a quorum may be cut off together with the router. It was not while it saw Redis or S3 work,
    /// because that takes answers from other hosts. A MariaDB primary can be on its own host.
    fn record_routers_report(
        &self,
        timeline: &mut Timeline,
        service: Service,
        time: Range<u64>,
        symptom: &str,
        sample: &Sample,
    ) {
        let certain_until = match service {
            _ if sample.has_quorum => time.end,
            Service::Sql => time.start,
            _ => self.last_worked.min(time.end).max(time.start),
        };
        let cause = cause(sample, symptom);
        timeline.add(service, time.start..certain_until, &Verdict::Down(cause.clone()));
        timeline.add(service, certain_until..time.end, &Verdict::Suspected(cause));
    }
}

/// A supervisor without a quorum may be the one that is cut off, so it blames no host.
fn cause(sample: &Sample, symptom: &str) -> Cause {
    let host = sample.host_cause.as_deref().filter(|_| sample.has_quorum);
    Cause {
        names_host: host.is_some(),
        text: host.unwrap_or(symptom).chars().take(CAUSE_CHARS_MAX).collect(),
    }
}
