//! The write probes: a server whose disk is full or stuck still answers queries. The disk is asked apart from the server, whose
//! commits a lock can hold up as well.

use std::time::Duration;

use quorate_model::mariadb::{GtidSet, ProbeFacts, Task};
use quorate_model::{DiskSpace, Moment};

use super::server::Server;
use super::{Disk, Effect, Machine, Probe, Settings};

/// A probe that takes less than this is not called stuck; slow disks are not dead ones.
const HANGING_AFTER: Duration = Duration::from_millis(300);

/// A thread that was about to try again does so within this.
const GETS_UP_WITHIN: Duration = Duration::from_millis(500);
/// For how long the server sleeps before it looks for room again, and a little more.
const SLEEPS_MAX: Duration = Duration::from_secs(70);
/// A server that sleeps is seen to several times within this.
const ASLEEP_FRESH: Duration = Duration::from_secs(2);

/// Nudges that may hang at once, so that an outage of all replicas does not eat up the server's sessions.
const NUDGES_MAX: u8 = 16;

/// Commits that hang, and what was written to free them.
#[derive(Debug, Default)]
struct Nudges {
    /// The binlog's end, since when it stands still with commits waiting, and how long it may until the next nudge.
    still: Option<(GtidSet, Moment, Duration)>,
    hanging: Vec<u8>,
}

/// One probe.
#[derive(Debug, Default)]
struct Track {
    /// Since when it hangs or fails; none when it works.
    asked: Option<Moment>,
    /// When it failed first, since it last worked.
    failing: Option<Moment>,
    last: Moment,
    /// When it was last seen to work for others.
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
    /// The last outcome of the disk's, unless it wrote.
    trouble: Option<Disk>,
    /// When there was room again after the disk was full.
    room_again: Option<Moment>,
    /// When the server was last seen to sleep, and was left to.
    asleep: Option<Moment>,
    commit: Track,
    nudges: Nudges,
}

impl Probes {
    pub(super) fn take(&mut self, probe: Probe, ok: bool) {
        match probe {
            // Tells more: `take_disk`.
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

    /// A commit of somebody's was acknowledged: if the probe hangs, that is its own table's lock.
    pub(super) const fn acknowledged(&mut self, now: Moment) {
        self.commit.works = Some(now);
    }

    /// What is wrong with the disk. A write that does not end says nothing.
    pub(super) const fn trouble(&self) -> Option<&Disk> {
        self.trouble.as_ref()
    }

    /// The server ended; its disk is still there.
    pub(super) fn reset(&mut self) {
        self.commit = Track::default();
        self.nudges = Nudges::default();
        self.room_again = None;
        self.asleep = None;
    }

    /// Whether commits hang because the server has not yet noticed that there is room.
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
        // It may sleep for a minute, and cannot be asked before it has started.
        if is_mended && was_full && matches!(self.server, Server::Starting { .. }) {
            self.kill("the disk may have been full during its startup");
        }
        // The pauses between starts have grown long for a reason that is gone.
        if is_mended && self.failed_starts > 0 {
            (self.failed_starts, self.retry_at) = (0, self.now);
        }
    }

    /// Whether threads of the server may still sleep because the disk was full. That can be over between two probes; then only the
    /// commits that hang tell of it.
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

    /// A server that found no room sleeps for a minute, and no statement ends that. Started again it goes on at once. A primary is
    /// left alone while it commits: then only a report of somebody's sleeps. And without supervisors: only they could open it again.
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

    /// Writes one more row when commits wait and nothing moves. A replica that reconnects does not acknowledge again what it
    /// has received before; the commit, the epoch row above all, would wait for the next row for ever.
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
            // Its own nudges move the end; what waited before still does.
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
