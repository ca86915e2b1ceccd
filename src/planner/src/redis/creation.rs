//! A new cluster out of empty nodes.

use std::collections::BTreeMap;

use quorate_model::redis::{
    Examination, Map, Members, NodeId, NodeLine, Repair, Role, SLOTS, Sight, Sights, SlotSet, Step, View,
};

/// Fewer masters cannot elect anybody.
const MASTERS_MIN: usize = 3;

/// The steps that make one cluster of the nodes at these addresses, the first `masters` of which get the slots. The others become replicas
/// once all know each other: [`super::examine`] says how.
///
/// # Errors
/// Says which address cannot be used, and why.
pub fn create(addresses: &[String], sights: &Sights, masters: usize) -> Result<Vec<Step>, String> {
    if masters < MASTERS_MIN || masters > addresses.len() {
        return Err(format!(
            "cannot create a cluster of {} nodes with {masters} masters: failover needs at least {MASTERS_MIN} masters",
            addresses.len()
        ));
    }
    let mut views: Vec<(&String, &View)> = Vec::new();
    for address in addresses {
        let view = keyless(address, sights.get(address))?;
        if let Some((other, _)) = views.iter().find(|(_, other)| other.id == view.id) {
            return Err(format!("{other} and {address} are the same node"));
        }
        views.push((address, view));
    }
    spread(&mut views);
    let mut steps = Vec::new();
    let mut shares = shares(masters);
    for (address, view) in &views {
        let share = shares.next().unwrap_or_default();
        // What an interrupted run has done is taken as it is.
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
pub fn await_creation(found: &mut Examination, sights: &Sights, committed: Option<&Map>) {
    let is_unfinished = |members: &Members| {
        let owned: usize = members.values().map(|member| member.slots.len()).sum();
        owned < usize::from(SLOTS) && members.values().all(|member| member.role == Role::Master)
    };
    let has_keys = sights
        .values()
        .any(|sight| matches!(sight, Sight::Answers(view) if view.keys > 0));
    if has_keys || !found.members.iter().all(is_unfinished) || !committed.is_some_and(|map| is_unfinished(&map.members))
    {
        return;
    }
    for finding in found
        .troubles
        .iter_mut()
        .filter(|it| it.code == "slots.unowned" || !it.steps().is_empty())
    {
        finding.repair = Repair::Person {
            remedy: "form the cluster with `quorate redis create`".to_owned(),
        };
    }
}

/// The first ones on different machines, as far as there are so many: they get the slots.
fn spread(views: &mut [(&String, &View)]) {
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

/// A node that nobody would miss.
pub(super) fn empty<'a>(address: &str, sight: Option<&'a Sight>) -> Result<&'a View, String> {
    if let Some(Sight::Answers(view)) = sight
        && belongs(view)
    {
        return Err(format!(
            "{address} belongs to a cluster already. If it is this one, resume with `quorate redis rebalance` or `fix`; \
             otherwise `--delete-its-data` empties the node"
        ));
    }
    keyless(address, sight)
}

fn belongs(view: &View) -> bool {
    view.nodes.len() > 1 || view.own().is_some_and(|own| !own.slots.is_empty())
}

fn keyless<'a>(address: &str, sight: Option<&'a Sight>) -> Result<&'a View, String> {
    let view = match sight {
        Some(Sight::Answers(view)) => view,
        Some(other) => return Err(format!("{address}: {other}")),
        None => {
            return Err(format!(
                "{address} is a second address of a server that is already listed"
            ));
        }
    };
    if view.keys > 0 && belongs(view) {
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

/// All slots in equal shares.
fn shares(masters: usize) -> impl Iterator<Item = SlotSet> {
    let all = usize::from(SLOTS);
    (0..masters).map(move |nth| {
        let bound = |nth: usize| u16::try_from(nth * all / masters).unwrap_or(SLOTS);
        let mut share = SlotSet::default();
        share.insert(bound(nth)..=bound(nth + 1) - 1);
        share
    })
}
