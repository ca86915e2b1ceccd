//! Chooses the pod for each call, and the unresponsive pods to eject from routing. No IO and no clock.
//!
//! Rule: a request of a known sequence goes to that sequence's pod or fails. Any other call goes to a pod that is up
//! and that its syncer is not draining for a rollout: the one with the fewest penalties, then the fewest calls in
//! flight. While pods are being compared, chance decides instead of the calls in flight. Invariant: a drain is confirmed only when nothing that it covers is in flight.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::inference::DrainStage;
use quorate_model::Moment;
use twox_hash::XxHash3_128;

use crate::call::{Call, Kind};
use crate::judge::Failures;
use crate::pod::{Attempt, Health, Pod};
use crate::record::Record;

/// The interval of health probes, and the unit of silence.
pub(crate) const TICK: Duration = Duration::from_millis(250);
/// A pod that is silent this long has missed a probe.
pub(crate) const LATE_TICKS: u32 = 3;
/// A pod that is silent this long is ejected if another one responds.
pub(crate) const EJECT_TICKS: u32 = 12;
/// It is ejected in any case, so that no call hangs for ever.
pub(crate) const FORCED_EJECT_TICKS: u32 = 240;
/// Further sequences are placed by their hash alone.
const SEQUENCES_MAX: usize = 100_000;
/// For a sequence of an ensemble or a BLS model, whose configuration has no idle timeout.
const SEQUENCE_IDLE: Duration = Duration::from_secs(60);
/// A sequence is remembered a little longer than Triton keeps it.
const SEQUENCE_MARGIN: Duration = Duration::from_secs(1);
/// A pod that is not in doubt gets this many times the calls of one that is.
const TRUST_FACTOR: u32 = 3;

type SequenceKey = (Arc<str>, u128);

#[derive(Debug)]
pub(crate) struct Table<H> {
    /// By the address of the HTTP port.
    pub(crate) pods: BTreeMap<SocketAddr, Pod<H>>,
    /// The hosts in maintenance mode.
    pub(crate) in_maintenance: BTreeSet<String>,
    sequences: BTreeMap<SequenceKey, OpenSequence>,
    last_attempt_id: u64,
}

#[derive(Debug)]
struct OpenSequence {
    pod: SocketAddr,
    /// The attempt ID of its latest request.
    attempt_id: u64,
    /// `None` while that request runs.
    expires: Option<Moment>,
}

/// Ties a client connection to a pod.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Affinity {
    pod: Option<SocketAddr>,
    /// It has loaded a model there, so its inferences prefer that pod.
    has_loaded: bool,
    /// It has registered shared memory there, so its inferences need that pod.
    pub(crate) is_bound: bool,
    /// The attempt ID of its first call.
    id: Option<u64>,
    pub(crate) failures: Failures,
}

/// The pod for an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Choice {
    pub(crate) address: SocketAddr,
    /// Chance alone decided between it and a peer.
    is_drawn: bool,
}

/// Why a call has no pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoPodReason {
    Draining,
    NoPod,
    SequenceLost,
}

impl<H> Table<H> {
    pub(crate) const fn new() -> Self {
        Self {
            pods: BTreeMap::new(),
            in_maintenance: BTreeSet::new(),
            sequences: BTreeMap::new(),
            last_attempt_id: 0,
        }
    }

    /// The pod for a call. One in `tried` is chosen only if there is no other.
    pub(crate) fn choose(&self, call: &Call, affinity: Affinity, tried: &[SocketAddr]) -> Result<Choice, NoPodReason> {
        let is_up = |address: &SocketAddr| self.pods.get(address).is_some_and(Pod::is_up);
        let continues = call.sequence.is_some_and(|sequence| !sequence.starts);
        let required = match key(call).and_then(|key| self.sequences.get(&key)).filter(|_| continues) {
            Some(open) if !is_up(&open.pod) => return Err(NoPodReason::SequenceLost),
            Some(open) => Some(open.pod),
            None => affinity
                .pod
                .filter(|pod| (affinity.is_bound || call.kind == Kind::Opaque) && is_up(pod)),
        };
        let up = || {
            self.pods
                .iter()
                .filter(|(address, pod)| pod.is_up() && required.is_none_or(|it| it == **address))
        };
        let model = call.model.as_deref();
        let is_restoring = |pod: &Pod<H>| call.is_inference() && model.is_some_and(|model| pod.is_restoring(model));
        // A model that no pod knows gets Triton's own error.
        let known = model.filter(|model| up().any(|(_, pod)| pod.has_model(model)));
        let usable = || {
            up().filter(|(_, pod)| {
                !pod.drain_blocks(call) && !is_restoring(pod) && known.is_none_or(|it| pod.has_model(it))
            })
        };
        let stays = |address: &SocketAddr, pod: &Pod<H>| {
            affinity.pod == Some(*address) && (affinity.has_loaded || needs_affinity(pod, call))
        };
        let rank =
            |address: &SocketAddr, pod: &Pod<H>| (tried.contains(address), pod.penalties(call), self.spares(pod));
        let best = usable().min_by_key(|(address, pod)| {
            // Rendezvous hashing gives a sequence the same pod on every router.
            let order = match call.sequence {
                Some(sequence) => (false, 0, hash(sequence.id, **address)),
                None => (
                    !stays(address, pod),
                    pod.in_flight.len(),
                    hash(self.last_attempt_id.into(), **address),
                ),
            };
            (rank(address, pod), order)
        });
        let Some((&address, pod)) = best else {
            let is_draining = up().any(|(_, pod)| pod.drain_blocks(call));
            return Err(if is_draining {
                NoPodReason::Draining
            } else {
                NoPodReason::NoPod
            });
        };
        let fixed = |address| Choice {
            address,
            is_drawn: false,
        };
        let is_free = call.is_inference() && tried.is_empty() && !continues && !stays(&address, pod);
        let Some(model) = model.filter(|_| is_free) else {
            return Ok(fixed(address));
        };
        let wants_call =
            |pod: &Pod<H>| pod.records.get(model).is_some_and(Record::wants_call) && pod.policy(call).is_some();
        if let Some((ejected, _)) = usable().find(|(_, pod)| wants_call(pod)) {
            return Ok(fixed(*ejected));
        }
        if !usable().any(|(_, pod)| is_doubted(pod, model) || pod.candidate(model).is_some()) {
            return Ok(fixed(address));
        }
        let equals = Vec::from_iter(usable().filter(|(at, other)| rank(at, other) == rank(&address, pod)));
        Ok(Choice {
            address: call
                .sequence
                .map_or_else(|| self.draw(&equals, model).unwrap_or(address), |_| address),
            is_drawn: equals.len() > 1,
        })
    }

    fn spares(&self, pod: &Pod<H>) -> bool {
        let host = pod.syncer.as_ref().and_then(|it| it.host.as_ref());
        host.is_some_and(|host| self.in_maintenance.contains(host))
    }

    /// Chooses by chance. A canary gets its share; otherwise a pod in doubt gets fewer calls than the others.
    fn draw(&self, pods: &[(&SocketAddr, &Pod<H>)], model: &str) -> Option<SocketAddr> {
        let share = |pod: &Pod<H>| pod.candidate(model)?.percent.map(u32::from);
        let canary = pods.iter().find_map(|(_, pod)| share(pod));
        let others = u32::try_from(pods.len() - 1).ok()?;
        let weight = |pod: &Pod<H>| match (canary, share(pod)) {
            (_, Some(percent)) => percent * others,
            (Some(percent), None) => 100_u32.saturating_sub(percent),
            (None, None) if is_doubted(pod, model) => 1,
            (None, None) => TRUST_FACTOR,
        };
        let total: u32 = pods.iter().map(|(_, pod)| weight(pod)).sum();
        let mut lot = XxHash3_128::oneshot(&self.last_attempt_id.to_le_bytes()).checked_rem(total.into())?;
        let drawn = pods
            .iter()
            .find(|(_, pod)| lot.checked_sub(weight(pod).into()).map(|rest| lot = rest).is_none());
        drawn.map(|(address, _)| **address)
    }

    /// Records a call as in flight on a chosen pod, and returns the attempt's ID.
    pub(crate) fn begin(
        &mut self,
        Choice { address, is_drawn }: Choice,
        call: &Call,
        affinity: &mut Affinity,
        now: Moment,
    ) -> Option<(u64, &Pod<H>)> {
        let pod = self.pods.get_mut(&address)?;
        self.last_attempt_id += 1;
        let connection = *affinity.id.get_or_insert(self.last_attempt_id);
        let is_tied = affinity.is_bound || affinity.has_loaded || needs_affinity(pod, call);
        let record = call.model.as_ref().filter(|_| call.is_inference());
        let record = record.and_then(|model| pod.records.get_mut(model));
        let attempt = Attempt {
            call: call.clone(),
            begun: now,
            version: record.as_ref().map_or(0, |record| record.version),
            is_drawn,
            pin: call
                .sequence
                .map(|it| it.id)
                .or_else(|| is_tied.then_some(connection.into())),
            first_response: None,
            repeat_at: None,
        };
        record.into_iter().for_each(|record| record.called(now));
        pod.in_flight.insert(self.last_attempt_id, attempt);
        if needs_affinity(pod, call) {
            affinity.pod = Some(address);
            affinity.has_loaded |= call.kind == Kind::Repository;
            affinity.is_bound |= call.kind == Kind::SharedMemory;
        }
        if let Some(key) =
            key(call).filter(|key| self.sequences.len() < SEQUENCES_MAX || self.sequences.contains_key(key))
        {
            self.sequences.insert(
                key,
                OpenSequence {
                    pod: address,
                    attempt_id: self.last_attempt_id,
                    expires: None,
                },
            );
        }
        Some((self.last_attempt_id, pod))
    }

    /// The pod that was chosen for a step does not have its sequence.
    pub(crate) fn forget_sequence(&mut self, call: &Call) {
        if let Some(key) = key(call) {
            self.sequences.remove(&key);
        }
    }

    pub(crate) fn end(&mut self, address: SocketAddr, attempt_id: u64, now: Moment) {
        if let Some(pod) = self.pods.get_mut(&address)
            && let Some(Attempt { call, .. }) = pod.in_flight.remove(&attempt_id)
            && let Some(open) = key(&call).and_then(|key| self.sequences.get_mut(&key))
            && open.attempt_id == attempt_id
        {
            let idle = pod
                .policy(&call)
                .and_then(|policy| policy.sequence_idle)
                .unwrap_or(SEQUENCE_IDLE);
            // A last request that could not be sent must still find its sequence.
            let idle = if call.sequence.is_some_and(|sequence| sequence.ends) {
                Duration::ZERO
            } else {
                idle
            };
            open.expires = Some(now.after(idle.saturating_add(SEQUENCE_MARGIN)));
        }
    }

    /// The id of the pod's drain, if this router has completed it.
    pub(crate) fn drained(&self, address: SocketAddr) -> Option<u64> {
        let pod = self.pods.get(&address)?;
        let drain = pod.drain()?;
        let mut calls = pod
            .in_flight
            .values()
            .map(|attempt| &attempt.call)
            .filter(|call| call.is_inference() && drain.covers(call.model.as_deref()));
        let is_busy = match drain.stage {
            DrainStage::Sequences => {
                calls.any(Call::is_stateful) || self.open_on(address).any(|model| drain.covers(Some(model)))
            }
            DrainStage::Calls => calls.next().is_some(),
        };
        (!is_busy).then_some(drain.id)
    }

    /// Advances by one [`TICK`], and returns the pods to eject.
    pub(crate) fn tick(&mut self, now: Moment) -> Vec<SocketAddr> {
        self.sequences.retain(|_, open| open.expires.is_none_or(|at| now < at));
        let has_alternative = self
            .pods
            .values()
            .any(|pod| pod.is_up() && pod.silent_ticks < LATE_TICKS);
        let limit = if has_alternative {
            EJECT_TICKS
        } else {
            FORCED_EJECT_TICKS
        };
        let mut unresponsive = Vec::new();
        for (address, pod) in &mut self.pods {
            pod.expire_suspects(now);
            pod.silent_ticks = pod.silent_ticks.saturating_add(1);
            unresponsive.extend((pod.silent_ticks >= limit && pod.health != Health::Down).then_some(*address));
        }
        unresponsive
    }

    /// Whether a pod that DNS no longer lists has finished its work and is not needed as a last resort.
    pub(crate) fn can_remove(&self, address: SocketAddr) -> bool {
        let is_replaced =
            || self.pods.values().any(|pod| pod.is_up() && !pod.is_retired) && self.open_on(address).next().is_none();
        self.pods
            .get(&address)
            .is_some_and(|pod| pod.is_retired && pod.in_flight.is_empty() && (!pod.is_up() || is_replaced()))
    }

    /// The model of each open sequence of a pod.
    fn open_on(&self, address: SocketAddr) -> impl Iterator<Item = &str> {
        self.sequences
            .iter()
            .filter(move |(_, open)| open.pod == address)
            .map(|((model, _), _)| &**model)
    }
}

fn needs_affinity<H>(pod: &Pod<H>, call: &Call) -> bool {
    !matches!(call.kind, Kind::Read | Kind::Infer | Kind::Stream)
        || pod.policy(call).is_some_and(|it| it.per_connection)
}

fn is_doubted<H>(pod: &Pod<H>, model: &str) -> bool {
    pod.records.get(model).is_some_and(|record| record.is_doubted)
}

fn key(call: &Call) -> Option<SequenceKey> {
    let id = call.sequence?.id;
    Some((call.model.clone()?, id))
}

fn hash(id: u128, address: SocketAddr) -> u128 {
    let host = match address {
        SocketAddr::V4(address) => address.ip().to_bits().into(),
        SocketAddr::V6(address) => address.ip().to_bits(),
    };
    XxHash3_128::oneshot([id, host, address.port().into()].map(u128::to_le_bytes).as_flattened())
}
