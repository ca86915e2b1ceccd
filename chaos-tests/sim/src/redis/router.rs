//! A client that writes to any master that claims a slot, half of the time through a `durability: replicated` listener.

use quorate_model::redis::{FailureFlag, Policy};
use quorate_router::durability::{Replica, ReplicaState, ReplicationStatus, replicated_offset};

use super::model::{Model, PIECES, ProcessState};
use super::servers::Servers;
use super::{Sabotage, Tier};
use crate::kernel::clock::Micros;
use crate::tier::{CLIENT, SECOND, host};

/// `wait_ms`. After it, the outcome of a write is uncertain.
const WAIT_MAX: Micros = 5 * SECOND;

#[derive(Debug)]
struct Pending {
    write: u64,
    piece: usize,
    master: usize,
    history: u64,
    offset: u64,
    deadline: Micros,
}

#[derive(Debug, Default)]
pub(super) struct Router {
    pub(super) acknowledged: usize,
    pending: Vec<Pending>,
}

impl Router {
    pub(super) fn step(&mut self, tier: &mut Tier, servers: &mut Servers) {
        let model = &mut servers.model;
        self.pending.extend(send(tier, model));
        self.pending.retain(|it| {
            let is_replicated = servers.sabotage == Some(Sabotage::AcknowledgesEarly)
                || matches!(verdict(tier, model, it.master, it.history), ReplicationStatus::ReplicatedUpTo(end) | ReplicationStatus::Promoted(end) if end >= it.offset);
            if is_replicated {
                self.acknowledged += 1;
                // A cache gives up a shard whose servers are all down.
                model.confirmed[it.piece].extend((tier.record().spec.policy == Policy::Store).then_some(it.write));
            }
            !is_replicated && tier.now < it.deadline
        });
    }
}

/// Sends one write, and returns it if it waits for the replicas.
fn send(tier: &mut Tier, model: &mut Model) -> Option<Pending> {
    let piece = tier.rng.index(PIECES.len());
    let claimants = model.claimants(piece);
    let master = model.route(*claimants.get(tier.rng.index(claimants.len()))?, piece)?;
    let (history, is_replicated) = (model.servers[master].history, tier.rng.chance(500));
    if !tier.network.connected(CLIENT, host(master))
        || (is_replicated
            && !matches!(
                verdict(tier, model, master, history),
                ReplicationStatus::ReplicatedUpTo(_)
            ))
    {
        return None;
    }
    let write = model.write(master, piece, false);
    let (offset, deadline) = (model.servers[master].offset, tier.now + WAIT_MAX);
    is_replicated.then_some(Pending {
        write,
        piece,
        master,
        history,
        offset,
        deadline,
    })
}

/// Runs the router's real acknowledgement rule on the replicas that `master` lists.
fn verdict(tier: &Tier, model: &Model, master: usize, history: u64) -> ReplicationStatus {
    let replica = |node: usize| {
        let state = match (model.process_state(node), tier.network.connected(CLIENT, host(node))) {
            (ProcessState::Up, true) => ReplicaState::Responding(Box::new(model.replication(node))),
            (ProcessState::Down, true) => ReplicaState::Down,
            _ if model.failing(master, node) == FailureFlag::Confirmed => ReplicaState::Down,
            _ => ReplicaState::Silent,
        };
        Replica {
            state,
            shares_host: false,
        }
    };
    replicated_offset(
        &history.to_string(),
        &Vec::from_iter(model.listed_replicas(master).map(replica)),
    )
}
