//! Slots that nobody serves, that two claim, or whose owner has given them up without telling anybody.

use std::collections::BTreeMap;

use quorate_model::Severity;
use quorate_model::redis::{NodeId, NodeLine, Repair, Role, SLOTS, SlotSet, Step, Trouble, View};

use super::picture::Picture;
use super::trouble::{named, trouble};

pub(super) fn examine(picture: &Picture<'_>, troubles: &mut Vec<Trouble>) {
    let nobodys = picture.slots_of(None);
    if !nobodys.is_empty() {
        let problem = format!("slots {nobodys} are unassigned");
        let repair = match heirs(picture, &nobodys) {
            Ok(steps) => Repair::Steps(steps),
            Err(remedy) => Repair::Person { remedy },
        };
        troubles.push(trouble("slots.unowned", Severity::Critical, problem, repair));
    }
    // Amid a move the old owner has given up what the new one has not claimed yet.
    if !picture.views.values().any(|view| view.moving) {
        troubles.extend(picture.views.keys().filter_map(|node| given_up(picture, node)));
        troubles.extend(contested(picture));
    }
}

/// Who takes slots that belong to nobody: whoever has their keys, and otherwise the master before them. What to do if that cannot be told.
fn heirs(picture: &Picture<'_>, slots: &SlotSet) -> Result<Vec<Step>, String> {
    if let Some(away) = picture.known().find(|node| !picture.views.contains_key(node)) {
        return Err(format!("start {} first: it may have their keys", named(picture, away)));
    }
    let leads = |view: &View| view.own().is_some_and(|own| own.role == Role::Master);
    let masters = || picture.views.iter().filter(|(_, view)| leads(view));
    let mut shares: BTreeMap<&NodeId, SlotSet> = BTreeMap::new();
    let mut last = picture.owner(0);
    for slot in 0..SLOTS {
        if let Some(owner) = picture.owner(slot) {
            last = Some(owner);
        }
        if !slots.contains(slot) {
            continue;
        }
        let mut having = masters()
            .filter(|(_, view)| view.orphans.contains(slot))
            .map(|(id, _)| *id);
        let heir = match (having.next(), having.next()) {
            (Some(one), Some(other)) => {
                return Err(format!(
                    "{} and {} both have keys of slot {slot}: run CLUSTER ADDSLOTS on the node with the correct keys",
                    named(picture, one),
                    named(picture, other)
                ));
            }
            (Some(one), None) => Some(one),
            (None, _) => last.or_else(|| masters().map(|(id, _)| *id).next()),
        };
        let heir = heir.ok_or("there is no master to assign them to")?;
        shares.entry(heir).or_default().insert(slot..=slot);
    }
    let claims = shares.into_iter().map(|(node, slots)| Step::Claim {
        node: node.clone(),
        slots,
    });
    Ok(claims.collect())
}

/// The owner says that it has not got them; all others still send everybody there.
fn given_up(picture: &Picture<'_>, node: &NodeId) -> Option<Trouble> {
    let view = picture.views.get(node).filter(|view| !view.brief)?;
    let own = view.own()?;
    // Whoever became a replica a moment ago did not give up anything.
    if own.role != Role::Master {
        return None;
    }
    let theirs = picture.slots_of(Some(node));
    if theirs == own.slots {
        return None;
    }
    // What it handed over to somebody is that one's, also if that one died before it could tell the others.
    let receiver = |slot: u16| view.nodes.values().find(|line| line.slots.contains(slot));
    let is_declined = |to: &NodeLine, slot: u16| {
        let other = picture
            .views
            .get(&to.id)
            .filter(|other| other.id != *node && other.master().is_none());
        other
            .and_then(|other| other.nodes.get(node))
            .is_some_and(|line| line.slots.contains(slot))
    };
    let is_given_up = |slot: &u16| receiver(*slot).is_none_or(|to| is_declined(to, *slot));
    let slots: SlotSet = theirs.iter().filter(is_given_up).collect();
    let mut others = picture.views.values().filter_map(|view| view.own());
    let claimed = others.any(|own| slots.iter().any(|slot| own.slots.contains(slot)));
    if slots.is_empty() || claimed {
        return None;
    }
    let problem = format!(
        "{} does not claim slots {slots}, but all other nodes list it as their owner",
        named(picture, node)
    );
    // Each of the two sends clients to the other one, and either may have keys.
    let returns = slots.iter().filter_map(|slot| {
        Some(Step::Return {
            slot,
            from: receiver(slot)?.id.clone(),
            to: node.clone(),
        })
    });
    let claim = Step::Claim {
        node: node.clone(),
        slots: slots.clone(),
    };
    let steps = std::iter::once(claim).chain(returns).collect();
    Some(trouble(
        "slots.given_up",
        Severity::Critical,
        problem,
        Repair::Steps(steps),
    ))
}

/// A master claims some slots of another one with a higher epoch. That one deletes its keys there as soon as it hears of it.
fn contested(picture: &Picture<'_>) -> Option<Trouble> {
    let masters = || {
        picture
            .views
            .values()
            .filter_map(|view| view.own())
            .filter(|own| own.role == Role::Master)
    };
    let mut doubted = masters().filter(|own| own.slots != picture.slots_of(Some(&own.id)));
    let (claimant, owner, slots) = doubted.find_map(|one| {
        let mut pairs = masters().flat_map(|other| [(one, other), (other, one)]);
        pairs.find_map(|(claimant, owner)| Some((claimant, owner, usurped(claimant, owner)?)))
    })?;
    let problem = format!(
        "{} claims slots {slots}, which {} still owns",
        named(picture, &claimant.id),
        named(picture, &owner.id)
    );
    let step = Step::Withdraw {
        node: claimant.id.clone(),
        owner: owner.id.clone(),
        slots,
    };
    Some(trouble(
        "slots.contested",
        Severity::Critical,
        problem,
        Repair::Steps(vec![step]),
    ))
}

/// Both also claim a slot at the end of its move, and all slots after a takeover. Those are rightful claims.
fn usurped(claimant: &NodeLine, owner: &NodeLine) -> Option<SlotSet> {
    if claimant.config_epoch <= owner.config_epoch || !owner.migrating.is_empty() {
        return None;
    }
    let both: SlotSet = owner
        .slots
        .iter()
        .filter(|slot| claimant.slots.contains(*slot))
        .collect();
    (!both.is_empty() && both != owner.slots && both != claimant.slots).then_some(both)
}
