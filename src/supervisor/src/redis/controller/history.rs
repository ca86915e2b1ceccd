//! The recent repairs and takeovers of a Redis Cluster, kept until the committed map has them.

use std::collections::VecDeque;

use quorate_model::UnixMillis;
use quorate_model::cluster::Note;
use quorate_model::redis::{Incident, Incidents, Map, MapUpdate, Members, NodeId, Role, TakeoverId, masters, name_of};
use quorate_planner::redis::OffsetGap;

/// The most steps kept for one incident. The log has all of them.
const STEPS_MAX: usize = 64;
/// The most incidents in one update. A Raft log entry is limited to 1 MiB, and an incident that lists every other slot
/// takes 45 kB.
const INCIDENTS_PER_UPDATE_MAX: usize = 8;
/// A new master that appears more than this many milliseconds after a promotion is not attributed to it.
const ATTRIBUTION_WINDOW_MS: u64 = 60_000;

/// The number of uncommitted incidents that are kept, which is as many as the map holds.
const PENDING_MAX: usize = 50;

#[derive(Debug)]
struct Pending {
    incident: Incident,
    /// The takeover that it completes, with its event.
    takeover: Option<(TakeoverId, Note)>,
}

/// This supervisor's repairs, and takeovers that it only observed, since an agent replaces a dead master sooner than a
/// supervisor can.
#[derive(Debug, Default)]
pub(super) struct History {
    /// The incidents that the committed map lacks.
    pending: VecDeque<Pending>,
    /// This supervisor's promotions, by the promoted node. Each is completed when its result is seen.
    own: Vec<(NodeId, Incident)>,
    /// The nodes as last observed.
    members: Members,
    /// Whether `pending` has every incident since a committed map. This is false after a start.
    is_complete: bool,
    /// The index of the last committed map whose masters matched those observed here.
    last_matching_index: Option<u64>,
}

impl History {
    /// The committed incidents, followed by the uncommitted ones.
    pub(super) fn incidents(&self, map: Option<&Map>) -> Incidents {
        let mut all = map.map(|map| map.incidents.clone()).unwrap_or_default();
        self.pending.iter().for_each(|it| all.push(it.incident.clone()));
        all
    }

    pub(super) fn push(&mut self, mut incident: Incident, promoted: Option<&NodeId>) {
        if incident.steps.len() > STEPS_MAX {
            let more = incident.steps.drain(STEPS_MAX - 1..).count();
            incident.steps.push(format!("and {more} more steps"));
        }
        self.own
            .retain(|(node, own)| Some(node) != promoted && incident.at.0.abs_diff(own.at.0) < ATTRIBUTION_WINDOW_MS);
        self.own.extend(promoted.map(|node| (node.clone(), incident.clone())));
        self.enqueue(incident, None);
    }

    /// Queues an incident. As in the map, a repeated incident replaces the last one, and a completed one replaces its
    /// first form.
    fn enqueue(&mut self, incident: Incident, takeover: Option<(TakeoverId, Note)>) {
        self.pending.pop_back_if(|last| {
            Incident {
                at: incident.at,
                ..last.incident.clone()
            } == incident
        });
        self.pending
            .retain(|old| (old.incident.at, &old.incident.problem) != (incident.at, &incident.problem));
        if self.pending.len() == PENDING_MAX {
            self.pending.pop_front();
        }
        self.pending.push_back(Pending { incident, takeover });
    }

    /// The takeovers that the map lacks, with their events.
    pub(super) fn takeovers(&self) -> impl Iterator<Item = &(TakeoverId, Note)> {
        self.pending.iter().filter_map(|it| it.takeover.as_ref())
    }

    pub(super) const fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Whether the node was a member without slots. Its role is less reliable: a promoted replica reports itself as a
    /// master before the other nodes assign it the slots.
    pub(super) fn had_no_slots(&self, node: &NodeId) -> bool {
        self.members.get(node).is_some_and(|it| it.slots.is_empty())
    }

    /// Continues from the latest committed map, so that later takeovers are recorded even if no supervisor observed
    /// them.
    pub(super) fn resume(&mut self, map: &Map) {
        self.is_complete = true;
        if !map.members.is_empty() {
            self.pending.clear();
            self.members.clone_from(&map.members);
        }
    }

    /// Drops the incidents that are committed. If another supervisor leads, it has observed the same takeovers and
    /// committed its own descriptions of them.
    pub(super) fn drop_committed(&mut self, map: &Map, another_leads: bool) {
        self.pending.retain(|it| {
            let is_mapped = it.takeover.as_ref().is_some_and(|(id, _)| id.is_in(&map.members));
            !is_mapped && map.incidents.iter().all(|committed| *committed != it.incident)
        });
        if map.members.is_empty() || masters(&map.members) != masters(&self.members) {
            return;
        }
        // A takeover and its reversal restore the same masters without any commit, so matching masters alone prove
        // nothing.
        let is_newer = self.last_matching_index.replace(map.index) != Some(map.index);
        if another_leads && is_newer {
            (self.pending, self.is_complete) = (VecDeque::new(), true);
        }
    }

    /// The next update for the map, if one is needed.
    pub(super) fn update(&self, map: &Map) -> Option<MapUpdate> {
        // The members must not be committed before their incidents, or the next leader would assume that those are
        // committed too.
        let is_last = self.pending.len() <= INCIDENTS_PER_UPDATE_MAX;
        let members = (is_last && !self.members.is_empty()).then(|| self.members.clone());
        let update = map.update(
            members,
            self.pending
                .iter()
                .take(INCIDENTS_PER_UPDATE_MAX)
                .map(|it| it.incident.clone())
                .collect(),
        );
        update.filter(|_| self.is_complete)
    }

    /// Records the current members and detects takeovers. `gap` returns the offset gap between a former and a new
    /// master. Returns the bytes that each new takeover has certainly lost.
    pub(super) fn record_members(
        &mut self,
        members: &Members,
        now: UnixMillis,
        gap: impl Fn(&NodeId, &NodeId) -> Option<OffsetGap>,
    ) -> Vec<u64> {
        let before = std::mem::replace(&mut self.members, members.clone());
        let (old_masters, new_masters) = (masters(&before), masters(members));
        let mut lost = Vec::new();
        for new in new_masters.difference(&old_masters) {
            let shares = |old: &&&NodeId| {
                before[**old]
                    .slots
                    .iter()
                    .any(|slot| members[*new].slots.contains(slot))
            };
            // The former master may still be shown with slots that it received just before it failed.
            let followed = |old: &&&NodeId| {
                before
                    .get(*new)
                    .is_some_and(|it| it.role == Role::Replica { of: (***old).clone() })
            };
            let Some(former) = old_masters
                .difference(&new_masters)
                .chain(old_masters.iter().filter(followed))
                .find(shares)
            else {
                continue;
            };
            let gap = gap(former, new);
            lost.push(gap.map_or(0, OffsetGap::bytes));
            let was_replica = followed(&former);
            let gap_description = gap.map_or_else(|| unknown_gap(was_replica), |gap| gap.to_string());
            let (slots, taken) = (&before[*former].slots, &members[*new]);
            let slot = slots
                .iter()
                .find(|slot| taken.slots.contains(*slot))
                .unwrap_or_default();
            let id = TakeoverId {
                master: (*new).clone(),
                epoch: taken.config_epoch,
                slot,
            };
            let incident = Incident {
                at: now,
                problem: format!("{} no longer owns slots {slots}", name_of(&before, former)),
                steps: vec![
                    format!("{} took over", name_of(members, new)),
                    gap_description,
                    id.to_string(),
                ],
                failed: None,
            };
            self.takeover(id, incident);
        }
        lost
    }

    /// Completes the incident of this supervisor's own promotion, or else adds the `observed` one.
    fn takeover(&mut self, id: TakeoverId, observed: Incident) {
        let event = Note::new(
            "takeover",
            format!("{}: {}", observed.problem, observed.steps.join("; ")),
        );
        let is_own = |(node, own): &(NodeId, Incident)| {
            *node == id.master && observed.at.0.abs_diff(own.at.0) < ATTRIBUTION_WINDOW_MS
        };
        let incident = match self.own.iter().position(is_own).map(|at| self.own.remove(at)) {
            Some((_, mut own)) => {
                own.steps.extend(observed.steps.into_iter().skip(1));
                own
            }
            None => observed,
        };
        self.enqueue(incident, Some((id, event)));
    }
}

fn unknown_gap(was_replica: bool) -> String {
    let kept = if was_replica {
        "it keeps the data that it replicated from that master"
    } else {
        "all keys are lost unless it was a replica of that master"
    };
    format!("offset gap: not known; {kept}")
}

#[cfg(test)]
mod tests {
    use quorate_model::redis::Member;

    use super::*;

    const NOW: UnixMillis = UnixMillis(1000);

    fn led_by(masters: [(&str, &str); 2]) -> Members {
        let member = |(id, slots): (&str, &str)| {
            let member = Member {
                address: Some(format!("{id}:6379")),
                role: Role::Master,
                config_epoch: 1,
                slots: slots.parse().unwrap(),
            };
            (NodeId::new(id), member)
        };
        masters.into_iter().map(member).collect()
    }

    fn observe_master(history: &mut History, master: &str) {
        let (mut members, id) = (led_by([(master, "0-5"), ("b", "6-19")]), NodeId::new(master));
        let highest = history.members.values().map(|it| it.config_epoch).max().unwrap_or(0);
        members.get_mut(&id).unwrap().config_epoch = highest + u64::from(!history.members.contains_key(&id));
        history.record_members(&members, NOW, |_, _| None);
    }

    fn shown(history: &History, map: Option<&Map>) -> Vec<Incident> {
        history.incidents(map).iter().cloned().collect()
    }

    fn commit(leader: &mut History, map: &mut Map) {
        map.apply(map.index + 1, &leader.update(map).unwrap()).unwrap();
        leader.drop_committed(map, false);
        assert_eq!(leader.update(map), None);
    }

    /// A leader and the map, both of which know that `a` leads.
    fn mapped() -> (History, Map) {
        let (mut leader, mut map) = (History::default(), Map::default());
        leader.resume(&map);
        observe_master(&mut leader, "a");
        commit(&mut leader, &mut map);
        (leader, map)
    }

    #[test]
    fn a_takeover_that_others_did_is_noted_once_and_moved_slots_are_none() {
        let mut history = History::default();
        history.record_members(&led_by([("a", "0-9"), ("b", "10-19")]), NOW, |_, _| None);
        observe_master(&mut history, "a");
        assert_eq!(shown(&history, None), []);
        observe_master(&mut history, "c");
        observe_master(&mut history, "c");
        let incidents = shown(&history, None);
        assert_eq!(incidents.len(), 1);
        assert_eq!(incidents[0].problem, "a:6379 no longer owns slots 0-5");
        assert_eq!(incidents[0].steps[0], "c:6379 took over");
        history.push(
            Incident {
                problem: "c is dead".to_owned(),
                steps: vec!["d takes over from c".to_owned()],
                ..incidents[0].clone()
            },
            Some(&NodeId::new("d")),
        );
        let gap = |_: &NodeId, _: &NodeId| {
            Some(OffsetGap {
                observed_offset: 90,
                inherited_offset: 60,
            })
        };
        assert_eq!(
            history.record_members(&led_by([("d", "0-5"), ("b", "6-19")]), NOW, gap),
            [30]
        );
        let incidents = shown(&history, None);
        assert!(incidents[1].steps[1].starts_with("offset gap: 30 bytes"));
        assert_eq!(incidents.len(), 2, "it was reported already");
    }

    #[test]
    fn a_promotion_that_was_committed_before_its_result_was_seen_is_one_incident() {
        for step in [
            "c takes over from a",
            "a hands over to c",
            "c takes slots 0-5 of a, without their keys",
        ] {
            let (mut leader, mut map) = mapped();
            leader.push(
                Incident {
                    at: NOW,
                    problem: "a is dead".to_owned(),
                    steps: vec![step.to_owned()],
                    failed: None,
                },
                Some(&NodeId::new("c")),
            );
            commit(&mut leader, &mut map);
            observe_master(&mut leader, "c");
            commit(&mut leader, &mut map);
            assert_eq!(shown(&leader, Some(&map)).len(), 1, "{step}");
        }
    }

    #[test]
    fn a_leader_that_resumes_does_not_list_its_successors_takeover_again() {
        let (mut leader, mut map) = mapped();
        let (mut resumed, _) = mapped();
        observe_master(&mut leader, "c");
        commit(&mut leader, &mut map);
        observe_master(&mut resumed, "c");
        resumed.pending.iter_mut().for_each(|it| it.incident.at.0 += 5000);
        resumed.drop_committed(&map, false);
        assert_eq!(shown(&resumed, Some(&map)).len(), 1);
    }

    /// Regression test: a poll in the middle of a takeover must not keep the successor from being searched for stranded
    /// keys.
    #[test]
    fn a_master_is_new_until_it_was_seen_with_slots() {
        let (mut history, new) = (History::default(), NodeId::new("c"));
        let mut amid = led_by([("a", "0-5"), ("c", "0-5")]);
        amid.get_mut(&new).unwrap().slots = quorate_model::redis::SlotSet::default();
        assert!(!history.had_no_slots(&new), "an adopted cluster is left alone");
        history.record_members(&amid, NOW, |_, _| None);
        assert!(history.had_no_slots(&new));
        observe_master(&mut history, "c");
        assert!(!history.had_no_slots(&new));
    }

    #[test]
    fn a_takeover_that_leader_and_follower_saw_is_shown_once_by_both() {
        let (mut leader, mut map) = mapped();
        let mut follower = History::default();
        observe_master(&mut follower, "a");
        observe_master(&mut follower, "c");
        follower.drop_committed(&map, true);
        assert_eq!(shown(&follower, Some(&map)).len(), 1, "not committed yet");
        observe_master(&mut leader, "c");
        commit(&mut leader, &mut map);
        follower.drop_committed(&map, true);
        assert_eq!(shown(&leader, Some(&map)).len(), 1);
        assert_eq!(shown(&follower, Some(&map)), shown(&leader, Some(&map)));
        assert_eq!(follower.update(&map), None, "it would commit it again when it leads");
    }

    /// If the leader dies before it has committed them, its successor must still know both.
    #[test]
    fn a_takeover_and_one_back_are_not_taken_for_committed() {
        let (_, map) = mapped();
        let mut follower = History::default();
        for master in ["a", "c", "a"] {
            observe_master(&mut follower, master);
            follower.drop_committed(&map, true);
        }
        assert_eq!(follower.update(&map).unwrap().incidents.len(), 2);
    }

    #[test]
    fn many_incidents_are_committed_in_batches_and_the_masters_last() {
        let (mut leader, mut map) = mapped();
        for nth in 0..=INCIDENTS_PER_UPDATE_MAX {
            observe_master(&mut leader, &format!("m{nth}"));
        }
        let first = leader.update(&map).unwrap();
        assert_eq!(
            (first.incidents.len(), &first.members),
            (INCIDENTS_PER_UPDATE_MAX, &None)
        );
        map.apply(map.index + 1, &first).unwrap();
        leader.drop_committed(&map, false);
        commit(&mut leader, &mut map);
        assert_eq!(
            shown(&History::default(), Some(&map)).len(),
            INCIDENTS_PER_UPDATE_MAX + 1
        );
        assert_eq!(map.members, leader.members);
    }

    #[test]
    fn a_takeover_while_no_supervisor_ran_is_committed_by_the_next_leader() {
        let (_, mut map) = mapped();
        let mut next = History::default();
        observe_master(&mut next, "c");
        assert_eq!(next.update(&map), None, "the map must not change without the incident");
        next.resume(&map);
        observe_master(&mut next, "c");
        commit(&mut next, &mut map);
        assert_eq!(shown(&History::default(), Some(&map))[0].steps[0], "c:6379 took over");
    }
}
