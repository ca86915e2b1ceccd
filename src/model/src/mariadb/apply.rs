//! The replicated state machine of a MariaDB cluster.
//!
//! Inputs: the current `State` and one committed command. Rule: an epoch advances through `Begin`, `Elect` and `Open`,
//! and a command for another epoch or phase is refused. The result is deterministic. Invariant: epochs increase by one,
//! each with at most one election and one opening (I1 in docs/protocol.md).

mod nodes;

use std::collections::BTreeMap;

use crate::mariadb::state::{EpochRecord, EventDetail, EventLogEntry, Operation, Pause};
use crate::mariadb::{Admission, EVENT_LOG_MAX, EventKind, Evidence, Gtid, GtidSet, HISTORY_MAX, Phase, State, Term};
use crate::{Cause, Change, Command, Epoch, Incarnation, NodeId, Refusal, Reply};

/// An operator's acceptance of data loss applies only to a failover that begins within this many milliseconds.
const LOSS_CONSENT_TTL_MS: u64 = 60_000;
/// The most evidence entries kept per epoch. Later ones are dropped.
const EVIDENCE_MAX: usize = 64;

impl State {
    /// Applies a committed command. A command for another epoch or phase is refused, so proposals from a deposed leader
    /// are harmless (I1, I16).
    pub fn apply(&mut self, index: u64, command: &Command) -> Reply {
        self.index = index;
        if let Change::WatermarksRaised { watermarks } = &command.change {
            let raised = self.raise_watermarks(watermarks);
            return raised.map_or_else(|why| Reply::Refused { why }, |()| Reply::Applied { index });
        }
        if let Some(first) = self.event_log.iter().rev().find(|entry| entry.key == command.key) {
            return Reply::Repeated { index: first.index };
        }
        match self.change(index, command) {
            Ok((kind, what)) => {
                let detail = self.stores_codes().then(|| event_detail(&command.change));
                self.event_log.push_back(EventLogEntry {
                    index,
                    at: command.at,
                    by: command.by.clone(),
                    key: command.key.clone(),
                    epoch: self.epoch,
                    kind: kind.as_str().to_owned(),
                    what,
                    detail,
                });
                while self.event_log.len() > EVENT_LOG_MAX {
                    self.event_log.pop_front();
                }
                Reply::Applied { index }
            }
            Err(why) => Reply::Refused { why },
        }
    }

    fn change(&mut self, index: u64, command: &Command) -> Result<(EventKind, String), Refusal> {
        match &command.change {
            Change::PolicyChanged { spec } => self.declare(spec),
            Change::NodeRegistered {
                node,
                incarnation,
                server_id,
            } => self.register(node, incarnation, *server_id),
            Change::Begin { epoch, cause, evidence } => self.begin(command, *epoch, cause, evidence),
            Change::Elect {
                epoch,
                candidate,
                required,
                ack_set,
                positions,
                evidence,
            } => {
                self.require(*epoch, Phase::Revoking)?;
                self.elect(candidate, required, ack_set)?;
                let record = self.record();
                record.primary = Some(candidate.clone());
                record.fencing_token = Some(index);
                record.required = required.clone();
                record.positions = positions.clone();
                record.elected_at = Some(command.at);
                append_evidence(record, evidence);
                let at = if required.is_empty() {
                    "without any data".to_owned()
                } else {
                    format!("at {required}")
                };
                Ok((EventKind::Elect, format!("{candidate} elected {at}")))
            }
            Change::Open {
                epoch,
                epoch_row,
                evidence,
            } => {
                self.require(*epoch, Phase::Elected)?;
                self.open(*epoch_row)?;
                let record = self.record();
                record.opened_at = Some(command.at);
                append_evidence(record, evidence);
                Ok((
                    EventKind::Open,
                    format!("epoch {epoch} open, first transaction {epoch_row}"),
                ))
            }
            Change::AckSetChanged { epoch, ack_set, .. } => self.change_ack_set(*epoch, ack_set),
            Change::Protection { epoch, on, .. } => self.set_protection(*epoch, *on),
            Change::RebuildBegan { .. } => self.begin_rebuild(command),
            Change::RebuildCancelled { node, why } => self.cancel_rebuild(command, node, why),
            Change::Maintenance { node, on, why } => self.set_maintenance(command, node, *on, why),
            Change::RoutersAdmitted { .. }
            | Change::RouterAdmitted { .. }
            | Change::RouterRemoved { .. }
            | Change::FormatRaised { .. }
            | Change::Paused { .. }
            | Change::Resumed { .. }
            | Change::Removed { .. }
            | Change::RedisMapped { .. }
            | Change::Redis { .. }
            | Change::Seaweedfs { .. }
            | Change::Backup { .. }
            | Change::WatermarksRaised { .. }
            | Change::Noted { .. } => self.apply_admin_change(command),
        }
    }

    /// Applies the changes that are independent of the epoch.
    fn apply_admin_change(&mut self, command: &Command) -> Result<(EventKind, String), Refusal> {
        match &command.change {
            Change::RoutersAdmitted { routers } => {
                if self.routers == *routers {
                    return Err(Refusal::NoChange);
                }
                self.routers.clone_from(routers);
                Ok((EventKind::RoutersAdmitted, format!("agents admit {routers}")))
            }
            Change::RouterAdmitted { router } | Change::RouterRemoved { router } => {
                let Admission::Named(names) = &mut self.routers else {
                    return Err(Refusal::NoChange);
                };
                let is_admission = matches!(command.change, Change::RouterAdmitted { .. });
                if is_admission == names.contains(router) {
                    return Err(Refusal::NoChange);
                }
                if is_admission {
                    names.insert(router.clone());
                } else {
                    names.remove(router);
                }
                Ok((EventKind::RoutersAdmitted, format!("agents admit {}", self.routers)))
            }
            Change::FormatRaised { format } => {
                if self.format >= *format {
                    return Err(Refusal::NoChange);
                }
                self.format = *format;
                Ok((
                    EventKind::FormatRaised,
                    format!("all supervisors write format {format} now; a rollback is no longer possible"),
                ))
            }
            Change::Paused { why, until } => {
                self.paused = Some(Pause {
                    by: command.by.clone(),
                    why: why.clone(),
                    at: command.at,
                    until: *until,
                });
                Ok((EventKind::Paused, format!("paused: {why}")))
            }
            Change::Resumed { why } => {
                if self.paused.take().is_none() {
                    return Err(Refusal::NoChange);
                }
                Ok((EventKind::Resumed, format!("resumed: {why}")))
            }
            Change::Noted { what, why } => Ok((EventKind::Noted, format!("{what}: {why}"))),
            // `Tier`, `apply` and `change` handle these.
            Change::Removed { .. }
            | Change::RedisMapped { .. }
            | Change::Redis { .. }
            | Change::Seaweedfs { .. }
            | Change::Backup { .. }
            | Change::PolicyChanged { .. }
            | Change::NodeRegistered { .. }
            | Change::Begin { .. }
            | Change::Elect { .. }
            | Change::Open { .. }
            | Change::AckSetChanged { .. }
            | Change::Protection { .. }
            | Change::Maintenance { .. }
            | Change::WatermarksRaised { .. }
            | Change::RebuildBegan { .. }
            | Change::RebuildCancelled { .. } => Err(Refusal::NoChange),
        }
    }

    fn require(&self, epoch: Epoch, phase: Phase) -> Result<(), Refusal> {
        if epoch != self.epoch {
            return Err(Refusal::StaleEpoch { current: self.epoch });
        }
        if phase != self.phase {
            return Err(Refusal::WrongPhase {
                why: format!("epoch {} is {:?}, not {phase:?}", self.epoch, self.phase),
            });
        }
        Ok(())
    }

    fn begin(
        &mut self,
        command: &Command,
        epoch: Epoch,
        cause: &Cause,
        evidence: &[Evidence],
    ) -> Result<(EventKind, String), Refusal> {
        if epoch != self.epoch.next() {
            return Err(Refusal::StaleEpoch { current: self.epoch });
        }
        if self.phase == Phase::Revoking {
            return Err(Refusal::WrongPhase {
                why: format!("epoch {} is being decided already", self.epoch),
            });
        }
        if self.phase == Phase::Open {
            // The primary may have recovered since. Accepted loss applies only to the outage for which it was accepted.
            for rebuild in self.rebuilds.values_mut() {
                rebuild.accept_loss &= command.at.0.saturating_sub(rebuild.at.0) <= LOSS_CONSENT_TTL_MS;
            }
        }
        self.epoch = epoch;
        self.phase = Phase::Revoking;
        // A candidate that never opened served no client, so reads must still be fenced against the primary before it.
        if let Some(primary) = self.primary.take()
            && (self.deposed.is_none() || *cause != Cause::CandidateLost)
        {
            self.deposed = Some(primary);
        }
        self.operation = Some(Operation {
            id: command.key.clone(),
            cause: cause.clone(),
            by: command.by.clone(),
            in_pause: self.paused.is_some(),
        });
        let mut record = EpochRecord {
            epoch,
            cause: cause.clone(),
            by: command.by.clone(),
            deposed: self.deposed.clone(),
            primary: None,
            fencing_token: None,
            required: GtidSet::new(),
            positions: BTreeMap::new(),
            began_at: command.at,
            elected_at: None,
            opened_at: None,
            evidence: Vec::new(),
        };
        append_evidence(&mut record, evidence);
        self.history.push_back(record);
        while self.history.len() > HISTORY_MAX {
            self.history.pop_front();
        }
        Ok((EventKind::Begin, format!("epoch {epoch} begins: {cause}")))
    }

    fn elect(
        &mut self,
        candidate: &NodeId,
        required: &GtidSet,
        ack_set: &BTreeMap<NodeId, Incarnation>,
    ) -> Result<(), Refusal> {
        let Some(record) = self.nodes.get(candidate) else {
            return Err(Refusal::UnknownNode {
                node: candidate.clone(),
            });
        };
        let server_id = record.server_id;
        let last = required.iter().map(|gtid| gtid.seq).max().unwrap_or_default();
        if let Some(seed) = required.only_seed().filter(|_| self.timeline.terms().is_empty()) {
            self.timeline.start(Term {
                epoch: Epoch::ZERO,
                node: candidate.clone(),
                server_id: seed.server,
                first: seed.seq,
                last: Some(seed.seq),
            });
        }
        self.timeline.close(last);
        self.timeline.start(Term {
            epoch: self.epoch,
            node: candidate.clone(),
            server_id,
            first: last.saturating_add(1),
            last: None,
        });
        self.phase = Phase::Elected;
        self.primary = Some(candidate.clone());
        self.required = required.clone();
        self.watermarks.clear();
        self.ack_set = ack_set.clone();
        self.unprotected = ack_set.is_empty();
        Ok(())
    }

    fn open(&mut self, epoch_row: Gtid) -> Result<(), Refusal> {
        let server_id = self.timeline.terms().last().map(|term| term.server_id);
        if server_id != Some(epoch_row.server) {
            return Err(Refusal::WrongPhase {
                why: format!("epoch row {epoch_row} was not written by the elected primary"),
            });
        }
        // A primary that continues in place has commits of the old epoch before its epoch row. Any other term starts
        // with that row.
        let continues_in_place = self.deposed.is_some() && self.deposed == self.primary;
        if !continues_in_place {
            self.timeline.begin_at(epoch_row.seq);
        }
        self.phase = Phase::Open;
        self.deposed = None;
        let rebuilds = self.rebuilds.values_mut();
        rebuilds.for_each(|rebuild| rebuild.accept_loss = false);
        Ok(())
    }

    fn change_ack_set(
        &mut self,
        epoch: Epoch,
        ack_set: &BTreeMap<NodeId, Incarnation>,
    ) -> Result<(EventKind, String), Refusal> {
        if epoch != self.epoch {
            return Err(Refusal::StaleEpoch { current: self.epoch });
        }
        if self.phase < Phase::Elected {
            return Err(Refusal::WrongPhase {
                why: format!("epoch {epoch} is being revoked: its ack set may not change"),
            });
        }
        if self.ack_set == *ack_set {
            return Err(Refusal::NoChange);
        }
        // Only one member may change at a time. A command computed from an older set differs in more, and could remove
        // a node that can acknowledge by now (I3). If the policy allows degrading, all may leave at once, because an
        // empty set never proves an election safe.
        let missing_from = |a: &BTreeMap<NodeId, Incarnation>, b: &BTreeMap<NodeId, Incarnation>| {
            a.iter()
                .filter(|(node, incarnation)| b.get(*node) != Some(*incarnation))
                .map(|(node, _)| node.clone())
                .collect::<std::collections::BTreeSet<NodeId>>()
        };
        let changed_members: std::collections::BTreeSet<NodeId> = missing_from(&self.ack_set, ack_set)
            .union(&missing_from(ack_set, &self.ack_set))
            .cloned()
            .collect();
        if changed_members.len() > 1 && !(ack_set.is_empty() && self.allows_unprotected()) {
            return Err(Refusal::WrongPhase {
                why: "it was computed from another ack set than the agreed one".to_owned(),
            });
        }
        self.ack_set = ack_set.clone();
        self.unprotected = ack_set.is_empty() && self.allows_unprotected();
        let names: Vec<&str> = ack_set.keys().map(NodeId::as_str).collect();
        Ok((
            EventKind::AckSetChanged,
            format!("ack set is now {{{}}}", names.join(", ")),
        ))
    }

    /// Sets whether commits wait for an acknowledgement while the ack set is empty.
    fn set_protection(&mut self, epoch: Epoch, on: bool) -> Result<(EventKind, String), Refusal> {
        self.require(epoch, Phase::Open)?;
        if !self.ack_set.is_empty() || self.unprotected != on {
            return Err(Refusal::NoChange);
        }
        self.unprotected = !on;
        self.protection_index = self.index;
        let what = if on {
            "commits wait for an acknowledgement again"
        } else {
            "commits go on without protection"
        };
        Ok((EventKind::Protection, what.to_owned()))
    }

    fn record(&mut self) -> &mut EpochRecord {
        if self.history.is_empty() {
            self.history.push_back(EpochRecord {
                epoch: self.epoch,
                cause: Cause::Bootstrap,
                by: String::new(),
                deposed: None,
                primary: None,
                fencing_token: None,
                required: GtidSet::new(),
                positions: BTreeMap::new(),
                began_at: crate::UnixMillis(0),
                elected_at: None,
                opened_at: None,
                evidence: Vec::new(),
            });
        }
        let last = self.history.len().saturating_sub(1);
        &mut self.history[last]
    }
}

fn event_detail(change: &Change) -> EventDetail {
    let (node, warning) = match change {
        Change::Begin { cause, .. } => (None, !matches!(cause, Cause::Bootstrap | Cause::Switchover { .. })),
        Change::Protection { on: false, .. } | Change::Paused { .. } => (None, true),
        Change::RebuildBegan { node, .. } => (Some(node.clone()), true),
        Change::Elect { candidate: node, .. }
        | Change::NodeRegistered { node, .. }
        | Change::RebuildCancelled { node, .. }
        | Change::Maintenance { node, .. } => (Some(node.clone()), false),
        _ => (None, false),
    };
    EventDetail { node, warning }
}

fn append_evidence(record: &mut EpochRecord, evidence: &[Evidence]) {
    let remaining_capacity = EVIDENCE_MAX.saturating_sub(record.evidence.len());
    record
        .evidence
        .extend(evidence.iter().take(remaining_capacity).cloned());
}
