//! Schedules the write probes and tracks how long they have been stuck.
//!
//! A server whose disk is full or hung still answers queries, so only writes reveal the fault. The disk is probed
//! separately from commits, which a lock can also block. This module also writes extra rows (nudges) to recover lost
//! acknowledgements, and restarts a server that keeps sleeping after a full disk has space again.

use std::time::Duration;

use quorate_model::mariadb::{GtidSet, ProbeFacts, Task};
use quorate_model::{DiskSpace, Moment};

use super::server::Server;
use super::{Disk, Effect, Machine, Probe, Settings};

/// A probe counts as stuck only after this time, so that a slow disk is not taken for a dead one.
const HANGING_AFTER: Duration = Duration::from_millis(300);

/// A server thread that was about to retry its write does so within this time.
const GETS_UP_WITHIN: Duration = Duration::from_millis(500);
/// Slightly more than the minute that the server sleeps before it checks a full disk again.
const SLEEPS_MAX: Duration = Duration::from_secs(70);
/// How long an observation of a sleeping server stays valid. It is repeated several times in this interval.
const ASLEEP_FRESH: Duration = Duration::from_secs(2);

/// Maximum concurrent nudges, so that an outage of all replicas does not exhaust the server's connections.
const NUDGES_MAX: u8 = 16;

/// The state of stuck commits and of the nudges written to release them.
#[derive(Debug, Default)]
struct Nudges {
    /// The binlog position, since when commits have been waiting at it, and the delay before the next nudge.
    still: Option<(GtidSet, Moment, Duration)>,
    hanging: Vec<u8>,
}

/// The state of one kind of probe.
#[derive(Debug, Default)]
struct Track {
    /// When the pending probe started, if there is one.
    asked: Option<Moment>,
    /// When the first of the consecutive failed probes started.
    failing: Option<Moment>,
    last: Moment,
    /// When another session's write last succeeded.
    works: Option<Moment>,
}

impl Track {
    fn stuck(&self, now: Moment) -> Duration {
        let since = |begun: Moment| now.since(self.works.map_or(begun, |works| works.max(begun)));
        let hanging = self.asked.map(since).filter(|hanging| *hanging >= HANGING_AFTER);
        let failing = self.failing.map(since);
        hanging.max(failing).unwrap_or_default()
    }

    fn due(&self, now: Moment, every: Duration) -> bool {
        self.asked.is_none() && now >= self.last.after(every)
    }

    fn ask(&mut self, now: Moment) {
        self.asked = Some(now);
        self.last = now;
    }

    fn take(&mut self, ok: bool) {
        let asked = self.asked.take();
        self.failing = if ok { None } else { self.failing.or(asked) };
    }
}

/// All probes.
#[derive(Debug, Default)]
pub(super) struct Probes {
    disk: Track,
    pub(super) space: Option<DiskSpace>,
    /// The last result of the disk probe, if it was a failure.
    trouble: Option<Disk>,
    /// When a full disk last became writable again.
    room_again: Option<Moment>,
    /// When the server was last seen in its disk-full wait and was not killed.
    asleep: Option<Moment>,
    commit: Track,
    nudges: Nudges,
}

impl Probes {
    pub(super) fn take(&mut self, probe: Probe, ok: bool) {
        match probe {
            // The disk probe has a more detailed result; see `take_disk`.
            Probe::Disk => {}
            Probe::Commit { .. } => self.commit.take(ok),
            Probe::Nudge { number, .. } => self.nudges.hanging.retain(|other| *other != number),
        }
    }

    fn take_disk(&mut self, disk: Disk, now: Moment) {
        self.disk.take(disk == Disk::Writes);
        match (&self.trouble, &disk) {
            (Some(Disk::Full(_)), Disk::Writes) => self.room_again = Some(now),
            (_, Disk::Writes) => {}
            (_, Disk::Full(_) | Disk::Refuses(_)) => self.room_again = None,
        }
        self.trouble = Some(disk).filter(|disk| *disk != Disk::Writes);
    }

    /// Records that some commit was acknowledged. If the probe still hangs, a lock on its own table is the cause.
    pub(super) const fn acknowledged(&mut self, now: Moment) {
        self.commit.works = Some(now);
    }

    /// The disk's last failure. A write that hangs is not reported here.
    pub(super) const fn trouble(&self) -> Option<&Disk> {
        self.trouble.as_ref()
    }

    /// Resets the state that belongs to a server process, and keeps the disk's.
    pub(super) fn reset(&mut self) {
        self.commit = Track::default();
        self.nudges = Nudges::default();
        self.room_again = None;
        self.asleep = None;
    }

    /// Whether commits are stuck because the server has not yet noticed that the disk has space.
    pub(super) fn is_asleep(&self, now: Moment) -> bool {
        let is_fresh = self.asleep.is_some_and(|seen| now.since(seen) < ASLEEP_FRESH);
        is_fresh && !self.commit.stuck(now).is_zero()
    }

    pub(super) fn due(&self, settings: &Settings) -> Option<Moment> {
        let next = |track: &Track| match track.asked {
            Some(asked) => asked.after(HANGING_AFTER),
            None => track.last.after(settings.probe_every),
        };
        Some(next(&self.disk).min(next(&self.commit)))
    }

    pub(super) fn facts(&self, now: Moment) -> ProbeFacts {
        ProbeFacts {
            disk_stalled: self.disk.stuck(now),
            commit_stuck: self.commit.stuck(now),
            space: self.space,
        }
    }
}

impl Machine {
    pub(super) fn take_disk(&mut self, disk: Disk) {
        let is_mended = self.probes.trouble.is_some() && disk == Disk::Writes;
        let was_full = matches!(self.probes.trouble, Some(Disk::Full(_)));
        self.probes.take_disk(disk, self.now);
        // A starting server may be in its one-minute disk-full wait, and cannot be queried to find out.
        if is_mended && was_full && matches!(self.server, Server::Starting { .. }) {
            self.kill("the disk may have been full during its startup");
        }
        // Reset the start backoff, because its cause is gone.
        if is_mended && self.failed_starts > 0 {
            (self.failed_starts, self.retry_at) = (0, self.now);
        }
    }

    /// Whether server threads may still be sleeping although the disk has space again. The disk can fill and recover
    /// between two probes, in which case stuck commits are the only sign.
    #[must_use]
    pub fn has_room_again(&self) -> bool {
        let since = self.probes.room_again.map(|since| self.now.since(since));
        let probes = self.probes.facts(self.now);
        let is_acknowledged = self.up().is_some_and(|up| up.facts.waiting_commits == 0);
        let writes = self.probes.trouble.is_none() && probes.disk_stalled.is_zero();
        match since.filter(|since| *since < SLEEPS_MAX) {
            Some(since) => since >= GETS_UP_WITHIN,
            None => writes && is_acknowledged && probes.commit_stuck >= GETS_UP_WITHIN,
        }
    }

    /// Kills a server that is still in its disk-full wait, which lasts a minute and which no statement can interrupt. A
    /// primary is spared while it commits, since then only a query is sleeping. It is also spared without a lease from
    /// the supervisors, because only they could reopen it.
    pub(super) fn wake_server(&mut self, boot: u64) {
        let commits = self.probes.facts(self.now).commit_stuck.is_zero();
        let stays = self
            .primary()
            .is_some_and(|primary| commits || !self.lease.holds(primary.epoch, self.now));
        let sleeps = self.up().is_some_and(|up| up.boot == boot) && self.has_room_again();
        if sleeps && !stays {
            self.kill("it was still waiting for disk space after space was freed");
        } else if sleeps {
            self.probes.asleep = Some(self.now);
        }
    }

    pub(super) fn ask_probes(&mut self) {
        let now = self.now;
        let every = self.settings.probe_every;
        if self.probes.disk.due(now, every) {
            self.probes.disk.ask(now);
            self.out.push(Effect::Probe(Probe::Disk));
        }
        match self.serving_epoch() {
            Some(epoch) if self.probes.commit.due(now, every) => {
                self.probes.commit.ask(now);
                self.out.push(Effect::Probe(Probe::Commit { epoch }));
            }
            Some(_) => {}
            None => {
                self.probes.commit = Track {
                    last: self.probes.commit.last,
                    ..Track::default()
                }
            }
        }
        self.ask_nudge();
    }

    /// Writes another row when commits are waiting and the binlog does not advance. A replica that reconnects does not
    /// acknowledge again what it already received, so a commit such as the epoch row could otherwise wait forever.
    fn ask_nudge(&mut self) {
        let now = self.now;
        let freezing = matches!(self.order.as_ref().map(|order| &order.task), Some(Task::Freeze { .. }));
        let armed = self
            .primary()
            .filter(|primary| primary.armed && primary.frozen.is_none() && !freezing)
            .map(|primary| primary.epoch);
        let waits = self.up().filter(|up| up.facts.waiting_commits > 0);
        let (Some(epoch), Some(end)) = (armed, waits.map(|up| up.facts.binlog_pos.clone())) else {
            self.probes.nudges.still = None;
            return;
        };
        let nudges = &mut self.probes.nudges;
        let pause = match &nudges.still {
            // Nudges advance the binlog themselves, so that is not progress while one is pending.
            Some((_, since, pause)) if !nudges.hanging.is_empty() => (*since, *pause),
            Some((at, since, pause)) if *at == end => (*since, *pause),
            Some(_) | None => (now, HANGING_AFTER),
        };
        nudges.still = Some((end, pause.0, pause.1));
        let number = (2..2 + NUDGES_MAX).find(|number| !nudges.hanging.contains(number));
        if let Some(number) = number.filter(|_| now.since(pause.0) >= pause.1) {
            nudges.hanging.push(number);
            nudges.still = nudges.still.take().map(|(end, _, pause)| (end, now, pause * 2));
            self.out.push(Effect::Probe(Probe::Nudge { epoch, number }));
        }
    }
}
