//! The health of this supervisor and of its peers.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::mariadb::{FailoverBlocker, Timestamped, VoterView};
use quorate_model::{ClusterId, DiskSpace, FORMAT, Moment, SupervisorId};

use super::Authority;

/// A peer that is silent for this long counts as absent. Supervisors and agents report several times a second.
pub(crate) const SILENT_AFTER: Duration = Duration::from_secs(2);
/// A commit takes two disk writes and one round trip.
const COMMITTED_WITHIN: Duration = Duration::from_secs(3);

/// A supervisor's status in the Raft group. It is only displayed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RaftStatus {
    /// It is in touch with a leader that can fail over.
    pub has_quorum: bool,
    /// Its own log has it as a voter.
    pub has_vote: bool,
    /// The voters that its log does not reach; empty unless it leads.
    pub lagging_voters: Vec<SupervisorId>,
}

/// The health that a supervisor reports about itself.
#[derive(Debug, Default)]
pub(crate) struct Health {
    pub(crate) started: Moment,
    pub(crate) disk: Option<DiskSpace>,
    pub(crate) disk_hangs: bool,
    /// The first log entry that this build cannot decode.
    pub(crate) outdated: Option<String>,
    pub(crate) raft_status: RaftStatus,
}

/// A state machine that exchanges views, periodic reports of health and connectivity, with the other supervisors.
pub(crate) trait Voter {
    fn authority(&self) -> &Authority;

    fn health(&self) -> &Health;

    /// The last view of each other supervisor.
    fn peers(&self) -> &BTreeMap<SupervisorId, Timestamped<VoterView>>;

    /// When the proposal in flight was made.
    fn proposed_since(&self) -> Option<Moment>;

    fn me(&self) -> &SupervisorId {
        &self.authority().settings.me
    }

    fn leads(&self) -> bool {
        self.authority().term().is_some()
    }

    fn may_act(&self, now: Moment) -> bool {
        self.authority().may_act(now)
    }

    /// How long this supervisor has been observing.
    fn uptime(&self, now: Moment) -> Duration {
        now.since(self.health().started)
    }

    /// On the leader: the time since a quorum last acknowledged it.
    fn quorum_silence(&self, now: Moment) -> Option<Duration> {
        self.authority().silence(now)
    }

    /// Whether this supervisor leads, and a majority answers its heartbeats now.
    fn is_acknowledged(&self, now: Moment) -> bool {
        self.quorum_silence(now)
            .is_some_and(|silence| silence < SILENT_AFTER / 2)
    }

    /// The condition that prevents a failover although this supervisor is acknowledged as the leader.
    fn failover_blocker(&self, now: Moment) -> Option<FailoverBlocker> {
        if !self.is_acknowledged(now) {
            return None;
        }
        if self
            .proposed_since()
            .is_some_and(|since| now.since(since) >= COMMITTED_WITHIN)
        {
            return Some(FailoverBlocker::Uncommitted);
        }
        let linked = 1 + self
            .peers()
            .values()
            .filter(|peer| now.since(peer.at) < SILENT_AFTER)
            .count();
        (linked * 2 <= self.authority().settings.supervisors && self.uptime(now) >= SILENT_AFTER)
            .then_some(FailoverBlocker::Unlinked)
    }

    /// The last reported disk space of all supervisors.
    fn disks(&self) -> impl Iterator<Item = (&SupervisorId, DiskSpace)> {
        let others = self
            .peers()
            .iter()
            .filter_map(|(voter, peer)| Some((voter, peer.value.disk?)));
        others.chain(self.health().disk.map(|disk| (self.me(), disk)))
    }

    /// Why a supervisor cannot write its log: its disk "is full" or "hangs".
    fn disk_fault(&self, id: &SupervisorId) -> Option<&'static str> {
        let (space, hangs) = if id == self.me() {
            (self.health().disk, self.health().disk_hangs)
        } else {
            let view = &self.peers().get(id)?.value;
            (view.disk, view.disk_hangs)
        };
        let full = space.is_some_and(|space| space.free == 0);
        hangs.then_some("hangs").or_else(|| full.then_some("is full"))
    }

    /// Supervisors that are too old to decode the log, and where they stopped.
    fn outdated(&self) -> impl Iterator<Item = (&SupervisorId, &str)> {
        let others = self
            .peers()
            .iter()
            .filter_map(|(voter, peer)| Some((voter, peer.value.undecodable_from.as_deref()?)));
        others.chain(self.health().outdated.as_deref().map(|why| (self.me(), why)))
    }

    /// Supervisors of an older build than another one, with the newest format that they support.
    fn on_older_build(&self) -> impl Iterator<Item = (&SupervisorId, u32)> {
        let others = self.peers().iter().map(|(voter, peer)| (voter, peer.value.max_format));
        let all: Vec<_> = others.chain([(self.me(), FORMAT)]).collect();
        let newest = all.iter().map(|(_, format)| *format).max().unwrap_or_default();
        all.into_iter().filter(move |(_, format)| *format < newest)
    }

    /// The view for the other supervisors, without anything about a cluster.
    fn own_view(&self, now: Moment) -> VoterView {
        let health = self.health();
        VoterView {
            voter: self.me().clone(),
            cluster: ClusterId::default(),
            silence: BTreeMap::new(),
            disconnected: Vec::new(),
            never_reported: BTreeMap::new(),
            routers: None,
            recent_routers: 0,
            disk: health.disk,
            disk_hangs: health.disk_hangs,
            undecodable_from: health.outdated.clone(),
            max_format: FORMAT,
            spec_digest: None,
            failover_blocker: self.failover_blocker(now),
            lagging_voters: health.raft_status.lagging_voters.clone(),
            has_quorum: health.raft_status.has_quorum,
            lacks_vote: !health.raft_status.has_vote,
        }
    }
}
