//! Decides which filers are stopped because their host is fenced.
//!
//! Every filer owns a share of the object locks, so one behind a bad link stalls all gateways, even if the routers avoid
//! it. Only its exit takes it out of the lock ring.
//!
//! Inputs: the fenced hosts, the agents' reports and the topology. Invariant: a filer stays stopped only while one on an
//! unfenced host works, and while its own host has no volume's last copy, which the others may be unable to reach.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::agent::{LinkProbe, ProcessState};
use quorate_model::seaweedfs::AgentReport;

use super::last_copies::holds_last_copy;
use super::outliers::{FLAPPING_WINDOW, OutlierInput};

/// A stopped filer is started once it has been needed for this long. Meanwhile the other one may only be restarting.
const NEEDED_AFTER: Duration = Duration::from_secs(20);

/// The current and recent stops, by the filer's address.
#[derive(Debug, Clone, Default)]
pub(super) struct FilerStops {
    /// The stopped filers, each with the last time at which it was not needed.
    stopped: BTreeMap<String, Moment>,
    /// When each stop began. A filer is stopped at most once in [`FLAPPING_WINDOW`].
    began: BTreeMap<String, Moment>,
}

/// The state of a host's filer, from the least to the most useful. Fencing a failing one is even a gain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FilerState {
    Failing,
    Absent,
    Working,
    /// Its host has the last copy of a volume.
    Indispensable,
}

impl FilerState {
    pub(super) fn of(host: &str, input: &OutlierInput<'_>) -> Self {
        let mut filers = filers(input).filter(|it| LinkProbe::host_of(&it.address) == host);
        match filers.next() {
            None => Self::Absent,
            Some(filer) if !works(filer) => Self::Failing,
            Some(_) if holds_last_copy(input.topology, |it| LinkProbe::host_of(it) == host) => Self::Indispensable,
            Some(_) => Self::Working,
        }
    }
}

impl FilerStops {
    pub(super) fn addresses(&self) -> BTreeSet<String> {
        self.stopped.keys().cloned().collect()
    }

    pub(super) fn adopt(&mut self, committed: &BTreeSet<String>, now: Moment) {
        self.stopped = committed.iter().map(|address| (address.clone(), now)).collect();
        self.record_stops(now);
    }

    fn record_stops(&mut self, now: Moment) {
        self.began
            .retain(|address, at| self.stopped.contains_key(address) || now.since(*at) < FLAPPING_WINDOW);
        for address in self.stopped.keys() {
            self.began.entry(address.clone()).or_insert(now);
        }
    }

    /// Stops the filers on the `faulty` hosts, and starts those that are needed or not on a `fenced` host.
    pub(super) fn update(&mut self, faulty: &BTreeSet<&str>, fenced: &BTreeSet<&str>, input: &OutlierInput<'_>) {
        let is_substitute = |it: &AgentReport| works(it) && !fenced.contains(LinkProbe::host_of(&it.address));
        let is_dispensable = |address: &str| {
            let is_local = |server: &str| LinkProbe::host_of(server) == LinkProbe::host_of(address);
            filers(input).any(is_substitute) && !holds_last_copy(input.topology, is_local)
        };
        let due = filers(input)
            .map(|it| &it.address)
            .filter(|it| !self.began.contains_key(*it));
        let due = due.filter(|it| input.is_automatic && faulty.contains(LinkProbe::host_of(it)));
        let stopped: BTreeSet<String> = due.chain(self.stopped.keys()).cloned().collect();
        self.stopped.extend(
            stopped
                .into_iter()
                .filter(|it| is_dispensable(it))
                .map(|it| (it, input.now)),
        );
        self.stopped.retain(|address, dispensable_at| {
            fenced.contains(LinkProbe::host_of(address)) && input.now.since(*dispensable_at) < NEEDED_AFTER
        });
        self.record_stops(input.now);
    }
}

fn filers<'a>(input: &OutlierInput<'a>) -> impl Iterator<Item = &'a AgentReport> + use<'a> {
    input.fresh_reports().filter(|it| it.is_filer_with_gateway())
}

fn works(filer: &AgentReport) -> bool {
    filer.server == ProcessState::Running && !filer.store_fails
}
