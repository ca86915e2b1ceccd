//! Schedules the write probes and tracks how long they have been stuck.
//!
//! A server whose disk is full or hung still answers queries, so only writes reveal the fault. The disk is probed
//! separately from commits, which a lock can also block. This module also writes extra rows (nudges) to recover lost
//! acknowledgements, and restarts a server that keeps sleeping after a full disk has space again.

use std::time::Duration;

use quorate_model::mariadb::{GtidSet, ProbeFacts, Task};
use quorate_model::{DiskSpace, Moment};

use super::server::Server;
use super::{DiskStatus, Effect, Machine, Probe, Settings};

/// A probe counts as stuck only after this time, so that a slow disk is not taken for a dead one.
const HANGING_AFTER: Duration = Duration::from_millis(300);

/// A server thread that was about to retry its write does so within this time.
const RETRY_GRACE: Duration = Duration::from_millis(500);
/// Slightly more than the minute that the server sleeps before it checks a full disk again.
const DISK_FULL_SLEEP_MAX: Duration = Duration::from_secs(70);
/// How long an observation of a sleeping server stays valid. It is repeated several times in this interval.
const DISK_WAIT_OBSERVATION_TTL: Duration = Duration::from_secs(2);

/// Maximum concurrent nudges, so that an outage of all replicas does not exhaust the server's connections.
const NUDGES_MAX: u8 = 16;

/// The state of stuck commits and of the nudges written to release them.
#[derive(Debug, Default)]
struct Nudges {
    /// The binlog position, since when commits have been waiting at it, and the delay before the next nudge.
    stall: Option<(GtidSet, Moment, Duration)>,
    hanging: Vec<u8>,
}

/// The state of one kind of probe.
#[derive(Debug, Default)]
struct ProbeState {
    /// When the pending probe started, if there is one.
    pending_since: Option<Moment>,
    /// When the first of the consecutive failed probes started.
    failing_since: Option<Moment>,
    last: Moment,
    /// When another session's write last succeeded.
    last_success_at: Option<Moment>,
}

impl ProbeState {
    fn stuck(&self, now: Moment) -> Duration {
        let since = |begun: Moment| {
            now.since(
                self.last_success_at
                    .map_or(begun, |last_success_at| last_success_at.max(begun)),
            )
        };
        let hanging = self
            .pending_since
            .map(since)
            .filter(|hanging| *hanging >= HANGING_AFTER);
        let failing_since = self.failing_since.map(since);
        hanging.max(failing_since).unwrap_or_default()
    }

    fn due(&self, now: Moment, every: Duration) -> bool {
        self.pending_since.is_none() && now >= self.last.after(every)
    }

    fn start(&mut self, now: Moment) {
        self.pending_since = Some(now);
        self.last = now;
    }

    fn record_result(&mut self, ok: bool) {
        let pending_since = self.pending_since.take();
        self.failing_since = if ok { None } else { self.failing_since.or(pending_since) };
    }
}

/// The results of the agent's test writes to the disk and the server, and the disk's free space.
#[derive(Debug, Default)]
pub(super) struct Probes {
    disk: ProbeState,
    pub(super) space: Option<DiskSpace>,
    /// The last result of the disk probe, if it was a failure.
    disk_fault: Option<DiskStatus>,
    /// Whether the last disk probe could not open its file for lack of descriptors.
    pub(super) lacks_descriptors: bool,
    /// When a full disk last became writable again.
    space_freed_at: Option<Moment>,
    /// When the server was last seen in its disk-full wait and was not killed.
    disk_wait_seen_at: Option<Moment>,
    commit: ProbeState,
    nudges: Nudges,
}

impl Probes {
    pub(super) fn record_result(&mut self, probe: Probe, ok: bool) {
        match probe {
            // The disk probe has a more detailed result; see `on_disk_probed`.
            Probe::Disk => {}
            Probe::Commit { .. } => self.commit.record_result(ok),
            Probe::Nudge { number, .. } => self.nudges.hanging.retain(|other| *other != number),
        }
    }

    fn on_disk_probed(&mut self, disk: DiskStatus, now: Moment) {
        self.lacks_descriptors = disk == DiskStatus::NoDescriptors;
        if self.lacks_descriptors {
            // The disk keeps its last known state.
            return self.disk.record_result(self.disk_fault.is_none());
        }
        self.disk.record_result(disk == DiskStatus::Writable);
        match (&self.disk_fault, &disk) {
            (Some(DiskStatus::Full(_)), DiskStatus::Writable) => self.space_freed_at = Some(now),
            (_, DiskStatus::Writable | DiskStatus::NoDescriptors) => {}
            (_, DiskStatus::Full(_) | DiskStatus::Failing(_)) => self.space_freed_at = None,
        }
        self.disk_fault = Some(disk).filter(|disk| *disk != DiskStatus::Writable);
    }

    /// Records that some commit was acknowledged. If the probe still hangs, a lock on its own table is the cause.
    pub(super) const fn acknowledged(&mut self, now: Moment) {
        self.commit.last_success_at = Some(now);
    }

    /// The disk's last failure. A write that hangs is not reported here.
    pub(super) const fn disk_fault(&self) -> Option<&DiskStatus> {
        self.disk_fault.as_ref()
    }

    /// Resets the state that belongs to a server process, and keeps the disk's.
    pub(super) fn reset(&mut self) {
        self.commit = ProbeState::default();
        self.nudges = Nudges::default();
        self.space_freed_at = None;
        self.disk_wait_seen_at = None;
    }

    /// Whether commits are stuck because the server has not yet noticed that the disk has space.
    pub(super) fn is_in_disk_wait(&self, now: Moment) -> bool {
        let is_fresh = self
            .disk_wait_seen_at
            .is_some_and(|seen| now.since(seen) < DISK_WAIT_OBSERVATION_TTL);
        is_fresh && !self.commit.stuck(now).is_zero()
    }

    pub(super) fn due(&self, settings: &Settings) -> Option<Moment> {
        let next = |probe_state: &ProbeState| match probe_state.pending_since {
            Some(pending_since) => pending_since.after(HANGING_AFTER),
            None => probe_state.last.after(settings.probe_every),
        };
        Some(next(&self.disk).min(next(&self.commit)))
    }

    pub(super) fn report(&self, now: Moment) -> ProbeFacts {
        ProbeFacts {
            disk_stalled: self.disk.stuck(now),
            commit_stuck: self.commit.stuck(now),
            space: self.space,
        }
    }
}

impl Machine {
    pub(super) fn on_disk_probed(&mut self, disk: DiskStatus) {
        let has_recovered = self.probes.disk_fault.is_some() && disk == DiskStatus::Writable;
        let was_full = matches!(self.probes.disk_fault, Some(DiskStatus::Full(_)));
        self.probes.on_disk_probed(disk, self.now);
        // A starting server may be in its one-minute disk-full wait, and cannot be queried to find out.
        if has_recovered && was_full && matches!(self.server, Server::Starting { .. }) {
            self.kill("the disk may have been full during its startup");
        }
        // Reset the start backoff, because its cause is gone.
        if has_recovered && self.failed_starts > 0 {
            (self.failed_starts, self.retry_at) = (0, self.now);
        }
    }

    /// Whether server threads may still be sleeping although the disk has space again. The disk can fill and recover
    /// between two probes, in which case stuck commits are the only sign.
    #[must_use]
    pub fn may_be_waiting_for_space(&self) -> bool {
        let since = self.probes.space_freed_at.map(|since| self.now.since(since));
        let probes = self.probes.report(self.now);
        let is_acknowledged = self.up().is_some_and(|up| up.observation.waiting_commits == 0);
        let disk_is_writable = self.probes.disk_fault.is_none() && probes.disk_stalled.is_zero();
        match since.filter(|since| *since < DISK_FULL_SLEEP_MAX) {
            Some(since) => since >= RETRY_GRACE,
            None => disk_is_writable && is_acknowledged && probes.commit_stuck >= RETRY_GRACE,
        }
    }

    /// Kills a server that is still in its disk-full wait, which lasts a minute and which no statement can interrupt. A
    /// primary is spared while it commits, since then only a query is sleeping. It is also spared without a lease from
    /// the supervisors, because only they could reopen it.
    pub(super) fn restart_if_waiting_for_space(&mut self, boot: u64) {
        let is_committing = self.probes.report(self.now).commit_stuck.is_zero();
        let is_spared = self
            .primary()
            .is_some_and(|primary| is_committing || !self.lease.is_valid(primary.epoch, self.now));
        let is_waiting_for_space = self.up().is_some_and(|up| up.boot == boot) && self.may_be_waiting_for_space();
        if is_waiting_for_space && !is_spared {
            self.kill("it was still waiting for disk space after space was freed");
        } else if is_waiting_for_space {
            self.probes.disk_wait_seen_at = Some(self.now);
        }
    }

    pub(super) fn start_probes(&mut self) {
        let now = self.now;
        let every = self.settings.probe_every;
        if self.probes.disk.due(now, every) {
            self.probes.disk.start(now);
            self.effects.push(Effect::Probe(Probe::Disk));
        }
        match self.serving_epoch() {
            Some(epoch) if self.probes.commit.due(now, every) => {
                self.probes.commit.start(now);
                self.effects.push(Effect::Probe(Probe::Commit { epoch }));
            }
            Some(_) => {}
            None => {
                self.probes.commit = ProbeState {
                    last: self.probes.commit.last,
                    ..ProbeState::default()
                }
            }
        }
        self.start_nudge();
    }

    /// Writes another row when commits are waiting and the binlog does not advance. A replica that reconnects does not
    /// acknowledge again what it already received, so a commit such as the epoch row could otherwise wait forever.
    fn start_nudge(&mut self) {
        let now = self.now;
        let freezing = matches!(self.order.as_ref().map(|order| &order.task), Some(Task::Freeze { .. }));
        let armed_epoch = self
            .primary()
            .filter(|primary| primary.semi_sync_armed && primary.frozen.is_none() && !freezing)
            .map(|primary| primary.epoch);
        let blocked_server = self.up().filter(|up| up.observation.waiting_commits > 0);
        let (Some(epoch), Some(end)) = (armed_epoch, blocked_server.map(|up| up.observation.binlog_pos.clone())) else {
            self.probes.nudges.stall = None;
            return;
        };
        let nudges = &mut self.probes.nudges;
        let pause = match &nudges.stall {
            // Nudges advance the binlog themselves, so that is not progress while one is pending.
            Some((_, since, pause)) if !nudges.hanging.is_empty() => (*since, *pause),
            Some((at, since, pause)) if *at == end => (*since, *pause),
            Some(_) | None => (now, HANGING_AFTER),
        };
        nudges.stall = Some((end, pause.0, pause.1));
        let number = (2..2 + NUDGES_MAX).find(|number| !nudges.hanging.contains(number));
        if let Some(number) = number.filter(|_| now.since(pause.0) >= pause.1) {
            nudges.hanging.push(number);
            nudges.stall = nudges.stall.take().map(|(end, _, pause)| (end, now, pause * 2));
            self.effects.push(Effect::Probe(Probe::Nudge { epoch, number }));
        }
    }
}
