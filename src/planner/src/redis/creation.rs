//! Plans a new cluster from empty nodes.

use std::collections::BTreeMap;

use quorate_model::FindingCode;
use quorate_model::redis::{
    HealthReport, Map, Members, NodeId, NodeLine, Observation, Observations, Role, SLOTS, SlotSet, Step, View,
};

use super::diagnosis::{Remedy, Response};
use super::refusal::Refusal;

/// With fewer masters, no majority remains to elect a replica.
const MASTERS_MIN: usize = 3;

/// The steps that join the nodes at these addresses into one cluster and divide the slots among the first `masters` of
/// them. Once all nodes know each other, [`super::examine`] plans making the others replicas.
///
/// # Errors
/// The number of masters is invalid, or an address cannot be used.
pub fn create(addresses: &[String], observations: &Observations, masters: usize) -> Result<Vec<Step>, Refusal> {
    if masters < MASTERS_MIN || masters > addresses.len() {
        return Err(Refusal::InvalidMasterCount {
            nodes: addresses.len(),
            masters,
            min: MASTERS_MIN,
        });
    }
    let mut views: Vec<(&String, &View)> = Vec::new();
    for address in addresses {
        let view = require_no_keys(address, observations.get(address))?;
        if let Some((other, _)) = views.iter().find(|(_, other)| other.id == view.id) {
            return Err(Refusal::SameNode((*other).clone(), address.clone()));
        }
        views.push((address, view));
    }
    spread_over_machines(&mut views);
    let mut steps = Vec::new();
    let mut shares = shares(masters);
    for (address, view) in &views {
        let share = shares.next().unwrap_or_default();
        // Accept the assignments and handshakes of an interrupted earlier run.
        let is_named = |line: &NodeLine| line.handshake || views.iter().any(|(_, other)| other.id == line.id);
        let current_slots = view.own_line().map(|own| own.slots.clone()).unwrap_or_default();
        if !view.nodes.values().all(is_named)
            || view.master().is_some()
            || !(current_slots.is_empty() || current_slots == share)
        {
            return Err(Refusal::InitialNodeInCluster((*address).clone()));
        }
        if current_slots != share {
            steps.push(Step::Claim {
                node: view.id.clone(),
                slots: share,
            });
        }
    }
    let first: Option<NodeId> = views.first().map(|(_, view)| view.id.clone());
    let meet_steps = views.iter().skip(1).filter_map(|(address, view)| {
        Some(Step::Meet {
            on: first.clone()?,
            node: view.id.clone(),
            address: (*address).clone(),
        })
    });
    steps.extend(meet_steps);
    Ok(steps)
}

/// Leaves a cluster that is being formed to [`create`]. The usual repairs would give the remaining slots to the wrong
/// servers, and make replicas of future masters, which `create` then refuses. `committed` is the topology that is
/// stored in Raft.
pub fn await_creation(report: &mut HealthReport, observations: &Observations, committed: Option<&Map>) {
    let is_unfinished = |members: &Members| {
        let owned: usize = members.values().map(|member| member.slots.len()).sum();
        owned < usize::from(SLOTS) && members.values().all(|member| member.role == Role::Master)
    };
    let has_keys = observations
        .values()
        .any(|observation| matches!(observation, Observation::Reachable(view) if view.keys > 0));
    if has_keys
        || !report.members.iter().all(is_unfinished)
        || !committed.is_some_and(|map| is_unfinished(&map.members))
    {
        return;
    }
    for finding in report
        .findings
        .iter_mut()
        .filter(|it| it.code == FindingCode::SlotsUnowned || !it.steps().is_empty())
    {
        finding.repair = Response::Operator(Remedy::CreateCluster).into();
    }
}

/// Orders the nodes so that the first ones, which get the slots, are on different machines where possible.
fn spread_over_machines(views: &mut [(&String, &View)]) {
    let machine = |(address, view): &(&String, &View)| {
        let announced = view.own_line().and_then(|own| own.host.clone());
        announced.unwrap_or_else(|| address.rsplit_once(':').map_or("", |(host, _)| host).to_owned())
    };
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    let ranks_on_machine = views.iter().map(|view| {
        let rank = seen.entry(machine(view)).or_default();
        *rank += 1;
        (view.0.clone(), *rank)
    });
    let ranks_on_machine: BTreeMap<String, usize> = ranks_on_machine.collect();
    views.sort_by_key(|(address, _)| ranks_on_machine.get(*address).copied());
}

/// The view of the node at `address`, provided that it has no keys and belongs to no cluster.
pub(super) fn require_empty<'a>(address: &str, observation: Option<&'a Observation>) -> Result<&'a View, Refusal> {
    if let Some(Observation::Reachable(view)) = observation
        && is_in_cluster(view)
    {
        return Err(Refusal::JoiningNodeInCluster(address.to_owned()));
    }
    require_no_keys(address, observation)
}

fn is_in_cluster(view: &View) -> bool {
    view.nodes.len() > 1 || view.own_line().is_some_and(|own| !own.slots.is_empty())
}

fn require_no_keys<'a>(address: &str, observation: Option<&'a Observation>) -> Result<&'a View, Refusal> {
    let view = match observation {
        Some(Observation::Reachable(view)) => view,
        Some(other) => {
            return Err(Refusal::ServerUnavailable {
                address: address.to_owned(),
                observation: other.clone(),
            });
        }
        None => return Err(Refusal::AliasAddress(address.to_owned())),
    };
    if view.keys > 0 && is_in_cluster(view) {
        return Err(Refusal::InitialNodeInCluster(address.to_owned()));
    }
    if view.keys > 0 {
        return Err(Refusal::ServerHasKeys {
            address: address.to_owned(),
            keys: view.keys,
        });
    }
    Ok(view)
}

/// Divides all slots into equal ranges.
fn shares(masters: usize) -> impl Iterator<Item = SlotSet> {
    let all = usize::from(SLOTS);
    (0..masters).map(move |nth| {
        let bound = |nth: usize| u16::try_from(nth * all / masters).unwrap_or(SLOTS);
        let mut share = SlotSet::default();
        share.insert(bound(nth)..=bound(nth + 1) - 1);
        share
    })
}
