//! Slots that were on their way when whoever moved them stopped.

use std::collections::BTreeSet;

use quorate_model::Severity;
use quorate_model::redis::{NodeId, Repair, Role, Step, Trouble, Winner};

use super::picture::Picture;
use super::trouble::{named, trouble};

pub(super) fn examine(picture: &Picture<'_>, troubles: &mut Vec<Trouble>) {
    let torn = torn(picture);
    troubles.extend(mend_torn(picture, &torn));
    if picture.views.values().any(|view| view.moving) {
        let why = "the command, or the supervisor, that moves them".to_owned();
        let problem = "slots are on their way from one master to another".to_owned();
        troubles.push(trouble("slot.moving", Severity::Notice, problem, Repair::Wait { why }));
        return;
    }
    let own = picture.views.values().filter_map(|view| view.own());
    let open: BTreeSet<u16> = own
        .flat_map(|own| own.migrating.keys().chain(own.importing.keys()).copied())
        .collect();
    // Two repairs of one slot would both be carried out, and the second would undo the first at only some nodes.
    let is_torn = |slot: &u16| torn.iter().any(|(other, ..)| other == slot);
    let open = open.into_iter().filter(|slot| !is_torn(slot));
    troubles.extend(open.filter_map(|slot| of_slot(picture, slot)));
}

/// A slot, its sender, its receiver, and whose keys count.
type Torn<'a> = (u16, &'a NodeId, &'a NodeId, Winner);

/// Slots whose old or new master was replaced amid the move. The successor may know nothing of that, and answers for keys that have left, or are not
/// there yet, that there are none. The other side takes the former master for the owner, and soon nobody: then it refuses.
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
                // It learnt of the move when it took over, and never answered for keys that had left.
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
            // Of one that does not answer: whoever has inherited its part in the move.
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
        "slot {slot} was on its way from {} to {} when another master got it{}: keys that have left may seem to be gone",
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
    // At once: later nothing tells whose keys are the younger ones.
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
        "slot {slot} of {} is half moved: unless somebody is at it now, clients go on meeting ASK and TRYAGAIN there",
        named(picture, owner)
    );
    let steps = match leaves_for {
        Some(to) if !picture.views.contains_key(to) => {
            let repair = without_receiver(picture, slot, owner, to);
            return Some(trouble("slot.open", Severity::Warning, problem, repair));
        }
        Some(to) if expects(to) => vec![Step::Finish {
            slot,
            from: owner.clone(),
            to: to.clone(),
            winner: Winner::Sender,
        }],
        // Whoever else has such a flag may hold keys that belong to the owner.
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
                    // Replicas of a Valkey have the flags of their master, and keep those of a former one: only a master may clear them,
                    // and what it does reaches them.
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
    (!steps.is_empty()).then(|| trouble("slot.open", Severity::Warning, problem, Repair::Steps(steps)))
}

/// The keys that have left are with `to`, or with a replica that Redis has elected in its place. Nothing tells which master that is.
fn without_receiver(picture: &Picture<'_>, slot: u16, owner: &NodeId, to: &NodeId) -> Repair {
    if !picture.slots_of(Some(to)).is_empty() {
        let why = format!("{} or its successor: some of the keys are there", named(picture, to));
        return Repair::Wait { why };
    }
    let settle = Step::Settle {
        node: owner.clone(),
        slot,
    };
    let others = picture.shards().into_iter();
    let others = others.filter(|shard| shard.answers && shard.master != *owner);
    let returns = others.map(|shard| Step::Return {
        slot,
        from: shard.master,
        to: owner.clone(),
    });
    Repair::Steps(std::iter::once(settle).chain(returns).collect())
}
