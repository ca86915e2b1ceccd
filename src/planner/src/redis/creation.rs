//! Plans a new cluster from empty nodes.

use std::collections::BTreeMap;

use quorate_model::FindingCode;
use quorate_model::redis::{
    HealthReport, Map, Members, NodeId, NodeLine, Observation, Observations, Repair, Role, SLOTS, SlotSet, Step, View,
};

/// With fewer masters, no majority remains to elect a replica.
const MASTERS_MIN: usize = 3;

/// The steps that join the nodes at these addresses into one cluster and divide the slots among the first `masters` of
/// them. Once all nodes know each other, [`super::examine`] plans making the others replicas.
///
/// # Errors
/// An address cannot be used; the message gives the reason.
pub fn create(addresses: &[String], observations: &Observations, masters: usize) -> Result<Vec<Step>, String> {
    if masters < MASTERS_MIN || masters > addresses.len() {
        return Err(format!(
            "cannot create a cluster of {} nodes with {masters} masters: failover needs at least {MASTERS_MIN} masters",
            addresses.len()
        ));
    }
    let mut views: Vec<(&String, &View)> = Vec::new();
    for address in addresses {
        let view = keyless(address, observations.get(address))?;
        if let Some((other, _)) = views.iter().find(|(_, other)| other.id == view.id) {
            return Err(format!("{other} and {address} are the same node"));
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
        let has = view.own().map(|own| own.slots.clone()).unwrap_or_default();
        if !view.nodes.values().all(is_named) || view.master().is_some() || !(has.is_empty() || has == share) {
            return Err(format!("{address} belongs to a cluster already"));
        }
        if has != share {
            steps.push(Step::Claim {
                node: view.id.clone(),
                slots: share,
            });
        }
    }
    let first: Option<NodeId> = views.first().map(|(_, view)| view.id.clone());
    let meetings = views.iter().skip(1).filter_map(|(address, view)| {
        Some(Step::Meet {
            on: first.clone()?,
            node: view.id.clone(),
            address: (*address).clone(),
        })
    });
    steps.extend(meetings);
    Ok(steps)
}

/// Leaves a cluster that is being formed to [`create`]. The usual repairs would give the remaining slots to the wrong servers, and
/// make replicas of future masters, which `create` then refuses.
pub fn await_creation(found: &mut HealthReport, observations: &Observations, committed: Option<&Map>) {
    let is_unfinished = |members: &Members| {
        let owned: usize = members.values().map(|member| member.slots.len()).sum();
        owned < usize::from(SLOTS) && members.values().all(|member| member.role == Role::Master)
    };
    let has_keys = observations
        .values()
        .any(|observation| matches!(observation, Observation::Reachable(view) if view.keys > 0));
    if has_keys || !found.members.iter().all(is_unfinished) || !committed.is_some_and(|map| is_unfinished(&map.members))
    {
        return;
    }
    for finding in found
        .findings
        .iter_mut()
        .filter(|it| it.code == FindingCode::SlotsUnowned || !it.steps().is_empty())
    {
        finding.repair = Repair::Operator {
            remedy: "form the cluster with `quorate redis create`".to_owned(),
        };
    }
}

/// Orders the nodes so that the first ones, which get the slots, are on different machines where possible.
fn spread_over_machines(views: &mut [(&String, &View)]) {
    let machine = |(address, view): &(&String, &View)| {
        let announced = view.own().and_then(|own| own.host.clone());
        announced.unwrap_or_else(|| address.rsplit_once(':').map_or("", |(host, _)| host).to_owned())
    };
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    let turns = views.iter().map(|view| {
        let turn = seen.entry(machine(view)).or_default();
        *turn += 1;
        (view.0.clone(), *turn)
    });
    let turns: BTreeMap<String, usize> = turns.collect();
    views.sort_by_key(|(address, _)| turns.get(*address).copied());
}

/// The view of the node at `address`, provided that it has no keys and belongs to no cluster.
pub(super) fn empty<'a>(address: &str, observation: Option<&'a Observation>) -> Result<&'a View, String> {
    if let Some(Observation::Reachable(view)) = observation
        && is_in_cluster(view)
    {
        return Err(format!(
            "{address} belongs to a cluster already. If it is this one, resume with `quorate redis rebalance` or `fix`; \
             otherwise `--delete-its-data` empties the node"
        ));
    }
    keyless(address, observation)
}

fn is_in_cluster(view: &View) -> bool {
    view.nodes.len() > 1 || view.own().is_some_and(|own| !own.slots.is_empty())
}

fn keyless<'a>(address: &str, observation: Option<&'a Observation>) -> Result<&'a View, String> {
    let view = match observation {
        Some(Observation::Reachable(view)) => view,
        Some(other) => return Err(format!("{address}: {other}")),
        None => {
            return Err(format!(
                "{address} is a second address of a server that is already listed"
            ));
        }
    };
    if view.keys > 0 && is_in_cluster(view) {
        return Err(format!("{address} belongs to a cluster already"));
    }
    if view.keys > 0 {
        return Err(format!(
            "{address} holds {} keys, which a new cluster would delete",
            view.keys
        ));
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
