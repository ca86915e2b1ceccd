//! Repairs interrupted slot migrations.
//!
//! Inputs: each node's migrating and importing flags, and the slots in which it has keys without owning them. Rule: a
//! torn slot is reopened and finished immediately. Other open slots are left alone while a migration is running;
//! otherwise they are finished if source and target agree, and their keys return to the owner if not. Invariant: each
//! slot gets at most one repair, and a migration whose unreachable target may have the only copy of keys is not
//! cancelled.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::Severity;
use quorate_model::redis::{NodeId, Repair, Role, Shift, Sights, SlotSet, Step, Trouble, Winner};

use super::picture::Picture;
use super::trouble::{named, trouble};

pub(super) fn examine(picture: &Picture<'_>, troubles: &mut Vec<Trouble>) {
    let torn = torn(picture);
    troubles.extend(mend_torn(picture, &torn));
    if picture.views.values().any(|view| view.moving) {
        let why = "the command or supervisor that runs the migration".to_owned();
        let problem = "slot migration in progress".to_owned();
        troubles.push(trouble("slot.moving", Severity::Notice, problem, Repair::Wait { why }));
        return;
    }
    let own = picture.views.values().filter_map(|view| view.own());
    let open: BTreeSet<u16> = own
        .flat_map(|own| own.migrating.keys().chain(own.importing.keys()).copied())
        .collect();
    // Two repairs of one slot would both be executed, and the second would undo the first on only some nodes.
    let is_torn = |slot: &u16| torn.iter().any(|(other, ..)| other == slot);
    let open = open.into_iter().filter(|slot| !is_torn(slot));
    let mut found: Vec<Trouble> = open.filter_map(|slot| of_slot(picture, slot)).collect();
    found.dedup_by(|one, other| one.problem == other.problem);
    troubles.extend(found);
}

/// The open migrations on which source and target agree.
#[must_use]
pub fn open_migrations(sights: &Sights) -> Vec<Shift> {
    let picture = Picture::new(sights);
    let mut open: BTreeMap<(&NodeId, &NodeId), SlotSet> = BTreeMap::new();
    for target in picture
        .views
        .values()
        .filter_map(|view| view.own())
        .filter(|own| own.role == Role::Master)
    {
        for (slot, source) in bound_for(&picture, &target.id) {
            if target.importing.get(&slot) == Some(source) && picture.owner(slot) == Some(source) {
                open.entry((source, &target.id)).or_default().insert(slot..=slot);
            }
        }
    }
    open.into_iter()
        .map(|((from, to), slots)| Shift {
            from: from.clone(),
            to: to.clone(),
            slots,
        })
        .collect()
}

/// The slots for which routers hold requests, because the owner would report migrated keys as missing.
pub(super) fn held(picture: &Picture<'_>) -> BTreeSet<u16> {
    let unaware = torn(picture)
        .into_iter()
        .filter(|(.., winner)| *winner == Winner::Receiver);
    unaware.map(|(slot, ..)| slot).collect()
}

/// A slot, its source, its target, and the side whose copy of a key is kept.
type Torn<'a> = (u16, &'a NodeId, &'a NodeId, Winner);

/// Slots whose source or target was replaced during the migration. The successor may not know of the migration, and
/// then reports keys that are on the other side as missing. The other side still considers the former master the owner;
/// soon it knows no owner and refuses the slot.
fn torn<'a>(picture: &Picture<'a>) -> Vec<Torn<'a>> {
    let masters = || {
        let own = picture.views.iter().filter_map(|(id, view)| Some((*id, view.own()?)));
        own.filter(|(_, own)| own.role == Role::Master)
    };
    let mut torn = Vec::new();
    for (to, own) in masters() {
        for (slot, from) in &own.importing {
            let owner = picture.owner(*slot).filter(|owner| *owner != to && *owner != from);
            let leads = owner.and_then(|owner| picture.views.get(owner)?.own());
            let winner = match leads {
                // The successor learnt of the migration when it took over, so it never served keys that had already
                // moved.
                Some(own) if own.migrating.contains_key(slot) => Winner::Sender,
                _ => Winner::Receiver,
            };
            torn.extend(
                owner
                    .filter(|_| leads.is_some())
                    .map(|owner| (*slot, owner, to, winner)),
            );
        }
    }
    for (from, own) in masters() {
        for (slot, to) in &own.migrating {
            // The successor of an unreachable target is the master that has inherited its importing flag.
            let heir = || masters().find(|(_, other)| other.importing.get(slot) == Some(from));
            let successor = match picture.views.get(to) {
                Some(view) => view.master(),
                None => heir().map(|(heir, _)| heir),
            };
            let owns = picture.owner(*slot) == Some(from);
            let successor = successor.filter(|next| owns && *next != from);
            torn.extend(successor.map(|successor| (*slot, from, successor, Winner::Sender)));
        }
    }
    torn
}

fn mend_torn(picture: &Picture<'_>, torn: &[Torn<'_>]) -> Option<Trouble> {
    let (slot, from, to, _) = torn.first()?;
    let problem = format!(
        "slot {slot} was migrating from {} to {} when its owner changed{}: migrated keys may appear to be missing",
        named(picture, from),
        named(picture, to),
        match torn.len() {
            1 => String::new(),
            more => format!(", and {} more slots", more - 1),
        }
    );
    let reopens = torn.iter().map(|(slot, from, to, _)| Step::Reopen {
        slot: *slot,
        from: (*from).clone(),
        to: (*to).clone(),
    });
    // Finish immediately: later there is no way to tell which copy of a key is newer.
    let finishes = torn.iter().map(|(slot, from, to, winner)| Step::Finish {
        slot: *slot,
        from: (*from).clone(),
        to: (*to).clone(),
        winner: *winner,
    });
    let steps = reopens.chain(finishes).collect();
    Some(trouble("slot.torn", Severity::Critical, problem, Repair::Steps(steps)))
}

fn of_slot(picture: &Picture<'_>, slot: u16) -> Option<Trouble> {
    let owner = picture.owner(slot)?;
    let leaves_for = picture
        .views
        .get(owner)
        .and_then(|view| view.own()?.migrating.get(&slot));
    let expects = |node: &NodeId| {
        let own = picture.views.get(node).and_then(|view| view.own());
        own.is_some_and(|own| own.importing.contains_key(&slot))
    };
    let problem = format!(
        "slot {slot} of {} is partially migrated: clients get ASK and TRYAGAIN until the migration finishes",
        named(picture, owner)
    );
    let steps = match leaves_for {
        Some(to) if !picture.views.contains_key(to) => {
            return Some(without_receiver(picture, slot, owner, to, problem));
        }
        Some(to) if expects(to) => vec![Step::Finish {
            slot,
            from: owner.clone(),
            to: to.clone(),
            winner: Winner::Sender,
        }],
        // Any other node that is importing the slot may hold keys that belong to the owner.
        _ => {
            let astray = picture
                .views
                .iter()
                .filter(|(node, _)| **node != owner && expects(node));
            let mut steps: Vec<Step> = astray
                .filter_map(|(node, view)| match view.master() {
                    None => Some(Step::Return {
                        slot,
                        from: (*node).clone(),
                        to: owner.clone(),
                    }),
                    // Valkey replicas have their master's flags and keep those of a former master. Only a master can
                    // clear them, and its command is replicated.
                    Some(master) => (!expects(master)).then(|| Step::Settle {
                        node: master.clone(),
                        slot,
                    }),
                })
                .collect();
            if leaves_for.is_some() {
                steps.push(Step::Settle {
                    node: owner.clone(),
                    slot,
                });
            }
            steps
        }
    };
    // Whether an unreachable owner redirects clients to the migrated keys is unknown.
    let denies = picture.views.contains_key(owner) && leaves_for.is_none() && !steps.is_empty();
    if let Some(holder) = holders(picture, slot, owner).next().filter(|_| denies) {
        let (holder, owner) = (named(picture, holder), named(picture, owner));
        let problem = format!("{holder} has keys of slot {slot}, which its owner {owner} reports as missing");
        return Some(trouble(
            "slot.stranded",
            Severity::Critical,
            problem,
            Repair::Steps(steps),
        ));
    }
    (!steps.is_empty()).then(|| trouble("slot.open", Severity::Warning, problem, Repair::Steps(steps)))
}

/// Other masters that have keys of a slot.
fn holders<'a>(picture: &Picture<'a>, slot: u16, owner: &NodeId) -> impl Iterator<Item = &'a NodeId> {
    let others = picture.views.iter().filter(move |(id, _)| **id != owner);
    others.filter_map(move |(id, view)| view.orphans.contains(slot).then_some(*id))
}

/// The slots that are migrating to a node, each with its owner.
pub(super) fn bound_for<'a>(picture: &Picture<'a>, to: &NodeId) -> impl Iterator<Item = (u16, &'a NodeId)> {
    let masters = picture.views.iter().filter(|(_, view)| view.master().is_none());
    let leaving = masters.flat_map(|(id, view)| {
        let moves = view.own().into_iter().flat_map(|own| &own.migrating);
        moves.map(move |(slot, receiver)| (*slot, *id, receiver))
    });
    leaving.filter_map(move |(slot, from, receiver)| (receiver == to).then_some((slot, from)))
}

/// The steps that cancel a migration and return the slot's keys from other masters to the owner.
pub(super) fn call_off(picture: &Picture<'_>, slot: u16, owner: &NodeId) -> Vec<Step> {
    let settle = Step::Settle {
        node: owner.clone(),
        slot,
    };
    let returns = holders(picture, slot, owner).map(|holder| Step::Return {
        slot,
        from: holder.clone(),
        to: owner.clone(),
    });
    std::iter::once(settle).chain(returns).collect()
}

/// The finding for an open slot whose target is unreachable. The migrated keys are on `to`, or on a replica that Redis
/// has elected in its place, which can be identified only by those keys.
fn without_receiver(picture: &Picture<'_>, slot: u16, owner: &NodeId, to: &NodeId, problem: String) -> Trouble {
    let receiver = named(picture, to);
    if !picture.slots_of(Some(to)).is_empty() {
        let why = format!("{receiver} or its successor: some of the keys are there");
        return trouble("slot.open", Severity::Warning, problem, Repair::Wait { why });
    }
    if bound_for(picture, to).any(|(slot, from)| holders(picture, slot, from).next().is_some()) {
        let steps = call_off(picture, slot, owner);
        return trouble("slot.open", Severity::Warning, problem, Repair::Steps(steps));
    }
    // A master that had no slots yet cannot have a successor.
    let problem =
        format!("slots were migrating to {receiver}, which is unreachable and has the only copy of the migrated keys");
    let remedy = format!(
        "restart it with its data. Only if the data is permanently lost, run `quorate redis remove {to}`, which discards those keys"
    );
    trouble(
        "slot.receiver_down",
        Severity::Critical,
        problem,
        Repair::Person { remedy },
    )
}
